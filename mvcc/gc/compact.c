/* SPDX-License-Identifier: Apache-2.0 */
/* Compaction: drops unreadable versions from the index and marks their records dead. rewrite.c removes them from the disk. */
#include "common/planted.h"
#include "mvcc/store/internal.h"
#include "mvcc/gc/gc.h"

#include "common/cleanup.h"

enum status mvcc_compact(struct mvcc *s, mvcc_rev rev)
{
    INVARIANT(s->txn.writing && !s->txn.subs);
    if (rev > s->revision)
        return ST_FUTURE_REV;
    if (rev <= s->compact_revision)
        return ST_COMPACTED;
    s->compact_revision = rev;
    history_size_compact(&s->history, rev);
    return ST_OK;
}

void mvcc_set_compacted(struct mvcc *s, mvcc_rev rev)
{
    s->compact_revision = s->gc.sealed_compact = rev;
    history_size_compact(&s->history, rev);
}

struct mvcc_history_size mvcc_history_size(const struct mvcc *s)
{
    uint64_t gaps = s->gc.is_trimming ? index_gap_bytes(s->index) : 0; /* the trim's second pass frees them */

    return (struct mvcc_history_size){.disk_bytes = s->history.bytes, .index_bytes = index_history_bytes(s->index) + gaps};
}

void mvcc_hold(struct mvcc *s, struct mvcc_hold *h, mvcc_rev rev)
{
    mvcc_release(h);
    h->rev = rev;
    LIST_INSERT_HEAD(&s->gc.holds, h, link);
    h->is_held = true;
}

void mvcc_release(struct mvcc_hold *h)
{
    if (h->is_held)
        LIST_REMOVE(h, link);
    h->is_held = false;
}

void mvcc_release_all(struct mvcc *s)
{
    while (!LIST_EMPTY(&s->gc.holds))
        mvcc_release(LIST_FIRST(&s->gc.holds));
}

/* Returns the oldest revision that is still readable: the compact revision, or an older one that is held. */
static mvcc_rev seen_from(const struct mvcc *s)
{
    mvcc_rev rev = s->compact_revision;
    const struct mvcc_hold *h;

    LIST_FOREACH (h, &s->gc.holds, link)
        if (h->rev < rev && !PLANTED(hold_ignored))
            rev = h->rev;
    return rev;
}

/*
 * Trims the keys that have delta chains, one at a time, because the index does not report which key a dropped version belongs to.
 * Returns true if more may remain.
 */
static bool trim_chained(struct mvcc *s, unsigned keys_max)
{
    CLEANUP(buf_fini) struct buf key = {0}, ignored = {0};
    unsigned done = 0;

    for (; done < keys_max && delta_chains_next(&s->chains, &key); done++) {
        const struct slice one = buf_slice(&key);
        s->gc.forgets_key = &one;
        index_trim(s->index, one, s->base, s->gc.seen_from, 1, &ignored);
        s->gc.forgets_key = NULL;
        delta_chains_reap(&s->chains, store_forget, s);
    }
    return done == keys_max;
}

bool mvcc_trim(struct mvcc *s, unsigned keys_max)
{
    if (s->sealed) {
        s->sealed = memtable_free_part(s->sealed) ? s->sealed : NULL;
        return true;
    }
    if (s->txn.writing)
        return false;
    if (!s->gc.is_trimming) {
        mvcc_rev rev = seen_from(s);
        if (rev <= s->gc.seen_from)
            return false;
        s->gc.seen_from = rev;
        s->base = rev < s->compact_revision ? rev : rev - 1; /* a watch that starts at the compact revision receives all of its changes */
        s->gc.is_trimming = true;
        buf_clear(&s->gc.trim_next);
        delta_chains_rewind(&s->chains);
    }
    if (s->gc.is_packing) {
        s->gc.is_packing = !index_pack(s->index, &s->gc.trim_next, keys_max);
    } else {
        if (trim_chained(s, keys_max) ||
            !index_trim(s->index, buf_slice(&s->gc.trim_next), s->base, s->gc.seen_from, keys_max, &s->gc.trim_next))
            return true;
        s->gc.is_packing = index_gap_bytes(s->index) > 0;
        buf_clear(&s->gc.trim_next);
    }
    s->gc.is_trimming = s->gc.is_packing;
    return s->gc.is_trimming;
}

bool mvcc_has_to_trim(const struct mvcc *s)
{
    return s->gc.is_trimming || seen_from(s) > s->gc.seen_from;
}

bool mvcc_is_trimmed(const struct mvcc *s)
{
    return !s->gc.is_trimming && s->gc.seen_from >= s->compact_revision;
}

static bool is_in_memory(const struct mvcc *s, int64_t main)
{
    if (!s->memtable)
        return false;
    return main >= memtable_first_main(s->frozen ? s->frozen : s->memtable);
}

void store_forget(void *store, int64_t main, int64_t sub)
{
    struct mvcc *s = store;
    struct segment *seg = is_in_memory(s, main) ? NULL : segment_set_find(&s->segments, main);

    if (!seg) {
        dead_set_add(&s->gc.dead, main, sub);
        return;
    }
    segment_get_garbage(seg)->is_stuck = false; /* this may be the record that could not be read */
    if (s->reader.damaged && main == s->reader.damaged_main && sub == s->reader.damaged_sub)
        segment_get_garbage(seg)->is_flawed = true;
    dead_set_add(&segment_get_garbage(seg)->dead, main, sub);
}

void store_forget_version(void *store, int64_t main, int64_t sub)
{
    struct mvcc *s = store;

    s->counters.compacted_versions++;
    if (!s->gc.forgets_key || PLANTED(patched_without_base) ||
        !delta_chains_forget(&s->chains, *s->gc.forgets_key, (struct mvcc_position){main, sub}))
        store_forget(s, main, sub);
}
