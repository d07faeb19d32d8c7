/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applying an entry: a pure function of the log and the state before it, the same on every replica. Only the answer,
 * for the one node whose client waits, is made beside it.
 */
#include "raftd/node/core/apply_control.h"

#include "common/limits.h"
#include "common/planted.h"
#include "raftd/state/commands/auth_commands.h"
#include "raftd/state/kv/author.h"
#include "raftd/state/kv/kv_move.h"
#include "raftd/node/internal.h"
#include "raftd/state/commands/lease_commands.h"
#include "raftd/state/members/membership.h"

#define TAKEN_BYTES_MIN (1u << 20) /* a shorter answer is copied, and its buffer used again */

uint64_t apply_bytes(const struct node *n)
{
    return n->applying.bytes;
}

bool apply_awaits_voters(const struct node *n)
{
    return n->applying.awaits_voters;
}

bool apply_awaits_record(const struct node *n)
{
    return n->applying.awaits_record;
}

bool apply_is_under_way(const struct node *n)
{
    return n->applying.move || n->applying.ending;
}

/* A member that starts serves nobody before it has applied what its log has. */
bool apply_has_done_enough(struct node *n)
{
    size_t most = n->options.apply_turn_bytes;

    n->applying.rests = n->was_run && most && n->applying.turn_bytes >= most;
    return n->applying.rests;
}

void apply_begin_turn(struct node *n)
{
    n->applying.turn_bytes = 0;
    if (!n->applying.rests)
        return;
    n->applying.rests = false;
    raft_put_off_applying(n->raft, false);
}

void apply_again(struct node *n)
{
    raft_put_off_applying(n->raft, false);
    n->options.work_fn(n->options.arg);
}

bool apply_is_held(const struct node *n, raft_index index)
{
    const struct applying *a = &n->applying;

    for (unsigned i = 0; a->hold_count && i < NODE_HOLDS_MAX; i++)
        if (a->holds[i] && a->holds[i] <= index)
            return true;
    return false;
}

unsigned node_hold_applying(struct node *n, raft_index from)
{
    unsigned hold = 0;

    while (hold < NODE_HOLDS_MAX && n->applying.holds[hold])
        hold++;
    if (hold == NODE_HOLDS_MAX)
        return hold;
    n->applying.holds[hold] = from;
    n->applying.hold_count++;
    return hold;
}

void node_let_applying_go(struct node *n, unsigned hold)
{
    n->applying.holds[hold] = 0;
    n->applying.hold_count--;
    apply_again(n);
}

void apply_on_voters_kept(struct node *n)
{
    n->applying.awaits_voters = false;
    apply_again(n);
}

void apply_on_restored(struct node *n)
{
    raft_put_off_applying(n->raft, n->applying.awaits_voters);
    n->applying.rests = false;
    n->applying.awaits_record = false; /* of the store that went */
    kv_move_free(n->applying.move);    /* likewise */
    n->applying.move = NULL;
    lease_ending_drop(n);
}

void apply_fini(struct node *n)
{
    kv_move_free(n->applying.move);
    lease_ending_drop(n);
    buf_fini(&n->applying.answer);
    buf_fini(&n->applying.author);
}

/* As in etcd nothing is written while data is in doubt, so that it does not get worse. */
bool apply_refuses(const struct node *n, const struct command_row *row)
{
    return !row->is_vital && members_is_corrupt(&n->members);
}

/* What an entry makes of the configuration. */
struct conf_entry {
    bool is_leave; /* of a joint one; else: */
    struct membership_entry membership;
    const struct raft_conf_change *change;
    struct raft_conf_change leave;
    struct raft_conf conf; /* as it will be */
};

/* A change of the members is judged here as everywhere. */
static enum status judge_conf(struct node *n, const struct raft_entry *e, struct conf_entry *c)
{
    enum status st = ST_OK;

    c->is_leave = membership_is_leave(e, &c->leave);
    c->change = c->is_leave ? &c->leave : &c->membership.core;
    if (!c->is_leave)
        st = membership_decode(&n->arena, e, &c->membership);
    if (st == ST_OK && !c->is_leave)
        st = membership_judge(&n->members, &c->membership);
    if (st == ST_OK && !c->is_leave)
        st = membership_judge_applied(n, &c->membership);
    return st == ST_OK ? raft_conf_changed(&n->members.conf, c->change, &c->conf) : st;
}

/* The core and the table go along, or nothing happens. */
static enum status put_in_force(struct node *n, const struct conf_entry *c)
{
    struct raft_conf conf;
    enum status st = raft_apply_conf_change(n->raft, c->change, &conf);

    if (st != ST_OK)
        return st;
    if (c->is_leave)
        n->members.conf = conf;
    else
        membership_apply(&n->members, &c->membership.change, &conf);
    if (!c->is_leave && (c->membership.change.kind == MEMBER_ADD || c->membership.change.kind == MEMBER_ADD_LEARNER))
        n->members.level_opposed = n->applying.index; /* nobody knows which program it will run */
    n->members_changed = true;
    return ST_OK;
}

/* On every member, for the log of the one that was asked may be gone. event: what was done, and to whom. */
static void tell_operators_act(const struct node *n, struct node_event event, struct slice principal, uint64_t asked)
{
    struct principal who;

    if (!principal.len || !principal_decode(principal, &who))
        return; /* no operator's: a member's own */
    event.kind = NODE_OPERATOR_ACTED;
    event.index = n->applying.index;
    event.principal = &who;
    event.asked = asked;
    node_tell(n, &event);
}

/* It begins behind room for a head, should it be taken. */
static void clear_answer(struct node *n)
{
    struct buf *b = &n->applying.answer;

    buf_clear(b);
    (void)buf_reserve(b, NODE_ANSWER_HEAD_BYTES);
    b->start = b->end = NODE_ANSWER_HEAD_BYTES;
}

/* Not one that fills little of its buffer: whoever takes it counts only its length. */
bool node_take_answer(struct node *n, struct slice answer, struct buf *ret_answer)
{
    struct buf *b = &n->applying.answer;

    if (answer.len < TAKEN_BYTES_MIN || answer.len < b->cap / 4 || answer.data != buf_slice(b).data)
        return false;
    b->start -= NODE_ANSWER_HEAD_BYTES;
    *ret_answer = *b;
    buf_init(b);
    return true;
}

void node_allow_later(struct node_request *r)
{
    r->allows_later = true;
}

struct kv_deferred *node_later(struct node *n, struct slice answer)
{
    return n->applying.later.gap_count && answer.data == buf_slice(&n->applying.answer).data ? &n->applying.later : NULL;
}

/* waiting: or NULL. */
static void answer(struct node *n, const struct raft_entry *e, struct node_request *waiting, enum status st)
{
    offers_on_applied(n, e->term, waiting);
    if (waiting)
        request_finish(n, waiting, st, st == ST_OK ? buf_slice(&n->applying.answer) : slice_of(NULL, 0));
}

/* Who acts by fewer voters has kept it before: a lone member must not take itself for one of three after a crash. */
static bool apply_conf(struct node *n, const struct raft_entry *e)
{
    struct conf_entry c = {0};
    enum status st = judge_conf(n, e, &c);
    struct node_request *waiting;

    if (st == ST_OK && !node_tell_voters(n, e->index, &c.conf)) {
        arena_reset(&n->arena);
        return false;
    }
    clear_answer(n);
    mvcc_begin(n->options.store, e->index, e->term, 0);
    if (st == ST_OK)
        st = put_in_force(n, &c);
    mvcc_end(n->options.store);
    if (st == ST_OK && !c.is_leave)
        tell_operators_act(n, (struct node_event){.act = membership_describe(c.membership.change.kind), .member = c.membership.change.id},
                           c.membership.principal, c.membership.origin);
    waiting = c.membership.origin == n->options.member_id ? requests_find(n, c.membership.request) : NULL;
    arena_reset(&n->arena);
    answer(n, e, waiting, st);
    return true;
}

/* Behind what the log has stand the entries that make it a cluster of one: until then it must hear nobody. */
static bool must_not_rest(const struct node *n)
{
    return n->options.force_new_cluster && !n->was_run;
}

/* Is it no state to wait in? */
static const char *why_not_wait(const struct node *n)
{
    if (mvcc_has_changes(n->options.store))
        return "a record that could be read a moment ago cannot be read any more"; /* half of it is done */
    if (!mvcc_is_damaged(n->options.store))
        return status_text(ST_CORRUPT); /* what is in memory is wrong: a start makes it anew */
    if (must_not_rest(n))
        return "--force-new-cluster: what has to be applied first depends on a record that is damaged";
    return NULL;
}

/*
 * A record that the change depends on cannot be read. What this member made of the entry could differ from what the others do, so it makes
 * nothing of it: nothing is applied from here on, until a read of it succeeds or the member has healed. It stores the log and votes as before.
 */
static bool put_off(struct node *n, raft_index index)
{
    const char *why = why_not_wait(n);
    struct error damage;

    if (!n->applying.awaits_record) {
        mvcc_get_damage(n->options.store, &damage);
        node_tell(n, &(struct node_event){.kind = NODE_RECORD_UNREADABLE, .index = index, .why = damage.text});
    }
    if (why)
        n->options.fail_fn(n->options.arg, why);
    mvcc_cancel(n->options.store);
    return false;
}

static void tell_command(const struct node *n, const struct command_row *row, const struct command *c, const ProtobufCMessage *request)
{
    struct node_event event = {.act = row->name};

    row->describe_fn(request, &event);
    tell_operators_act(n, event, c->principal, c->origin);
}

static const ProtobufCMessage *decode(struct node *n, const struct command_row *row, struct slice payload, unsigned level,
                                      const struct node_request *waiting)
{
    if (row->nests && level < KV_PIECES_LEVEL)
        return command_decode(row, &n->arena, kv_hide_patches(&n->arena, row->request, payload, level));
    return waiting && waiting->decoded ? waiting->decoded : command_decode(row, &n->arena, payload);
}

/* waiting: or NULL. */
static enum status do_command(struct node *n, const struct command_row *row, const struct command *c, const struct node_request *waiting)
{
    struct buf *out = waiting ? &n->applying.answer : NULL;
    const ProtobufCMessage *request;
    struct kv_header h;
    enum status st;

    if (!level_has_command(n, row))
        return ST_UNKNOWN_METHOD; /* what programs of the level in force make of it */
    if (apply_refuses(n, row))
        return ST_CORRUPT_CLUSTER;
    node_get_header(n, &h);
    h.later = waiting && waiting->allows_later ? &n->applying.later : NULL;
    if (h.level < KV_TIME_LEVEL)
        mvcc_outlast_all(n->options.store);
    request = decode(n, row, c->payload, h.level, waiting);
    st = request ? command_judge_applied(n, row, request, c) : ST_BAD_MESSAGE;
    if (st == ST_OK)
        st = row->apply_fn(n, &h, request, out);
    if (st == ST_OK && row->describe_fn)
        tell_command(n, row, c, request);
    arena_reset(&n->arena);
    return st;
}

/* Or go on with it. */
static void begin_command(struct node *n, const struct raft_entry *e, const struct command *c)
{
    if (apply_is_under_way(n)) {
        mvcc_resume(n->options.store);
        return;
    }
    mvcc_begin(n->options.store, e->index, e->term, PLANTED(apply_reads_clock) ? n->options.wall_ns_fn(n->options.arg) : c->time_ns);
    buf_clear(&n->applying.author);
    author_encode(c->principal, &n->applying.author);
    mvcc_set_author(n->options.store, buf_slice(&n->applying.author));
}

static bool apply_command(struct node *n, const struct raft_entry *e)
{
    struct command c = {0};
    bool is_command = command_parse(e, &c);
    struct node_request *waiting = is_command ? requests_of_command(n, &c) : NULL;
    const struct command_row *row = is_command ? command_row_of(c.kind) : NULL;
    enum status st = ST_UNKNOWN_METHOD;

    n->applying.time_ns = c.time_ns;
    begin_command(n, e, &c);
    do {
        clear_answer(n);
        if (row)
            st = do_command(n, row, &c, waiting);
    } while (apply_is_under_way(n) && !n->was_run); /* no client may read before the replay of the log is complete */
    if (apply_is_under_way(n)) {
        mvcc_rest(n->options.store);
        return false;
    }
    if ((st == ST_CORRUPT || st == ST_IO) && !PLANTED(unreadable_skipped))
        return put_off(n, e->index);
    mvcc_end(n->options.store);
    answer(n, e, waiting, st);
    return true;
}

/* A short entry can have a long value read, or stored anew. */
static uint64_t store_work(const struct node *n)
{
    return mvcc_written_bytes(n->options.store) + mvcc_patch_read_bytes(n->options.store);
}

static uint64_t bytes_beside(const struct node *n, const struct raft_entry *e, uint64_t work_before)
{
    uint64_t work = store_work(n), expected = work_before + e->len;

    return work > expected + PATCH_STEP_BYTES ? work - expected : 0; /* less than before: what was staged is forgotten */
}

void apply_expect(const struct node *n, struct raft_entry *const *entries, size_t count)
{
    struct slice keys[APPLY_EXPECT_MAX];
    struct command c;
    size_t found = 0;

    for (size_t i = 0; i < count && i < APPLY_EXPECT_MAX; i++)
        if (entries[i]->type != RAFT_ENTRY_CONF && command_parse(entries[i], &c) && c.kind == COMMAND_PUT &&
            kv_first_key(c.payload, &keys[found]))
            found++;
    mvcc_expect(n->options.store, keys, found, false);
}

bool apply_entry(struct node *n, const struct raft_entry *e)
{
    uint64_t work = store_work(n);
    bool is_conf = e->type == RAFT_ENTRY_CONF;
    bool is_kept = is_conf || level_admits(n, e), is_applied = false;

    n->applying.index = e->index;
    leases_on_term(&n->leases.table, e->term, e->index, node_lease_clock(n));
    if (is_kept)
        is_applied = is_conf ? apply_conf(n, e) : apply_command(n, e);
    if (n->applying.later.gap_count)
        kv_deferred_clear(&n->applying.later);
    n->applying.awaits_voters = !is_applied && (is_conf || !is_kept);
    n->applying.awaits_record = !is_applied && !n->applying.awaits_voters && !apply_is_under_way(n);
    n->applying.bytes += is_applied ? e->len : 0;
    n->applying.turn_bytes += e->len + RAFT_ENTRY_OVERHEAD_BYTES + bytes_beside(n, e, work);
    return is_applied;
}

bool apply_looks_ahead(const struct node *n)
{
    return n->members.conf.voter_count < HEALING_MEMBERS_MIN || mvcc_is_damaged(n->options.store);
}

/*
 * Where nobody has what is damaged here, a write that depends on it would have the member apply nothing more, for it is in the log by
 * then. It is refused before; so is one at a member that knows of damage, which may be about to heal. While nothing is applied no write has
 * an answer.
 */
enum status apply_foresee(struct node *n, const struct proposal *p)
{
    const struct command_row *row = command_row_of(p->kind);
    const ProtobufCMessage *request;
    enum status st = ST_OK;

    if (n->applying.awaits_record && !row->is_vital)
        return ST_CORRUPT;
    if (!row->foresee_fn || !apply_looks_ahead(n))
        return ST_OK;
    request = proposal_decode(p, &n->arena);
    if (request)
        st = row->foresee_fn(n->options.store, request);
    arena_reset(&n->arena);
    return st;
}
