/* SPDX-License-Identifier: Apache-2.0 */
/* Judges the errors of calls. Each needs a cause in the history, in the journal or on the link; otherwise these functions raise an alarm. */
#ifndef TESTS_MOUNTSIM_ERRORS_H
#define TESTS_MOUNTSIM_ERRORS_H

#include "tests/mountsim/journal.h"

/* For a call that changes nothing. Its caller judges ENOENT and EACCES, which are answers. */
void errors_judge(const char *call, enum path p, struct moment begun, int error);
/* lock: the entry of the lock that the caller holds, or NULL. */
void errors_judge_writing(const struct writing *w, const struct writing *lock, int error);
/* From now on, no call may fail. */
void errors_forbid(bool forbids);

#endif
