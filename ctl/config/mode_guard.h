/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stops a publication whose modes are probably an accident, as after a forgotten --chmod or mktemp -d. An entry is "private" if the class
 * "others" may not read the file, or may not enter the directory. Pure.
 */
#ifndef CTL_CONFIG_MODE_GUARD_H
#define CTL_CONFIG_MODE_GUARD_H

#include "ctl/tree/chmod.h"
#include "ctl/tree/listing.h"
#include "ctl/tree/summary.h"

/*
 * Fails if the changes from `current` to `tree` open a private entry to others, or close the top directory to the group or others, unless
 * the rules set or clear those bits themselves.
 */
enum status mode_guard_check(const struct listing *current, const struct tree *tree, const struct summary *changes,
                             const struct chmod_rules *rules, struct error *ret_error) MUST_CHECK;

#endif
