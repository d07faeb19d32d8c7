/* SPDX-License-Identifier: Apache-2.0 */
/* The name under which the kernel holds an inode of any view, and what the store must have for that name to exist (forget.h). */
#ifndef FSD_VIEWS_KERNEL_NAME_H
#define FSD_VIEWS_KERNEL_NAME_H

#include "fsd/fs.h"

enum name_source { SOURCE_KEYS, SOURCE_LEASE_ID, SOURCE_REVISION };

struct kernel_name {
    uint64_t dir_id;
    struct buf text;
    enum name_source source;
    struct buf key, end; /* SOURCE_KEYS: the range, as in a RangeRequest */
    int64_t number;      /* the lease's ID, or the revision */
};

/*
 * Fills a zeroed struct, which needs kernel_name_fini() in any case. Returns false if the name must stay: it is in use, is known to exist,
 * leads to another inode, or goes only with its directory.
 */
bool kernel_name_find_doubtful(struct fs *fs, const struct ino *i, struct kernel_name *name);
void kernel_name_fini(struct kernel_name *name);

#endif
