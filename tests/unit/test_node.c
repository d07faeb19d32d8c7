/* SPDX-License-Identifier: Apache-2.0 */
/* Requests that wait on a member, and callbacks that do everything they may: cancel others, ask anew, in the middle. */
#include <string.h>

#include "mvcc/store/prefetch.h"
#include "proto/wire.h"
#include "tests/unit/one_node.h"

/* ---- callbacks ---- */

struct waiter {
    struct node_request *request;
    unsigned ended;
    enum status status;
    void (*then_fn)(struct waiter *w);
};

static struct waiter waiters[8];

static void on_done(void *arg, enum status st, struct slice answer)
{
    struct waiter *w = arg;

    (void)answer;
    w->ended++;
    w->status = st;
    w->request = NULL;
    if (w->then_fn)
        w->then_fn(w);
}

static enum status ask(unsigned i, int64_t deadline_ns, bool write)
{
    struct waiter *w = &waiters[i];

    if (write)
        return node_propose(node, NULL, COMMAND_PUT, slice_of("\x0a\x01k", 3), deadline_ns, on_done, w, &w->request);
    return node_read(node, deadline_ns, on_done, w, &w->request);
}

/* The connection breaks: all the others that wait on it go. */
static void cancel_the_others(struct waiter *w)
{
    for (unsigned i = 0; i < 8; i++)
        if (&waiters[i] != w && waiters[i].request) {
            node_cancel(node, waiters[i].request);
            waiters[i].request = NULL;
        }
}

static enum status asked_anew;

static void ask_again(struct waiter *w)
{
    w->then_fn = NULL;
    asked_anew = ask((unsigned)(w - waiters), 300 * MS, w == &waiters[1]);
}

static void what_expires_may_cancel_what_expires_with_it(void **state)
{
    unsigned ended = 0;

    (void)state;
    memset(waiters, 0, sizeof waiters);
    open_node(3, UINT64_MAX, false); /* alone of three: nothing is ever decided */
    for (unsigned i = 0; i < 8; i++) {
        waiters[i].then_fn = cancel_the_others;
        assert_int_equal(ask(i, 100 * MS, i % 2), ST_OK);
    }
    node_tick(node, 50 * MS);
    node_run(node);
    node_tick(node, 200 * MS);
    for (unsigned i = 0; i < 8; i++)
        ended += waiters[i].ended;
    assert_int_equal(ended, 1);
    node_tick(node, 900 * MS);
    for (unsigned i = 0; i < 8; i++)
        assert_null(waiters[i].request);
    close_node();
}

static void what_is_asked_anew_from_a_callback_has_its_own_deadline(void **state)
{
    (void)state;
    memset(waiters, 0, sizeof waiters);
    open_node(3, UINT64_MAX, false);
    for (unsigned i = 0; i < 2; i++) {
        waiters[i].then_fn = ask_again;
        assert_int_equal(ask(i, 100 * MS, i), ST_OK);
    }
    assert_int_equal(ask(2, 10 * NS_PER_S, false), ST_OK);
    assert_true(node_tick(node, 150 * MS) <= 300 * MS);
    assert_int_equal(asked_anew, ST_OK);
    assert_true(waiters[0].ended == 1 && waiters[1].ended == 1);
    assert_int_equal(waiters[1].status, ST_TIMEOUT);
    node_tick(node, 301 * MS);
    assert_true(waiters[0].ended == 2 && waiters[1].ended == 2 && waiters[2].ended == 0);
    close_node();
    assert_int_equal(waiters[2].status, ST_STOPPED);
}

/* The process was stopped for longer than a request may take; the first thing that it does then is to hear one. */
static void the_time_of_a_request_after_a_pause_begins_with_it(void **state)
{
    (void)state;
    memset(waiters, 0, sizeof waiters);
    clock_ns = 50 * MS;
    open_node(3, UINT64_MAX, false);
    node_tick(node, clock_ns);
    clock_ns = 60 * NS_PER_S;
    assert_int_equal(ask(0, INT64_MAX, true), ST_OK);
    node_tick(node, clock_ns);
    assert_int_equal(waiters[0].ended, 0);
    node_tick(node, clock_ns + node_request_timeout_ns(node));
    assert_int_equal(waiters[0].ended, 1);
    assert_int_equal(waiters[0].status, ST_TIMEOUT);
    close_node();
    clock_ns = 0;
}

/* Many writes are committed at once: others have their turn before all of them are applied. */
static void a_turn_of_the_loop_applies_so_much_and_no_more(void **state)
{
    unsigned turns = 0;

    (void)state;
    memset(waiters, 0, sizeof waiters);
    apply_turn_bytes = 100; /* two of these puts */
    open_node(1, UINT64_MAX, false);
    for (unsigned i = 0; i < 8; i++)
        assert_int_equal(ask(i, INT64_MAX, true), ST_OK);
    do {
        unsigned ended = 0;
        node_tick(node, 0);
        node_run(node);
        turns++;
        for (unsigned i = 0; i < 8; i++)
            ended += waiters[i].ended;
        assert_int_equal(ended, turns < 4 ? 2 * turns : 8);
    } while (node_has_pending_work(node));
    assert_int_equal(turns, 4);
    for (unsigned i = 0; i < 8; i++)
        assert_int_equal(waiters[i].status, ST_OK);
    close_node();
}

/* An entry of some bytes that has a long value stored anew is no short one. */
static void a_turn_of_the_loop_copies_no_more_than_one_long_value(void **state)
{
    static uint8_t put[7 + 100000] = {0x0a, 1, 'k', 0x12, 0xa0, 0x8d, 6}; /* of 100,000 zeros */
    static const uint8_t again[] = {0x0a, 1, 'k', 0x28, 1};

    (void)state;
    memset(waiters, 0, sizeof waiters);
    apply_turn_bytes = 10000;
    open_node(1, UINT64_MAX, false);
    assert_int_equal(node_propose(node, NULL, COMMAND_PUT, slice_of(put, sizeof put), INT64_MAX, on_done, &waiters[0], &waiters[0].request),
                     ST_OK);
    while (!waiters[0].ended)
        node_run(node);
    assert_int_equal(waiters[0].status, ST_OK);
    for (unsigned i = 1; i < 4; i++)
        assert_int_equal(
            node_propose(node, NULL, COMMAND_PUT, slice_of(again, sizeof again), INT64_MAX, on_done, &waiters[i], &waiters[i].request),
            ST_OK);
    for (unsigned i = 1; i < 4; i++) {
        node_tick(node, 0);
        node_run(node);
        assert_int_equal(waiters[1].ended + waiters[2].ended + waiters[3].ended, i);
        assert_int_equal(waiters[i].status, ST_OK);
    }
    close_node();
}

static void a_node_that_stops_takes_nothing_new(void **state)
{
    (void)state;
    memset(waiters, 0, sizeof waiters);
    open_node(3, UINT64_MAX, false);
    for (unsigned i = 0; i < 8; i++) {
        waiters[i].then_fn = i % 3 ? ask_again : cancel_the_others;
        assert_int_equal(ask(i, NS_PER_S, i % 2), ST_OK);
    }
    waiters[0].then_fn = waiters[1].then_fn = ask_again; /* one of each kind that is told */
    asked_anew = ST_OK;
    close_node();
    assert_int_equal(asked_anew, ST_STOPPED);
    for (unsigned i = 0; i < 8; i++)
        assert_true(waiters[i].ended <= 1);
}

/* ---- reads ---- */

static void a_read_is_asked_again_as_soon_as_there_is_a_new_leader(void **state)
{
    struct raft_message answer = {.type = RAFT_MSG_READ_INDEX_RESPONSE, .from = 2, .to = 1, .term = 1};
    uint64_t first;

    (void)state;
    memset(waiters, 0, sizeof waiters);
    open_node(3, UINT64_MAX, false);
    hear_of_leader(2, 1);
    assert_int_equal(ask(0, NS_PER_S, false), ST_OK);
    node_run(node);
    assert_int_equal(sent_of(RAFT_MSG_READ_INDEX), 1);
    first = answer.context = sent[sent_count - 1].context;
    hear_of_leader(3, 2);
    node_run(node);
    assert_int_equal(sent_of(RAFT_MSG_READ_INDEX), 2);
    assert_int_equal(sent[sent_count - 1].to, 3);
    assert_int_not_equal(sent[sent_count - 1].context, first); /* a new attempt, a new context */
    /* What the old one says now is too late. */
    node_step(node, &answer);
    answer.from = 3;
    answer.term = 2;
    node_step(node, &answer);
    node_run(node);
    assert_int_equal(waiters[0].ended, 0);
    answer.context = sent[sent_count - 1].context;
    node_step(node, &answer);
    node_run(node);
    assert_int_equal(waiters[0].ended, 1);
    assert_int_equal(waiters[0].status, ST_OK);
    close_node();
}

/* ---- storage ---- */

static void nothing_is_promised_before_it_is_durable(void **state)
{
    struct raft_message vote = {.type = RAFT_MSG_VOTE, .from = 2, .to = 1, .term = 5};

    (void)state;
    open_node(3, UINT64_MAX, true);
    node_step(node, &vote);
    node_run(node);
    assert_int_equal(sent_of(RAFT_MSG_VOTE_RESPONSE), 0);
    assert_true(wal_step(wal));
    node_on_wal(node);
    assert_int_equal(sent_of(RAFT_MSG_VOTE_RESPONSE), 1);
    assert_false(sent[sent_count - 1].reject);
    close_node();
    /* And kept over a restart: no second vote in that term. */
    open_node(3, UINT64_MAX, false);
    vote.from = 3;
    node_step(node, &vote);
    node_run(node);
    assert_int_equal(sent_of(RAFT_MSG_VOTE_RESPONSE), 2);
    assert_true(sent[sent_count - 1].reject);
    close_node();
}

static void entries_that_change_nothing_are_sealed_and_released(void **state)
{
    struct error error = {0};
    raft_index begin;
    raft_term term;

    (void)state;
    memset(waiters, 0, sizeof waiters);
    open_node(1, 10, false);
    for (unsigned i = 0; i < 12; i++) /* no key: refused where it is applied */
        assert_int_equal(node_propose(node, NULL, COMMAND_PUT, slice_of(NULL, 0), NS_PER_S, on_done, &waiters[0], NULL), ST_OK);
    node_run(node);
    assert_int_equal(waiters[0].ended, 12);
    assert_int_equal(waiters[0].status, ST_EMPTY_KEY);
    assert_int_equal(seals, 1);
    assert_int_equal(mvcc_seal_write(seal, &error), ST_OK);
    node_on_seal_written(node, seal, ST_OK, &error);
    close_node();
    open_node(1, 10, false);
    wal_get_begin(wal, &begin, &term);
    assert_int_equal(begin, 13); /* the leader's own, and ours */
    assert_int_equal(mvcc_revision(store), 1);
    close_node();
}

/* ---- space ---- */

static const struct slice key_k = {(const uint8_t *)"\x0a\x01k", 3};         /* field 1: a put, or a delete */
static const struct slice txn_put = {(const uint8_t *)"\x12\x05\x12\x03\x0a\x01k", 7}; /* success: a put */
static const struct slice txn_delete = {(const uint8_t *)"\x1a\x05\x1a\x03\x0a\x01k", 7}; /* failure: a delete */

static enum status propose(enum command_kind kind, struct slice payload)
{
    enum status st = node_propose(node, NULL, kind, payload, INT64_MAX, on_done, &waiters[0], NULL);

    node_run(node);
    return st;
}

static void tick(int64_t now_ns)
{
    node_tick(node, now_ns);
    node_run(node);
    node_tick(node, now_ns);
    node_run(node);
}

static bool has_alarm(void)
{
    return node_members(node)->list[0].no_space;
}

static void open_with_reserve(unsigned members)
{
    memset(waiters, 0, sizeof waiters);
    segment_bytes = 4 << 20;
    space_low_bytes = 1 << 20;
    open_node(members, UINT64_MAX, false);
    tick(NS_PER_S);
}

static void a_short_disk_refuses_what_grows_and_nothing_else(void **state)
{
    (void)state;
    open_with_reserve(1);
    assert_int_equal(propose(COMMAND_PUT, key_k), ST_OK);
    memory_disk_set_size(disk, 4 << 20); /* what there is */
    tick(2 * NS_PER_S);
    assert_true(has_alarm());
    assert_int_equal(propose(COMMAND_PUT, key_k), ST_NO_SPACE);
    assert_int_equal(propose(COMMAND_TXN, txn_put), ST_NO_SPACE);
    assert_int_equal(propose(COMMAND_TXN, txn_delete), ST_OK);
    assert_int_equal(propose(COMMAND_DELETE_RANGE, key_k), ST_OK);
    close_node();
    /* Nothing but the disk says so after a restart, and the alarm is in the log. */
    open_node(1, UINT64_MAX, false);
    assert_true(has_alarm());
    assert_int_equal(propose(COMMAND_PUT, key_k), ST_NO_SPACE);
    memory_disk_set_size(disk, UINT64_MAX);
    tick(NS_PER_S);
    assert_false(has_alarm());
    assert_int_equal(propose(COMMAND_PUT, key_k), ST_OK);
    close_node();
}

/* Also when the disk runs short between two looks at how much history is in the way. */
static void history_goes_before_a_write_is_refused(void **state)
{
    const size_t len = 700000;
    struct buf put = {0};

    (void)state;
    wire_bytes(&put, 1, slice_of_text("k"));
    wire_message(&put, 2, len);
    memset(buf_reserve(&put, len), 'v', len);
    buf_commit(&put, len);
    history_gives_way = true;
    open_with_reserve(1);
    tick(2 * NS_PER_S);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(propose(COMMAND_PUT, buf_slice(&put)), ST_OK);
    memory_disk_set_size(disk, 4 << 20);
    for (int64_t ms = 2001; mvcc_compact_revision(store) <= 0; ms++) {
        assert_true(ms < 4000);
        tick(ms * MS);
        assert_false(has_alarm());
    }
    buf_fini(&put);
    close_node();
}

static void the_floor_of_the_log_is_left_to_the_cluster(void **state)
{
    unsigned deletes = 0;

    (void)state;
    open_with_reserve(1);
    memory_disk_set_size(disk, 4 << 20);
    tick(2 * NS_PER_S);
    while (deletes < 100000 && propose(COMMAND_DELETE_RANGE, key_k) == ST_OK)
        deletes++;
    assert_in_range(deletes, 19000, 50000); /* 3 of 4 MiB */
    assert_int_equal(propose(COMMAND_MEMBER_PUBLISH, slice_of(NULL, 0)), ST_OK);
    close_node();
}

static raft_index log_last(void)
{
    struct raft_status st;

    node_get_raft_status(node, &st);
    return st.last;
}

/* It ends as soon as there is space again. */
static void the_end_of_a_lease_takes_nothing_of_the_floor(void **state)
{
    static const struct slice a_minute = {(const uint8_t *)"\x08\x3c\x10\x07", 4}; /* ttl 60, id 7 */
    raft_index last;

    (void)state;
    open_with_reserve(1);
    assert_int_equal(propose(COMMAND_LEASE_GRANT, a_minute), ST_OK);
    memory_disk_set_size(disk, 4 << 20);
    tick(2 * NS_PER_S);
    assert_int_equal(leases_count(node_leases(node)), 1);
    while (propose(COMMAND_DELETE_RANGE, key_k) == ST_OK)
        ;
    last = log_last();
    for (int64_t s = 3; s < 100; s++)
        tick(s * NS_PER_S);
    assert_int_equal(log_last(), last);
    assert_int_equal(leases_count(node_leases(node)), 1);
    memory_disk_set_size(disk, UINT64_MAX);
    for (int64_t s = 100; s < 103; s++)
        tick(s * NS_PER_S);
    assert_int_equal(leases_count(node_leases(node)), 0);
    close_node();
}

/* The first renewal after a lease checkpoint has to be logged. */
static void a_lease_outlasts_a_log_without_space_for_its_renewal(void **state)
{
    static const struct slice an_hour = {(const uint8_t *)"\x08\x90\x1c\x10\x07", 5}; /* ttl 3600, id 7 */
    int64_t s = 0;

    (void)state;
    open_with_reserve(1);
    assert_int_equal(propose(COMMAND_LEASE_GRANT, an_hour), ST_OK);
    while (s < 1500)
        tick((s += 10) * NS_PER_S);
    memory_disk_set_size(disk, 4 << 20);
    tick((s += 10) * NS_PER_S);
    while (propose(COMMAND_DELETE_RANGE, key_k) == ST_OK)
        ;
    assert_int_equal(node_request_lease(node, LEASE_RENEW, 7, INT64_MAX, on_done, &waiters[1], NULL), ST_OK);
    node_run(node);
    assert_int_equal(waiters[1].status, ST_NO_SPACE);
    while (s < 5000)
        tick((s += 10) * NS_PER_S);
    memory_disk_set_size(disk, UINT64_MAX);
    while (leases_count(node_leases(node)) && s < 9000)
        tick((s += 10) * NS_PER_S);
    assert_in_range(s, 7000, 7200);
    close_node();
}

static void a_seal_without_space_is_kept_and_written_again(void **state)
{
    struct error error = {.text = "no space"};
    struct mvcc_seal *first;

    (void)state;
    memset(waiters, 0, sizeof waiters);
    open_node(1, 2, false);
    assert_int_equal(propose(COMMAND_PUT, key_k), ST_OK);
    tick(NS_PER_S);
    assert_int_equal(seals, 1);
    first = seal;
    node_on_seal_written(node, seal, ST_NO_SPACE, &error);
    assert_int_equal(propose(COMMAND_PUT, key_k), ST_NO_SPACE);
    tick(3 * NS_PER_S);
    assert_int_equal(seals, 2);
    assert_ptr_equal(seal, first);
    assert_int_equal(mvcc_seal_write(seal, &error), ST_OK);
    node_on_seal_written(node, seal, ST_OK, &error);
    tick(4 * NS_PER_S);
    assert_int_equal(propose(COMMAND_PUT, key_k), ST_OK);
    close_node();
}

static void a_seal_without_space_refuses_nobody_before_history_went(void **state)
{
    struct error error = {.text = "no space"};

    (void)state;
    memset(waiters, 0, sizeof waiters);
    history_gives_way = true;
    open_node(1, 3, false);
    tick(NS_PER_S);
    while (!seals)
        assert_int_equal(propose(COMMAND_PUT, key_k), ST_OK);
    assert_false(node_is_freeing_space(node));
    node_on_seal_written(node, seal, ST_NO_SPACE, &error);
    assert_true(node_is_freeing_space(node));
    assert_int_equal(propose(COMMAND_PUT, key_k), ST_OK); /* that was under way */
    close_node();
}

/* Where little space is left nothing more may be applied until it is written, so nobody else would begin it. */
static void what_came_during_a_seal_begins_the_next(void **state)
{
    (void)state;
    memset(waiters, 0, sizeof waiters);
    open_node(1, 3, false);
    tick(NS_PER_S);
    for (unsigned i = 0; i < 10; i++)
        assert_int_equal(propose(COMMAND_PUT, key_k), ST_OK);
    write_seal();
    assert_int_equal(seals, 2);
    close_node();
}

static void a_full_memtable_delays_entries_until_the_running_flush_ends(void **state)
{
    (void)state;
    memset(waiters, 0, sizeof waiters);
    memtable_bytes_max = 1; /* one put */
    open_node(1, UINT64_MAX, false);
    tick(NS_PER_S);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(propose(COMMAND_PUT, key_k), ST_OK);
    tick(2 * NS_PER_S);
    assert_int_equal(waiters[0].ended, 2); /* one is being flushed, and one fills the next memtable */
    write_seal();
    tick(3 * NS_PER_S);
    assert_int_equal(seals, 2);
    assert_int_equal(waiters[0].ended, 3);
    assert_int_equal(waiters[0].status, ST_OK);
    close_node();
}

static void the_replay_flushes_a_full_memtable_and_ends_in_one_run(void **state)
{
    struct mvcc_checkpoint checkpoint;

    (void)state;
    open_node(1, UINT64_MAX, false);
    tick(NS_PER_S);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(propose(COMMAND_PUT, key_k), ST_OK);
    memtable_bytes_max = mvcc_written_bytes(store) / 2; /* two puts */
    close_node();
    open_node(1, UINT64_MAX, false);
    mvcc_get_checkpoint(store, &checkpoint);
    assert_true(mvcc_revision(store) == 4 && checkpoint.applied_index && mvcc_written_bytes(store) < memtable_bytes_max);
    close_node();
    open_node(1, UINT64_MAX, false);
    assert_int_equal(mvcc_revision(store), 4);
    close_node();
}

static void append_to_follower(raft_index index, uint32_t len)
{
    struct raft_entry *e = raft_entry_new(RAFT_ENTRY_NORMAL, len);
    struct raft_message m = {.type = RAFT_MSG_APPEND, .from = 2, .to = 1, .term = 1, .index = index, .log_term = index > 0,
                             .entries = &e, .entry_count = 1};

    e->index = index + 1;
    e->term = 1;
    node_step(node, &m);
    node_run(node);
    raft_entry_unref(e);
}

static void a_full_follower_takes_what_it_has_room_for(void **state)
{
    (void)state;
    open_with_reserve(3);
    append_to_follower(0, 1000);
    assert_int_equal(log_last(), 1);
    memory_disk_set_size(disk, 4 << 20);
    tick(2 * NS_PER_S);
    for (raft_index i = 1; i < 5; i++)
        append_to_follower(i, 1 << 20);
    assert_int_equal(log_last(), 3); /* two, and the floor */
    memory_disk_set_size(disk, UINT64_MAX);
    append_to_follower(3, 1 << 20);
    assert_int_equal(log_last(), 4);
    close_node();
}

/* Its log is faster than checkpoints and clearing up. With all of the disk taken neither of them could go on, and it would stay full of history. */
static void a_follower_that_catches_up_leaves_space_for_clearing_up(void **state)
{
    raft_index taken;

    (void)state;
    history_gives_way = true;
    segment_bytes = 4 << 20;
    space_low_bytes = 8 << 20;
    open_node(3, UINT64_MAX, true);
    memory_disk_set_size(disk, 32 << 20);
    tick(NS_PER_S);
    for (raft_index i = 0; i < 32; i++)
        append_to_follower(i, 1 << 20);
    taken = log_last();
    assert_in_range(taken, 8, 14); /* each is stored twice */
    while (wal_step(wal))
        node_on_wal(node);
    append_to_follower(taken, 1 << 20);
    assert_int_equal(log_last(), taken + 1); /* waiting frees nothing any more, and a compaction may come next */
    close_node();
}

/* Left out, it would make this replica another than the others are. */
static void a_command_that_is_not_known_ends_the_process(void **state)
{
    static const struct command unknown[] = {{.kind = (enum command_kind)99, .level = 7}, {.kind = COMMAND_PUT, .level = LEVEL_NOW + 1}};
    static jmp_buf end;

    (void)state;
    ends_to = &end;
    for (volatile unsigned i = 0; i < 2; i++) {
        struct raft_entry *volatile e = command_new(&unknown[i], 0);
        volatile bool has_ended = true;
        struct raft_entry *list[] = {e};
        struct raft_message m = {.type = RAFT_MSG_APPEND, .from = 2, .to = 1, .term = 1, .commit = 1, .entries = list, .entry_count = 1};
        e->index = e->term = 1;
        open_node(3, UINT64_MAX, false);
        if (!setjmp(end)) {
            node_step(node, &m);
            node_run(node);
            has_ended = false;
        }
        assert_true(has_ended);
        assert_int_equal(mvcc_applied_index(store), 0);
        raft_entry_unref(e);
        close_node();
    }
}

/* Whatever the payload is: that is judged later, and by others. */
static void of_each_command_it_is_foreseen_what_it_reads(void **state)
{
    static const struct slice payloads[] = {
        {(const uint8_t *)"", 0},
        {(const uint8_t *)"\x08\x07", 2},                     /* a lease */
        {(const uint8_t *)"\x0a\x01k\x12\x01v\x18\x07", 8},    /* a put, with that lease */
        {(const uint8_t *)"\x12\x0a\x12\x08\x0a\x01k\x12\x01v\x18\x07", 12}, /* that in a transaction */
    };

    (void)state;
    open_node(1, 2, false);
    node_run(node);
    assert_int_equal(ask(0, INT64_MAX, true), ST_OK);
    node_run(node);
    write_seal();
    for (unsigned kind = 0; kind < 64; kind++) {
        for (size_t i = 0; i < sizeof payloads / sizeof *payloads; i++) {
            struct mvcc_prefetch *f = node_prefetch_proposal(node, &(struct proposal){.kind = (enum command_kind)kind, .payload = payloads[i]}, false);
            bool puts = (kind == COMMAND_PUT && i == 2) || (kind == COMMAND_TXN && i == 3);
            assert_true(f || !puts);
            mvcc_prefetch_free(f);
        }
    }
    close_node();
}

/* The two differ here only to show which was looked at. */
static void a_write_that_stays_decoded_is_not_decoded_again(void **state)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    struct proposal p = {.kind = COMMAND_PUT, .payload = slice_of("\x0a\x01k", 3), .request = &put.base};
    uint8_t key = 'd';
    struct mvcc_kv kv;

    (void)state;
    memset(waiters, 0, sizeof waiters);
    open_node(1, UINT64_MAX, false);
    put.key = (ProtobufCBinaryData){1, &key};
    for (int lasts = 0; lasts < 2; lasts++) {
        p.lasts = lasts;
        assert_int_equal(node_submit_proposal(node, NULL, &p, INT64_MAX, on_done, &waiters[0], NULL), ST_OK);
        node_run(node);
        assert_int_equal(mvcc_get(node_store(node), slice_of(lasts ? "d" : "k", 1), 0, false, &kv), ST_OK);
        assert_int_equal(kv.mod_rev, mvcc_revision(node_store(node)));
    }
    close_node();
}

static void a_node_is_busy_with_a_few_transactions_of_many_operations(void **state)
{
    struct proposal p = {.kind = COMMAND_TXN, .operations = NODE_BUSY_OPERATIONS / 4};

    (void)state;
    memset(waiters, 0, sizeof waiters);
    open_node(3, UINT64_MAX, false);
    for (unsigned i = 0; i < 4; i++) {
        assert_true(node_has_capacity(node, false));
        assert_int_equal(node_submit_proposal(node, NULL, &p, INT64_MAX, on_done, &waiters[i], &waiters[i].request), ST_OK);
    }
    assert_false(node_has_capacity(node, false));
    assert_true(node_has_capacity(node, true));
    node_cancel(node, waiters[0].request);
    assert_true(node_has_capacity(node, false));
    close_node();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(what_expires_may_cancel_what_expires_with_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(what_is_asked_anew_from_a_callback_has_its_own_deadline, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_time_of_a_request_after_a_pause_begins_with_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_write_that_stays_decoded_is_not_decoded_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_node_is_busy_with_a_few_transactions_of_many_operations, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_turn_of_the_loop_applies_so_much_and_no_more, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_turn_of_the_loop_copies_no_more_than_one_long_value, set_up, tear_down),
        cmocka_unit_test_setup_teardown(of_each_command_it_is_foreseen_what_it_reads, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_node_that_stops_takes_nothing_new, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_read_is_asked_again_as_soon_as_there_is_a_new_leader, set_up, tear_down),
        cmocka_unit_test_setup_teardown(nothing_is_promised_before_it_is_durable, set_up, tear_down),
        cmocka_unit_test_setup_teardown(entries_that_change_nothing_are_sealed_and_released, set_up, tear_down),
        cmocka_unit_test_setup_teardown(history_goes_before_a_write_is_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_short_disk_refuses_what_grows_and_nothing_else, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_floor_of_the_log_is_left_to_the_cluster, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_end_of_a_lease_takes_nothing_of_the_floor, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_lease_outlasts_a_log_without_space_for_its_renewal, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_seal_without_space_is_kept_and_written_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_seal_without_space_refuses_nobody_before_history_went, set_up, tear_down),
        cmocka_unit_test_setup_teardown(what_came_during_a_seal_begins_the_next, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_full_memtable_delays_entries_until_the_running_flush_ends, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_replay_flushes_a_full_memtable_and_ends_in_one_run, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_command_that_is_not_known_ends_the_process, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_full_follower_takes_what_it_has_room_for, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_follower_that_catches_up_leaves_space_for_clearing_up, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
