/* SPDX-License-Identifier: Apache-2.0 */
/* The system calls on directories. Each function names its source in Linux 6.12. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "common/cleanup.h"
#include "tests/mountsim/syscalls.h"
#include "tests/mountsim/walk.h"
#include "tests/mountsim/world.h"

#define LISTING_BYTES 4096u

/* ---- listings ---- */

struct listing_call {
    const char *path;
    struct inode *dir;
    struct fuse_open_out open;
};

/* fuse_dir_open() */
static int try_opendir(const struct attempt *a, void *arg)
{
    struct listing_call *call = arg;
    CLEANUP(inode_cleanup) struct inode *dir = NULL;
    struct fuse_open_in in = {.flags = O_RDONLY | O_DIRECTORY};
    int error = walk_path(a, call->path, &dir);

    if (!error)
        error = walk_permit(a->caller, dir, S_IROTH);
    if (!error)
        error = device_call_fixed(a->caller, &(struct request){.opcode = FUSE_OPENDIR, .node = dir->id, .head = slice_of(&in, sizeof in)},
                                  &call->open, sizeof call->open);
    if (error)
        return error;
    if (!(call->open.open_flags & FOPEN_KEEP_CACHE))
        inode_drop_pages(dir);
    call->dir = TAKE(dir);
    return 0;
}

/* fuse_direntplus_link() */
static void link_entry(struct inode *dir, const char *name, const struct fuse_entry_out *e, uint64_t version)
{
    CLEANUP(inode_cleanup) struct inode *i = e->nodeid ? inode_of_entry(e, version) : NULL;

    if (i)
        dentry_set(dir, name, i, caches_expiry_ns(e->entry_valid, e->entry_valid_nsec));
}

/* parse_dirplusfile(). Returns the offset after the last entry. */
static uint64_t take_entries(struct inode *dir, struct slice rest, uint64_t version, struct buf *ret_names)
{
    struct fuse_direntplus e = {0};

    while (rest.len) {
        char name[NAME_BYTES];

        memcpy(&e, rest.data, FUSE_NAME_OFFSET_DIRENTPLUS);
        snprintf(name, sizeof name, "%.*s", (int)e.dirent.namelen, (const char *)rest.data + FUSE_NAME_OFFSET_DIRENTPLUS);
        if (*name != '.') {
            link_entry(dir, name, &e.entry_out, version);
            buf_append(ret_names, name, strlen(name) + 1);
        }
        rest = slice_behind(rest, FUSE_DIRENTPLUS_SIZE(&e));
    }
    return e.dirent.off;
}

/* fuse_readdir_uncached(). The names reach the cache with the first reply, and count once the second has shown the end. */
static int read_listing(const struct caller *c, const struct listing_call *call, struct buf *ret_names)
{
    struct inode *dir = call->dir;
    struct fuse_read_in in = {.fh = call->open.fh, .size = LISTING_BYTES};
    struct request r = {.opcode = FUSE_READDIRPLUS, .node = dir->id, .head = slice_of(&in, sizeof in)};
    uint64_t changes = dir->changes, mtime_ns = inode_mtime_ns(dir), drops = 0;
    CLEANUP(buf_fini) struct buf reply = {0};

    for (;;) {
        uint64_t version = caches_version();
        int error = device_call(c, &r, &reply);

        if (error)
            return error;
        if (!buf_len(&reply))
            break;
        if (buf_len(&reply) < FUSE_NAME_OFFSET_DIRENTPLUS)
            return 0; /* the caller sees the end, but the cache stays incomplete */
        in.offset = take_entries(dir, buf_slice(&reply), version, ret_names);
        drops = dir->page_drops;
    }
    if (!(call->open.open_flags & FOPEN_CACHE_DIR) || drops != dir->page_drops || dir->has_pages)
        return 0;
    buf_clear(&dir->pages);
    buf_append_slice(&dir->pages, buf_slice(ret_names));
    dir->has_pages = true;
    dir->listed_changes = changes;
    dir->listed_mtime_ns = mtime_ns;
    return 0;
}

/* iterate_dir() and fuse_readdir_cached() */
static int read_names(const struct caller *c, const struct listing_call *call, struct buf *ret_names)
{
    struct inode *dir = call->dir;
    struct fuse_attr attr;
    int error;

    if (dir->is_dead)
        return 0; /* readdir(3) takes this ENOENT for the end */
    if (!(call->open.open_flags & FOPEN_CACHE_DIR))
        return read_listing(c, call, ret_names);
    error = walk_refresh(c, dir, NULL, &attr);
    if (error)
        return error;
    if (dir->has_pages && (dir->listed_changes != dir->changes || dir->listed_mtime_ns != inode_mtime_ns(dir)))
        inode_drop_pages(dir);
    if (!dir->has_pages)
        return read_listing(c, call, ret_names);
    buf_append_slice(ret_names, buf_slice(&dir->pages));
    return 0;
}

static void on_released(void *arg)
{
    inode_unref(arg);
}

int sys_list(const struct caller *c, const char *path, struct buf *ret_names)
{
    struct listing_call call = {.path = path};
    struct fuse_release_in in = {0};
    int error = walk_with_retry(c, try_opendir, &call);

    if (error)
        return error;
    rwlock_read(&call.dir->lock);
    error = read_names(c, &call, ret_names);
    rwlock_release(&call.dir->lock);
    in.fh = call.open.fh;
    device_send(&(struct request){.opcode = FUSE_RELEASEDIR, .node = call.dir->id, .head = slice_of(&in, sizeof in)}, on_released,
                call.dir);
    return error;
}

/* ---- creating and removing ---- */

/* A call that changes one name under the lock of its directory. */
struct name_call {
    const char *path;
    int (*change_fn)(const struct attempt *a, struct inode *dir, const char *name);
};

static int try_change(const struct attempt *a, void *arg)
{
    const struct name_call *call = arg;
    CLEANUP(inode_cleanup) struct inode *dir = NULL;
    const char *name;
    int error = walk_parent(a, call->path, &dir, &name);

    if (error)
        return error;
    rwlock_write(&dir->lock);
    error = call->change_fn(a, dir, name);
    rwlock_release(&dir->lock);
    return error;
}

/* filename_create() and create_new_entry() */
static int make_entry(const struct attempt *a, struct inode *dir, const struct request *r)
{
    CLEANUP(inode_cleanup) struct inode *i = NULL;
    const char *name = r->name;
    struct fuse_entry_out e;
    int error = walk_locked(a, dir, name, true, &i);

    if (!error)
        error = i ? EEXIST : walk_permit(a->caller, dir, S_IWOTH);
    if (!error)
        error = device_call_fixed(a->caller, r, &e, sizeof e);
    if (error)
        return error;
    i = inode_of_entry(&e, 0);
    dentry_set(dir, name, i, caches_expiry_ns(e.entry_valid, e.entry_valid_nsec));
    inode_note_changed_directory(dir);
    return 0;
}

static int make_directory(const struct attempt *a, struct inode *dir, const char *name)
{
    struct fuse_mkdir_in in = {.mode = 0755};

    return make_entry(a, dir, &(struct request){.opcode = FUSE_MKDIR, .node = dir->id, .head = slice_of(&in, sizeof in), .name = name});
}

static int make_link(const struct attempt *a, struct inode *dir, const char *name)
{
    return make_entry(a, dir, &(struct request){.opcode = FUSE_SYMLINK, .node = dir->id, .name = name, .name2 = "owner"});
}

int sys_symlink(const struct caller *c, const char *path)
{
    return walk_with_retry(c, try_change, &(struct name_call){path, make_link});
}

int sys_mkdir(const struct caller *c, const char *path)
{
    return walk_with_retry(c, try_change, &(struct name_call){path, make_directory});
}

/* fuse_entry_unlinked() */
static void note_unlinked(struct inode *i)
{
    inode_note_change(i);
    i->is_dead = inode_is_dir(i);
}

/* vfs_unlink() and vfs_rmdir() */
static int remove_name(const struct attempt *a, struct inode *dir, const char *name)
{
    CLEANUP(inode_cleanup) struct inode *i = NULL;
    int error = walk_locked(a, dir, name, false, &i);

    if (!error)
        error = i ? walk_permit(a->caller, dir, S_IWOTH) : ENOENT;
    if (error)
        return error;
    rwlock_write(&i->lock);
    error = device_call(a->caller, &(struct request){.opcode = inode_is_dir(i) ? FUSE_RMDIR : FUSE_UNLINK, .node = dir->id, .name = name},
                        NULL);
    if (!error) {
        inode_note_changed_directory(dir);
        note_unlinked(i);
    }
    if (!error || error == ENOENT)
        dentry_drop(dir, name);
    rwlock_release(&i->lock);
    return error;
}

int sys_remove(const struct caller *c, const char *path)
{
    return walk_with_retry(c, try_change, &(struct name_call){path, remove_name});
}

/* ---- renaming ---- */

struct rename_side {
    const char *name;
    struct inode *dir, *inode;
    int64_t valid_ns; /* of its dentry, which keeps its timeout when it is moved */
};

struct rename_call {
    const char *from, *to;
    unsigned flags;
};

static void rename_side_fini(struct rename_side *s)
{
    inode_unref(s->inode);
    inode_unref(s->dir);
}

static void read_timeout(struct rename_side *s)
{
    const struct dentry *d = dentry_find(s->dir, s->name);

    s->valid_ns = d && d->inode == s->inode ? d->valid_ns : 0;
}

/* fuse_rename_common(), d_move() and d_exchange() */
static int send_rename(const struct caller *c, struct rename_side *from, struct rename_side *to, unsigned flags)
{
    struct fuse_rename2_in in = {.newdir = to->dir->id, .flags = flags};
    struct request r = {.opcode = FUSE_RENAME2, .node = from->dir->id, .name = from->name, .name2 = to->name};
    int error;

    r.head = slice_of(&in, sizeof in);
    error = device_call(c, &r, NULL);
    if (error == ENOENT) {
        dentry_drop(from->dir, from->name);
        dentry_drop(to->dir, to->name);
    }
    if (error)
        return error;
    read_timeout(from);
    read_timeout(to);
    inode_note_changed_directory(from->dir);
    inode_note_changed_directory(to->dir);
    from->inode->has_stale_size = true; /* its ctime */
    dentry_set(to->dir, to->name, from->inode, from->valid_ns);
    if (flags & RENAME_EXCHANGE) {
        to->inode->has_stale_size = true;
        dentry_set(from->dir, from->name, to->inode, to->valid_ns);
        return 0;
    }
    if (to->inode)
        note_unlinked(to->inode);
    dentry_drop(from->dir, from->name);
    return 0;
}

/* Locks two inodes, the older first. b may be NULL or equal to a. */
static void lock_both(struct inode *a, struct inode *b)
{
    bool has_two = b && b != a;

    rwlock_write(has_two && b->id < a->id ? &b->lock : &a->lock);
    if (has_two)
        rwlock_write(b->id < a->id ? &a->lock : &b->lock);
}

static void release_both(struct inode *a, struct inode *b)
{
    rwlock_release(&a->lock);
    if (b && b != a)
        rwlock_release(&b->lock);
}

/* do_renameat2() and vfs_rename(). Directories are moved only within the root, where the kernel locks only one that is replaced. */
static int rename_locked(const struct attempt *a, struct rename_side *from, struct rename_side *to, unsigned flags)
{
    bool exchanges = flags & RENAME_EXCHANGE;
    int error = walk_locked(a, from->dir, from->name, false, &from->inode);

    if (!error)
        error = from->inode ? walk_locked(a, to->dir, to->name, !exchanges, &to->inode) : ENOENT;
    if (!error && exchanges && !to->inode)
        error = ENOENT;
    if (!error)
        error = walk_permit(a->caller, from->dir, S_IWOTH);
    if (!error)
        error = walk_permit(a->caller, to->dir, S_IWOTH);
    if (error || from->inode == to->inode)
        return error;
    if (inode_is_dir(from->inode) && (exchanges || !to->inode))
        return send_rename(a->caller, from, to, flags);
    lock_both(inode_is_dir(from->inode) ? to->inode : from->inode, to->inode);
    error = send_rename(a->caller, from, to, flags);
    release_both(inode_is_dir(from->inode) ? to->inode : from->inode, to->inode);
    return error;
}

/* lock_rename(); the root has the lowest ID, so it is locked before its children */
static int try_rename(const struct attempt *a, void *arg)
{
    const struct rename_call *call = arg;
    CLEANUP(rename_side_fini) struct rename_side from = {0}, to = {0};
    int error = walk_parent(a, call->from, &from.dir, &from.name);

    if (!error)
        error = walk_parent(a, call->to, &to.dir, &to.name);
    if (error)
        return error;
    lock_both(from.dir, to.dir);
    error = rename_locked(a, &from, &to, call->flags);
    release_both(from.dir, to.dir);
    return error;
}

int sys_rename(const struct caller *c, const char *from, const char *to, unsigned flags)
{
    return walk_with_retry(c, try_rename, &(struct rename_call){from, to, flags});
}
