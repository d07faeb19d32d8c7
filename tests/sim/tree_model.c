/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/tree_model.h"

#include <string.h>

#include "proto/pending.h"
#include "tests/sim/member.h"

/* A commit by a client or a rollback by the leader. */
struct commit {
    const struct plan *plan;
    bool discards;
    mvcc_rev pending_rev; /* if not 0, the head deletes the pending key, which must have this mod revision */
};

/* The effect of a commit, and every reason to reject it. */
struct outcome {
    struct tree tree;
    size_t changes; /* apart from the client's key */
    bool lacks_chunk, is_stale;
    enum plan_flaw flaw;
};

/* ---- the recorded state ---- */

static void set_key(struct tree *t, unsigned key, uint64_t plan, mvcc_rev rev)
{
    t->plans[key] = plan;
    t->revs[key] = plan ? rev : 0;
}

struct tree tree_at(const struct history *h, mvcc_rev rev)
{
    struct tree t = {0};

    for (size_t i = 0; i < h->notes.count && h->notes.changes[i].rev <= rev; i++) {
        const struct note *n = &h->notes.changes[i];
        if (n->key >= NOTE_FILES && n->key <= NOTE_PENDING)
            set_key(&t, n->key - NOTE_FILES, n->id, n->rev);
    }
    return t;
}

/* Returns the mod revision that the chunk has at `rev`, or 0 if it does not exist. */
static mvcc_rev chunk_rev(const struct history *h, unsigned key, mvcc_rev rev)
{
    for (size_t i = h->notes.count; i-- > 0;)
        if (h->notes.changes[i].key == key && h->notes.changes[i].rev <= rev)
            return h->notes.changes[i].id ? h->notes.changes[i].rev : 0;
    return 0;
}

/* Returns the time at which that revision has written or deleted the pending key. */
static int64_t pending_time_ns(const struct history *h, mvcc_rev rev)
{
    size_t i = h->notes.count - 1;

    while (h->notes.changes[i].rev > rev || h->notes.changes[i].key != NOTE_PENDING)
        i--;
    return h->notes.changes[i].time_ns;
}

static unsigned count_chunks(const struct history *h, const struct plan *p, mvcc_rev rev)
{
    unsigned count = 0;

    for (unsigned i = p->first; i < p->first + p->count; i++)
        count += chunk_rev(h, plan_chunk_note(p, i), rev) != 0;
    return count;
}

/* ---- the model ---- */

static void change_key(struct outcome *o, unsigned key, uint64_t plan, mvcc_rev rev)
{
    o->changes += plan || o->tree.plans[key];
    set_key(&o->tree, key, plan, rev);
}

static void run_steps(struct outcome *o, const struct commit *c, mvcc_rev rev)
{
    const struct plan *p = c->plan;

    for (unsigned i = 0; i < PLAN_FILES; i++) {
        const struct file_step *s = &p->files[i];
        bool holds = !s->has_condition || o->tree.revs[i] == (s->expected == PENDING_REV ? c->pending_rev : s->expected);
        enum file_action action = holds ? s->success : s->failure;

        o->is_stale |= (!holds && s->is_required) || (p->directory_rev && o->tree.revs[i] > p->directory_rev);
        if (action != FILE_KEEP)
            change_key(o, i, action == FILE_PUT ? p->id : 0, rev);
    }
    if (p->has_rollback)
        change_key(o, TREE_PENDING, p->id + 1, rev);
    o->flaw = p->flaw;
}

static struct outcome evaluate(const struct history *h, const struct commit *c, mvcc_rev before)
{
    struct outcome o = {.tree = tree_at(h, before), .changes = c->plan->count};

    o.lacks_chunk = count_chunks(h, c->plan, before) < c->plan->count;
    if (c->pending_rev) {
        o.is_stale = o.tree.revs[TREE_PENDING] != c->pending_rev;
        /* A rollback runs only the chunks that were written before its key. An upload that timed out may arrive later. */
        for (unsigned i = 0; !c->discards && i < c->plan->count; i++)
            o.is_stale |= chunk_rev(h, plan_chunk_note(c->plan, c->plan->first + i), before) > c->pending_rev;
        change_key(&o, TREE_PENDING, 0, before + 1);
    }
    if (!c->discards)
        run_steps(&o, c, before + 1);
    return o;
}

static struct commit commit_of(const struct history *h, const struct op *op)
{
    return (struct commit){.plan = plan_of(h, op->plan),
                           .discards = op->purpose != COMMIT_PUBLISHES,
                           .pending_rev = op->purpose == COMMIT_CONFIRMS ? op->expected : 0};
}

static struct commit rollback_at(const struct history *h, mvcc_rev rev)
{
    struct tree t = tree_at(h, rev);

    return (struct commit){.plan = plan_of(h, t.plans[TREE_PENDING]), .pending_rev = t.revs[TREE_PENDING]};
}

/* ---- checks ---- */

static void check_commit(const struct history *h, struct commit c, mvcc_rev rev, size_t changes)
{
    struct outcome o = evaluate(h, &c, rev - 1);
    struct tree actual = tree_at(h, rev);

    SIM_CHECK(!o.lacks_chunk, "commits: revision %lld is a commit with a missing chunk", (long long)rev);
    SIM_CHECK(!o.is_stale, "commits: revision %lld is a commit whose required condition fails", (long long)rev);
    SIM_CHECK(o.flaw == FLAW_NONE, "commits: revision %lld is a commit with an invalid step", (long long)rev);
    SIM_CHECK(memcmp(&actual, &o.tree, sizeof actual) == 0 && changes == o.changes && !count_chunks(h, c.plan, rev),
              "commits: revision %lld does not have exactly the changes of plan %llu", (long long)rev, (unsigned long long)c.plan->id);
}

/* A commit that leaves the chunks of a rollback gives their lease a new TTL. */
static void check_client_commit(struct history *h, const struct op *op, size_t changes)
{
    check_commit(h, commit_of(h, op), h->notes.last, changes);
    if (plan_of(h, op->plan)->has_rollback)
        h->plans[op->plan - 1].lease_end_ns = op->lease_end_ns;
}

/* Outside a commit, a chunk is deleted only with its lease, and so with all other chunks of that lease. */
static void check_other_change(const struct history *h, const struct note *n, int64_t now_ns)
{
    unsigned first;

    if (n->key < NOTE_FILES)
        return;
    SIM_CHECK(n->key >= NOTE_CHUNKS, "commits: revision %lld changes the directory, but is not a commit", (long long)n->rev);
    if (!n->id)
        history_check_expiry(plan_of_chunk(h, n->key)->lease, plan_of_chunk(h, n->key)->lease_end_ns, now_ns);
    first = n->key - (n->key - NOTE_CHUNKS) % NOTE_CHUNKS_PER_LEASE;
    for (unsigned i = 0; !n->id && i < NOTE_CHUNKS_PER_LEASE; i++)
        SIM_CHECK(!chunk_rev(h, first + i, n->rev), "commits: revision %lld deletes only some chunks of a lease", (long long)n->rev);
}

/* A rollback that cannot run is dropped: with its chunks if they are complete, and otherwise only its key. */
static void check_rollback(struct history *h, mvcc_rev rev, size_t changes)
{
    struct commit c = rollback_at(h, rev - 1);
    struct outcome o = evaluate(h, &c, rev - 1);
    bool may_drop = o.lacks_chunk || o.is_stale || h->rejected_rollback == c.pending_rev;

    SIM_CHECK(changes > 1 || may_drop, "rollbacks: revision %lld drops a rollback that could run", (long long)rev);
    if (changes == 1)
        return;
    c.discards = may_drop && changes == 1 + c.plan->count;
    check_commit(h, c, rev, changes);
    SIM_CHECK(c.discards || pending_time_ns(h, rev) >= pending_time_ns(h, c.pending_rev) + PENDING_SECONDS * NS_PER_S,
              "rollbacks: revision %lld is a rollback before its deadline", (long long)rev);
    SIM_COUNT(ROLLBACKS, !c.discards);
}

void tree_check_revision(struct history *h, int64_t now_ns)
{
    const struct notes *n = &h->notes;
    const struct note *first;
    size_t count = 0;

    while (count < n->count && n->changes[n->count - count - 1].rev == n->last)
        count++;
    if (!count)
        return;
    first = &n->changes[n->count - count];
    if (first->key < SIM_KEYS && first->id && first->id <= h->count && h->ops[first->id - 1].kind == OP_COMMIT)
        check_client_commit(h, &h->ops[first->id - 1], count - 1);
    else if (first->key == NOTE_PENDING && !first->id)
        check_rollback(h, n->last, count);
    else
        for (size_t i = 0; i < count; i++)
            check_other_change(h, &first[i], now_ns);
}

bool tree_check_rejection(const struct history *h, const struct op *op, mvcc_rev rev, enum status st)
{
    struct commit c = commit_of(h, op);
    struct outcome o = evaluate(h, &c, rev);
    bool has_reason;

    if (st == ST_STALE)
        has_reason = o.is_stale;
    else if (st == ST_LEASE_NOT_FOUND)
        has_reason = o.lacks_chunk;
    else if (st == ST_OVER_MEMORY)
        has_reason = !c.discards && !plan_fits(c.plan, op->memory_bytes);
    else if (st == ST_DUPLICATE_KEY)
        has_reason = o.flaw == FLAW_DUPLICATE_KEY;
    else if (st == ST_BAD_ARGUMENT)
        has_reason = o.flaw == FLAW_LEAVES_DIRECTORY;
    else
        return false;
    /* A member with a corrupt store may not have recorded its newest revisions. */
    SIM_CHECK(has_reason || rev > h->notes.last, "rejected commits: plan %llu is rejected at revision %lld without a reason: %s",
              (unsigned long long)op->plan, (long long)rev, status_text(st));
    return true;
}

struct reader {
    const struct history *history;
    struct tree tree;
};

static bool read_file(const struct mvcc_kv *kv, void *arg)
{
    struct reader *r = arg;
    struct note n = {0};

    INVARIANT(plan_parse(r->history, kv, false, &n));
    set_key(&r->tree, n.key - NOTE_FILES, n.id, kv->mod_rev);
    return true;
}

void tree_check_read(const struct sim_member *m)
{
    const struct history *h = &m->cluster->history;
    struct mvcc_query query = {.span = mvcc_span_of(slice_of_text(PLAN_DIRECTORY), slice_of_text(PLAN_DIRECTORY "~")), .values = true};
    mvcc_rev rev = mvcc_revision(m->store);
    struct tree expected = tree_at(h, rev);
    struct reader r = {.history = h};
    struct mvcc_range_result result;
    enum status st = mvcc_range(m->store, &query, read_file, &r, &result);

    set_key(&expected, TREE_PENDING, 0, 0);
    SIM_CHECK(st == ST_OK && memcmp(&r.tree, &expected, sizeof expected) == 0,
              "commits: a read at revision %lld sees other files than that revision has", (long long)rev);
}

void tree_check_no_chunks(const struct history *h)
{
    for (size_t i = 0; i < h->plan_count; i++)
        SIM_CHECK(!count_chunks(h, &h->plans[i], h->notes.last), "commits: a chunk of plan %zu outlives its lease", i + 1);
}
