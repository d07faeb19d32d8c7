/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/store/lookahead.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"
#include "mvcc/store/internal.h"

#define VERSION_COST 4          /* of one lookup in a key's version list */
#define KEY_BYTES_PER_COST 1024 /* long keys take longer to compare */
#define NEXT_KEY_BYTES_MAX 8192

struct lookahead {
    const struct mvcc_span *span;
    mvcc_rev first_rev, horizon;
    enum { SEARCHING, COMPLETE, ABANDONED } state;
    struct buf next_key; /* where the search continues; empty: at the start of the span */
    size_t count;
    mvcc_rev revs[LOOKAHEAD_REVS_MAX + 1]; /* ascending; the last slot is used only during an insertion */
};

struct lookahead *lookahead_new(const struct mvcc_span *span, mvcc_rev first_rev, mvcc_rev horizon)
{
    struct lookahead *l = mem_alloc(sizeof *l);

    *l = (struct lookahead){.span = span, .first_rev = first_rev, .horizon = horizon};
    return l;
}

void lookahead_free(struct lookahead *l)
{
    buf_fini(&l->next_key);
    free(l);
}

static size_t count_before(const struct lookahead *l, mvcc_rev rev)
{
    size_t low = 0, high = l->count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (l->revs[middle] < rev)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void add_revision(struct lookahead *l, mvcc_rev rev)
{
    size_t at = count_before(l, rev);

    if (at < l->count && l->revs[at] == rev)
        return;
    memmove(&l->revs[at + 1], &l->revs[at], (l->count - at) * sizeof *l->revs);
    l->revs[at] = rev;
    if (l->count < LOOKAHEAD_REVS_MAX)
        l->count++;
    else
        l->horizon = l->revs[LOOKAHEAD_REVS_MAX] - 1;
}

static void add_key(struct lookahead *l, const struct keyindex *k, int64_t *budget)
{
    const struct version newest = keyindex_newest(k);

    *budget -= 1 + k->key_len / KEY_BYTES_PER_COST;
    for (mvcc_rev rev = l->first_rev - 1; rev < newest.main;) {
        *budget -= VERSION_COST;
        rev = version_list_after(k->older, &newest, rev);
        if (rev > l->horizon)
            return;
        add_revision(l, rev);
    }
}

/* No memory budget covers the copy of the key, so the search gives up at a very long one. */
static void suspend(struct lookahead *l, struct slice next_key)
{
    buf_clear(&l->next_key);
    if (next_key.len > NEXT_KEY_BYTES_MAX)
        l->state = ABANDONED;
    else
        buf_append_slice(&l->next_key, next_key);
}

void lookahead_search(struct lookahead *l, struct mvcc *s, int64_t *budget)
{
    struct slice from = buf_len(&l->next_key) ? buf_slice(&l->next_key) : l->span->from;

    if (l->state != SEARCHING)
        return;
    for (struct cursor c = index_seek(s->index, from); cursor_key(&c); cursor_next(&c)) {
        const struct keyindex *k = cursor_key(&c);
        if (!mvcc_span_contains(l->span, keyindex_key(k)))
            break;
        if (*budget <= 0) {
            suspend(l, keyindex_key(k));
            return;
        }
        s->counters.index_visits++;
        add_key(l, k, budget);
    }
    l->state = COMPLETE;
}

mvcc_rev lookahead_next(const struct lookahead *l, mvcc_rev rev)
{
    size_t at;

    if (l->state != COMPLETE || rev > l->horizon)
        return rev;
    at = count_before(l, rev);
    return at < l->count ? l->revs[at] : l->horizon + 1;
}

mvcc_rev lookahead_horizon(const struct lookahead *l)
{
    return l->horizon;
}
