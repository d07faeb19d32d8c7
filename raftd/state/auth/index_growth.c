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

/* Returns what a put adds to the index: the key, its list of older versions, or one more version in that list. */
static uint64_t put_index_bytes(struct mvcc *store, struct slice key, bool is_indexed)
{
    mvcc_rev created, changed;

    if (!is_indexed)
        return key.len + KEY_BYTES;
    if (mvcc_revisions(store, key, &created, &changed) && created == changed)
        return FIRST_VERSION_BYTES;
    return VERSION_BYTES;
}

/*
 * A repair is a write of a reserved key, or one that adds no key to the index or to the leases. Repairs have their own ceiling, so that
 * existing files can still be corrected when new keys are refused.
 */
static bool is_repair(struct slice key, bool is_indexed, bool joins_lease)
{
    if (family_of(key))
        return true;
    return is_indexed && !joins_lease;
}

/* Both ceilings limit the same counter, which includes all writes of the current command. */
static enum status check_ceiling(const struct state *s, uint64_t ceiling)
{
    uint64_t counter = s->members.index_growth + s->growth.new_keys + s->growth.repairs;

    return counter > ceiling ? ST_INDEX_FULL : ST_OK;
}

enum status index_growth_charge(struct state *s, const struct kv_write *w)
{
    struct slice key = w->span.from;
    bool is_indexed, joins_lease;
    uint64_t bytes;

    if (!s->revocation) /* a revocation frees memory */
        s->command_bytes += kv_key_memory(key.len);
    if (!s->ceilings || w->is_delete)
        return ST_OK;

    is_indexed = mvcc_has_history(s->store, key);
    joins_lease = w->lease && !leases_owner(&s->leases, key);
    bytes = put_index_bytes(s->store, key, is_indexed);
    if (joins_lease)
        bytes += LEASE_MEMORY_FACTOR * (key.len + LEASED_KEY_BYTES);
    if (w->moved_key_len) /* the old name gets a tombstone */
        bytes += FIRST_VERSION_BYTES;

    if (is_repair(key, is_indexed, joins_lease)) {
        s->growth.repairs += bytes;
        return check_ceiling(s, s->ceilings->repairs);
    }
    s->growth.new_keys += bytes;
    return check_ceiling(s, s->ceilings->new_keys);
}
