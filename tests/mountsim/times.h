/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks that a change does not keep the old modification time. Programs such as make and rsync rely on that. etcd stores no times, so
 * the check compares the mount's answers with each other.
 */
#ifndef TESTS_MOUNTSIM_TIMES_H
#define TESTS_MOUNTSIM_TIMES_H

#include "tests/mountsim/journal.h"

void times_on_mount(void);
/* Judges a stat that has just ended, and whose answer is of version `oldest` or a later one. */
void times_judge(enum path p, struct moment begun, const struct version *oldest, uint64_t mtime_ns);

#endif
