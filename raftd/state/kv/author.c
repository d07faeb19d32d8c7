/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/kv/author.h"

#include <sys/param.h>

#include "common/codec.h"
#include "common/limits.h"
#include "common/principal.h"
#include "proto/kv.pb-c.h"
#include "proto/wire.h"

/* Field numbers of mvccpb.Author. */
enum { AUTHOR_USER = 1, AUTHOR_CERTIFICATE = 2, AUTHOR_UID = 3, AUTHOR_ADDRESS = 4, AUTHOR_ACTS_FOR = 5, AUTHOR_IS_ROLLBACK = 6 };

static struct slice truncate_name(struct slice name)
{
    return slice_of(name.data, MIN(name.len, AUTHOR_NAME_BYTES_MAX));
}

void author_encode(struct slice principal, struct buf *out)
{
    struct principal p;

    if (!principal.len || !principal_decode(principal, &p))
        return;
    if (p.rollback_author.len) {
        wire_bool(out, AUTHOR_IS_ROLLBACK, true);
        buf_append_slice(out, p.rollback_author);
    } else if (p.user.len) {
        wire_bytes(out, AUTHOR_USER, truncate_name(p.user));
    } else if (p.certificate.len) {
        wire_bytes(out, AUTHOR_CERTIFICATE, truncate_name(p.certificate));
    } else if (p.place == PLACE_UNIX) {
        wire_tag(out, AUTHOR_UID, WIRE_VARINT); /* written even if the uid is 0 */
        wire_raw_varint(out, p.uid);
    } else if (p.place != PLACE_UNKNOWN) {
        wire_bytes(out, AUTHOR_ADDRESS, slice_of(p.address, p.place == PLACE_IPV4 ? 4 : 16));
    }
    wire_bytes(out, AUTHOR_ACTS_FOR, truncate_name(p.acts_for));
}

bool author_is_rollback(struct slice author)
{
    return author.len && author.data[0] == (AUTHOR_IS_ROLLBACK << 3 | WIRE_VARINT);
}

struct slice author_user(struct slice author)
{
    struct reader in = reader_of(author);
    struct slice name = read_u8(&in) == (AUTHOR_USER << 3 | WIRE_BYTES) ? read_slice(&in, read_varint(&in)) : slice_of(NULL, 0);

    return in.bad ? slice_of(NULL, 0) : name;
}

/* 64-bit FNV-1a. Only administrators choose names, so the hash need not resist attacks. */
uint64_t author_id_of_name(struct slice user)
{
    struct slice name = truncate_name(user);
    uint64_t hash = 0xcbf29ce484222325u;

    for (size_t i = 0; i < name.len; i++)
        hash = (hash ^ name.data[i]) * 0x100000001b3u;
    return name.len ? hash | 1 : 0;
}

uint64_t author_user_id(struct slice author)
{
    return author_id_of_name(author_user(author));
}

enum authorship author_compare(struct slice author, struct slice user)
{
    Mvccpb__Author *decoded = mvccpb__author__unpack(NULL, author.len, author.data);
    enum authorship result = AUTHOR_IS_NOT_A_USER;

    if (!decoded)
        return result;
    if (decoded->who_case == MVCCPB__AUTHOR__WHO_USER)
        result = slice_equal(slice_of(decoded->user.data, decoded->user.len), truncate_name(user)) ? AUTHOR_IS_USER : AUTHOR_IS_OTHER_USER;
    mvccpb__author__free_unpacked(decoded, NULL);
    return result;
}
