/* SPDX-License-Identifier: Apache-2.0 */
/* The agent keeps this machine's endpoints and certificates up to date, over one connection. See doc/design/certificates.md. */
#ifndef CTL_SETUP_AGENT_AGENT_H
#define CTL_SETUP_AGENT_AGENT_H

#include <stdbool.h>

#include "common/error.h"

enum agent_duty {
    AGENT_ENDPOINTS = 1,
    AGENT_CERTIFICATES = 2,
};

/* Runs until the process ends, and prints its changes and errors. `duties` is a set of enum agent_duty. */
_Noreturn void agent_run(unsigned duties);
/* Stores the result of an attempt in *last, and returns whether its text is new, and so worth logging. A success has an empty text. */
bool agent_note_result(struct error *last, const struct error *result);

#endif
