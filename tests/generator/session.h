/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A session sends generated requests to one member with small limits, and checks every entry against the model and against a second
 * replica (doc/testing.md). A failed check aborts.
 *
 * The program must be linked with --wrap=clock_monotonic_ns and with inline_workers.c, so that a session depends only on its choices.
 * With RAFTFS_TRACE in the environment, it prints each request and each entry.
 */
#ifndef TESTS_GENERATOR_SESSION_H
#define TESTS_GENERATOR_SESSION_H

#include "tests/generator/choices.h"

/* What sessions have reached, so that a test can tell if the generator has stopped reaching it. */
struct session_totals {
    uint64_t requests;
    uint64_t accepted[UINT8_MAX + 1]; /* entries at the newest cluster version, by their kind */
    uint64_t rollbacks;               /* among them */
};

/* Runs until the choices are used up, for at most that many steps. Adds to the totals. */
void session_run(struct choices *choices, unsigned steps_max, struct session_totals *totals);

#endif
