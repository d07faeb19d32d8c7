/* SPDX-License-Identifier: Apache-2.0 */
/* When a member measures its live data, which is what counts against the quota. */
#include <stdio.h>

#include "raftd/node/compaction/compaction.h"
#include "raftd/node/internal.h"
#include "tests/unit/check.h"
#include "tests/unit/memory_disk.h"
#include "tests/unit/node_cluster.h"

#define SETTLE_STEPS 500 /* enough for trimming, a flush and a rewrite */

static struct node_cluster cluster; /* too large for the stack */

static void start_cluster(void)
{
    node_cluster_init(&cluster, 1);
    node_cluster_restart(&cluster);
    node_cluster_steps(&cluster, SETTLE_STEPS);
}

static void on_compacted(void *arg, enum status st, struct slice response)
{
    (void)arg;
    (void)response;
    assert_int_equal(st, ST_OK);
}

/* Compacts to the current revision, which must fit into a varint of one byte. */
static void compact(struct member_node *leader)
{
    mvcc_rev revision = mvcc_revision(node_store(leader->node));
    const uint8_t request[] = {0x08, (uint8_t)revision};

    assert_in_range(revision, 2, 127);
    assert_int_equal(
        node_propose(leader->node, NULL, COMMAND_COMPACT, slice_of(request, sizeof request), INT64_MAX, on_compacted, NULL, NULL), ST_OK);
    node_cluster_steps(&cluster, SETTLE_STEPS);
    assert_int_equal(mvcc_compact_revision(node_store(leader->node)), revision);
}

/* A snapshot or backup in progress keeps compacted history on disk. Counting that history could raise the NOSPACE alarm. */
static void live_size_is_not_measured_while_history_is_held(void **state)
{
    struct mvcc_hold hold = {0};
    struct member_node *leader;

    (void)state;
    start_cluster();
    leader = &cluster.nodes[node_cluster_elect(&cluster)];
    node_cluster_write(&cluster, 50);
    node_cluster_converge(&cluster);
    node_cluster_steps(&cluster, SETTLE_STEPS);

    mvcc_hold(node_store(leader->node), &hold, 1);
    compact(leader);
    assert_true(leader->node->compaction->is_unsettled);
    assert_int_equal(leader->node->compaction->alive_bytes, 0);

    mvcc_release(&hold);
    node_cluster_steps(&cluster, SETTLE_STEPS);
    assert_false(leader->node->compaction->is_unsettled);
    assert_true(leader->node->compaction->alive_bytes > 0);
    node_cluster_fini(&cluster);
}

/* Returns the live size after a compaction that leaves one record in eight alive. */
static uint64_t live_size_after_overwrites(bool is_disk_full)
{
    struct mvcc_hold hold = {0};
    struct member_node *leader;
    uint64_t bytes;

    start_cluster();
    leader = &cluster.nodes[node_cluster_elect(&cluster)];
    for (unsigned i = 0; i < 120; i++) {
        char key[200];

        snprintf(key, sizeof key, "%0190u", i % 8 ? 0 : i);
        node_cluster_write_through(&cluster, leader->number, key);
    }
    node_cluster_steps(&cluster, SETTLE_STEPS);

    mvcc_hold(node_store(leader->node), &hold, 1); /* delays the rewrites until the disk is full */
    compact(leader);
    if (is_disk_full)
        memory_disk_set_size(leader->disk, memory_disk_used(leader->disk));
    node_cluster_steps(&cluster, SETTLE_STEPS);
    mvcc_release(&hold);
    node_cluster_steps(&cluster, SETTLE_STEPS);
    assert_false(leader->node->compaction->is_unsettled);
    bytes = leader->node->compaction->alive_bytes;
    node_cluster_fini(&cluster);
    return bytes;
}

/* Otherwise the member would report that the quota is exceeded, although only its disk lacks space. */
static void history_that_a_full_disk_cannot_reclaim_is_not_live(void **state)
{
    uint64_t reclaimed = live_size_after_overwrites(false);

    (void)state;
    assert_in_range(live_size_after_overwrites(true), reclaimed / 2, 2 * reclaimed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(live_size_is_not_measured_while_history_is_held),
        cmocka_unit_test(history_that_a_full_disk_cannot_reclaim_is_not_live),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
