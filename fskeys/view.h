/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Views are alternative presentations of the store, each under a dot name in the mount's root. They can always be entered, but are
 * listed only with -o views. Code tests the properties in a view's table row, never its name. Pure.
 */
#ifndef FSKEYS_VIEW_H
#define FSKEYS_VIEW_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"

struct view {
    const char *name;     /* without the leading dot; NULL for the plain tree and for past revisions */
    bool shows_tree;      /* its files are the store's keys */
    bool streams_events;  /* its files are read-only streams of watch events */
    bool files_are_links; /* all its files are symbolic links */
    bool local;           /* reads are serializable and cached; otherwise they are linearizable */
    int64_t rev;          /* a past revision, read-only and never invalidated; 0: the current one */
};

extern const struct view views[];
#define VIEW_PLAIN (&views[0])
#define VIEW_LINEARIZABLE (&views[1])
#define VIEW_LEASES (&views[2])
#define VIEW_REVISIONS (&views[3])
#define VIEW_WATCH (&views[4])
#define VIEW_STATUS (&views[5])

static inline bool view_is_writable(const struct view *v)
{
    return v->shows_tree && !v->rev;
}

/* The number of views other than the plain tree. */
#define VIEW_NAMES 5u

/* Find a view by its name, with or without the leading dot. Return NULL if there is none. */
const struct view *view_named(struct slice name);
const struct view *view_by_bare_name(struct slice name);
/* Iterates over the views that show the tree; a file has an inode in each. Pass NULL to start. Returns NULL at the end. */
const struct view *view_next(const struct view *v);

#endif
