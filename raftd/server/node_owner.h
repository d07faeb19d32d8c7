/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects the node (raftd/node/node.h), which does no I/O itself, to the process. Owns the log, the store, the storage threads and
 * the tick timer, and forwards the node's callbacks to the peers and the API. All functions run on the event loop.
 */
#ifndef RAFTD_SERVER_NODE_OWNER_H
#define RAFTD_SERVER_NODE_OWNER_H

#include "raftd/api/api.h"
#include "raftd/cluster/roster.h"
#include "raftd/config/conf.h"
#include "raftd/datadir/disk_reserve.h"
#include "raftd/datadir/storage.h"
#include "raftd/metrics/member_metrics.h"
#include "raftd/peer/peers.h"
#include "raftd/server/certificates.h"
#include "raftd/server/quorum_monitor.h"
#include "raftd/worker/commit_file.h"
#include "raftd/worker/metadata_scrub.h"
#include "raftd/worker/node_work.h"
#include "raftd/worker/version_keeper.h"
#include "raftd/worker/voters_keeper.h"

struct node_owner {
    struct loop *loop;
    const struct conf *conf;
    struct data_dir *dir; /* open, and holds the member's identity */
    struct certificates *certificates;

    /* Set by the peer and client transports before the loop runs. */
    struct peers *peers;
    struct roster *roster;
    struct api *api;

    /* Set by node_owner_open. */
    struct node *node;
    struct mvcc *store; /* replaced when a snapshot is installed */
    struct storage_thread *storage;
    struct member_counters counters;

    /* private */
    int64_t progress_logged_ns; /* when the progress of reading the store was last logged */
    uint64_t deny_list_version; /* that was loaded last */
    uint64_t memory_bytes;
    struct memory_plan memory;
    struct disk_reserve reserve;
    struct disk *disk;
    struct storage files;
    struct storage_thread *metadata_thread;
    struct voters_keeper voters;
    struct version_keeper version;
    struct metadata_scrub scrub;
    struct commit_file commit;
    struct quorum_monitor quorum;
    struct node_work work;
    struct loop_wake *wal_wake;
    struct loop_task run;
    struct loop_timer tick;
};

/* Opens the store, the log and the node. The caller sets the first four fields, and zeroes the rest. Stop and close it even after an error. */
enum status node_owner_open(struct node_owner *o, struct error *ret_error) MUST_CHECK;
/* Starts the tick timer. */
void node_owner_start(struct node_owner *o);
/* Runs the node at the end of this loop iteration. Call it after giving the node input. */
void node_owner_run_soon(struct node_owner *o);
/* Writes the proposed entries and stops all storage threads. Requests may still be waiting for the node. */
void node_owner_stop(struct node_owner *o);
/* Frees the node; waiting requests learn that their outcome is unknown. Call it after the API is freed. */
void node_owner_close(struct node_owner *o);

/* Logs a fatal error, such as a failed write, and exits at once. */
void node_owner_fail(void *arg, const char *text);

#endif
