/* SPDX-License-Identifier: Apache-2.0 */
/* A summary of changes for the user: one line per file, sorted by path. */
#ifndef CTL_TREE_SUMMARY_H
#define CTL_TREE_SUMMARY_H

#include <stddef.h>
#include <sys/types.h>

#include "common/slice.h"

struct summary {
    struct summary_line {
        const char *what;
        struct slice key; /* borrowed */
        mode_t mode;      /* the new mode, or 0 to print none */
    } * list;
    size_t count, cap;
};

void summary_add(struct summary *t, const char *what, struct slice key, mode_t mode);
/* Print one line, or the whole list, on standard output. */
void summary_line_print(const struct summary_line *line);
void summary_print(struct summary *t);
void summary_fini(struct summary *t);

#endif
