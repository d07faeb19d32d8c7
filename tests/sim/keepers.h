/* SPDX-License-Identifier: Apache-2.0 */
/* The small files that a member keeps beside log and store, on its storage thread: raftd/worker/voters_keeper.h, raftd/worker/version_keeper.h. */
#ifndef TESTS_SIM_KEEPERS_H
#define TESTS_SIM_KEEPERS_H

#include <stdbool.h>

#include "raft/raft.h"

struct commit_mark;
struct sim_member;

/* With an open data directory. */
void keepers_begin(struct sim_member *m);
void keepers_on_tick(struct sim_member *m);
/* voters_fn and level_fn of its node. */
bool keepers_note_voters(void *arg, raft_index index, unsigned count);
bool keepers_close_to(void *arg, unsigned level);
/* commit_mark_fn of its node. */
void keepers_write_commit_mark(void *arg, const struct commit_mark *mark);

#endif
