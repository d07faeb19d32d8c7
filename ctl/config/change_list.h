/* SPDX-License-Identifier: Apache-2.0 */
/* What changes, for people: a line a file, in the order of paths. */
#ifndef CTL_CONFIG_CHANGE_LIST_H
#define CTL_CONFIG_CHANGE_LIST_H

#include <stddef.h>
#include <sys/types.h>

#include "common/slice.h"

struct told {
    struct told_line {
        const char *what;
        struct slice key; /* borrowed */
        mode_t mode;      /* where that is what changes, or 0 */
    } * list;
    size_t count, cap;
};

void told_add(struct told *t, const char *what, struct slice key, mode_t mode);
/* On standard output. */
void told_print(struct told *t);
void told_fini(struct told *t);

#endif
