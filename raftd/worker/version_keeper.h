/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Closes the data directory to programs below a level (data_dir.h: the identity), on a thread, for it is synced. Without space it is tried
 * again each second.
 */
#ifndef RAFTD_WORKER_VERSION_KEEPER_H
#define RAFTD_WORKER_VERSION_KEEPER_H

#include "raftd/datadir/data_dir.h"
#include "raftd/worker/storage_thread.h"

struct version_keeper {
    struct storage_thread *storage; /* the caller's, and stopped by it before the directory is closed */
    struct data_dir *dir;
    void (*kept_fn)(void *arg);                   /* node_voters_kept */
    void (*fail_fn)(void *arg, const char *text); /* does not return */
    void *arg;
    /* private */
    unsigned wanted;
    bool saving, lacks_space;
    int64_t again_ns;
};

/* level_fn of the node. False: kept_fn follows when it is so. */
bool version_keeper_require(struct version_keeper *k, unsigned level);
void version_keeper_on_tick(struct version_keeper *k, int64_t now_ns);

#endif
