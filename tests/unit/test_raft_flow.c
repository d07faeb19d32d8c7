/* SPDX-License-Identifier: Apache-2.0 */
/* Flow control: what a leader holds, and has on its way, is bounded. */
#include <string.h>

#include "tests/unit/check.h"
#include "tests/unit/raft_cluster.h"

static struct cluster c; /* large */

/* 4096 bytes here, with what an entry counts for beside its data: tiny ones are bounded as well. */
static void what_is_not_committed_is_bounded(void **state)
{
    static const size_t sizes[] = {1, 400};
    char text[5000];
    unsigned leader;

    (void)state;
    memset(text, 'x', sizeof text);
    for (unsigned i = 0; i < 2; i++) {
        unsigned taken = 0;
        cluster_init(&c, 3, 47);
        cluster_elect(&c);
        leader = (unsigned)cluster_leader(&c);
        cluster_isolate(&c, leader, true);
        text[sizes[i]] = 0;
        while (taken < 1000 && cluster_propose(&c, leader, text))
            taken++;
        assert_in_range(taken * (sizes[i] + RAFT_ENTRY_OVERHEAD_BYTES), 4096 - 400 - RAFT_ENTRY_OVERHEAD_BYTES, 4096);
        assert_true(cluster_status(&c, leader).uncommitted_bytes <= 4096);
        cluster_isolate(&c, leader, false);
        cluster_tick_all(&c, 2);
        assert_int_equal(cluster_status(&c, leader).uncommitted_bytes, 0);
        assert_true(cluster_propose(&c, leader, text));
        text[sizes[i]] = 'x';
        cluster_fini(&c);
    }
    /* One that is larger than all that may be is let through alone. */
    cluster_init(&c, 3, 48);
    cluster_elect(&c);
    leader = (unsigned)cluster_leader(&c);
    text[sizeof text - 1] = 0;
    assert_true(cluster_propose(&c, leader, text));
    assert_false(cluster_propose(&c, leader, "x"));
    cluster_settle(&c);
    assert_true(cluster_propose(&c, leader, "x"));
    cluster_fini(&c);
}

static void store_all(struct raft *r)
{
    struct raft_ready ready;

    while (raft_ready(r, &ready)) {
        uint64_t batch = ready.batch;
        raft_advance(r);
        raft_stored(r, batch);
    }
}

/* Votes pass and appends do not: each term would find an empty account, and add as much as the one before. */
static void what_is_not_committed_is_bounded_over_terms(void **state)
{
    struct raft_options options = {.id = 1,
                                   .conf = {.voters = {1, 2, 3}, .voter_count = 3},
                                   .election_ticks = 10,
                                   .heartbeat_ticks = 1,
                                   .random_seed = 1,
                                   .message_bytes_max = 1 << 20,
                                   .inflight_messages_max = 16,
                                   .inflight_bytes_max = 1 << 20,
                                   .uncommitted_bytes_max = 4096};
    struct raft *r = raft_new(&options);
    unsigned taken = 0;

    (void)state;
    for (raft_term term = 1; term <= 10; term++) {
        struct raft_message vote = {.type = RAFT_MSG_VOTE_RESPONSE, .from = 2, .to = 1, .term = term};
        enum status st;
        raft_campaign(r);
        store_all(r);
        assert_int_equal(raft_step(r, &vote), ST_OK);
        store_all(r);
        do {
            struct raft_entry *e = raft_entry_new(RAFT_ENTRY_NORMAL, 400);
            memset(e->data, 'x', 400);
            st = raft_propose(r, &e, 1);
            raft_entry_unref(e);
            store_all(r);
            taken += st == ST_OK;
        } while (st == ST_OK);
        assert_int_equal(st, ST_TOO_MANY_REQUESTS);
        raft_step_down(r);
    }
    assert_in_range(taken * (400 + RAFT_ENTRY_OVERHEAD_BYTES), 4096 - 400 - RAFT_ENTRY_OVERHEAD_BYTES, 4096);
    raft_free(r);
}

/* 256 bytes here. */
static void what_is_on_its_way_to_a_silent_follower_is_bounded(void **state)
{
    unsigned leader, silent;
    size_t bytes = 0, largest = 0;

    (void)state;
    cluster_init(&c, 3, 49);
    cluster_elect(&c);
    cluster_tick_all(&c, 2);
    leader = (unsigned)cluster_leader(&c);
    silent = (leader + 1) % 3;
    for (unsigned i = 0; i < 30; i++) {
        assert_true(cluster_propose(&c, leader, "some thirty bytes of a proposal"));
        cluster_run(&c, leader, true);
    }
    for (size_t i = 0; i < c.pool_count; i++) {
        size_t one = 0;
        if (c.pool[i].type != RAFT_MSG_APPEND || c.pool[i].to != silent + 1)
            continue;
        for (size_t k = 0; k < c.pool[i].entry_count; k++)
            one += c.pool[i].entries[k]->len + RAFT_ENTRY_OVERHEAD_BYTES;
        bytes += one;
        largest = one > largest ? one : largest;
    }
    assert_in_range(bytes, 1, 256 + largest);
    cluster_settle(&c);
    assert_int_equal(c.committed_last, 31);
    cluster_fini(&c);
}

/* Returns how many messages the leader sends for a burst of proposals before it gets a response. */
static size_t send_burst(unsigned leader)
{
    size_t sent;

    for (unsigned i = 0; i < 10; i++) {
        assert_true(cluster_propose(&c, leader, "some thirty bytes of a proposal"));
        cluster_run(&c, leader, true);
    }
    sent = c.pool_count;
    cluster_settle(&c);
    return sent;
}

static void acknowledged_appends_free_their_bytes(void **state)
{
    unsigned leader;
    size_t first;

    (void)state;
    cluster_init(&c, 3, 50);
    cluster_elect(&c);
    cluster_tick_all(&c, 2);
    leader = (unsigned)cluster_leader(&c);
    first = send_burst(leader);
    assert_true(first > 2);
    assert_int_equal(send_burst(leader), first);
    cluster_fini(&c);
}

static struct raft_link get_link(void *arg, raft_id id)
{
    (void)id;
    return *(const struct raft_link *)arg;
}

/* Returns the options of member 1, among the voters 1 to `voter_count`. */
static struct raft_options first_member_options(unsigned voter_count)
{
    struct raft_options options = {.id = 1,
                                   .conf.voter_count = voter_count,
                                   .election_ticks = 10,
                                   .heartbeat_ticks = 1,
                                   .random_seed = 1,
                                   .message_bytes_max = 1 << 20,
                                   .inflight_messages_max = 16,
                                   .inflight_bytes_max = 1 << 20,
                                   .uncommitted_bytes_max = 4096};

    for (unsigned i = 0; i < voter_count; i++)
        options.conf.voters[i] = i + 1;
    return options;
}

/* Returns how many messages of a type the member sends to member 2 after it has received `m`. */
static unsigned count_sent(struct raft *r, const struct raft_message *m, enum raft_message_type type)
{
    struct raft_ready ready;
    unsigned count = 0;

    assert_int_equal(raft_step(r, m), ST_OK);
    while (raft_ready(r, &ready)) {
        for (size_t i = 0; i < ready.message_count; i++)
            count += ready.messages[i].type == type && ready.messages[i].to == 2;
        raft_advance(r);
    }
    return count;
}

/* Heartbeats overtake bulk data, so their responses do not show that a probe is lost. */
static void a_probe_is_not_repeated_behind_bulk_data(void **state)
{
    const struct raft_message vote = {.type = RAFT_MSG_VOTE_RESPONSE, .from = 2, .to = 1, .term = 1};
    const struct raft_message response = {.type = RAFT_MSG_HEARTBEAT_RESPONSE, .from = 2, .to = 1, .term = 1};
    struct raft_link link = {.is_reliable = true, .is_sending = true};
    struct raft_options options = first_member_options(3);
    struct raft *r;

    (void)state;
    options.link_fn = get_link;
    options.link_arg = &link;
    r = raft_new(&options);
    raft_campaign(r);
    store_all(r);
    assert_int_equal(raft_step(r, &vote), ST_OK);
    store_all(r);
    assert_int_equal(count_sent(r, &response, RAFT_MSG_APPEND), 0);
    link.is_sending = false;
    assert_int_equal(count_sent(r, &response, RAFT_MSG_APPEND), 1);
    raft_free(r);
}

/* Returns how often member 1 requests entries after another member has rejected its pre-vote with a newer log. */
static unsigned count_pulls(struct raft *r, raft_id from)
{
    const struct raft_message rejection = {
        .type = RAFT_MSG_PRE_VOTE_RESPONSE, .from = from, .to = 1, .term = 1, .reject = true, .index = 5, .log_term = 1};

    return count_sent(r, &rejection, RAFT_MSG_PULL);
}

static void each_round_of_pre_votes_requests_missing_entries_once(void **state)
{
    struct raft_options options = first_member_options(5);
    struct raft *r;

    (void)state;
    options.pre_vote = options.pull_log = true;
    r = raft_new(&options);
    assert_int_equal(raft_step(r, &(struct raft_message){.type = RAFT_MSG_HEARTBEAT, .from = 5, .to = 1, .term = 1}), ST_OK);
    for (unsigned round = 0; round < 2; round++) {
        raft_campaign(r);
        store_all(r);
        assert_int_equal(count_pulls(r, 2), 0);
        assert_int_equal(count_pulls(r, 3), 1);
        assert_int_equal(count_pulls(r, 4), 0);
    }
    raft_free(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_not_committed_is_bounded),
        cmocka_unit_test(what_is_not_committed_is_bounded_over_terms),
        cmocka_unit_test(what_is_on_its_way_to_a_silent_follower_is_bounded),
        cmocka_unit_test(acknowledged_appends_free_their_bytes),
        cmocka_unit_test(a_probe_is_not_repeated_behind_bulk_data),
        cmocka_unit_test(each_round_of_pre_votes_requests_missing_entries_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
