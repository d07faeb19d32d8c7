/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes what publish reads besides files. The input is a path, a NUL, and a text that is used as patterns, as .gitattributes, as the
 * target of a link, and as a record of git. The path is also parsed as a time.
 */
#include "ctl/tree/exclude.h"
#include "ctl/tree/git.h"
#include "ctl/tree/git_filters.h"
#include "ctl/tree/links.h"
#include "ctl/tree/moment.h"
#include "tests/fuzz/fuzz.h"

#define FUZZ_NOW_NS INT64_C(1800000000000000000)

/* Whatever the other patterns are, a final one that spells out the path decides. */
static void check_last_pattern(struct exclude_list *x, const char *path, bool is_negated)
{
    struct buf pattern = {0};

    buf_append_text(&pattern, is_negated ? "!/" : "/");
    for (const char *c = path; *c; c++)
        buf_printf(&pattern, "%s%c", *c == '/' ? "" : "\\", *c);
    exclude_add(x, buf_slice(&pattern));
    INVARIANT(exclude_match(x, path, true) == (is_negated ? EXCLUDE_NEGATED : EXCLUDE_MATCHED));
    buf_fini(&pattern);
}

/* A safe link never leads out of a tree that has no other links. */
static void check_link(struct slice target)
{
    struct path_map m = {0};
    struct path_node *found;

    path_map_add(&m, "", S_IFDIR);
    path_map_add(&m, "a", S_IFDIR);
    path_map_add(&m, "a/f", S_IFREG);
    path_node_set_target(path_map_add(&m, "a/l", S_IFLNK), target);
    path_map_sort(&m);
    INVARIANT(path_map_resolve(&m, "a/l", &found) != LINK_OUTSIDE || link_is_unsafe("a/l", target));
    path_map_fini(&m);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice text = slice_of(data, size), first = slice_cut_at(&text, 0);
    struct buf path = {0}, record = {0};
    struct exclude_list x = {0};
    struct git_filters filters = {0};
    struct git_entry e;
    struct moment moment;

    buf_append_slice(&path, first);
    if (!exclude_add_lines(&x, text))
        INVARIANT(!x.count);
    (void)exclude_match(&x, buf_text(&path), size & 1);
    if (first.len && !slice_ends_with_slash(first)) {
        check_last_pattern(&x, buf_text(&path), false);
        check_last_pattern(&x, buf_text(&path), true);
    }
    buf_append_slice(&record, text);
    if (git_entry_parse(buf_text(&record), &e))
        INVARIANT(e.id.len && *e.path && *e.path != '/' && !strstr(e.path, "//") && !strstr(e.path, "/../"));
    check_link(slice_of_text(buf_text(&record)));
    if (moment_parse(buf_text(&path), FUZZ_NOW_NS, &moment) != MOMENT_INVALID)
        INVARIANT(moment.first_ns <= moment.last_ns);
    git_filters_add(&filters, slice_of(NULL, 0), text);
    (void)git_filters_apply_to(&filters, buf_text(&path));
    git_filters_fini(&filters);
    exclude_fini(&x);
    buf_fini(&path);
    buf_fini(&record);
    return 0;
}
