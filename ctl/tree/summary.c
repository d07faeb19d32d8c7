/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/summary.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/mem.h"
#include "ctl/tree/entry.h"
#include "ctl/tree/path.h"

void summary_add(struct summary *t, struct summary_line line)
{
    t->list = mem_grow(t->list, &t->cap, t->count + 1, sizeof *t->list);
    t->list[t->count++] = line;
}

static int compare(const void *a, const void *b)
{
    const struct summary_line *x = a, *y = b;

    return slice_compare(x->key, y->key);
}

/* An added entry shows its mode unless that is the default. A link has no mode. */
void summary_line_print(const struct summary_line *line)
{
    mode_t old = line->old_mode, new = line->new_mode;
    bool has_new_type = old && new && (old & S_IFMT) != (new &S_IFMT);
    struct buf path = {0};

    key_to_path(line->key, &path);
    printf("%-6s  %s", !new ? "remove" : !old ? "add" : line->is_written || has_new_type ? "change" : "mode", buf_text(&path));
    if (has_new_type)
        printf("  %s", S_ISLNK(new) ? "link" : S_ISDIR(new) ? "directory" : "file");
    if (new && !S_ISLNK(new) && new != (old ? old : entry_default_mode(S_ISDIR(new))))
        printf("  %04o", (unsigned)(new &ALLPERMS));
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
