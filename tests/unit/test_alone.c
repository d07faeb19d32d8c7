/* SPDX-License-Identifier: Apache-2.0 */
/* --force-new-cluster: one member of a cluster whose others are lost continues with its whole log. */
#include <string.h>

#include "raftd/state/members/cluster_version.h"
#include "raftd/state/members/membership.h"
#include "tests/unit/one_node.h"

static struct raft_entry *put_entry(raft_index index, const char *key)
{
    struct command header = {.kind = COMMAND_PUT, .origin = 2, .request = index};
    struct raft_entry *e = command_new(&header, 3);
    uint8_t *p = command_payload_room(e);

    p[0] = 0x0a;
    p[1] = 1;
    p[2] = (uint8_t)*key;
    e->term = 3;
    e->index = index;
    return e;
}

static bool has_key(const char *key)
{
    struct mvcc_kv kv;

    return mvcc_get(store, slice_of_text(key), 0, true, &kv) == ST_OK;
}

/* Three entries of another leader, of which this one knows two to be committed. */
static void hear_appends(void)
{
    struct raft_entry *entries[] = {put_entry(1, "a"), put_entry(2, "b"), put_entry(3, "c")};
    struct raft_message m = {
        .type = RAFT_MSG_APPEND, .from = 2, .to = 1, .term = 3, .commit = 2, .entries = entries, .entry_count = 3};

    node_step(node, &m);
    node_run(node);
    for (unsigned i = 0; i < 3; i++)
        raft_entry_unref(entries[i]);
}

struct waiter {
    unsigned ended;
    enum status status;
};

static void on_done(void *arg, enum status st, struct slice answer)
{
    struct waiter *w = arg;

    (void)answer;
    w->ended++;
    w->status = st;
}

static void who_is_left_of_a_cluster_goes_on_alone(void **state)
{
    struct waiter w = {0};
    struct raft_status st;

    (void)state;
    open_node(3, UINT64_MAX, false);
    hear_appends();
    assert_true(has_key("a") && has_key("b") && !has_key("c"));
    close_node();
    force_new_cluster = true;
    open_node(3, UINT64_MAX, false);
    force_new_cluster = false;
    node_run(node);
    node_get_raft_status(node, &st);
    assert_int_equal(st.role, RAFT_LEADER);
    assert_int_equal(node_members(node)->count, 1);
    assert_true(members_is_removed(node_members(node), 2) && members_is_removed(node_members(node), 3));
    assert_int_equal(node_propose(node, NULL, COMMAND_PUT, slice_of("\x0a\x01k", 3), NS_PER_S, on_done, &w, NULL), ST_OK);
    node_run(node);
    assert_true(w.ended == 1 && w.status == ST_OK);
    assert_true(has_key("a") && has_key("b") && has_key("c") && has_key("k"));
    close_node();
    /* And so without the flag; with it once more nothing is lost. */
    for (unsigned i = 0; i < 2; i++) {
        force_new_cluster = i;
        open_node(3, UINT64_MAX, false);
        force_new_cluster = false;
        assert_int_equal(node_members(node)->count, 1);
        assert_true(has_key("a") && has_key("b") && has_key("c") && has_key("k"));
        close_node();
    }
}

/* It is applied at once. With it in a checkpoint, and a crash before it is in the log, what was dropped would stand in its place there. */
static void no_checkpoint_is_ahead_of_what_was_decreed(void **state)
{
    (void)state;
    open_node(3, UINT64_MAX, false);
    hear_appends();
    close_node();
    force_new_cluster = true;
    open_node(3, 1, true);
    force_new_cluster = false;
    node_run(node);
    assert_int_equal(node_members(node)->count, 1);
    assert_int_equal(seals, 0);
    while (wal_step(wal))
        ;
    node_on_wal(node);
    node_run(node);
    assert_int_equal(seals, 1);
    close_node();
}

/* Removed by an entry that is committed and not applied yet, in this process: there is nobody to go on. */
static void who_was_removed_cannot_go_on(void **state)
{
    struct membership_entry change = {.change = {.kind = MEMBER_REMOVE, .id = 1}};
    struct raft_entry *entry = membership_encode(&change), *entries[] = {entry};
    struct raft_message m = {
        .type = RAFT_MSG_APPEND, .from = 2, .to = 1, .term = 3, .commit = 1, .entries = entries, .entry_count = 1};

    (void)state;
    entry->term = 3;
    entry->index = 1;
    open_node(3, UINT64_MAX, false);
    node_step(node, &m);
    node_run(node);
    assert_true(members_is_removed(node_members(node), 1));
    raft_entry_unref(entry);
    close_node();
    force_new_cluster = true;
    open_fails = true;
    open_node(3, UINT64_MAX, false);
    assert_null(node);
    close_node();
}

/* The log has the key a, the change *state and the key b, and none of them is known to be committed. */
static void only_its_own_removal_ends_the_log(void **state)
{
    const struct membership_entry *m = *state;
    struct raft_entry *entries[] = {put_entry(1, "a"), membership_encode(m), put_entry(3, "b")};
    bool is_own_removal = m->change.kind == MEMBER_REMOVE && m->change.id == 1;

    entries[1]->term = 3;
    entries[1]->index = 2;
    open_node(3, UINT64_MAX, false);
    node_step(node, &(struct raft_message){.type = RAFT_MSG_APPEND, .from = 2, .to = 1, .term = 3, .entries = entries, .entry_count = 3});
    node_run(node);
    for (unsigned i = 0; i < 3; i++)
        raft_entry_unref(entries[i]);
    close_node();
    for (unsigned start = 0; start < 2; start++) {
        force_new_cluster = start == 0;
        open_node(3, UINT64_MAX, false);
        node_run(node);
        assert_int_equal(node_members(node)->count, 1);
        assert_true(members_is_removed(node_members(node), m->change.id) != is_own_removal);
        assert_true(has_key("a") && has_key("b") != is_own_removal);
        close_node();
    }
}

#define PAYLOAD(literal) slice_of((literal), sizeof(literal) - 1)

static struct raft_entry *command_entry(enum command_kind kind, struct slice payload)
{
    struct raft_entry *e = command_new(&(struct command){.kind = kind, .level = COMMAND_PRINCIPAL_LEVEL, .origin = 2}, payload.len);

    memcpy(command_payload_room(e), payload.data, payload.len);
    return e;
}

/* Authentication is enabled just before the removal of member *state, which names no user. No checkpoint has either. */
static void a_removal_that_was_denied_does_not_count(void **state)
{
    struct membership_entry removal = {.change = {.kind = MEMBER_REMOVE, .id = *(const uint64_t *)*state}, .origin = 2};
    struct raft_entry *entries[] = {command_entry(COMMAND_LEVEL, PAYLOAD("\x08\x04")),
                                    command_entry(COMMAND_USER_ADD, PAYLOAD("\x0a\x04root")),
                                    command_entry(COMMAND_USER_GRANT_ROLE, PAYLOAD("\x0a\x04root\x12\x04root")),
                                    command_entry(COMMAND_AUTH_ENABLE, PAYLOAD("")), membership_encode(&removal)};
    const unsigned count = sizeof entries / sizeof *entries;

    for (unsigned i = 0; i < count; i++) {
        entries[i]->term = 3;
        entries[i]->index = i + 1;
    }
    level = 0;
    open_node(3, UINT64_MAX, false);
    node_step(node, &(struct raft_message){
                        .type = RAFT_MSG_APPEND, .from = 2, .to = 1, .term = 3, .commit = count, .entries = entries, .entry_count = count});
    node_run(node);
    assert_int_equal(mvcc_applied_index(store), count);
    assert_int_equal(node_members(node)->count, 3);
    for (unsigned i = 0; i < count; i++)
        raft_entry_unref(entries[i]);
    close_node();
    force_new_cluster = true;
    open_node(3, UINT64_MAX, false);
    node_run(node);
    assert_int_equal(node_members(node)->count, 1);
    close_node();
}

int main(void)
{
    static uint64_t self = 1, other = 3;
    static char url[] = "http://127.0.0.1:4", *urls[] = {url};
    static struct membership_entry own_removal = {.change = {.kind = MEMBER_REMOVE, .id = 1}},
                                   other_removal = {.change = {.kind = MEMBER_REMOVE, .id = 3}},
                                   addition = {.change = {.kind = MEMBER_ADD, .id = 4, .peer_urls = urls, .peer_url_count = 1}};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate_setup_teardown(only_its_own_removal_ends_the_log, set_up, tear_down, &own_removal),
        cmocka_unit_test_prestate_setup_teardown(only_its_own_removal_ends_the_log, set_up, tear_down, &other_removal),
        cmocka_unit_test_prestate_setup_teardown(only_its_own_removal_ends_the_log, set_up, tear_down, &addition),
        cmocka_unit_test_prestate_setup_teardown(a_removal_that_was_denied_does_not_count, set_up, tear_down, &self),
        cmocka_unit_test_prestate_setup_teardown(a_removal_that_was_denied_does_not_count, set_up, tear_down, &other),
        cmocka_unit_test_setup_teardown(who_is_left_of_a_cluster_goes_on_alone, set_up, tear_down),
        cmocka_unit_test_setup_teardown(no_checkpoint_is_ahead_of_what_was_decreed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(who_was_removed_cannot_go_on, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
