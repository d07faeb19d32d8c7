/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Members compare what they hold. One that wants to know asks all others, and itself, for the hash of the revision it is at
 * (RAFT_MSG_HASH), and judges the answers (divergence.h): the leader, each corrupt_check_ns, and raises the alarm CORRUPT; a member at its
 * start, before it serves, for as long as it takes. The asked one answers when it has that revision: who is behind is waited for, and not accused.
 *
 * A hash is made in slices with pauses between them. Nobody's clock matters but one's own, for when to give up.
 */
#include "raftd/node/services/compare.h"

#include "common/clock.h"
#include "common/planted.h"
#include "raftd/node/core/read_ahead.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/internal.h"
#include "raftd/node/propose/proposals.h"

#define SLICE_PAUSE_NS (5 * NS_PER_MS)
#define ASK_AGAIN_NS (500 * NS_PER_MS)   /* who has not answered: the question may be lost, or there was no connection yet */
#define PATIENCE_NS (60 * NS_PER_S)      /* of a leader; or its period, if that is longer */
#define QUESTION_NS (4 * ASK_AGAIN_NS)   /* a question that is not repeated is forgotten */
#define FIRST_RETRY_NS (100 * NS_PER_MS) /* at the start, after answers that are not comparable */

/* ---- who asks ---- */

static bool has_answered(const struct comparison *c, uint64_t id)
{
    for (unsigned i = 0; i < c->row_count; i++)
        if (c->rows[i].id == id)
            return true;
    return false;
}

static void ask(struct node *n)
{
    struct comparison *c = &n->comparing->comparison;

    c->ask_again_ns = n->now_ns + ASK_AGAIN_NS;
    for (unsigned i = 0; i < n->state.members.count; i++) {
        struct raft_message m = {.type = RAFT_MSG_HASH,
                                 .from = n->options.member_id,
                                 .to = n->state.members.list[i].id,
                                 .index = (uint64_t)c->rev,
                                 .context = c->number};
        if (has_answered(c, m.to) || !members_are_linked(&n->state.members, m.from, m.to))
            continue;
        if (m.to == m.from)
            compare_on_message(n, &m);
        else
            n->options.send_fn(n->options.arg, &m);
    }
}

static void begin(struct node *n, enum comparison_kind kind, int64_t patience_ns)
{
    n->comparing->comparison = (struct comparison){.kind = kind,
                                                  .number = requests_next_id(n),
                                                  .rev = mvcc_revision(n->state.store),
                                                  .began_ns = n->now_ns,
                                                  .until_ns = n->now_ns + patience_ns};
    ask(n);
}

void node_compare_at_start(struct node *n, node_compared_fn done_fn, void *arg)
{
    n->comparing->done_fn = done_fn;
    n->comparing->arg = arg;
    begin(n, COMPARISON_AT_START, node_request_timeout_ns(n));
}

static void on_alarm_done(void *arg, enum status st, struct slice answer)
{
    (void)arg;
    (void)st; /* if it came to nothing, the next comparison finds the same */
    (void)answer;
}

static void raise_alarm(struct node *n, uint64_t id)
{
    bool *alarm = members_alarm(&n->state.members, id, ALARM_CORRUPT);
    Etcdserverpb__AlarmRequest r = ETCDSERVERPB__ALARM_REQUEST__INIT;

    if (!alarm || *alarm)
        return;
    r.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    r.memberid = id;
    r.alarm = ETCDSERVERPB__ALARM_TYPE__CORRUPT;
    if (propose_message(n, COMMAND_ALARM, &r.base, on_alarm_done) != ST_OK)
        node_report_event(n, &(struct node_event){.kind = NODE_COMPARE_ALARM_REFUSED});
}

static void tell_incomparable(struct node *n, const struct divergence *d)
{
    const struct comparison *c = &n->comparing->comparison;

    for (unsigned i = 0; i < c->row_count; i++)
        if (c->rows[i].known && c->rows[i].compact_rev != d->compact_rev)
            node_report_event(n, &(struct node_event){.kind = NODE_COMPARE_NOT_WITH,
                                              .member = c->rows[i].id,
                                              .compact_rev = c->rows[i].compact_rev,
                                              .others_compact_rev = d->compact_rev});
}

static void tell_counts(const struct node *n, enum node_event_kind kind, unsigned count)
{
    node_report_event(n, &(struct node_event){.kind = kind, .rev = n->comparing->comparison.rev, .count = count, .of = n->state.members.count});
}

static void tell_result(struct node *n, const struct divergence *d)
{
    const struct comparison *c = &n->comparing->comparison;
    bool all_said = d->compared >= n->state.members.count || c->kind == COMPARISON_AT_START;

    for (unsigned i = 0; i < d->wrong_count; i++)
        node_report_event(n, &(struct node_event){.kind = NODE_COMPARE_DIFFERS, .member = d->wrong[i], .rev = c->rev});
    if (d->doubtful)
        node_report_event(n, &(struct node_event){.kind = NODE_COMPARE_IN_DOUBT, .rev = c->rev});
    else if (!d->wrong_count && d->compared < 2 && n->state.members.count > 1)
        tell_counts(n, NODE_COMPARE_IMPOSSIBLE, c->row_count);
    else if (!d->wrong_count)
        tell_counts(n, all_said ? NODE_COMPARE_ALL_ALIKE : NODE_COMPARE_SOME_ALIKE, d->compared);
    tell_incomparable(n, d);
}

static bool has(const uint64_t *list, unsigned count, uint64_t id)
{
    for (unsigned i = 0; i < count; i++)
        if (list[i] == id)
            return true;
    return false;
}

/* One that was compacted between two answers may say next time who is right. */
static bool may_be_decided(const struct comparison *c, const struct divergence *d)
{
    for (unsigned i = 0; i < c->row_count; i++)
        if (c->rows[i].known && c->rows[i].compact_rev != d->compact_rev)
            return true;
    return false;
}

static void end_as_leader(struct node *n, const struct divergence *d)
{
    tell_result(n, d);
    n->comparing->comparison.kind = COMPARISON_NONE;
    for (unsigned i = 0; i < d->wrong_count; i++)
        raise_alarm(n, d->wrong[i]);
    if (d->doubtful && (PLANTED(alarm_despite_compaction) || !may_be_decided(&n->comparing->comparison, d)))
        raise_alarm(n, 0);
}

/* A wrong hash ends the leader's comparison. A replica can stay diverged for long, and slower members would then never be compared. */
static bool is_excluded(const struct node *n, uint64_t id)
{
    const struct member *m = members_look_up(&n->state.members, id);

    return n->comparing->comparison.kind == COMPARISON_AS_LEADER && m && m->is_replica && m->corrupt;
}

/* Returns whether a reachable member has yet to respond. While no quorum agrees, only a voter can decide. */
static bool is_worth_waiting(const struct node *n, const struct divergence *d)
{
    for (unsigned i = 0; i < n->state.members.count; i++) {
        uint64_t id = n->state.members.list[i].id;
        struct raft_progress p;
        if ((d->agreed || !members_is_learner(&n->state.members, id)) && !has_answered(&n->comparing->comparison, id) &&
            !is_excluded(n, id) && raft_get_progress(n->raft, id, &p) == ST_OK && p.active)
            return true;
    }
    return false;
}

/*
 * It is over when all have answered, or somebody is known to be wrong; and when the next one is due, if a quorum agrees or some differ, and
 * there is nobody who could say more: who is slower than the period would never be compared.
 */
static void judge_as_leader(struct node *n, const struct divergence *d, bool is_over)
{
    const struct comparison *c = &n->comparing->comparison;

    if (is_over || d->wrong_count || (c->is_due_again && (d->agreed || d->doubtful) && !is_worth_waiting(n, d)))
        end_as_leader(n, d);
}

/*
 * Hashes are not comparable while a member lacks a compaction that others have applied. That member applies it as soon as it has a leader,
 * so a new comparison is likely to succeed: at once if this member has compacted since it made its hash, else after a pause. The pause
 * grows, so that a member that stays behind cannot keep a slow one from ever being heard.
 */
static bool is_retry_due(struct node *n)
{
    struct comparison *c = &n->comparing->comparison;
    mvcc_rev compact_rev = mvcc_compact_revision(n->state.store);
    bool all_comparable = true;

    for (unsigned i = 0; i < c->row_count; i++) {
        if (c->rows[i].id == n->options.member_id && c->rows[i].compact_rev != compact_rev)
            return true;
        all_comparable = all_comparable && c->rows[i].known && c->rows[i].compact_rev == compact_rev;
    }
    if (!all_comparable && !c->retry_ns) {
        int64_t *pause_ns = &n->comparing->retry_pause_ns;
        if (*pause_ns < node_request_timeout_ns(n))
            *pause_ns = *pause_ns ? 2 * *pause_ns : FIRST_RETRY_NS;
        c->retry_ns = n->now_ns + *pause_ns;
    }
    return c->retry_ns && n->now_ns >= c->retry_ns;
}

/*
 * This member serves when a quorum holds what it does, and ends when a quorum does not, or when nobody can tell who is right. That too few
 * answer is neither: it goes on asking. So members that all start at once wait for each other, each of which answers before it serves.
 */
static void judge_at_start(struct node *n, const struct divergence *d, bool is_over)
{
    uint64_t me = n->options.member_id;
    bool holds = has(d->alike, d->alike_count, me) || (d->agreed && !members_look_up(&n->state.members, me));
    bool differs = has(d->wrong, d->wrong_count, me) || (d->doubtful && is_over);

    if (holds || differs) {
        tell_result(n, d);
        n->comparing->comparison.kind = COMPARISON_NONE;
        n->comparing->done_fn(n->comparing->arg, holds);
    } else if (n->now_ns >= n->comparing->comparison.until_ns) {
        tell_counts(n, NODE_COMPARE_WAITS, d->compared);
        tell_incomparable(n, d);
        begin(n, COMPARISON_AT_START, node_request_timeout_ns(n));
    } else if (!d->doubtful && is_retry_due(n)) {
        begin(n, COMPARISON_AT_START, node_request_timeout_ns(n));
    }
}

/* Nothing is said before this member's own hash is made, however long that takes. */
static void judge(struct node *n)
{
    struct comparison *c = &n->comparing->comparison;
    bool is_over = n->now_ns >= c->until_ns || c->row_count >= members_linked_count(&n->state.members, n->options.member_id);
    struct divergence d;

    if (!has_answered(c, n->options.member_id) && members_look_up(&n->state.members, n->options.member_id))
        return;
    divergence_find(c->rows, c->row_count, &n->state.members, &d);
    if (c->kind == COMPARISON_AT_START)
        judge_at_start(n, &d, is_over);
    else
        judge_as_leader(n, &d, is_over);
}

static void on_answer(struct node *n, const struct raft_message *m)
{
    struct comparison *c = &n->comparing->comparison;

    if (!c->kind || m->context != c->number || m->index != (uint64_t)c->rev || c->row_count == MEMBERS_MAX ||
        !members_look_up(&n->state.members, m->from))
        return;
    if (has_answered(c, m->from))
        return;
    /* The others get as long again as this member took. */
    if (m->from == n->options.member_id && c->until_ns < n->now_ns + (n->now_ns - c->began_ns))
        c->until_ns = n->now_ns + (n->now_ns - c->began_ns);
    c->rows[c->row_count++] = (struct hash_row){m->from, !m->reject && !is_excluded(n, m->from), (uint32_t)m->hint_term, (mvcc_rev)m->commit};
    judge(n);
}

static void go_on_asking(struct node *n)
{
    struct comparison *c = &n->comparing->comparison;
    struct raft_status st;

    raft_get_status(n->raft, &st);
    if (c->kind == COMPARISON_AS_LEADER && st.role != RAFT_LEADER)
        c->kind = COMPARISON_NONE; /* the next one asks anew */
    if (n->options.corrupt_check_ns && n->now_ns >= n->comparing->next_ns) {
        c->is_due_again = true;
        if (c->kind)
            judge(n);
        if (n->comparing->next_ns && st.role == RAFT_LEADER && n->state.members.count > 1 && !c->kind)
            begin(n, COMPARISON_AS_LEADER, n->options.corrupt_check_ns > PATIENCE_NS ? n->options.corrupt_check_ns : PATIENCE_NS);
        n->comparing->next_ns = n->now_ns + n->options.corrupt_check_ns;
    }
    if (c->kind == COMPARISON_AT_START || (c->kind && n->now_ns >= c->until_ns))
        judge(n);
    if (c->kind && n->now_ns >= c->ask_again_ns)
        ask(n);
}

/* ---- who is asked ---- */

static void send_answer(struct node *n, const struct hash_question *q)
{
    struct raft_message m = {.type = RAFT_MSG_HASH_RESPONSE,
                             .from = n->options.member_id,
                             .to = q->from,
                             .index = (uint64_t)q->rev,
                             .context = q->number,
                             .reject = !q->known,
                             .hint_term = q->hash,
                             .commit = (uint64_t)q->compact_rev};

    if (m.to == m.from)
        on_answer(n, &m);
    else
        n->options.send_fn(n->options.arg, &m);
}

/* One of a member at a time: its last one. */
static struct hash_question *place_for(struct node *n, uint64_t from)
{
    struct hash_question *unused = NULL;

    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        struct hash_question *q = &n->comparing->questions[i];
        if (q->from == from)
            return q;
        if (!unused && (!q->from || q->until_ns <= n->now_ns))
            unused = q;
    }
    return unused;
}

static void on_question(struct node *n, const struct raft_message *m)
{
    struct hash_question *q = members_look_up(&n->state.members, m->from) ? place_for(n, m->from) : NULL;

    if (!q || !m->index || m->index > INT64_MAX)
        return;
    if (q->from != m->from || q->number != m->context || q->rev != (mvcc_rev)m->index)
        *q = (struct hash_question){.from = m->from, .number = m->context, .rev = (mvcc_rev)m->index};
    q->until_ns = n->now_ns + QUESTION_NS;
    if (q->done)
        send_answer(n, q); /* it was lost */
}

/* All that asked for this revision. */
static void answer_all(struct node *n, bool known)
{
    struct hashing *h = &n->comparing->hashing;
    mvcc_rev rev = h->rev;

    mvcc_release(&h->hold);
    h->rev = 0;
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        struct hash_question *q = &n->comparing->questions[i];
        if (!q->from || q->done || q->rev != rev)
            continue;
        q->done = true;
        q->known = known;
        q->hash = h->hasher.crc;
        q->compact_rev = h->compact_rev;
        send_answer(n, q);
    }
}

static struct hash_question *next_question(struct node *n)
{
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        struct hash_question *q = &n->comparing->questions[i];
        if (q->from && q->until_ns <= n->now_ns)
            q->from = 0;
        if (q->from && !q->done && (q->rev <= mvcc_revision(n->state.store) || PLANTED(hash_of_now)))
            return q;
    }
    return NULL;
}

static void hash_step(void *arg)
{
    struct node *n = arg;
    struct hashing *h = &n->comparing->hashing;
    struct hash_question *q = h->rev ? NULL : next_question(n);
    enum status st = ST_OK;

    if (q) {
        h->ahead.next = 0;
        h->rev = q->rev;
        h->compact_rev = mvcc_compact_revision(n->state.store);
        st = mvcc_hash_begin(n->state.store, PLANTED(hash_of_now) ? 0 : q->rev, &h->hasher);
        if (st == ST_OK)
            mvcc_hold(n->state.store, &h->hold, h->hasher.base);
    }
    if (!h->rev)
        return;
    task_queue_at(&h->task, n->now_ns + SLICE_PAUSE_NS);
    if (st != ST_OK || read_ahead_hash(n, &h->ahead, &h->hasher, &st) == HASH_ENDED)
        answer_all(n, st == ST_OK);
}

/* ---- events ---- */

void compare_on_message(struct node *n, const struct raft_message *m)
{
    if (m->type == RAFT_MSG_HASH)
        on_question(n, m);
    else
        on_answer(n, m);
}

void compare_init(struct node *n)
{
    task_init(&n->comparing->hashing.task, &n->scheduler, TASK_BACKGROUND, hash_step, n);
}

void compare_on_tick(struct node *n)
{
    go_on_asking(n);
    if (!n->comparing->hashing.task.is_queued && next_question(n))
        task_queue(&n->comparing->hashing.task);
}
