/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the log has each acknowledged append once, whichever machine has made it. */
#ifndef TESTS_MOUNTSIM_APPENDS_H
#define TESTS_MOUNTSIM_APPENDS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"

/* Records an append that has just ended. Its record starts with its number (contents.h). */
void appends_note(unsigned number, int64_t begun_rev, bool is_acknowledged);
void appends_judge(struct slice log);

#endif
