/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The environment of a program under test: a clock that advances only with activity, and a fake store (store.h) behind every
 * connection. The linker (--wrap) substitutes them for the clock functions and socket_connect_start, so every input is deterministic.
 */
#ifndef TESTS_FUZZ_OUTSIDE_H
#define TESTS_FUZZ_OUTSIDE_H

#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/store.h"

extern struct outside {
    struct reader in; /* the remaining input */
    int64_t now_ns;
    struct fuzz_store *store;
} outside;

#endif
