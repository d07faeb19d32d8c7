/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The names that lookups have recently found absent. They are invalidated after a gap in the watch, and served to a kernel that must not
 * cache them itself (fsd/tree/known_name.h). An entry has the name's key, which is not empty, and holds only for the inode that its
 * directory had. The caller decides whether a change has outdated it. Pure.
 */
#ifndef FSD_INODE_ABSENT_NAMES_H
#define FSD_INODE_ABSENT_NAMES_H

#include <stddef.h>
#include <stdint.h>

#include "common/clock.h"
#include "common/slice.h"

#define ABSENT_NAME_NS (5 * NS_PER_S)     /* also the kernel's timeout */
#define ABSENT_NAMES_BYTES_MAX (4u << 20) /* about 30,000 names; beyond it, the oldest expire early */

/* A zeroed table is empty. */
struct absent_names {
    struct absent_name *entries; /* the oldest first */
    size_t bytes;
};

typedef void (*absent_name_fn)(void *arg, uint64_t dir_id, struct slice key);

/* Records that the name was absent at revision rev. */
void absent_names_add(struct absent_names *t, uint64_t dir_id, struct slice key, int64_t rev, int64_t now_ns);
/* Returns the revision at which the name was absent, or 0 if it has no entry that is younger than ABSENT_NAME_NS. */
int64_t absent_names_find(const struct absent_names *t, uint64_t dir_id, struct slice key, int64_t now_ns);
void absent_names_remove(struct absent_names *t, uint64_t dir_id, struct slice key);
/* Calls visit_fn with each key that the kernel may still have at that time. */
void absent_names_visit(const struct absent_names *t, int64_t now_ns, absent_name_fn visit_fn, void *arg);
/* Removes and frees all entries. */
void absent_names_clear(struct absent_names *t);

#endif
