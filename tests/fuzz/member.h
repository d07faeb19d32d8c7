/* SPDX-License-Identifier: Apache-2.0 */
/* A single-member cluster for fuzz targets. Its log is on an in-memory disk, and its store is in a directory and is not flushed by default. */
#ifndef TESTS_FUZZ_MEMBER_H
#define TESTS_FUZZ_MEMBER_H

#include "raftd/node/node.h"
#include "tests/unit/memory_disk.h"

struct member_events {
    void (*applied_fn)(void *arg); /* as in node_options; set both or neither */
    void (*members_fn)(void *arg);
    void (*configure_fn)(void *arg, struct node_options *o); /* changes the options before the start; may be NULL */
    void *arg;
};

struct fuzz_member {
    struct member_events events;
    struct store_dir dir; /* snapshots are not supported */
    struct mvcc *store;
    struct wal *wal;
    struct node *node;
    struct members initial;
    int64_t clock;
    struct {
        struct node_job *jobs[64];
        unsigned count;
    } waiting;
};

/* Starts with the store of an empty directory and applies the whole log. m must be zeroed, except for its events. */
void fuzz_member_open(struct fuzz_member *m, struct disk *disk, const char *dir);
/* Raises the cluster version from 0 to the newest, without which the member refuses most kinds of request. */
void fuzz_member_upgrade(struct fuzz_member *m);
/* Runs one step of each task class, whatever its due time, then node_run and the jobs for the storage thread. */
void fuzz_member_run(struct fuzz_member *m);
void fuzz_member_close(struct fuzz_member *m);

#endif
