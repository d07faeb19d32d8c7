/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/change_list.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/mem.h"
#include "ctl/config/local_tree.h"

void told_add(struct told *t, const char *what, struct slice key, mode_t mode)
{
    t->list = mem_grow(t->list, &t->cap, t->count + 1, sizeof *t->list);
    t->list[t->count++] = (struct told_line){.what = what, .key = key, .mode = mode};
}

static int compare(const void *a, const void *b)
{
    const struct told_line *x = a, *y = b;

    return slice_compare(x->key, y->key);
}

void told_print(struct told *t)
{
    struct buf path = {0};

    if (t->count)
        qsort(t->list, t->count, sizeof *t->list, compare);
    for (size_t i = 0; i < t->count; i++) {
        buf_clear(&path);
        tree_path_of(t->list[i].key, &path);
        printf("%-6s  %s", t->list[i].what, buf_text(&path));
        if (t->list[i].mode)
            printf("  %04o", (unsigned)(t->list[i].mode & 07777));
        putchar('\n');
    }
    buf_fini(&path);
}

void told_fini(struct told *t)
{
    free(t->list);
}
