/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/summary.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/mem.h"
#include "ctl/tree/path.h"

void summary_add(struct summary *t, const char *what, struct slice key, mode_t mode)
{
    t->list = mem_grow(t->list, &t->cap, t->count + 1, sizeof *t->list);
    t->list[t->count++] = (struct summary_line){.what = what, .key = key, .mode = mode};
}

static int compare(const void *a, const void *b)
{
    const struct summary_line *x = a, *y = b;

    return slice_compare(x->key, y->key);
}

void summary_line_print(const struct summary_line *line)
{
    struct buf path = {0};

    key_to_path(line->key, &path);
    printf("%-6s  %s", line->what, buf_text(&path));
    if (line->mode)
        printf("  %04o", (unsigned)(line->mode & 07777));
    putchar('\n');
    buf_fini(&path);
}

void summary_print(struct summary *t)
{
    if (t->count)
        qsort(t->list, t->count, sizeof *t->list, compare);
    for (size_t i = 0; i < t->count; i++)
        summary_line_print(&t->list[i]);
}

void summary_fini(struct summary *t)
{
    free(t->list);
}
