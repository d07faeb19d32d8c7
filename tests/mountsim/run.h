/* SPDX-License-Identifier: Apache-2.0 */
/* One seed of the mount's simulator. It keeps its state in static variables, so each seed needs a process of its own. */
#ifndef TESTS_MOUNTSIM_RUN_H
#define TESTS_MOUNTSIM_RUN_H

#include <stdint.h>

struct loop;

/* Runs a seed in an empty directory, and leaves its counts in world.totals. After an alarm, it exits. */
void run_seed(uint64_t seed, const char *dir);

/* For seams.c. Runs everything that is due, including one iteration of the mount's loop, and advances the clock. */
void run_step(struct loop *mount_loop);
/* Runs the programs on a mount, and returns when it is to be unmounted. */
void run_while_mounted(struct loop *mount_loop);

#endif
