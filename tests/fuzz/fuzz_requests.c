/* SPDX-License-Identifier: Apache-2.0 */
/* The input is the choices of a session: generated requests for every command and method, checked against a model (tests/generator/). */
#include "tests/fuzz/fuzz.h"
#include "tests/generator/session.h"

#define STEPS_MAX 300

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    session_run(&(struct choices){.bytes = slice_of(data, size)}, STEPS_MAX, &(struct session_totals){0});
    return 0;
}
