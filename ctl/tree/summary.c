/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/summary.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/order.h"
#include "ctl/tree/entry.h"
#include "ctl/tree/path.h"

void summary_add(struct summary *t, struct summary_line line)
{
    t->list = mem_grow(t->list, &t->cap, t->count + 1, sizeof *t->list);
    t->list[t->count++] = line;
}

static const char *verb_of(const struct summary_line *line)
{
    if (!line->new_mode)
        return "remove";
    if (!line->old_mode)
        return "add";
    return line->is_written ? "change" : "mode";
}

static const char *type_name(mode_t mode)
{
    if (S_ISLNK(mode))
        return "link";
    return S_ISDIR(mode) ? "directory" : "file";
}

/* Scripts parse the first line, so what it does not show gets a line of its own. */
void summary_line_print(const struct summary_line *line, bool change_has_mode)
{
    mode_t before = line->old_mode, after = line->new_mode;
    bool is_kept = before && after, has_mode = is_kept && (!line->is_written || (change_has_mode && before != after));
    CLEANUP(buf_fini) struct buf path = {0};

    key_to_path(line->key, &path);
    printf("%-6s  %s", verb_of(line), buf_text(&path));
    if (has_mode)
        printf("  %04o", (unsigned)(after & ALLPERMS));
    putchar('\n');
    if (is_kept && (before & S_IFMT) != (after & S_IFMT))
        printf("type    %s  %s\n", buf_text(&path), type_name(after));
    if (after && !has_mode && !S_ISLNK(after) && after != (before ? before : entry_default_mode(S_ISDIR(after))))
        printf("mode    %s  %04o\n", buf_text(&path), (unsigned)(after & ALLPERMS));
}

void summary_print(struct summary *t)
{
    if (t->count)
        qsort(t->list, t->count, sizeof *t->list, order_slices);
    for (size_t i = 0; i < t->count; i++)
        summary_line_print(&t->list[i], false);
}

void summary_fini(struct summary *t)
{
    free(t->list);
}
