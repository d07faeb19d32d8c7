/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The owner of the node (raftd/node/node.h): acts, on the loop, on what the node decides. It has the node's log and store, the threads that
 * work on them and the ticks; what is for other members or for clients it hands on.
 */
#ifndef RAFTD_SERVER_NODE_OWNER_H
#define RAFTD_SERVER_NODE_OWNER_H

#include "raftd/api/api.h"
#include "raftd/worker/commit_file.h"
#include "raftd/config/conf.h"
#include "raftd/worker/version_keeper.h"
#include "raftd/worker/node_work.h"
#include "raftd/peer/peers.h"
#include "raftd/datadir/disk_reserve.h"
#include "raftd/cluster/roster.h"
#include "raftd/datadir/storage.h"
#include "raftd/worker/voters_keeper.h"

struct node_owner {
    struct loop *loop;
    const struct conf *conf;
    struct data_dir *dir; /* a member lives there */

    /* Whom it talks to: set before the loop runs. */
    struct peers *peers;
    struct roster *roster;
    struct api *api;

    /* What was opened. */
    struct node *node;
    struct mvcc *store; /* another one after a snapshot */
    struct storage_thread *storage;

    /* private */
    int64_t opening_told_ns; /* when the log heard last how far the store is read */
    struct reserve reserve;
    struct disk *disk;
    struct storage files;
    struct storage_thread *voters_storage;
    struct voters_keeper voters;
    struct version_keeper level;
    struct commit_file commit;
    struct node_work work;
    struct loop_wake *wal_wake;
    struct loop_task run;
    struct loop_timer tick;
};

/* Down to `dir` all is set, and 0 what follows. What was opened before a failure is there to be closed. */
enum status node_owner_open(struct node_owner *o, struct error *ret_error) MUST_CHECK;
/* Time passes from here on. */
void node_owner_start(struct node_owner *o);
/* The node was told something: it runs at the end of this round. */
void node_owner_run_soon(struct node_owner *o);
/* What was proposed is written, and nothing is any more. Clients can wait for the node yet. */
void node_owner_stop(struct node_owner *o);
/* After the api: whoever waits for the node is told now that the outcome is open. */
void node_owner_close(struct node_owner *o);

/* Ends the process: storage failed. */
void node_owner_fail(void *arg, const char *text);

#endif
