/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/view.h"

#include "common/array.h"

const struct view views[] = {
    {.shows_tree = true, .local = true},
    {.name = "linearizable", .shows_tree = true},
    {.name = "leases"},
    {.name = "revisions", .files_are_links = true},
    {.name = "watch", .streams_events = true},
    {.name = "status"},
};
#define VIEWS_END (views + COUNT_OF(views))
_Static_assert(COUNT_OF(views) == VIEW_NAMES + 1, "each but the tree has a name");

const struct view *view_by_bare_name(struct slice name)
{
    for (const struct view *v = views; v < VIEWS_END; v++)
        if (v->name && slice_equal(name, slice_of_text(v->name)))
            return v;
    return NULL;
}

const struct view *view_named(struct slice name)
{
    return name.len && name.data[0] == '.' ? view_by_bare_name(slice_of(name.data + 1, name.len - 1)) : NULL;
}

const struct view *view_next(const struct view *v)
{
    for (v = v ? v + 1 : views; v < VIEWS_END; v++)
        if (v->shows_tree)
            return v;
    return NULL;
}
