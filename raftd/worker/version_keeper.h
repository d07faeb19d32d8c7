/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Persists the minimum cluster version in the identity file (raftd/datadir/data_dir.h), so that older releases refuse to open the data
 * directory. The write is synced, so it runs on a storage thread. If the disk is full, it is retried every second.
 */
#ifndef RAFTD_WORKER_VERSION_KEEPER_H
#define RAFTD_WORKER_VERSION_KEEPER_H

#include "raftd/datadir/data_dir.h"
#include "raftd/worker/storage_thread.h"

struct version_keeper {
    struct storage_thread *storage; /* owned by the caller, which stops it before it closes dir */
    struct data_dir *dir;
    void (*kept_fn)(void *arg);                   /* called when the version is durable */
    void (*fail_fn)(void *arg, const char *text); /* does not return */
    void *arg;
    /* private */
    unsigned pending_version;
    bool is_saving, is_disk_full;
    int64_t retry_ns;
};

/* Returns true if at least this version is durable. Otherwise arranges to write it; kept_fn follows. Serves as the node's level_fn. */
bool version_keeper_require(struct version_keeper *k, unsigned version);
/* Replaces a corrupt identity file. */
void version_keeper_rewrite(struct version_keeper *k);
void version_keeper_on_tick(struct version_keeper *k, int64_t now_ns);

#endif
