/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/walk.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/cleanup.h"
#include "tests/mountsim/world.h"

/* A name whose first lookup is running. Other lookups of it wait (d_alloc_parallel). */
struct first_lookup {
    LIST_ENTRY(first_lookup) link;
    const struct inode *dir;
    const char *name;
};

static LIST_HEAD(, first_lookup) first_lookups;

/* retry_estale() */
int walk_with_retry(const struct caller *c, int (*call_fn)(const struct attempt *a, void *arg), void *arg)
{
    int error = call_fn(&(struct attempt){.caller = c}, arg);

    return error == ESTALE ? call_fn(&(struct attempt){.caller = c, .is_retry = true}, arg) : error;
}

/* ---- attributes ---- */

/* fuse_do_getattr() */
static int get_attributes(const struct caller *c, struct inode *i, const uint64_t *fh, struct fuse_attr *ret_attr)
{
    struct fuse_getattr_in in = {.getattr_flags = fh ? FUSE_GETATTR_FH : 0, .fh = fh ? *fh : 0};
    struct request r = {.opcode = FUSE_GETATTR, .node = i->id, .head = slice_of(&in, sizeof in)};
    struct fuse_attr_out out;
    uint64_t version = caches_version();
    int error = device_call_fixed(c, &r, &out, sizeof out);

    if (error)
        return error;
    inode_set_attributes(i, &out.attr, caches_expiry_ns(out.attr_valid, out.attr_valid_nsec), version);
    *ret_attr = out.attr;
    return 0;
}

/* fuse_update_get_attr() */
int walk_refresh(const struct caller *c, struct inode *i, const uint64_t *fh, struct fuse_attr *ret_attr)
{
    if (i->has_stale_size || i->valid_ns <= world.now_ns)
        return get_attributes(c, i, fh, ret_attr);
    *ret_attr = i->attr;
    return 0;
}

/* generic_permission(). The simulated files give their owner every access that it needs, and no caller is in another's group. */
static int check_mode(const struct caller *c, const struct inode *i, mode_t access)
{
    return c->uid == i->attr.uid || (i->attr.mode & access) == access ? 0 : EACCES;
}

/* fuse_permission() */
int walk_permit(const struct caller *c, struct inode *i, mode_t access)
{
    struct fuse_attr attr;
    int error;

    if (!world.plan.has_strangers)
        return 0;
    if (!i->has_stale_modes && i->valid_ns > world.now_ns && !check_mode(c, i, access))
        return 0;
    error = get_attributes(c, i, NULL, &attr);
    return error ? error : check_mode(c, i, access);
}

/* ---- names ---- */

static int send_lookup(const struct attempt *a, const struct inode *dir, const char *name, struct fuse_entry_out *ret_entry)
{
    return device_call_fixed(a->caller, &(struct request){.opcode = FUSE_LOOKUP, .node = dir->id, .name = name}, ret_entry,
                             sizeof *ret_entry);
}

/* fuse_dentry_revalidate(), which holds no lock. Returns whether the name still has that inode. */
static bool confirm(const struct attempt *a, struct inode *dir, const char *name, struct inode *i)
{
    struct fuse_entry_out e = {0};
    uint64_t version = caches_version();
    bool is_same = send_lookup(a, dir, name, &e) == 0 && e.nodeid == i->id;
    struct dentry *d = dentry_find(dir, name);

    if (is_same)
        inode_unref(inode_of_entry(&e, version));
    else if (e.nodeid)
        inode_forget(e.nodeid, 1);
    if (d && d->inode == i && is_same)
        d->valid_ns = caches_expiry_ns(e.entry_valid, e.entry_valid_nsec);
    else if (d && d->inode == i)
        dentry_drop(dir, name);
    return is_same;
}

/* lookup_dcache(). Returns whether the cache has the answer. */
static bool find_cached(const struct attempt *a, struct inode *dir, const char *name, bool insists, struct inode **ret_inode)
{
    const struct dentry *d = dentry_find(dir, name);
    CLEANUP(inode_cleanup) struct inode *i = d ? inode_ref(d->inode) : NULL;
    bool is_valid = d && d->valid_ns > world.now_ns && !insists && !a->is_retry;

    if (d && !i && !is_valid)
        dentry_drop(dir, name);
    if (!is_valid && !(i && confirm(a, dir, name, i)))
        return false;
    *ret_inode = TAKE(i);
    return true;
}

/* fuse_lookup() */
static int look_up(const struct attempt *a, struct inode *dir, const char *name, struct inode **ret_inode)
{
    struct first_lookup first = {.dir = dir, .name = name};
    struct fuse_entry_out e = {0};
    uint64_t version = caches_version();
    int error;

    if (dir->is_dead)
        return ENOENT;
    LIST_INSERT_HEAD(&first_lookups, &first, link);
    error = send_lookup(a, dir, name, &e);
    LIST_REMOVE(&first, link);
    task_wake(&first_lookups, 0);
    if (error && error != ENOENT)
        return error;
    *ret_inode = e.nodeid ? inode_of_entry(&e, version) : NULL;
    dentry_set(dir, name, *ret_inode, caches_expiry_ns(e.entry_valid, e.entry_valid_nsec));
    return 0;
}

static bool is_being_looked_up(const struct inode *dir, const char *name)
{
    const struct first_lookup *l;

    LIST_FOREACH (l, &first_lookups, link)
        if (l->dir == dir && strcmp(l->name, name) == 0)
            return true;
    return false;
}

/* __lookup_slow() and lookup_one_qstr_excl() */
int walk_locked(const struct attempt *a, struct inode *dir, const char *name, bool insists, struct inode **ret_inode)
{
    for (;;) {
        if (is_being_looked_up(dir, name))
            task_wait(&first_lookups, INT64_MAX);
        else if (!dentry_find(dir, name))
            return look_up(a, dir, name, ret_inode);
        else if (find_cached(a, dir, name, insists, ret_inode))
            return 0;
    }
}

struct inode *walk_cached(const struct attempt *a, struct inode *dir, const char *name)
{
    struct inode *i = NULL;

    return find_cached(a, dir, name, false, &i) ? i : NULL;
}

/* walk_component() */
static int walk_name(const struct attempt *a, struct inode *dir, const char *name, struct inode **ret_inode)
{
    struct inode *i = NULL;
    int error = 0;

    if (!find_cached(a, dir, name, false, &i)) {
        rwlock_read(&dir->lock);
        error = walk_locked(a, dir, name, false, &i);
        rwlock_release(&dir->lock);
    }
    if (!i)
        return error ? error : ENOENT;
    *ret_inode = i;
    return 0;
}

/* link_path_walk() */
int walk_parent(const struct attempt *a, const char *path, struct inode **ret_dir, const char **ret_name)
{
    CLEANUP(inode_cleanup) struct inode *dir = inode_ref(caches_root());
    const char *slash;
    int error;

    while (!(error = walk_permit(a->caller, dir, S_IXOTH)) && (slash = strchr(path, '/'))) {
        CLEANUP(inode_cleanup) struct inode *above = TAKE(dir);
        char name[NAME_BYTES];

        snprintf(name, sizeof name, "%.*s", (int)(slash - path), path);
        error = walk_name(a, above, name, &dir);
        if (error)
            return error;
        path = slash + 1;
    }
    if (error)
        return error;
    *ret_dir = TAKE(dir);
    *ret_name = path;
    return 0;
}

int walk_path(const struct attempt *a, const char *path, struct inode **ret_inode)
{
    CLEANUP(inode_cleanup) struct inode *dir = NULL;
    const char *name;
    int error;

    if (!*path) {
        *ret_inode = inode_ref(caches_root());
        return 0;
    }
    error = walk_parent(a, path, &dir, &name);
    return error ? error : walk_name(a, dir, name, ret_inode);
}
