/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/auth/index_growth.h"

#include "proto/reserved.h"
#include "raftd/state/kv/author.h"

#define KEY_BYTES 48u           /* of a key in the index, in addition to its length */
#define FIRST_VERSION_BYTES 24u /* a key's list of older versions */
#define VERSION_BYTES 8u        /* each further version */

uint64_t index_user(const struct principal *who)
{
    return author_id_of_name(who->rollback_rev ? author_user(who->rollback_author) : who->user);
}

bool index_key_is_new(const struct mvcc *store, struct slice key)
{
    return !family_of(key) && !mvcc_has_history(store, key);
}

enum status index_growth_charge(struct state *s, const struct kv_write *w)
{
    struct slice key = w->span.from;
    mvcc_rev created, changed;
    bool is_known, is_attached, is_new;
    uint64_t bytes;

    s->command_bytes += s->revocation ? 0 : kv_key_memory(key.len); /* a revocation frees memory */
    if (!s->ceilings || w->is_delete)
        return ST_OK;
    is_known = mvcc_has_history(s->store, key);
    is_attached = w->lease && !leases_owner(&s->leases, key);
    is_new = !family_of(key) && (!is_known || is_attached);
    if (!is_known)
        bytes = key.len + KEY_BYTES;
    else
        bytes = mvcc_revisions(s->store, key, &created, &changed) && created == changed ? FIRST_VERSION_BYTES : VERSION_BYTES;
    bytes += is_attached ? LEASE_MEMORY_FACTOR * (key.len + LEASED_KEY_BYTES) : 0;
    bytes += w->moved_key_len ? FIRST_VERSION_BYTES : 0;
    *(is_new ? &s->growth.new_keys : &s->growth.repairs) += bytes;
    bytes = s->members.index_growth + s->growth.new_keys + s->growth.repairs;
    return bytes > (is_new ? s->ceilings->new_keys : s->ceilings->repairs) ? ST_INDEX_FULL : ST_OK;
}
