/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/change_list.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/mem.h"
#include "ctl/config/local_tree.h"

void change_list_add(struct change_list *t, const char *what, struct slice key, mode_t mode)
{
    t->list = mem_grow(t->list, &t->cap, t->count + 1, sizeof *t->list);
    t->list[t->count++] = (struct change_line){.what = what, .key = key, .mode = mode};
}

static int compare(const void *a, const void *b)
{
    const struct change_line *x = a, *y = b;

    return slice_compare(x->key, y->key);
}

void change_line_print(const struct change_line *line)
{
    struct buf path = {0};

    key_to_path(line->key, &path);
    printf("%-6s  %s", line->what, buf_text(&path));
    if (line->mode)
        printf("  %04o", (unsigned)(line->mode & 07777));
    putchar('\n');
    buf_fini(&path);
}

void change_list_print(struct change_list *t)
{
    if (t->count)
        qsort(t->list, t->count, sizeof *t->list, compare);
    for (size_t i = 0; i < t->count; i++)
        change_line_print(&t->list[i]);
}

void change_list_fini(struct change_list *t)
{
    free(t->list);
}
