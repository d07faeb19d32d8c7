/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the exact text of the log lines for node events, because operators' scripts match on them. */
#include "raftd/server/events.h"

#include "common/clock.h"
#include "tests/unit/check.h"

static const struct raft_status leader_status = {.role = RAFT_LEADER, .hard = {.term = 7}, .leader = 0x1f, .id = 0x1f};
static const struct principal local_user = {.place = PLACE_UNIX, .uid = 1000};

static const struct {
    struct node_event event;
    enum log_level level;
    const char *line;
} rows[] = {
    {{.kind = NODE_ROLE_CHANGED, .status = &leader_status}, LOG_NOTICE, "role changed role=leader term=7 leader=1f node=1f"},
    {{.kind = NODE_LEVEL_RAISED, .level = 1},
     LOG_NOTICE,
     "all members know what is new: the cluster uses it from here on, and older versions cannot take part level=1"},
    {{.kind = NODE_LEVEL_HELD},
     LOG_NOTICE,
     "an operator keeps the way back: the cluster takes up nothing that the version before does not know, until etcdctl downgrade cancel"},
    {{.kind = NODE_LEVEL_RELEASED}, LOG_NOTICE, "no operator keeps the way back any more: what is new is used once all members know it"},
    {{.kind = NODE_OPERATOR_ACTED, .act = "member remove", .member = 0xa2, .asked = 0x1f, .index = 30, .principal = &local_user},
     LOG_NOTICE,
     "done for an operator act=\"member remove\" member=a2 asked=1f index=30 client=unix uid=1000"},

    {{.kind = NODE_ROLLBACK_STARTED, .rev = 7},
     LOG_NOTICE,
     "what was published until further notice is taken back, for nobody has confirmed it rev=7"},
    {{.kind = NODE_ROLLBACK_FAILED, .rev = 7, .why = "no"},
     LOG_WARNING,
     "a publication that nobody has confirmed could not be taken back, proceeding rev=7 why=\"no\""},

    {{.kind = NODE_CLOCK_IS_WRONG, .ahead_ns = -3600 * NS_PER_S},
     LOG_WARNING,
     "this member's clock is wrong: writes get the time of most members, proceeding ahead_s=-3600"},
    {{.kind = NODE_CLOCK_RECOVERED}, LOG_NOTICE, "this member's clock gives writes their time again"},

    {{.kind = NODE_SNAPSHOT_SENDING, .member = 0xa2, .index = 30}, LOG_NOTICE, "snapshot sending peer=a2 index=30"},
    {{.kind = NODE_SNAPSHOT_SENT, .member = 0xa2, .index = 30}, LOG_NOTICE, "snapshot sent peer=a2 index=30"},
    {{.kind = NODE_SNAPSHOT_NOT_NEEDED, .member = 0xa2, .index = 30}, LOG_NOTICE, "snapshot not needed any more peer=a2 index=30"},
    {{.kind = NODE_SNAPSHOT_NOT_SENT, .member = 0xa2, .index = 30, .why = "no answer"},
     LOG_WARNING,
     "snapshot not sent, proceeding peer=a2 index=30 why=\"no answer\""},
    {{.kind = NODE_SNAPSHOT_RECEIVING, .member = 0xa2, .index = 30}, LOG_NOTICE, "snapshot receiving peer=a2 index=30"},
    {{.kind = NODE_SNAPSHOT_INSTALLED, .member = 0xa2, .index = 30}, LOG_NOTICE, "snapshot installed peer=a2 index=30"},
    {{.kind = NODE_SNAPSHOT_RESTARTED, .member = 0xa2, .index = 30, .why = "no trust"},
     LOG_WARNING,
     "snapshot begun anew, proceeding peer=a2 index=30 why=\"no trust\""},
    {{.kind = NODE_SNAPSHOT_REFUSED, .member = 0xa2, .index = 30, .why = "no space"},
     LOG_WARNING,
     "snapshot refused, proceeding peer=a2 index=30 why=\"no space\""},
    {{.kind = NODE_SNAPSHOT_GIVEN_UP, .member = 0xa2, .index = 30, .why = "another one began"},
     LOG_WARNING,
     "snapshot given up, proceeding peer=a2 index=30 why=\"another one began\""},

    {{.kind = NODE_SPACE_IS_SHORT, .missing_bytes = 5 << 20, .why = "little space is left"},
     LOG_WARNING,
     "the disk is about to be full: writes are refused until 6 MiB more are free path=/data why=\"little space is left\""},
    {{.kind = NODE_QUOTA_IS_USED_UP, .missing_bytes = 5 << 20},
     LOG_WARNING,
     "the quota is used up: writes are refused until 6 MiB are deleted, or raftd is started with a larger --quota-backend-bytes"},
    {{.kind = NODE_COMPACTED_FOR_SPACE, .rev = 9}, LOG_NOTICE, "space runs out: the oldest history makes room rev=9"},
    {{.kind = NODE_SPACE_RECOVERED}, LOG_NOTICE, "there is space again"},
    {{.kind = NODE_DISK_STALLS}, LOG_WARNING, "the disk of the log stalls: this member does not lead, proceeding"},
    {{.kind = NODE_DISK_RECOVERED}, LOG_NOTICE, "the disk of the log goes on"},
    {{.kind = NODE_REWRITE_FAILED, .why = "no space"},
     LOG_WARNING,
     "space of old revisions could not be freed, trying again later why=\"no space\""},
    {{.kind = NODE_RECORD_UNREADABLE, .index = 30, .why = "revision 4"},
     LOG_ERROR,
     "an entry depends on a record that is damaged: nothing is applied here index=30 why=\"revision 4\""},

    {{.kind = NODE_COMPARE_DIFFERS, .member = 0xa2, .rev = 9},
     LOG_WARNING,
     "found different hash values: most members differ from this one member=a2 rev=9"},
    {{.kind = NODE_COMPARE_IN_DOUBT, .rev = 9}, LOG_WARNING, "found different hash values, and no quorum that agrees rev=9"},
    {{.kind = NODE_COMPARE_ALL_ALIKE, .rev = 9, .count = 3, .of = 3}, LOG_INFO, "compared hash values, none differ rev=9 members=3 of=3"},
    {{.kind = NODE_COMPARE_SOME_ALIKE, .rev = 9, .count = 2, .of = 3},
     LOG_WARNING,
     "compared hash values, none differ rev=9 members=2 of=3"},
    {{.kind = NODE_COMPARE_IMPOSSIBLE, .rev = 9, .count = 1, .of = 3},
     LOG_WARNING,
     "no hash values could be compared rev=9 answers=1 of=3"},
    {{.kind = NODE_COMPARE_WAITS, .rev = 9, .count = 1, .of = 3},
     LOG_WARNING,
     "no quorum yet to compare with, clients wait rev=9 members=1 of=3"},
    {{.kind = NODE_COMPARE_NOT_WITH, .member = 0xa2, .compact_rev = 5, .others_compact_rev = 6},
     LOG_WARNING,
     "not compared: it has another compact revision member=a2 compact_rev=5 others=6"},
    {{.kind = NODE_COMPARE_ALARM_REFUSED}, LOG_WARNING, "the alarm CORRUPT could not be raised, again with the next comparison"},
};

static void each_event_has_its_line(void **state)
{
    char text[200];

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        assert_int_equal(rows[i].event.kind, i); /* every kind, in order */
        assert_int_equal(event_describe(&rows[i].event, "/data", text, sizeof text), rows[i].level);
        assert_string_equal(text, rows[i].line);
    }
    assert_int_equal(sizeof rows / sizeof *rows, NODE_COMPARE_ALARM_REFUSED + 1);
}

static void a_name_cannot_inject_a_newline_or_a_quote(void **state)
{
    struct node_event e = {
        .kind = NODE_OPERATOR_ACTED, .act = "user add", .whom = "al\nice\"", .asked = 0x1f, .index = 31, .principal = &local_user};
    char text[200];

    (void)state;
    assert_int_equal(event_describe(&e, "/data", text, sizeof text), LOG_NOTICE);
    assert_string_equal(text, "done for an operator act=\"user add al?ice?\" member=0 asked=1f index=31 client=unix uid=1000");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_event_has_its_line),
        cmocka_unit_test(a_name_cannot_inject_a_newline_or_a_quote),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
