/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the lines in which two values differ, as diff -u does. It runs diff(1), which gets the values in memory files. */
#ifndef CTL_CONFIG_TEXT_DIFF_H
#define CTL_CONFIG_TEXT_DIFF_H

#include "common/error.h"
#include "common/invariant.h"
#include "common/slice.h"

/* Prints on standard output, where a terminal gets control characters escaped. The labels name the two sides, and must be escaped. */
enum status text_diff_print(const char *old_label, struct slice old, const char *new_label, struct slice new,
                            struct error *ret_error) MUST_CHECK;

#endif
