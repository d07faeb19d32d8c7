/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The results that the simulator accepts although they break a rule. Each needs a cause, which goes into the trace, and has a ceiling on
 * its count. exceptions.c has the ceilings.
 */
#ifndef TESTS_MOUNTSIM_EXCEPTIONS_H
#define TESTS_MOUNTSIM_EXCEPTIONS_H

#include "tests/mountsim/history.h"
#include "tests/mountsim/world.h"

#define CEILING_SEEDS 300u /* a ceiling is for so many seeds, and grows with a longer run */

/*
 * Traces the cause and returns true. A program that polls gets one result many times, so it counts once for each path and revision of the
 * store.
 */
bool exception_accept(enum exception e, enum path p, const char *cause_format, ...) PRINTF_LIKE(3, 4);
/* Prints the counts of a run, and an alarm for each that is above its ceiling. Returns the number of alarms. */
unsigned exceptions_report(const struct totals *t, uint64_t seeds);

#endif
