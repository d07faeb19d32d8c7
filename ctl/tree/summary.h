/* SPDX-License-Identifier: Apache-2.0 */
/* A summary of changes for the user: one entry per file, sorted by path. */
#ifndef CTL_TREE_SUMMARY_H
#define CTL_TREE_SUMMARY_H

#include <stddef.h>
#include <sys/types.h>

#include "common/slice.h"

struct summary_line {
    struct slice key;          /* borrowed; must be first, for order_slices */
    mode_t old_mode, new_mode; /* including the file type; 0: the entry is absent */
    bool is_written;           /* its value changes */
};

struct summary {
    struct summary_line *list;
    size_t count, cap;
};

void summary_add(struct summary *t, struct summary_line line);
/* Prints the action and the path, and any new type and mode. With change_has_mode, as in diff, a "change" line includes the mode. */
void summary_line_print(const struct summary_line *line, bool change_has_mode);
/* Prints the whole list, as --dry-run does. */
void summary_print(struct summary *t);
void summary_fini(struct summary *t);

#endif
