/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/events.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"

#define LINE_BYTES 512      /* the longest line that the log accepts */
#define NAME_SHOWN_BYTES 66 /* of a user or role */
#define MIB ((uint64_t)1 << 20)

#define PEER " peer=%" PRIx64 " index=%" PRIu64
#define WHY " why=\"%s\""
#define REV " rev=%" PRId64
#define TALLY REV " members=%u of=%u"

/* A switch instead of a table, so that the compiler checks each format. test_events checks that every kind has a row. */
#define ROW(kind, level, name, ...)                                                                                                        \
    case kind:                                                                                                                             \
        snprintf(ret_text, size, __VA_ARGS__);                                                                                             \
        return (struct event_type)                                                                                                         \
        {                                                                                                                                  \
            level, name                                                                                                                    \
        }

static const char *const roles[] = {"follower", "pre-candidate", "candidate", "leader"};

/* Writes a space and the name. Replaces each byte that could end a field or a line with a question mark. */
static void sanitize_name(const char *name, char ret_text[NAME_SHOWN_BYTES])
{
    size_t n = 0;

    if (name && *name)
        ret_text[n++] = ' ';
    for (; name && *name && n < NAME_SHOWN_BYTES - 1; name++)
        ret_text[n++] = *name > ' ' && *name < 0x7f && *name != '"' ? *name : '?';
    ret_text[n] = 0;
}

static struct event_type describe_storage_event(const struct node_event *e, const char *data_dir, char *ret_text, size_t size)
{
    switch (e->kind) {
        ROW(NODE_SPACE_IS_SHORT, LOG_WARNING, "storage.disk_full",
            "the disk is almost full; writes are rejected until you free %" PRIu64 " MiB path=%s" WHY, e->missing_bytes / MIB + 1, data_dir,
            e->why);
        ROW(NODE_QUOTA_IS_USED_UP, LOG_WARNING, "storage.quota_exceeded",
            "the quota is exceeded; writes are rejected until you delete %" PRIu64 " MiB or raise --quota-backend-bytes",
            e->missing_bytes / MIB + 1);
        ROW(NODE_COMPACTED_FOR_SPACE, LOG_NOTICE, "storage.compacted_for_space", "compacted the oldest history to free space" REV, e->rev);
        ROW(NODE_SPACE_RECOVERED, LOG_NOTICE, "storage.space_recovered", "enough space is available again");
        ROW(NODE_DISK_STALLS, LOG_WARNING, "storage.disk_stalled",
            "log writes have stalled, so this member leaves leadership to faster ones; check the disk's latency");
        ROW(NODE_DISK_RECOVERED, LOG_NOTICE, "storage.disk_recovered", "log writes have resumed");
        ROW(NODE_APPLY_SLOW, LOG_WARNING, "node.apply_slow",
            "apply request took too long; check for large requests, CPU starvation or a slow disk index=%" PRIu64 " took_us=%" PRId64,
            e->index, e->took_ns / 1000);
        ROW(NODE_REWRITE_FAILED, LOG_WARNING, "storage.reclaim_failed",
            "cannot reclaim the space of compacted revisions; retrying later" WHY, e->why);
        ROW(NODE_SCRUB_FAILED, LOG_ERROR, "storage.scrub_failed",
            "found a corrupt record; check the disk; with fewer than three voters, delete its key and compact" WHY, e->why);
        ROW(NODE_SEGMENT_REPAIRED, LOG_WARNING, "storage.segment_repaired",
            "replaced a corrupt file of the store, and no data was lost; check the disk path=%s", data_dir);
        ROW(NODE_SPILL_FAILED, LOG_WARNING, "storage.spill_failed",
            "cannot move a large change from memory to disk; check the disk, and free space if it is full index=%" PRIu64 WHY, e->index,
            e->why);
        ROW(NODE_MEMORY_TOO_SMALL, LOG_ERROR, "storage.memory_too_small",
            "the cluster's keys do not fit into this member's memory, so it falls behind; give it as much as the voters have "
            "(--memory-bytes) and restart it index=%" PRIu64,
            e->index);
        ROW(NODE_RECORD_UNREADABLE, LOG_ERROR, "storage.apply_blocked",
            "a log entry depends on a corrupt record, so this member stops applying entries until it is repaired; check the disk "
            "index=%" PRIu64 WHY,
            e->index, e->why);

        ROW(NODE_COMPARE_DIFFERS, LOG_WARNING, "corruption.member_differs",
            "found different hash values: a member differs from the majority; remove it and add it again member=%" PRIx64 REV, e->member,
            e->rev);
        ROW(NODE_COMPARE_IN_DOUBT, LOG_WARNING, "corruption.no_majority",
            "found different hash values, and no quorum agrees; start all members and compare etcdctl endpoint hashkv" REV, e->rev);
        ROW(NODE_COMPARE_ALL_ALIKE, LOG_INFO, "corruption.check_passed", "corruption check passed" TALLY, e->rev, e->count, e->of);
        ROW(NODE_COMPARE_SOME_ALIKE, LOG_WARNING, "corruption.check_incomplete",
            "corruption check passed, but not all members took part; check the others" TALLY, e->rev, e->count, e->of);
        ROW(NODE_COMPARE_IMPOSSIBLE, LOG_WARNING, "corruption.check_skipped",
            "corruption check skipped: too few comparable hashes; check that all members run" REV " responses=%u of=%u", e->rev, e->count,
            e->of);
        ROW(NODE_COMPARE_WAITS, LOG_WARNING, "corruption.check_waiting",
            "the initial corruption check needs a quorum before clients are served; start the other members" TALLY, e->rev, e->count,
            e->of);
        ROW(NODE_COMPARE_NOT_WITH, LOG_WARNING, "corruption.member_skipped",
            "corruption check skipped a member with a different compact revision member=%" PRIx64 " compact_rev=%" PRId64
            " others=%" PRId64,
            e->member, e->compact_rev, e->others_compact_rev);
        ROW(NODE_COMPARE_ALARM_REFUSED, LOG_WARNING, "corruption.alarm_failed",
            "cannot raise the CORRUPT alarm; retrying at the next corruption check");
    default:
        break;
    }
    INVARIANT(false); /* no such kind */
    return (struct event_type){0};
}

struct event_type event_describe(const struct node_event *e, const char *data_dir, char *ret_text, size_t size)
{
    const struct raft_status *s = e->status;
    char client[PRINCIPAL_TEXT_BYTES], whom[NAME_SHOWN_BYTES];

    sanitize_name(e->whom, whom);
    if (e->principal)
        principal_format(e->principal, client);
    switch (e->kind) {
        ROW(NODE_ROLE_CHANGED, LOG_NOTICE, "node.role_changed", "role changed role=%s term=%" PRIu64 " leader=%" PRIx64 " node=%" PRIx64,
            roles[s->role], s->hard.term, s->leader, s->id);
        ROW(NODE_LEADER_STUCK, LOG_WARNING, "cluster.leader_stuck",
            "stepping down, because heartbeats reach the voters and entries do not; check this machine's MTU and firewall index=%" PRIu64,
            e->index);
        ROW(NODE_LEVEL_RAISED, LOG_NOTICE, "cluster.version_raised",
            "cluster version raised; older releases can no longer join cluster_version=%u", e->level);
        ROW(NODE_LEVEL_BLOCKED, LOG_ERROR, "peer.version_too_old",
            "writes are stopped, because a peer last ran a raftd that is too old for the cluster; upgrade or remove it peer=%" PRIx64,
            e->member);
        ROW(NODE_LEVEL_HELD, LOG_NOTICE, "cluster.version_held",
            "downgrade enabled: the cluster version is held until etcdctl downgrade cancel");
        ROW(NODE_LEVEL_RELEASED, LOG_NOTICE, "cluster.version_released",
            "downgrade canceled: the cluster version is raised once all members support it");
        ROW(NODE_OPERATOR_ACTED, LOG_NOTICE, "cluster.admin_applied",
            "admin request applied action=\"%s%s\" member=%" PRIx64 " via=%" PRIx64 " index=%" PRIu64 " client=%s", e->act, whom, e->member,
            e->asked, e->index, client);

        ROW(NODE_ROLLBACK_STARTED, LOG_NOTICE, "rollback.started", "rolling back a publication that was not confirmed in time" REV, e->rev);
        ROW(NODE_ROLLBACK_FAILED, LOG_WARNING, "rollback.failed",
            "cannot roll back an unconfirmed publication; undo it with raftctl revert" REV WHY, e->rev, e->why);
        ROW(NODE_ROLLBACK_LEFT_OUT, LOG_NOTICE, "rollback.file_left_out",
            "an expiring file is not restored, because its lease has ended or the publisher may not use it" REV " file=%s", e->rev,
            e->file);

        ROW(NODE_CLOCK_IS_WRONG, LOG_WARNING, "node.clock_skew",
            "this member's clock differs from the majority's, whose time writes now get; check NTP ahead_s=%" PRId64,
            (int64_t)(e->ahead_ns / NS_PER_S));
        ROW(NODE_CLOCK_RECOVERED, LOG_NOTICE, "node.clock_recovered", "this member's clock agrees with the majority's again");

        ROW(NODE_SNAPSHOT_SENDING, LOG_NOTICE, "snapshot.sending", "snapshot sending" PEER, e->member, e->index);
        ROW(NODE_SNAPSHOT_SENT, LOG_NOTICE, "snapshot.sent", "snapshot sent" PEER, e->member, e->index);
        ROW(NODE_SNAPSHOT_NOT_NEEDED, LOG_NOTICE, "snapshot.not_needed", "snapshot no longer needed" PEER, e->member, e->index);
        ROW(NODE_SNAPSHOT_NOT_SENT, LOG_WARNING, "snapshot.send_failed", "snapshot not sent; the leader will retry" PEER WHY, e->member,
            e->index, e->why);
        ROW(NODE_SNAPSHOT_RECEIVING, LOG_NOTICE, "snapshot.receiving", "snapshot receiving" PEER, e->member, e->index);
        ROW(NODE_SNAPSHOT_INSTALLED, LOG_NOTICE, "snapshot.installed", "snapshot installed" PEER, e->member, e->index);
        ROW(NODE_SNAPSHOT_RESTARTED, LOG_WARNING, "snapshot.restarted", "snapshot restarted from the beginning" PEER WHY, e->member,
            e->index, e->why);
        ROW(NODE_SNAPSHOT_REFUSED, LOG_WARNING, "snapshot.refused", "snapshot refused; the leader will retry" PEER WHY, e->member, e->index,
            e->why);
        ROW(NODE_SNAPSHOT_GIVEN_UP, LOG_WARNING, "snapshot.aborted", "snapshot aborted; the leader will retry" PEER WHY, e->member,
            e->index, e->why);
    default:
        return describe_storage_event(e, data_dir, ret_text, size);
    }
}

void event_log(const struct node_event *e, const char *data_dir)
{
    char text[LINE_BYTES];
    struct event_type type = event_describe(e, data_dir, text, sizeof text);

    if (e->is_replayed)
        log_debug("node.event_replayed", "replayed from the log: %s", text);
    else
        log_write(type.level, type.name, "%s", text);
}
