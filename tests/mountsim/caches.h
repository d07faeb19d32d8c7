/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The simulated kernel's inodes and dentries, and the invalidations that reach them. The model follows Linux 6.12, and each function names
 * its source there. A file's pages are cached all at once or not at all, so races inside the page cache are left to the real trials.
 *
 * A dentry holds a reference to its directory and to its inode. An inode without references is forgotten.
 */
#ifndef TESTS_MOUNTSIM_CACHES_H
#define TESTS_MOUNTSIM_CACHES_H

#include <sys/queue.h>
#include <sys/stat.h>

#include "tests/mountsim/device.h"
#include "tests/mountsim/task.h"

#define NAME_BYTES 16u

struct inode {
    LIST_ENTRY(inode) link;
    uint64_t lookups;
    unsigned refs;
    struct fuse_attr attr;
    uint64_t id, version; /* the attr_version of its last change */
    int64_t valid_ns;
    bool has_stale_modes, has_stale_size; /* inval_mask; the second stands for the times too */
    bool is_dead;                         /* a removed directory */
    struct rwlock lock;                   /* i_rwsem */
    /* A file's content, or a directory's names, each with its NUL. */
    struct buf pages;
    bool has_pages;
    uint64_t page_drops;
    /* The directory's state when its cached listing was begun. */
    uint64_t changes, listed_changes, listed_mtime_ns;
};

struct dentry {
    LIST_ENTRY(dentry) link;
    struct inode *dir, *inode; /* inode NULL: the name is absent */
    int64_t valid_ns;
    char name[NAME_BYTES];
};

void caches_init(void);
void caches_fini(void);
struct inode *caches_root(void);
/* Returns the counter that orders replies and invalidations. Read it before a request, and pass it on with the reply. */
uint64_t caches_version(void);
/* Frees the cached names, as memory pressure does. */
void caches_shrink(void);
/* For device_open(). The invalidation of a name waits for the lock of its directory, and can return ENOENT. */
int caches_notify(int code, struct slice body);

struct inode *inode_ref(struct inode *i);
void inode_unref(struct inode *i);
static inline void inode_cleanup(struct inode **i)
{
    inode_unref(*i);
}
/* Returns the inode of a reply with a reference, and counts the lookup. */
struct inode *inode_of_entry(const struct fuse_entry_out *e, uint64_t version);
void inode_forget(uint64_t id, uint64_t lookups);
/* Stores the attributes of a reply, unless the inode has changed since `version`. 0: they are stored in any case. */
void inode_set_attributes(struct inode *i, const struct fuse_attr *a, int64_t valid_ns, uint64_t version);
/* Makes the replies that are on their way outdated, as a local change of the size does. */
void inode_note_change(struct inode *i);
void inode_drop_pages(struct inode *i);
void inode_note_changed_directory(struct inode *dir);

static inline bool inode_is_dir(const struct inode *i)
{
    return S_ISDIR(i->attr.mode);
}

static inline uint64_t inode_mtime_ns(const struct inode *i)
{
    return i->attr.mtime * 1000000000u + i->attr.mtimensec;
}

/* Converts the timeout of a reply into the time at which it expires. */
int64_t caches_expiry_ns(uint64_t seconds, uint32_t nanoseconds);

/* The result is valid until the task waits. */
struct dentry *dentry_find(const struct inode *dir, const char *name);
/* Gives the name to this inode, which may be NULL. A directory loses its other name. */
void dentry_set(struct inode *dir, const char *name, struct inode *i, int64_t valid_ns);
/* Drops the name if it is cached, and the names below it. */
void dentry_drop(const struct inode *dir, const char *name);

#endif
