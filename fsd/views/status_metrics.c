/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/views/status_metrics.h"

#include <errno.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/metrics.h"
#include "fsd/client/blocked_calls.h"
#include "fsd/client/op.h"
#include "fsd/client/store.h"

static void write_errors(const struct op_queues *ops, struct metrics *m)
{
    metrics_family(m, "raftfs_operation_errors_total", METRIC_COUNTER, "Operations that failed, by errno.");
    for (int error = 1; error < OP_ERRNO_COUNT; error++) {
        /* The errors of the store are present from the start, so that rate() sees the first one. */
        bool is_of_store = error == EIO || error == ETIMEDOUT || error == EHOSTUNREACH || error == ENOSPC;
        const char *name = strerrorname_np(error);
        if (name && (ops->failed[error] || is_of_store)) {
            metrics_label_text(m, "errno", name);
            metrics_sample(m, (double)ops->failed[error]);
        }
    }
}

void status_metrics_append(const struct fs *fs, bool is_current, uint64_t age_s, struct buf *out)
{
    const struct grpc_channel_counters *store = grpc_channel_counters(fs->channel);
    CLEANUP(metrics_fini) struct metrics m = {0};

    metrics_label_text(&m, "mountpoint", fs->mountpoint);
    metrics_share_labels(&m);
    metrics_family(&m, "raftfs_build_info", METRIC_GAUGE, "1, with the version of raftfs as a label.");
    metrics_label_text(&m, "version", PACKAGE_VERSION);
    metrics_sample(&m, 1);
    metrics_gauge(&m, "raftfs_start_time_seconds", (double)fs->mounted_ns / NS_PER_S, "When the mount started, in Unix time.");
    metrics_gauge(&m, "raftfs_connected", grpc_channel_is_connected(fs->channel), "1 if the mount is connected to a member.");
    metrics_gauge(&m, "raftfs_up_to_date", is_current, "1 if a quorum has just confirmed that the mount shows the current revision.");
    metrics_gauge(&m, "raftfs_staleness_seconds", (double)age_s, "How old plain reads may be.");
    metrics_gauge(&m, "raftfs_revision", (double)fs->store->seen_rev, "The newest revision that the mount has seen.");
    metrics_counter(&m, "raftfs_operations_total", fs->ops->started, "Operations that the mount has started for the kernel.");
    write_errors(fs->ops, &m);
    metrics_gauge(&m, "raftfs_blocked_calls", fs->blocked->count, "System calls that wait for a lock or an event.");
    metrics_gauge(&m, "raftfs_inodes", HASH_CNT(by_id, fs->table.ids), "Inodes in the mount's memory.");
    metrics_gauge(&m, "raftfs_value_cache_bytes", (double)fs->table.value_bytes, "File contents in the mount's memory.");
    metrics_counter(&m, "raftfs_store_requests_total", store->requests, "Requests to the store.");
    metrics_counter(&m, "raftfs_store_sent_bytes_total", store->sent_bytes, "Bytes sent to the store.");
    metrics_counter(&m, "raftfs_store_received_bytes_total", store->received_bytes, "Bytes received from the store.");
    buf_append_slice(out, buf_slice(&m.text));
}
