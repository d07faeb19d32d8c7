/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/access/mode_search.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/mem.h"

#define SPLITS_MAX 3u /* samples that one plan takes from one gap */

/* What happened to a file or directory between two samples. */
enum gap { GAP_UNKNOWN, GAP_SAME, GAP_REPLACED, GAP_DELETED };

/* ---- samples ---- */

/* Returns whether the sample is also the state at rev. */
static bool covers(const struct mode_sample *sample, int64_t rev)
{
    if (rev == sample->rev)
        return true;
    if (!sample->exists || rev > sample->rev)
        return false;
    return sample->mod_rev <= rev && sample->attributes_rev <= rev;
}

/* Returns NULL if the state at s->rev has not been read. */
static const struct mode_sample *sample_at_rev(const struct mode_search *s)
{
    if (covers(&s->facts.head, s->rev))
        return &s->facts.head;
    return covers(&s->facts.past, s->rev) ? &s->facts.past : NULL;
}

static bool is_same_key(const struct mode_sample *a, const struct mode_sample *b)
{
    return b->exists && a->is_implicit == b->is_implicit && a->create_rev == b->create_rev;
}

static enum gap classify(const struct mode_search *s, const struct mode_sample *a, const struct mode_sample *b)
{
    bool is_adjacent = b->rev == a->rev + 1;

    if (a->is_implicit) {
        bool has_lasted = b->is_implicit && b->create_rev <= a->rev;
        if (b->exists && (is_adjacent || has_lasted))
            return GAP_SAME;
        return is_adjacent ? GAP_DELETED : GAP_UNKNOWN;
    }
    if (!is_same_key(a, b)) {
        if (!is_adjacent)
            return GAP_UNKNOWN;
        return s->is_dir && b->exists ? GAP_REPLACED : GAP_DELETED;
    }
    if (s->facts.trace.replaced_rev || b->mod_rev <= a->rev)
        return GAP_SAME;
    /* Where both samples lack an attribute key, one may have been created and deleted in between. */
    if (a->attributes_rev == b->attributes_rev && (a->attributes_rev || is_adjacent))
        return GAP_SAME;
    return is_adjacent ? GAP_REPLACED : GAP_UNKNOWN;
}

static void insert_ahead(struct mode_search *s, const struct mode_sample *sample)
{
    size_t at = 0;

    while (at < s->ahead_count && s->ahead[at].rev < sample->rev)
        at++;
    s->ahead = mem_grow(s->ahead, &s->ahead_cap, s->ahead_count + 1, sizeof *s->ahead);
    memmove(s->ahead + at + 1, s->ahead + at, (s->ahead_count - at) * sizeof *s->ahead);
    s->ahead[at] = *sample;
    s->ahead_count++;
}

/* ---- the trace ---- */

static bool trace_includes(const struct mode_trace *t, int64_t rev)
{
    if (t->replaced_rev && rev >= t->replaced_rev)
        return false;
    return t->from_rev && t->from_rev <= rev && rev <= t->last.rev;
}

/* Extends the trace over the leading gaps that are decided. */
static void advance(struct mode_search *s)
{
    struct mode_trace *t = &s->facts.trace;
    size_t used = 0;

    for (; used < s->ahead_count && !t->is_deleted; used++) {
        const struct mode_sample *next = &s->ahead[used];
        enum gap gap = classify(s, &t->last, next);
        if (gap == GAP_UNKNOWN)
            break;
        if (gap == GAP_REPLACED && !t->replaced_rev) {
            t->replaced_rev = next->rev;
            t->replaced = t->last.modes;
        }
        if (gap == GAP_DELETED)
            t->is_deleted = true;
        else
            t->last = *next;
    }
    s->ahead_count -= used;
    memmove(s->ahead, s->ahead + used, s->ahead_count * sizeof *s->ahead);
}

/* Plans the middle of the gap, and both sides of the newest write in it. Returns how many revisions that is: at least one. */
static size_t split(const struct mode_sample *a, const struct mode_sample *b, int64_t *ret_revs)
{
    bool has_write = b->exists && b->mod_rev > a->rev;
    int64_t end = has_write ? b->mod_rev : b->rev, previous = a->rev;
    const int64_t candidates[SPLITS_MAX] = {a->rev + (end - a->rev) / 2, has_write ? end - 1 : 0, end};
    size_t count = 0;

    for (size_t n = 0; n < SPLITS_MAX; n++)
        if (candidates[n] > previous && candidates[n] < b->rev)
            previous = ret_revs[count++] = candidates[n];
    return count;
}

/* The oldest gaps go first, which bounds s->ahead by the size of a plan times the depth of the bisection. */
static size_t plan_gaps(const struct mode_search *s, int64_t *ret_revs)
{
    const struct mode_sample *a = &s->facts.trace.last;
    size_t count = 0;

    for (size_t n = 0; n < s->ahead_count && count + SPLITS_MAX <= MODE_SEARCH_PLAN_MAX; n++) {
        const struct mode_sample *b = &s->ahead[n];
        if (classify(s, a, b) == GAP_UNKNOWN)
            count += split(a, b, ret_revs + count);
        if (s->is_dir ? !b->exists : !is_same_key(a, b))
            break;
        a = b;
    }
    return count;
}

static size_t plan_trace(struct mode_search *s, const struct mode_sample *start, int64_t *ret_revs)
{
    struct mode_trace *t = &s->facts.trace;

    if (!trace_includes(t, s->rev))
        *t = (struct mode_trace){.from_rev = s->rev, .last = *start, .is_deleted = !start->exists};
    if (t->is_deleted || t->last.rev >= s->facts.head.rev)
        return 0;
    if (!s->ahead_count)
        insert_ahead(s, &s->facts.head);
    advance(s);
    return t->is_deleted ? 0 : plan_gaps(s, ret_revs);
}

/* ---- the search ---- */

static bool is_answered_by_head(const struct mode_search *s)
{
    return s->question == MODES_LATEST && (s->facts.head.exists || !s->rev);
}

static bool needs_head(const struct mode_search *s)
{
    int64_t head_rev = s->facts.head.rev;

    if (!head_rev || head_rev < s->head_rev_min)
        return true;
    return s->question != MODES_LATEST && head_rev < s->rev;
}

size_t mode_search_plan(struct mode_search *s, int64_t ret_revs[MODE_SEARCH_PLAN_MAX])
{
    const struct mode_sample *start = sample_at_rev(s);

    if (needs_head(s)) {
        ret_revs[0] = MODE_SEARCH_HEAD;
        return 1;
    }
    if (is_answered_by_head(s))
        return 0;
    if (!start) {
        ret_revs[0] = s->rev;
        return 1;
    }
    return s->question == MODES_AT_REV ? 0 : plan_trace(s, start, ret_revs);
}

void mode_search_add(struct mode_search *s, const struct mode_sample *sample, bool is_head)
{
    if (is_head)
        s->facts.head = *sample;
    else if (sample->rev == s->rev)
        s->facts.past = *sample;
    else
        insert_ahead(s, sample);
}

bool mode_search_allows(const struct mode_search *s, const struct local_user *user, unsigned rights)
{
    const struct mode_trace *t = &s->facts.trace;

    if (is_answered_by_head(s))
        return modes_allow(&s->facts.head.modes, user, rights);
    if (s->question != MODES_LATEST && !modes_allow(&sample_at_rev(s)->modes, user, rights))
        return false;
    if (s->question == MODES_AT_REV)
        return true;
    return modes_allow(&t->last.modes, user, rights) && (!t->replaced_rev || modes_allow(&t->replaced, user, rights));
}

int64_t mode_search_gone_rev(const struct mode_search *s, uid_t user)
{
    const struct mode_trace *t = &s->facts.trace;
    uid_t owner = t->replaced_rev ? t->replaced.uid : t->last.modes.uid;

    return t->is_deleted && user != owner ? t->last.rev + 1 : 0;
}

static bool is_sticky_for(const struct modes *m, const struct local_user *user)
{
    return m->bits & S_ISVTX && user->uid != m->uid;
}

bool mode_search_allows_removal(const struct mode_search *s, const struct local_user *user)
{
    if (is_sticky_for(&sample_at_rev(s)->modes, user) || is_sticky_for(&s->facts.trace.last.modes, user))
        return false;
    return mode_search_allows(s, user, W_OK | X_OK);
}

void mode_search_fini(struct mode_search *s)
{
    free(s->ahead);
    s->ahead = NULL;
    s->ahead_count = s->ahead_cap = 0;
}
