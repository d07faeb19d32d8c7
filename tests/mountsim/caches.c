/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/caches.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "tests/mountsim/world.h"

#define EXPIRE_ONLY 1u
#define JIFFY_NS (4 * NS_PER_MS)
#define NOTICE_DELAY_NS_MAX (5 * NS_PER_MS)

static struct {
    LIST_HEAD(, inode) inodes;
    LIST_HEAD(, dentry) dentries;
    struct inode *root;
    uint64_t version;
} all;

/* ---- inodes ---- */

static struct inode *find_inode(uint64_t id)
{
    struct inode *i;

    LIST_FOREACH (i, &all.inodes, link)
        if (i->id == id)
            break;
    return i;
}

static struct inode *new_inode(uint64_t id, mode_t mode)
{
    struct inode *i = mem_zero(sizeof *i);

    i->id = id;
    i->attr.mode = mode;
    LIST_INSERT_HEAD(&all.inodes, i, link);
    return i;
}

struct inode *inode_ref(struct inode *i)
{
    if (i)
        i->refs++;
    return i;
}

void inode_forget(uint64_t id, uint64_t lookups)
{
    device_send(&(struct request){.opcode = FUSE_FORGET, .node = id, .head = slice_of(&lookups, sizeof lookups)}, NULL, NULL);
}

/* fuse_evict_inode() */
void inode_unref(struct inode *i)
{
    if (!i || --i->refs)
        return;
    if (i->lookups)
        inode_forget(i->id, i->lookups);
    LIST_REMOVE(i, link);
    buf_fini(&i->pages);
    free(i);
}

/* fuse_time_to_jiffies(), which rounds up */
int64_t caches_expiry_ns(uint64_t seconds, uint32_t nanoseconds)
{
    int64_t ns = (int64_t)seconds * NS_PER_S + nanoseconds;

    return ns ? (world.now_ns / JIFFY_NS + (ns + JIFFY_NS - 1) / JIFFY_NS + 1) * JIFFY_NS : 0;
}

void inode_drop_pages(struct inode *i)
{
    i->has_pages = false;
    i->page_drops++;
}

/* fuse_change_attributes() */
void inode_set_attributes(struct inode *i, const struct fuse_attr *a, int64_t valid_ns, uint64_t version)
{
    bool has_other_content = a->size != i->attr.size || a->mtime != i->attr.mtime || a->mtimensec != i->attr.mtimensec;

    if ((a->mode ^ i->attr.mode) & S_IFMT)
        world_alarm("type: inode %u has changed its type, which makes the kernel fail its calls", (unsigned)(i->id % 1000));
    if (version && i->version > version)
        return;
    if (S_ISREG(a->mode) && has_other_content)
        inode_drop_pages(i);
    i->attr = *a;
    i->valid_ns = valid_ns;
    i->version = ++all.version;
    i->has_stale_modes = i->has_stale_size = false;
}

/* fuse_iget() */
struct inode *inode_of_entry(const struct fuse_entry_out *e, uint64_t version)
{
    struct inode *i = find_inode(e->nodeid);

    if (!i)
        i = new_inode(e->nodeid, e->attr.mode);
    i->lookups++;
    inode_set_attributes(i, &e->attr, caches_expiry_ns(e->attr_valid, e->attr_valid_nsec), version);
    return inode_ref(i);
}

/* fuse_write_update_attr() */
void inode_note_change(struct inode *i)
{
    i->version = ++all.version;
    i->has_stale_size = true;
}

/* fuse_dir_changed() */
void inode_note_changed_directory(struct inode *dir)
{
    dir->has_stale_modes = dir->has_stale_size = true;
    dir->changes++;
}

/* ---- dentries ---- */

struct dentry *dentry_find(const struct inode *dir, const char *name)
{
    struct dentry *d;

    LIST_FOREACH (d, &all.dentries, link)
        if (d->dir == dir && strcmp(d->name, name) == 0)
            break;
    return d;
}

static struct dentry *find_child(const struct inode *dir)
{
    struct dentry *d;

    LIST_FOREACH (d, &all.dentries, link)
        if (d->dir == dir)
            break;
    return d;
}

static struct dentry *find_alias(const struct inode *i)
{
    struct dentry *d;

    LIST_FOREACH (d, &all.dentries, link)
        if (d->inode == i)
            break;
    return d;
}

static void free_dentry(struct dentry *d)
{
    LIST_REMOVE(d, link);
    inode_unref(d->inode);
    inode_unref(d->dir);
    free(d);
}

/* d_invalidate(). The tree has two levels. */
static void drop_tree(struct dentry *d)
{
    struct dentry *child;

    while (d->inode && (child = find_child(d->inode)))
        free_dentry(child);
    free_dentry(d);
}

void dentry_drop(const struct inode *dir, const char *name)
{
    struct dentry *d = dentry_find(dir, name);

    if (d)
        drop_tree(d);
}

/* d_splice_alias() and d_move() */
void dentry_set(struct inode *dir, const char *name, struct inode *i, int64_t valid_ns)
{
    struct dentry *d = mem_zero(sizeof *d), *alias = i && inode_is_dir(i) ? find_alias(i) : NULL;

    *d = (struct dentry){.dir = inode_ref(dir), .inode = inode_ref(i), .valid_ns = valid_ns};
    snprintf(d->name, sizeof d->name, "%s", name);
    if (alias)
        free_dentry(alias);
    dentry_drop(dir, d->name);
    LIST_INSERT_HEAD(&all.dentries, d, link);
}

/* ---- notifications ---- */

/* fuse_reverse_inval_inode() */
static void invalidate_inode(const struct fuse_notify_inval_inode_out *n)
{
    struct inode *i = find_inode(n->ino);

    TRACE("        invalidate %u%s", (unsigned)(n->ino % 1000), n->off >= 0 ? " with its pages" : "");
    if (!i && device_has_unstored_reply()) {
        TRACE("        the kernel lacks that inode, which a reply may be about to bring");
        world.lost_notice_ns = world.now_ns;
    }
    if (!i)
        return;
    inode_note_change(i);
    i->has_stale_modes = true;
    if (n->off >= 0)
        inode_drop_pages(i);
}

/* fuse_notify_store() */
static void store(const struct fuse_notify_store_out *n)
{
    struct inode *i = find_inode(n->nodeid);

    TRACE("        extend %u to %u", (unsigned)(n->nodeid % 1000), (unsigned)(n->offset + n->size));
    if (!i || n->offset + n->size <= i->attr.size)
        return;
    i->attr.size = n->offset + n->size;
    inode_note_change(i);
    inode_drop_pages(i);
}

/*
 * fuse_reverse_inval_entry(). Linux 7.0 finds the dentry before it takes the lock. So it misses a name whose first reply has yet to be
 * stored, and one that a rename moves while it waits. It also skips an absent name.
 */
static int invalidate_name(uint64_t dir_id, bool only_expires, const char *name)
{
    CLEANUP(inode_cleanup) struct inode *dir = inode_ref(find_inode(dir_id));
    struct dentry *d = dir ? dentry_find(dir, name) : NULL;
    uint64_t found_id = d && d->inode ? d->inode->id : 0;
    bool is_lost;

    if (!dir || (world.plan.is_linux_7_0 && !d))
        return ENOENT;
    rwlock_write(&dir->lock);
    d = dentry_find(dir, name);
    is_lost = !d || (world.plan.is_linux_7_0 && (!d->inode || d->inode->id != found_id));
    TRACE("        invalidate %u %s%s", (unsigned)(dir_id % 1000), name, is_lost ? ": ENOENT" : "");
    if (!is_lost) {
        inode_note_changed_directory(dir);
        d->valid_ns = 0;
        if (!only_expires)
            drop_tree(d);
    }
    rwlock_release(&dir->lock);
    return is_lost ? ENOENT : 0;
}

int caches_notify(int code, struct slice body)
{
    union {
        struct fuse_notify_inval_inode_out inode;
        struct fuse_notify_store_out store;
        struct {
            uint64_t parent;
            uint32_t name_len, flags;
        } name;
    } n = {0};

    if (task_current() && draw_chance(world.plan.late_percent))
        task_sleep(draw_time_ns(NS_PER_MICROSECOND, NOTICE_DELAY_NS_MAX));
    memcpy(&n, body.data, body.len < sizeof n ? body.len : sizeof n);
    if (code == FUSE_NOTIFY_INVAL_INODE)
        invalidate_inode(&n.inode);
    else if (code == FUSE_NOTIFY_STORE)
        store(&n.store);
    else if (code == FUSE_NOTIFY_INVAL_ENTRY)
        return invalidate_name(n.name.parent, n.name.flags & EXPIRE_ONLY, (const char *)body.data + sizeof n.name);
    return 0;
}

/* ---- all caches ---- */

void caches_init(void)
{
    all.version = 1;
    all.root = inode_ref(new_inode(FUSE_ROOT_ID, S_IFDIR | 0755)); /* as after the first stat */
}

void caches_shrink(void)
{
    struct dentry *d;

    TRACE("the kernel drops its unused names");
    do {
        LIST_FOREACH (d, &all.dentries, link)
            if (!d->inode || d->inode->refs == 1)
                break;
        if (d)
            free_dentry(d);
    } while (d);
}

void caches_fini(void)
{
    while (!LIST_EMPTY(&all.dentries))
        free_dentry(LIST_FIRST(&all.dentries));
    inode_unref(all.root);
    INVARIANT(LIST_EMPTY(&all.inodes));
}

struct inode *caches_root(void)
{
    return all.root;
}

uint64_t caches_version(void)
{
    return all.version;
}
