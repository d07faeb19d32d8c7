/* SPDX-License-Identifier: Apache-2.0 */
/* Decides how a patch is stored: as a delta, as a shortcut, or as the whole value (delta.h). */
#include "mvcc/store/internal.h"
#include "mvcc/record/delta.h"
#include "mvcc/record/record.h"

#include "common/cleanup.h"

bool mvcc_has_parts(const struct mvcc *s)
{
    return !LIST_EMPTY(&s->chains.keys);
}

uint64_t mvcc_patch_read_bytes(const struct mvcc *s)
{
    return s->patch_read_bytes;
}

static struct mvcc_position newest_of(const struct keyindex *k)
{
    struct version v = keyindex_newest(k);

    return (struct mvcc_position){v.main, v.sub};
}

/* Returns whether `next` would make the chain's deltas larger than the value. A chain dies only as a whole, so it must end there. */
static bool is_too_long(const struct chain *chain, const struct delta *next)
{
    uint64_t bytes = (chain ? chain->bytes : 0) + next->patch.overwrites.len + next->patch.bytes.len;

    return bytes > next->len + PATCH_STEP_BYTES;
}

/* Finds the base for a shortcut: the newest shortcut whose cost is at most half of len, or else the start of the chain. */
static bool find_shortcut_base(struct mvcc *s, const struct chain *chain, uint64_t len, struct mvcc_position *ret_at)
{
    struct mvcc_position at = chain->last;

    while (position_is_before(chain->first, at)) {
        const uint8_t *record;
        struct delta p;
        if (store_find(s, at, RECORD_AS_STORED, &record) != ST_OK || !delta_decode(record, &p) || !position_is_before(p.before, at))
            return false;
        if (record_has_change(record) && p.cost <= len / 2)
            break;
        at = p.before;
    }
    *ret_at = at;
    return !position_is_before(at, chain->first);
}

/* Encodes all changes since an earlier record as one delta. Returns false unless that leaves a quarter of the cost limit unused. */
static bool encode_shortcut(struct mvcc *s, const struct chain *chain, struct slice value, struct buf *out)
{
    CLEANUP(buf_fini) struct buf overwrites = {0};
    const uint8_t *record;
    struct mvcc_position at;
    struct delta p;
    struct patch all;
    struct mvcc_kv old;
    uint32_t flags;

    if (!find_shortcut_base(s, chain, value.len, &at) || store_read(s, at.main, at.sub, RECORD_WHOLE, &old, &flags) != ST_OK)
        return false;
    all = patch_between(old.value, value);
    patch_split(&all, old.value, PATCH_SHORTCUT_GAP_BYTES, &overwrites);
    if (store_find(s, at, RECORD_AS_STORED, &record) != ST_OK || !delta_next(record, &all, s->step_bytes, &p))
        return false;
    if (p.cost > p.len - p.len / 4 || is_too_long(chain, &p))
        return false;
    delta_encode(&p, out);
    return true;
}

/* Builds the patched value in `out`. A missing key counts as empty. */
static enum status make_value(struct mvcc *s, struct slice key, const struct patch *patch, struct buf *out)
{
    struct mvcc_kv old;
    enum status st = mvcc_get(s, key, 0, true, &old);

    if (st == ST_OK)
        buf_append_slice(out, old.value);
    else if (st != ST_NOT_FOUND)
        return st;
    s->patch_read_bytes += buf_len(out);
    patch_apply(patch, out, 0);
    return ST_OK;
}

/*
 * Handles a change that would make its chain too costly to read. `out` has the whole value, which a shortcut replaces if possible.
 * Appends the change for watches, and returns the record's flags.
 */
static uint32_t encode_costly_change(struct mvcc *s, struct slice key, const struct chain *chain, const struct delta *change,
                                     struct buf *out)
{
    uint64_t change_bytes = change->patch.overwrites.len + change->patch.bytes.len;
    struct buf shortcut = {0};
    uint32_t flags = 0;

    if (change->len <= s->step_bytes || change_bytes > change->len / 2)
        return 0; /* sending the whole value to watches costs little more */
    if (key.len + change->len + change_bytes > REQUEST_BYTES_CEILING)
        return 0; /* the record must fit into one peer frame */
    if (chain && !is_too_long(chain, change) && encode_shortcut(s, chain, buf_slice(out), &shortcut)) {
        buf_fini(out);
        *out = shortcut;
        flags = RECORD_PATCH;
    }
    delta_append_change(change, out);
    return flags | RECORD_CHANGE;
}

enum status store_encode_patch(struct mvcc *s, const struct keyindex *k, struct slice key, const struct patch *patch, struct buf *out,
                               uint32_t *ret_flags)
{
    const struct chain *chain;
    const uint8_t *before;
    struct delta next;

    *ret_flags = 0;
    if (!k)
        return make_value(s, key, patch, out);
    if (store_find(s, newest_of(k), RECORD_AS_STORED, &before) != ST_OK || !delta_next(before, patch, s->step_bytes, &next))
        return make_value(s, key, patch, out);
    chain = delta_chains_find(&s->chains, key, next.before);
    if (next.cost > next.len || is_too_long(chain, &next)) {
        if (make_value(s, key, patch, out) == ST_OK) {
            *ret_flags = encode_costly_change(s, key, chain, &next, out);
            return ST_OK;
        }
        /* The base became corrupt after it was last read. Other members accepted the change, so store the delta, which is still valid. */
    }
    delta_encode(&next, out);
    *ret_flags = RECORD_PATCH;
    return ST_OK;
}
