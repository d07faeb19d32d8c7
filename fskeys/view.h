/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Views: the store seen in another way, each under a name in the mount's root. They can be entered, and are listed with -o views only. One row each;
 * what holds of a view is asked of its row, nowhere by its name. Pure.
 */
#ifndef FSKEYS_VIEW_H
#define FSKEYS_VIEW_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"

struct view {
    const char *name;     /* in the mount's root, behind a dot; NULL: the tree itself, or as it was */
    bool shows_tree;      /* its files are those of the store */
    bool tells_events;    /* its files tell what happens to those of the store, and are only read */
    bool files_are_links; /* all its files are symbolic links */
    bool local;           /* answered by the member that the mount is connected to, and cached; else each call asks the cluster */
    int64_t rev;          /* the tree as it was then: read only, and all that is known of it stays true. 0: as it is */
};

extern const struct view views[];
#define VIEW_PLAIN (&views[0])
#define VIEW_LINEARIZABLE (&views[1])
#define VIEW_LEASES (&views[2])
#define VIEW_REVISIONS (&views[3])
#define VIEW_WATCH (&views[4])
#define VIEW_STATUS (&views[5])

/* Can its files be changed? */
static inline bool view_is_writable(const struct view *v)
{
    return v->shows_tree && !v->rev;
}

/* Behind the tree itself. */
#define VIEW_NAMES 5u

/* NULL: no view is called so. */
const struct view *view_named(struct slice name);
const struct view *view_by_bare_name(struct slice name);
/* The next one that shows the tree: a file has an inode in each. NULL: the first; none is left. */
const struct view *view_next(const struct view *v);

#endif
