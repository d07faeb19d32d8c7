/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prints the lines in which two values differ, as diff -u does. It runs diff(1), which gets the values in memory files, so that no content
 * reaches a disk or outlasts the processes. The calls block.
 *
 *     text_diff_prepare(&t, pairs, count);
 *     text_diff_print(&t, &pairs[0], ...);    then every other pair, in order
 */
#ifndef CTL_CONFIG_TEXT_DIFF_H
#define CTL_CONFIG_TEXT_DIFF_H

#include "common/subprocess.h"

#define TEXT_DIFF_PAIRS_MAX 128u /* each takes two descriptors */

/* Two values that differ. */
struct text_pair {
    struct slice old, new;
};

/* Initialize with zeros. All fields are private. */
struct text_diff {
    struct subprocess_file files[2 * TEXT_DIFF_PAIRS_MAX]; /* the old and the new value of each pair; later batches reuse them */
    size_t file_count;
    char old_label[sizeof "old0123456789abcdef"], new_label[sizeof "new0123456789abcdef"]; /* in `output`; random, so no value has them */
    struct buf output;                                                                     /* of the pairs that are not printed yet */
    bool has_batch_failed;
};

void text_diff_fini(struct text_diff *t);

/* Compares up to TEXT_DIFF_PAIRS_MAX pairs in one run of GNU diff. If that is impossible, text_diff_print runs diff for each pair. */
void text_diff_prepare(struct text_diff *t, const struct text_pair *pairs, size_t count);
/* Prints on standard output, where a terminal gets control characters escaped. The labels name the two sides, and must be escaped. */
enum status text_diff_print(struct text_diff *t, const struct text_pair *pair, const char *old_label, const char *new_label,
                            struct error *ret_error) MUST_CHECK;

#endif
