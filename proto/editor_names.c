/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/editor_names.h"

#include "common/array.h"
#include "common/buf.h"
#include "common/cleanup.h"

static bool strip_suffix(struct slice *name, const char *suffix)
{
    size_t len = strlen(suffix);

    if (name->len <= len || !slice_is(slice_behind(*name, name->len - len), suffix))
        return false;
    name->len -= len;
    return true;
}

/* vim goes on through the alphabet, and would reach real types such as .swf and .svg. */
static bool strip_swap_suffix(struct slice *name)
{
    static const char *const suffixes[] = {".swp", ".swo", ".swn", ".swm", ".swl", ".swk", ".swx", ".swpx"};

    for (size_t i = 0; i < COUNT_OF(suffixes); i++)
        if (strip_suffix(name, suffixes[i]))
            return true;
    return false;
}

/* Returns the number of names that the owner can have. */
static unsigned find_owners(struct slice name, struct slice ret_owners[2])
{
    if (name.len <= 2)
        return 0;
    if (name.data[0] == '.' && strip_swap_suffix(&name)) {
        ret_owners[0] = slice_behind(name, 1);
        ret_owners[1] = name;
        return name.len > 1 ? 2 : 0;
    }
    if (slice_strip_prefix(&name, slice_of_text(".#")) || (slice_strip_prefix(&name, slice_of_text("#")) && strip_suffix(&name, "#"))) {
        ret_owners[0] = name;
        return 1;
    }
    return 0;
}

static bool needs_no_owner(struct slice name)
{
    return slice_strip_prefix(&name, slice_of_text(".")) &&
           (strip_suffix(&name, ".swp") || strip_suffix(&name, ".swx") || strip_suffix(&name, ".swpx"));
}

bool editor_file_matches(struct slice path, bool (*is_file_fn)(const void *arg, struct slice owner), const void *arg)
{
    size_t directory_len = path.len;
    struct slice owners[2];
    bool matches = false;

    while (directory_len && path.data[directory_len - 1] != '/')
        directory_len--;
    if (needs_no_owner(slice_behind(path, directory_len)))
        return true;
    for (unsigned i = find_owners(slice_behind(path, directory_len), owners); !matches && i > 0; i--) {
        CLEANUP(buf_fini) struct buf owner = {0};
        buf_append(&owner, path.data, directory_len);
        buf_append_slice(&owner, owners[i - 1]);
        matches = is_file_fn(arg, buf_slice(&owner));
    }
    return matches;
}
