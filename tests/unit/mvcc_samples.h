/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Small stores for the tests of segment readers. Each sample has a name and a recipe. Today's store turns a recipe into segments of
 * format 4. tests/released/segments.tar.gz has what release 0.11.0 made of the same recipes in formats 1 and 2. After a change of a recipe,
 * or of what mvcc_model.c draws, record that file again (tests/released/README.md).
 */
#ifndef TESTS_UNIT_MVCC_SAMPLES_H
#define TESTS_UNIT_MVCC_SAMPLES_H

#include "tests/unit/mvcc_fixture.h"
#include "tests/unit/mvcc_model.h"

/* "long-value" has one put with lease 7. Its value is zeros, with a text in the middle. */
#define LONG_VALUE_KEY "a key that is in no value"
#define LONG_VALUE_MIDDLE "the middle of the value"
#define LONG_VALUE_BYTES 100000
/* "many-keys" has the keys "key/1", "key/2" and so on. */
#define MANY_KEYS 3000u
/* "partial-copy" is an unfinished import of what append_log writes. */
#define LOG_START_BYTES (256u << 10)
#define LOG_LINE_BYTES 8u

/* Returns the name of sample i, or NULL after the last one. */
const char *sample_name(size_t i);
/*
 * Replaces the contents of `dir` by a sample, from its recipe or from the recording. The state of segment N is
 * "COMPACT-REVISION N". A model, unless it is NULL, is initialized and gets the sample's log if the recipe draws one.
 */
void sample_write(const char *name, struct model *m);
void sample_unpack(const char *name, struct model *m);
/* Calls one of those two, as the current group of RUN_IN_EACH_FORMAT requires. */
void sample_load(const char *name, struct model *m);

extern bool uses_old_formats;
#define RUN_IN_EACH_FORMAT(tests) run_in_each_format(tests, sizeof(tests) / sizeof *(tests))
/* Returns how many tests failed. */
int run_in_each_format(const struct CMUnitTest *tests, size_t count);

/* Opens `dir`, and restores the compact revision from the checkpoint's state, as the store's owner does. */
struct mvcc *open_compacted(void);
/* Writes the key "log", so that revision 2 + n has n lines after LOG_START_BYTES of zeros. */
void append_log(struct mvcc *s, unsigned lines, bool in_parts);

#endif
