/* SPDX-License-Identifier: Apache-2.0 */
/* The other machines and etcd clients. Each of their changes is one request, in the format that a mount, raftctl or etcdctl would send. */
#ifndef TESTS_MOUNTSIM_OTHERS_H
#define TESTS_MOUNTSIM_OTHERS_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/mountsim/history.h"

enum lock_kind { LOCK_FLOCK, LOCK_FCNTL, LOCK_CLAIM, LOCK_KINDS };

/* Draws the kinds of this seed's changes, and creates the first files. */
void others_init(void);
/* These run on a task. */
void others_change(void);
/* Takes the lock if it is free, changes some files, and releases it. */
void others_change_under_lock(enum lock_kind kind);
/* Follows some changes of the mount and of other clients until that time: it changes the same path several times in quick succession. */
void others_run_rival(int64_t until_ns);
void others_compact(void);
/* Removes the claimed name, which a failed call of the mount has left. */
void others_break_claim(void);
/* Reports that a program changes the path. */
void others_aim(enum path p);
void others_pause_rival(bool pauses);
/* Returns whether another machine has held a flock or fcntl lock at that time or later. */
bool others_have_locked_since(int64_t ns);
/* Returns the revision in which another machine last released that lock, or that of a later restore, or 0. */
int64_t others_release_rev(enum lock_kind kind);

#endif
