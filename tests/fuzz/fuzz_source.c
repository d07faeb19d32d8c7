/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes what publish reads besides files. The input is a path, a NUL, and a text that is used as patterns and as a record of git. */
#include "ctl/tree/exclude.h"
#include "ctl/tree/git.h"
#include "tests/fuzz/fuzz.h"

/* Whatever the other patterns are, a final one that spells out the path decides. */
static void check_last_pattern(struct exclude_list *x, const char *path, bool is_negated)
{
    struct buf pattern = {0};

    buf_append_text(&pattern, is_negated ? "!/" : "/");
    for (const char *c = path; *c; c++)
        buf_printf(&pattern, "%s%c", *c == '/' ? "" : "\\", *c);
    exclude_add(x, buf_slice(&pattern));
    INVARIANT(exclude_matches(x, path, true) == !is_negated);
    buf_fini(&pattern);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice text = slice_of(data, size), first = slice_cut_at(&text, 0);
    struct buf path = {0}, record = {0};
    struct exclude_list x = {0};
    struct git_entry e;

    buf_append_slice(&path, first);
    if (!exclude_add_lines(&x, text))
        INVARIANT(!x.count);
    (void)exclude_matches(&x, buf_text(&path), size & 1);
    if (first.len && first.data[first.len - 1] != '/') {
        check_last_pattern(&x, buf_text(&path), false);
        check_last_pattern(&x, buf_text(&path), true);
    }
    buf_append_slice(&record, text);
    if (git_entry_parse(buf_text(&record), &e))
        INVARIANT(e.id.len && *e.path && *e.path != '/' && !strstr(e.path, "//") && !strstr(e.path, "/../"));
    exclude_fini(&x);
    buf_fini(&path);
    buf_fini(&record);
    return 0;
}
