/* SPDX-License-Identifier: Apache-2.0 */
/* The programs that use the simulated mount. Each is a shell on a task, whose commands are its child processes. */
#ifndef TESTS_MOUNTSIM_PROGRAMS_H
#define TESTS_MOUNTSIM_PROGRAMS_H

#include <stdbool.h>
#include <stdint.h>

#define PIDS_PER_SHELL 1000000 /* a shell's ID is a multiple of this, and its children follow it */

/* Draws the kinds of this seed's commands. */
void programs_init(void);
/* Runs the commands of one shell until that time. Shells are numbered from 1. */
void programs_run_shell(unsigned number, int64_t until_ns);
/* Asks every question about every path. */
void programs_read_everything(unsigned number);
/* Returns whether a shell holds the claimed name, or is trying to take or release it. */
bool programs_use_claim(void);

#endif
