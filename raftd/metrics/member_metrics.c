/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/metrics/member_metrics.h"

#include <stddef.h>
#include <string.h>

#include "mvcc/counters.h"
#include "raftd/state/lease/leases.h"

void member_counters_on_event(struct member_counters *c, const struct node_event *event)
{
    c->snapshots_sent += event->kind == NODE_SNAPSHOT_SENT;
    c->snapshots_installed += event->kind == NODE_SNAPSHOT_INSTALLED;
    transfer_metrics_on_event(&c->sent, &c->received, event);
    c->disk_stalls += event->kind == NODE_DISK_STALLS;
    if (event->kind == NODE_DISK_STALLS || event->kind == NODE_DISK_RECOVERED)
        c->is_disk_stalled = event->kind == NODE_DISK_STALLS;
}

void member_metrics_write_state(bool is_starting, bool has_leader, struct metrics *m)
{
    metrics_gauge(m, "raftd_starting", is_starting, "1 while the member opens its data and replays its log.");
    metrics_gauge(m, "etcd_server_has_leader", has_leader, "1 if this member knows a leader.");
}

/* ---- Raft ---- */

static void write_raft(const struct node *n, const struct raft_status *raft, const struct member_counters *c, struct metrics *m)
{
    struct node_activity activity;

    node_get_activity(n, &activity);
    metrics_family(m, "etcd_server_id", METRIC_GAUGE, "1, with this member's ID as a label.");
    metrics_label_id(m, "server_id", raft->id);
    metrics_sample(m, 1);
    metrics_gauge(m, "etcd_server_is_leader", raft->leader == raft->id, "1 if this member is the leader.");
    metrics_gauge(m, "etcd_server_is_learner", node_is_learner(n), "1 if this member is a learner.");
    metrics_counter(m, "etcd_server_leader_changes_seen_total", c->leader_changes, "Times that this member learned of a new leader.");
    metrics_gauge(m, "etcd_server_proposals_committed_total", (double)raft->hard.commit, "The commit index.");
    metrics_gauge(m, "etcd_server_proposals_applied_total", (double)raft->applied, "The applied index.");
    metrics_gauge(m, "etcd_server_proposals_pending", activity.proposals_pending, "Proposals of this member that are not applied yet.");
    metrics_counter(m, "etcd_server_proposals_failed_total", activity.proposals_failed,
                    "Proposals of this member that timed out, or were dropped or canceled.");
    metrics_counter(m, "etcd_server_read_indexes_failed_total", activity.reads_failed, "Linearizable reads that failed or timed out.");
    metrics_gauge(m, "etcd_server_snapshot_apply_in_progress_total", activity.receives_snapshot, "1 while a snapshot is received.");
    metrics_gauge(m, "etcd_debugging_auth_revision", (double)auth_revision(node_auth(n)), "The revision of the users and roles.");
    metrics_gauge(m, "raftd_raft_term", (double)raft->hard.term, "The Raft term.");
    metrics_gauge(m, "raftd_cluster_version", node_members(n)->level, "The cluster version, which enables new features.");
    metrics_gauge(m, "raftd_cluster_voters", members_voters(&node_members(n)->conf), "Voting members.");
    metrics_counter(m, "raftd_snapshots_sent_total", c->snapshots_sent, "Snapshots sent to members that were too far behind.");
    metrics_counter(m, "raftd_snapshots_installed_total", c->snapshots_installed, "Snapshots received and installed.");
}

static void write_lag(const struct node *n, const struct raft_status *raft, struct metrics *m)
{
    const struct members *members = node_members(n);

    metrics_family(m, "raftd_replication_lag_entries", METRIC_GAUGE, "On the leader: log entries that a member has not acknowledged.");
    for (unsigned i = 0; i < members->count; i++) {
        struct raft_progress progress;
        if (members->list[i].id == raft->id || node_get_progress(n, members->list[i].id, &progress) != ST_OK)
            continue;
        metrics_label_id(m, "To", members->list[i].id);
        metrics_sample(m, (double)(raft->last - progress.match));
    }
}

static void write_alarms(const struct node *n, struct metrics *m)
{
    struct alarm alarms[ALARMS_MAX];
    unsigned count = node_alarms(n, 0, alarms);

    metrics_family(m, "etcd_debugging_server_alarms", METRIC_GAUGE, "1 for each active alarm of the cluster.");
    for (unsigned i = 0; i < count; i++) {
        metrics_label_text(m, "alarm_type", alarms[i].type == ALARM_CORRUPT ? "CORRUPT" : "NOSPACE");
        metrics_label_id(m, "server_id", alarms[i].id);
        metrics_sample(m, 1);
    }
}

/* ---- storage ---- */

static void write_store(struct node *n, struct metrics *m)
{
    const struct mvcc *store = node_store(n);
    const struct mvcc_counters *counters = mvcc_counters(node_store(n));
    struct mvcc_stats stats;
    uint64_t used, quota;

    mvcc_get_stats(store, &stats);
    node_get_sizes(n, &used, &quota);
    metrics_gauge(m, "etcd_mvcc_db_total_size_in_bytes", (double)used, "The size of the store: its segments and its memtable.");
    metrics_gauge(m, "etcd_mvcc_db_total_size_in_use_in_bytes", (double)used - (double)mvcc_dead_bytes(store),
                  "The size of the store without the compacted records that its segments still hold.");
    metrics_counter(m, "etcd_mvcc_put_total", counters->puts, "Puts that this member has applied.");
    metrics_counter(m, "etcd_mvcc_delete_total", counters->deletes, "Deletes that this member has applied.");
    metrics_gauge(m, "etcd_debugging_mvcc_total_put_size_in_bytes", (double)counters->put_bytes, "Keys and values of all puts.");
    metrics_counter(m, "etcd_debugging_mvcc_db_compaction_keys_total", counters->compacted_versions, "Versions that compaction removed.");
    metrics_gauge(m, "etcd_server_quota_backend_bytes", (double)quota, "The quota, or without one the store's size plus the free disk.");
    metrics_gauge(m, "etcd_debugging_mvcc_keys_total", (double)stats.keys, "Keys at the current revision.");
    metrics_gauge(m, "etcd_debugging_mvcc_current_revision", (double)mvcc_revision(store), "The current revision.");
    metrics_gauge(m, "etcd_debugging_mvcc_compact_revision", (double)mvcc_compact_revision(store), "The compact revision, or -1.");
    metrics_gauge(m, "raftd_store_available_bytes", (double)node_available_bytes(n), "What can be written before writes are rejected.");
    metrics_gauge(m, "raftd_store_index_bytes", (double)stats.index_bytes, "Memory of the key index.");
    metrics_gauge(m, "raftd_store_memtable_bytes", (double)stats.memtable_bytes, "Memory of revisions that are not in a segment yet.");
    metrics_gauge(m, "raftd_store_segments", stats.segments, "Segment files.");
    metrics_gauge(m, "raftd_leases", (double)leases_count(node_leases(n)), "Leases.");
}

static void write_wal(struct wal *wal, const struct member_counters *c, struct metrics *m)
{
    struct wal_stats stats;

    wal_get_stats(wal, &stats);
    metrics_gauge(m, "etcd_disk_wal_write_bytes_total", (double)stats.bytes, "Bytes written to the write-ahead log.");
    metrics_family(m, "etcd_disk_wal_fsync_duration_seconds", METRIC_HISTOGRAM, "Latency of syncing the write-ahead log.");
    metrics_histogram(m, &stats.sync_durations, &histogram_disk_scale);
    metrics_family(m, "etcd_disk_wal_write_duration_seconds", METRIC_HISTOGRAM, "Latency of writing to the write-ahead log.");
    metrics_histogram(m, &stats.write_durations, &histogram_disk_scale);
    metrics_counter(m, "raftd_disk_stalls_total", c->disk_stalls, "Times that the log made no progress for an election timeout.");
}

/* ---- the other members ---- */

/* Writes one counter of struct peer_traffic for each of the other members. */
static void write_traffic(const struct members *members, struct peers *peers, const char *label, size_t offset, struct metrics *m)
{
    for (unsigned i = 0; i < members->count; i++) {
        const struct peer_traffic *traffic = peers_traffic(peers, members->list[i].id);
        uint64_t value;
        if (!traffic)
            continue;
        memcpy(&value, (const char *)traffic + offset, sizeof value);
        metrics_label_id(m, label, members->list[i].id);
        metrics_sample(m, (double)value);
    }
}

static void write_peers(const struct members *members, struct peers *peers, uint64_t self, struct metrics *m)
{
    metrics_family(m, "etcd_network_peer_sent_bytes_total", METRIC_COUNTER, "Bytes of messages to a member.");
    write_traffic(members, peers, "To", offsetof(struct peer_traffic, sent_bytes), m);
    metrics_family(m, "etcd_network_peer_received_bytes_total", METRIC_COUNTER, "Bytes of messages from a member.");
    write_traffic(members, peers, "From", offsetof(struct peer_traffic, received_bytes), m);
    metrics_family(m, "etcd_network_peer_sent_failures_total", METRIC_COUNTER, "Messages that could not be sent to a member.");
    write_traffic(members, peers, "To", offsetof(struct peer_traffic, dropped), m);
    metrics_family(m, "etcd_network_peer_round_trip_time_seconds", METRIC_HISTOGRAM, "TCP's round-trip time to a member.");
    for (unsigned i = 0; i < members->count; i++) {
        const struct peer_traffic *traffic = peers_traffic(peers, members->list[i].id);
        if (!traffic)
            continue;
        metrics_label_id(m, "To", members->list[i].id);
        metrics_histogram(m, &traffic->round_trip, &histogram_network_scale);
    }
    metrics_family(m, "etcd_network_active_peers", METRIC_GAUGE, "1 if this member is connected to the remote member.");
    for (unsigned i = 0; i < members->count; i++) {
        if (members->list[i].id == self || !members_are_linked(members, self, members->list[i].id))
            continue;
        metrics_label_id(m, "Local", self);
        metrics_label_id(m, "Remote", members->list[i].id);
        metrics_sample(m, peers_connected_since(peers, members->list[i].id) != INT64_MAX);
    }
    metrics_family(m, "etcd_network_disconnected_peers_total", METRIC_COUNTER, "Times that the connection to a member was lost.");
    for (unsigned i = 0; i < members->count; i++) {
        const struct peer_traffic *traffic = peers_traffic(peers, members->list[i].id);
        if (!traffic)
            continue;
        metrics_label_id(m, "Local", self);
        metrics_label_id(m, "Remote", members->list[i].id);
        metrics_sample(m, (double)traffic->disconnects);
    }
    metrics_family(m, "etcd_network_known_peers", METRIC_GAUGE, "1 for each member of the cluster.");
    for (unsigned i = 0; i < members->count; i++) {
        metrics_label_id(m, "Local", self);
        metrics_label_id(m, "Remote", members->list[i].id);
        metrics_sample(m, 1);
    }
}

void member_metrics_write(struct node *n, struct wal *wal, struct peers *peers, const struct member_counters *c, struct metrics *m)
{
    struct raft_status raft;

    node_get_raft_status(n, &raft);
    member_metrics_write_state(false, raft.leader != 0, m);
    write_raft(n, &raft, c, m);
    write_lag(n, &raft, m);
    write_alarms(n, m);
    write_store(n, m);
    write_wal(wal, c, m);
    transfer_metrics_write(&c->sent, &c->received, n, m);
    write_peers(node_members(n), peers, raft.id, m);
}
