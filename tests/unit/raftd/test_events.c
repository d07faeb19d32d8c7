/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the names, texts and fields of the log lines for node events, because operators' scripts match on them. */
#include "raftd/server/events.h"

#include "common/clock.h"
#include "tests/unit/check.h"

static const struct raft_status leader_status = {.role = RAFT_LEADER, .hard = {.term = 7}, .leader = 0x1f, .id = 0x1f};
static const struct principal local_user = {.place = PLACE_UNIX, .uid = 1000};

static const struct {
    struct node_event event;
    enum log_level level;
    const char *name, *line;
} rows[] = {
    {{.kind = NODE_ROLE_CHANGED, .status = &leader_status},
     LOG_NOTICE,
     "node.role_changed",
     "role changed role=leader term=7 leader=1f node=1f"},
    {{.kind = NODE_LEADER_STUCK, .index = 30},
     LOG_WARNING,
     "cluster.leader_stuck",
     "stepping down, because heartbeats reach the voters and entries do not; check this machine's MTU and firewall index=30"},
    {{.kind = NODE_LEVEL_RAISED, .level = 1},
     LOG_NOTICE,
     "cluster.version_raised",
     "cluster version raised; older releases can no longer join cluster_version=1"},
    {{.kind = NODE_LEVEL_BLOCKED, .member = 0xa1},
     LOG_ERROR,
     "peer.version_too_old",
     "writes are stopped, because a peer last ran a raftd that is too old for the cluster; upgrade or remove it peer=a1"},
    {{.kind = NODE_LEVEL_HELD},
     LOG_NOTICE,
     "cluster.version_held",
     "downgrade enabled: the cluster version is held until etcdctl downgrade cancel"},
    {{.kind = NODE_LEVEL_RELEASED},
     LOG_NOTICE,
     "cluster.version_released",
     "downgrade canceled: the cluster version is raised once all members support it"},
    {{.kind = NODE_OPERATOR_ACTED, .act = "member remove", .member = 0xa2, .asked = 0x1f, .index = 30, .principal = &local_user},
     LOG_NOTICE,
     "cluster.admin_applied",
     "admin request applied action=\"member remove\" member=a2 via=1f index=30 client=unix uid=1000"},

    {{.kind = NODE_ROLLBACK_STARTED, .rev = 7},
     LOG_NOTICE,
     "rollback.started",
     "rolling back a publication that was not confirmed in time rev=7"},
    {{.kind = NODE_ROLLBACK_FAILED, .rev = 7, .why = "no"},
     LOG_WARNING,
     "rollback.failed",
     "cannot roll back an unconfirmed publication; undo it with raftctl revert rev=7 why=\"no\""},
    {{.kind = NODE_ROLLBACK_LEFT_OUT, .rev = 7, .file = "/app/web1"},
     LOG_NOTICE,
     "rollback.file_left_out",
     "an expiring file is not restored, because its lease has ended or the publisher may not use it rev=7 file=/app/web1"},

    {{.kind = NODE_CLOCK_IS_WRONG, .ahead_ns = -3600 * NS_PER_S},
     LOG_WARNING,
     "node.clock_skew",
     "this member's clock differs from the majority's, whose time writes now get; check NTP ahead_s=-3600"},
    {{.kind = NODE_CLOCK_RECOVERED}, LOG_NOTICE, "node.clock_recovered", "this member's clock agrees with the majority's again"},

    {{.kind = NODE_SNAPSHOT_SENDING, .member = 0xa2, .index = 30}, LOG_NOTICE, "snapshot.sending", "snapshot sending peer=a2 index=30"},
    {{.kind = NODE_SNAPSHOT_SENT, .member = 0xa2, .index = 30}, LOG_NOTICE, "snapshot.sent", "snapshot sent peer=a2 index=30"},
    {{.kind = NODE_SNAPSHOT_NOT_NEEDED, .member = 0xa2, .index = 30},
     LOG_NOTICE,
     "snapshot.not_needed",
     "snapshot no longer needed peer=a2 index=30"},
    {{.kind = NODE_SNAPSHOT_NOT_SENT, .member = 0xa2, .index = 30, .why = "no answer"},
     LOG_WARNING,
     "snapshot.send_failed",
     "snapshot not sent; the leader will retry peer=a2 index=30 why=\"no answer\""},
    {{.kind = NODE_SNAPSHOT_RECEIVING, .member = 0xa2, .index = 30},
     LOG_NOTICE,
     "snapshot.receiving",
     "snapshot receiving peer=a2 index=30"},
    {{.kind = NODE_SNAPSHOT_INSTALLED, .member = 0xa2, .index = 30},
     LOG_NOTICE,
     "snapshot.installed",
     "snapshot installed peer=a2 index=30"},
    {{.kind = NODE_SNAPSHOT_RESTARTED, .member = 0xa2, .index = 30, .why = "no trust"},
     LOG_WARNING,
     "snapshot.restarted",
     "snapshot restarted from the beginning peer=a2 index=30 why=\"no trust\""},
    {{.kind = NODE_SNAPSHOT_REFUSED, .member = 0xa2, .index = 30, .why = "no space"},
     LOG_WARNING,
     "snapshot.refused",
     "snapshot refused; the leader will retry peer=a2 index=30 why=\"no space\""},
    {{.kind = NODE_SNAPSHOT_GIVEN_UP, .member = 0xa2, .index = 30, .why = "another one began"},
     LOG_WARNING,
     "snapshot.aborted",
     "snapshot aborted; the leader will retry peer=a2 index=30 why=\"another one began\""},

    {{.kind = NODE_SPACE_IS_SHORT, .missing_bytes = 5 << 20, .why = "little space is left"},
     LOG_WARNING,
     "storage.disk_full",
     "the disk is almost full; writes are rejected until you free 6 MiB path=/data why=\"little space is left\""},
    {{.kind = NODE_QUOTA_IS_USED_UP, .missing_bytes = 5 << 20},
     LOG_WARNING,
     "storage.quota_exceeded",
     "the quota is exceeded; writes are rejected until you delete 6 MiB or raise --quota-backend-bytes"},
    {{.kind = NODE_COMPACTED_FOR_SPACE, .rev = 9},
     LOG_NOTICE,
     "storage.compacted_for_space",
     "compacted the oldest history to free space rev=9"},
    {{.kind = NODE_SPACE_RECOVERED}, LOG_NOTICE, "storage.space_recovered", "enough space is available again"},
    {{.kind = NODE_DISK_STALLS},
     LOG_WARNING,
     "storage.disk_stalled",
     "log writes have stalled, so this member leaves leadership to faster ones; check the disk's latency"},
    {{.kind = NODE_DISK_RECOVERED}, LOG_NOTICE, "storage.disk_recovered", "log writes have resumed"},
    {{.kind = NODE_REWRITE_FAILED, .why = "no space"},
     LOG_WARNING,
     "storage.reclaim_failed",
     "cannot reclaim the space of compacted revisions; retrying later why=\"no space\""},
    {{.kind = NODE_SCRUB_FAILED, .why = "revision 4"},
     LOG_ERROR,
     "storage.scrub_failed",
     "found a corrupt record; check the disk; with fewer than three voters, delete its key and compact why=\"revision 4\""},
    {{.kind = NODE_SEGMENT_REPAIRED},
     LOG_WARNING,
     "storage.segment_repaired",
     "replaced a corrupt file of the store, and no data was lost; check the disk path=/data"},
    {{.kind = NODE_SPILL_FAILED, .index = 7, .why = "no space"},
     LOG_WARNING,
     "storage.spill_failed",
     "cannot move a large change from memory to disk; check the disk, and free space if it is full index=7 why=\"no space\""},
    {{.kind = NODE_MEMORY_TOO_SMALL, .index = 7},
     LOG_ERROR,
     "storage.memory_too_small",
     "the cluster's keys do not fit into this member's memory, so it falls behind; give it as much as the voters have (--memory-bytes) and "
     "restart it index=7"},
    {{.kind = NODE_RECORD_UNREADABLE, .index = 30, .why = "revision 4"},
     LOG_ERROR,
     "storage.apply_blocked",
     "a log entry depends on a corrupt record, so this member stops applying entries until it is repaired; check the disk index=30 "
     "why=\"revision 4\""},
    {{.kind = NODE_APPLY_SLOW, .index = 30, .took_ns = 5000},
     LOG_WARNING,
     "node.apply_slow",
     "apply request took too long; check for large requests, CPU starvation or a slow disk index=30 took_us=5"},

    {{.kind = NODE_COMPARE_DIFFERS, .member = 0xa2, .rev = 9},
     LOG_WARNING,
     "corruption.member_differs",
     "found different hash values: a member differs from the majority; remove it and add it again member=a2 rev=9"},
    {{.kind = NODE_COMPARE_IN_DOUBT, .rev = 9},
     LOG_WARNING,
     "corruption.no_majority",
     "found different hash values, and no quorum agrees; start all members and compare etcdctl endpoint hashkv rev=9"},
    {{.kind = NODE_COMPARE_ALL_ALIKE, .rev = 9, .count = 3, .of = 3},
     LOG_INFO,
     "corruption.check_passed",
     "corruption check passed rev=9 members=3 of=3"},
    {{.kind = NODE_COMPARE_SOME_ALIKE, .rev = 9, .count = 2, .of = 3},
     LOG_WARNING,
     "corruption.check_incomplete",
     "corruption check passed, but not all members took part; check the others rev=9 members=2 of=3"},
    {{.kind = NODE_COMPARE_IMPOSSIBLE, .rev = 9, .count = 1, .of = 3},
     LOG_WARNING,
     "corruption.check_skipped",
     "corruption check skipped: too few comparable hashes; check that all members run rev=9 responses=1 of=3"},
    {{.kind = NODE_COMPARE_WAITS, .rev = 9, .count = 1, .of = 3},
     LOG_WARNING,
     "corruption.check_waiting",
     "the initial corruption check needs a quorum before clients are served; start the other members rev=9 members=1 of=3"},
    {{.kind = NODE_COMPARE_NOT_WITH, .member = 0xa2, .compact_rev = 5, .others_compact_rev = 6},
     LOG_WARNING,
     "corruption.member_skipped",
     "corruption check skipped a member with a different compact revision member=a2 compact_rev=5 others=6"},
    {{.kind = NODE_COMPARE_ALARM_REFUSED},
     LOG_WARNING,
     "corruption.alarm_failed",
     "cannot raise the CORRUPT alarm; retrying at the next corruption check"},
};

static void each_event_has_its_line(void **state)
{
    char text[300];

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct event_type type = event_describe(&rows[i].event, "/data", text, sizeof text);
        assert_int_equal(rows[i].event.kind, i); /* every kind, in order */
        assert_int_equal(type.level, rows[i].level);
        assert_string_equal(type.name, rows[i].name);
        assert_string_equal(text, rows[i].line);
    }
    assert_int_equal(sizeof rows / sizeof *rows, NODE_COMPARE_ALARM_REFUSED + 1);
}

static void a_name_cannot_inject_a_newline_or_a_quote(void **state)
{
    struct node_event e = {
        .kind = NODE_OPERATOR_ACTED, .act = "user add", .whom = "al\nice\"", .asked = 0x1f, .index = 31, .principal = &local_user};
    char text[300];

    (void)state;
    assert_int_equal(event_describe(&e, "/data", text, sizeof text).level, LOG_NOTICE);
    assert_string_equal(text, "admin request applied action=\"user add al?ice?\" member=0 via=1f index=31 client=unix uid=1000");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_event_has_its_line),
        cmocka_unit_test(a_name_cannot_inject_a_newline_or_a_quote),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
