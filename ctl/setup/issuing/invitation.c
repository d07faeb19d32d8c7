/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/issuing/invitation.h"

#include "common/armor.h"
#include "common/cleanup.h"
#include "common/codec.h"
#include "common/crc32c.h"
#include "common/escape.h"
#include "net/tls/issue.h"

#define LABEL "RAFTFS INVITATION"
#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define LINE_COLUMNS 64
#define CRC_BYTES 4

void invitation_encode(const Raftfs__Invitation *invitation, struct buf *out)
{
    size_t len = raftfs__invitation__get_packed_size(invitation);
    CLEANUP(buf_fini) struct buf bytes = {0};
    uint8_t *packed = buf_reserve(&bytes, len + CRC_BYTES);

    raftfs__invitation__pack(invitation, packed);
    put_le32(packed + len, crc32c(0, packed, len));
    buf_commit(&bytes, len + CRC_BYTES);
    armor_encode(LABEL, buf_slice(&bytes), LINE_COLUMNS, out);
}

bool invitation_is_complete(struct slice text)
{
    CLEANUP(buf_fini) struct buf bytes = {0};
    enum armor_result result = armor_decode(LABEL, text, &bytes);

    return result == ARMOR_OK || result == ARMOR_CORRUPT;
}

bool invitation_is_valid_prefix(struct slice prefix)
{
    size_t len;

    for (struct slice rest = prefix; rest.len; rest = slice_behind(rest, len))
        if (escape_classify(rest, &len) != CHAR_PRINTABLE || strchr(" ,%\\\"'*?[", rest.data[0]))
            return false;
    return prefix.len && prefix.data[0] == '/' && slice_ends_with_slash(prefix);
}

static bool is_key_pair(const char *certificate, const char *key)
{
    char ids[2][TLS_KEY_ID_BYTES];

    return tls_get_key_id(slice_of_text(certificate), ids[0]) && tls_get_key_id(slice_of_text(key), ids[1]) && strcmp(ids[0], ids[1]) == 0;
}

static bool is_valid(const Raftfs__Invitation *v, struct host *ret_host)
{
    bool is_mount_only = v->role == RAFTFS__INVITATION__ROLE__MOUNT_ONLY;
    char id[TLS_KEY_ID_BYTES];
    struct error ignored;

    if (!*v->endpoints || v->endpoints[strspn(v->endpoints, ALPHANUMERIC ".-_:/[],")] ||
        !invitation_is_valid_prefix(slice_of_text(v->prefix)) ||
        host_parse(v->name, is_mount_only ? NULL : v->address, ret_host, &ignored) != ST_OK)
        return false;
    return v->role >= RAFTFS__INVITATION__ROLE__VOTER && v->role <= RAFTFS__INVITATION__ROLE__TIEBREAKER &&
           tls_get_key_id(slice_of_text(v->ca_certificate), id) && is_key_pair(v->certificate, v->key);
}

static bool strip_crc(struct slice bytes, struct slice *ret_message)
{
    if (bytes.len < CRC_BYTES)
        return false;
    *ret_message = slice_of(bytes.data, bytes.len - CRC_BYTES);
    return get_le32(bytes.data + ret_message->len) == crc32c(0, bytes.data, ret_message->len);
}

enum status invitation_decode(struct slice text, struct arena *arena, Raftfs__Invitation **ret_invitation, struct host *ret_host,
                              struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf bytes = {0};
    struct slice message = {0};
    enum armor_result result = armor_decode(LABEL, text, &bytes);
    const char *problem = NULL;
    Raftfs__Invitation *v = NULL;
    struct host host;

    if (result == ARMOR_ABSENT)
        problem = slice_trim(text).len ? "the input has no invitation" : "the input is empty, so it has no invitation";
    else if (result == ARMOR_CUT_SHORT)
        problem = "the invitation is cut short";
    else if (result != ARMOR_OK || !strip_crc(buf_slice(&bytes), &message))
        problem = "the invitation has lost or gained characters, and does not match its checksum";
    if (problem)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s; pass the whole output of raftctl invite, with its BEGIN and END lines", problem);
    v = raftfs__invitation__unpack(&arena->allocator, message.len, message.data);
    if (!v || !is_valid(v, &host))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "the invitation is not valid for raftctl %s; install the members' release of raftfs, or run raftctl invite again",
                         PACKAGE_VERSION);
    *ret_invitation = v;
    *ret_host = host;
    return ST_OK;
}
