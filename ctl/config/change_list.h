/* SPDX-License-Identifier: Apache-2.0 */
/* A summary of changes for the user: one line per file, sorted by path. */
#ifndef CTL_CONFIG_CHANGE_LIST_H
#define CTL_CONFIG_CHANGE_LIST_H

#include <stddef.h>
#include <sys/types.h>

#include "common/slice.h"

struct change_list {
    struct change_line {
        const char *what;
        struct slice key; /* borrowed */
        mode_t mode;      /* the new mode, or 0 to print none */
    } * list;
    size_t count, cap;
};

void change_list_add(struct change_list *t, const char *what, struct slice key, mode_t mode);
/* Print one line, or the whole list, on standard output. */
void change_line_print(const struct change_line *line);
void change_list_print(struct change_list *t);
void change_list_fini(struct change_list *t);

#endif
