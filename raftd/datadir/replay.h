/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rebuilds the state of a stopped member in memory, from its newest checkpoint and its log. It needs no Raft core and changes no file.
 * All changes after the checkpoint stay in memory.
 *
 *     storage_look, with keeps_entries;  replay_log;  read the state;  state_fini;  storage_findings_fini;  mvcc_close
 */
#ifndef RAFTD_DATADIR_REPLAY_H
#define RAFTD_DATADIR_REPLAY_H

#include "raftd/datadir/storage.h"
#include "raftd/state/state.h"

/* The lease clock during a replay, and afterwards. It stands still, so no lease loses time. */
#define REPLAY_CLOCK_NS 0

/* The entry that is being applied. The index is 0 outside of an entry. */
struct replay_position {
    raft_index index;
    raft_term term;
};

/* Returns the entry with this index, or NULL if the log does not have it. */
const struct raft_entry *replay_entry(const struct storage_findings *log, raft_index index);
/*
 * Applies the entries up to `last`, committed or not. The store and the log must be intact, and `last` must not exceed log->last.
 * Call state_fini even after a failure. Fails with ST_CORRUPT, ST_IO, or ST_BAD_ARGUMENT if an entry needs a newer program.
 * `position` is kept up to date, so that another process can name an entry that has crashed this one.
 */
enum status replay_log(const struct storage *s, const struct storage_findings *log, raft_index last,
                       volatile struct replay_position *position, struct state *ret_state, struct error *ret_error) MUST_CHECK;

#endif
