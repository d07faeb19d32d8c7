/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/directory_ranges.h"

#include "common/cleanup.h"
#include "proto/attributes.h"

static struct directory_range *add(struct directory_ranges *r, enum directory_part part)
{
    INVARIANT(r->count < DIRECTORY_RANGES_MAX);
    r->list[r->count].part = part;
    return &r->list[r->count++];
}

/* The prefix ends with '/' or ':'. */
static void set_to_prefix(struct directory_range *range, struct slice prefix)
{
    buf_append_slice(&range->from, prefix);
    buf_append(&range->end, prefix.data, prefix.len - 1);
    buf_append_byte(&range->end, prefix.data[prefix.len - 1] + 1);
}

static void add_files(struct directory_ranges *r, struct slice prefix)
{
    struct directory_range *range = add(r, DIRECTORY_FILES);

    if (prefix.len) {
        set_to_prefix(range, prefix);
    } else {
        buf_append_byte(&range->from, 1);
        buf_append_byte(&range->end, 0); /* etcd's end for all later keys */
    }
}

static void add_attributes_below(struct directory_ranges *r, struct slice prefix)
{
    CLEANUP(buf_fini) struct buf common = {0}, other = {0};
    struct directory_range *first = add(r, DIRECTORY_ATTRIBUTES_BELOW), *second;

    attributes_below(prefix, &common);
    set_to_prefix(first, buf_slice(&common));
    if (!attributes_owner_key(buf_slice(&common), &other))
        return;
    /* The common prefix is itself the attribute key of another directory. The ranges start after that key, and after its stamp. */
    second = add(r, DIRECTORY_ATTRIBUTES_BELOW);
    second->end = TAKE(first->end);
    buf_append_byte(&first->from, 0);
    attributes_stamp_key(buf_slice(&other), &first->end);
    attributes_stamp_key(buf_slice(&other), &second->from);
    buf_append_byte(&second->from, 0);
}

static void add_own_attributes(struct directory_ranges *r, struct slice prefix)
{
    if (prefix.len)
        attributes_key(true, prefix, &add(r, DIRECTORY_OWN_ATTRIBUTES)->from);
}

static void add_own_stamp(struct directory_ranges *r, struct slice prefix)
{
    if (prefix.len)
        attributes_stamp_key(prefix, &add(r, DIRECTORY_OWN_STAMP)->from);
}

struct directory_ranges directory_ranges_without_stamp(struct slice prefix)
{
    struct directory_ranges r = {0};

    add_files(&r, prefix);
    add_attributes_below(&r, prefix);
    add_own_attributes(&r, prefix);
    return r;
}

struct directory_ranges directory_ranges_of(struct slice prefix)
{
    struct directory_ranges r = directory_ranges_without_stamp(prefix);

    add_own_stamp(&r, prefix);
    return r;
}

struct directory_ranges directory_ranges_in_key_order(struct slice prefix)
{
    struct directory_ranges r = {0};

    add_own_attributes(&r, prefix);
    add_own_stamp(&r, prefix);
    add_attributes_below(&r, prefix);
    add_files(&r, prefix);
    return r;
}

void directory_ranges_fini(struct directory_ranges *r)
{
    for (unsigned i = 0; i < r->count; i++) {
        buf_fini(&r->list[i].from);
        buf_fini(&r->list[i].end);
    }
    r->count = 0;
}
