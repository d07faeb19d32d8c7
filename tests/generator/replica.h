/* SPDX-License-Identifier: Apache-2.0 */
/* A bare state machine that applies the log of a member. No client waits on it, and it has a batch size of its own. */
#ifndef TESTS_GENERATOR_REPLICA_H
#define TESTS_GENERATOR_REPLICA_H

#include "raftd/state/state.h"

struct replica {
    struct state state;
    struct arena arena;
    const char *parent;  /* the directory of its stores */
    unsigned generation; /* counts those stores */
    unsigned slice_keys;
    struct raft_entry **log; /* by index */
    size_t log_cap;
    raft_index last;
};

/* It starts as the only member, with the ID 1. */
void replica_open(struct replica *r, const char *parent, size_t record_bytes_max, unsigned slice_keys);
void replica_close(struct replica *r);
void replica_append(struct replica *r, struct raft_entry *e);
/* Applies the entries up to `index`, and returns the result of the last command. */
enum status replica_apply(struct replica *r, raft_index index);
/* Exports its keys, leases and metadata, and installs them as a snapshot. */
void replica_reinstall(struct replica *r);

#endif
