/* SPDX-License-Identifier: Apache-2.0 */
/* The system calls on files. Each function names its source in Linux 6.12. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "common/cleanup.h"
#include "tests/mountsim/syscalls.h"
#include "tests/mountsim/walk.h"
#include "tests/mountsim/world.h"

#define PAGE_BYTES 4096u
#define READ_BYTES (128u << 10)

/* The arguments and results of a call on a path. */
struct path_call {
    const char *path;
    uint32_t flags;
    mode_t mode;
    struct fuse_attr attr;
    struct open_file file;
};

/* ---- attributes ---- */

/* vfs_statx() */
static int try_stat(const struct attempt *a, void *arg)
{
    struct path_call *call = arg;
    CLEANUP(inode_cleanup) struct inode *i = NULL;
    int error = walk_path(a, call->path, &i);

    return error ? error : walk_refresh(a->caller, i, NULL, &call->attr);
}

int sys_stat(const struct caller *c, const char *path, struct fuse_attr *ret_attr)
{
    struct path_call call = {.path = path};
    int error = walk_with_retry(c, try_stat, &call);

    if (!error)
        *ret_attr = call.attr;
    return error;
}

/* chmod_common() and fuse_do_setattr() */
static int try_chmod(const struct attempt *a, void *arg)
{
    const struct path_call *call = arg;
    CLEANUP(inode_cleanup) struct inode *i = NULL;
    struct fuse_setattr_in in = {
        .valid = FATTR_MODE,
    };
    struct fuse_attr_out out;
    int error = walk_path(a, call->path, &i);

    if (error)
        return error;
    in.mode = (i->attr.mode & S_IFMT) | call->mode;
    rwlock_write(&i->lock);
    error = device_call_fixed(a->caller, &(struct request){.opcode = FUSE_SETATTR, .node = i->id, .head = slice_of(&in, sizeof in)}, &out,
                              sizeof out);
    if (!error)
        inode_set_attributes(i, &out.attr, caches_expiry_ns(out.attr_valid, out.attr_valid_nsec), 0);
    rwlock_release(&i->lock);
    return error;
}

int sys_chmod(const struct caller *c, const char *path, mode_t mode)
{
    return walk_with_retry(c, try_chmod, &(struct path_call){.path = path, .mode = mode});
}

/* ---- open and close ---- */

/* fuse_finish_open() */
static void finish_open(struct path_call *call, struct inode *i, const struct fuse_open_out *out)
{
    static uint64_t last_owner;

    call->file = (struct open_file){.inode = inode_ref(i), .fh = out->fh, .flags = call->flags, .open_flags = out->open_flags};
    call->file.owner = ++last_owner;
    if (call->flags & O_TRUNC || !(out->open_flags & FOPEN_KEEP_CACHE))
        inode_drop_pages(i);
}

/* may_open() and fuse_open() */
static int open_inode(const struct caller *c, struct path_call *call, struct inode *i)
{
    struct fuse_open_in in = {.flags = call->flags & ~(uint32_t)(O_CREAT | O_EXCL)};
    struct fuse_open_out out;
    int error = walk_permit(c, i, (call->flags & O_ACCMODE) == O_RDONLY ? S_IROTH : S_IWOTH);

    if (error)
        return error;
    error = device_call_fixed(c, &(struct request){.opcode = FUSE_OPEN, .node = i->id, .head = slice_of(&in, sizeof in)}, &out, sizeof out);
    if (error)
        return error;
    finish_open(call, i, &out);
    if (!(call->flags & O_TRUNC))
        return 0;
    i->attr.size = 0;
    inode_note_change(i);
    rwlock_write(&i->lock); /* handle_truncate() sets the size again, but sends no request */
    i->attr.size = 0;
    rwlock_release(&i->lock);
    return 0;
}

/* fuse_create_open() */
static int create(const struct caller *c, struct path_call *call, struct inode *dir, const char *name)
{
    struct fuse_create_in in = {.flags = call->flags, .mode = S_IFREG | call->mode};
    struct request r = {.opcode = FUSE_CREATE, .node = dir->id, .head = slice_of(&in, sizeof in), .name = name};
    struct {
        struct fuse_entry_out entry;
        struct fuse_open_out open;
    } out;
    CLEANUP(inode_cleanup) struct inode *i = NULL;
    int error = dir->is_dead ? ENOENT : device_call_fixed(c, &r, &out, sizeof out);

    if (error == EEXIST)
        dentry_drop(dir, name);
    if (error)
        return error;
    i = inode_of_entry(&out.entry, 0);
    dentry_set(dir, name, i, caches_expiry_ns(out.entry.entry_valid, out.entry.entry_valid_nsec));
    inode_note_changed_directory(dir);
    finish_open(call, i, &out.open);
    call->file.is_created = true;
    return 0;
}

/* lookup_open(). *ret_inode stays NULL if it has created and opened the file. */
static int find_or_create(const struct attempt *a, struct path_call *call, struct inode **ret_inode)
{
    CLEANUP(inode_cleanup) struct inode *dir = NULL;
    const char *name;
    int error = walk_parent(a, call->path, &dir, &name);

    if (error)
        return error;
    if (!(call->flags & O_EXCL))
        *ret_inode = walk_cached(a, dir, name);
    if (*ret_inode)
        return 0;
    rwlock_write(&dir->lock);
    error = walk_locked(a, dir, name, call->flags & O_EXCL, ret_inode);
    if (!error && !*ret_inode)
        error = walk_permit(a->caller, dir, S_IWOTH);
    if (!error && !*ret_inode)
        error = create(a->caller, call, dir, name);
    rwlock_release(&dir->lock);
    return !error && *ret_inode && call->flags & O_EXCL ? EEXIST : error;
}

/* path_openat() */
static int try_open(const struct attempt *a, void *arg)
{
    struct path_call *call = arg;
    CLEANUP(inode_cleanup) struct inode *i = NULL;
    int error = call->flags & O_CREAT ? find_or_create(a, call, &i) : walk_path(a, call->path, &i);

    return error || !i ? error : open_inode(a->caller, call, i);
}

int sys_open(const struct caller *c, const char *path, uint32_t flags, mode_t mode, struct open_file *ret_file)
{
    struct path_call call = {.path = path, .flags = flags, .mode = mode};
    int error = walk_with_retry(c, try_open, &call);

    if (!error)
        *ret_file = call.file;
    return error;
}

static void on_released(void *arg)
{
    inode_unref(arg);
}

/* fuse_flush() and fuse_release(), for which close(2) does not wait */
int sys_close(const struct caller *c, struct open_file *f)
{
    struct fuse_flush_in flush = {.fh = f->fh, .lock_owner = (uint64_t)c->pid << 32};
    struct fuse_release_in release = {.fh = f->fh, .flags = f->flags};
    struct inode *i = TAKE(f->inode);
    int error = 0;

    if (f->has_flock) {
        release.release_flags = FUSE_RELEASE_FLOCK_UNLOCK;
        release.lock_owner = f->owner;
    }
    if (!(f->open_flags & FOPEN_NOFLUSH)) {
        rwlock_write(&i->lock);
        rwlock_release(&i->lock);
        error = device_call(c, &(struct request){.opcode = FUSE_FLUSH, .node = i->id, .head = slice_of(&flush, sizeof flush)}, NULL);
    }
    device_send(&(struct request){.opcode = FUSE_RELEASE, .node = i->id, .head = slice_of(&release, sizeof release)}, on_released, i);
    return error;
}

/* ---- reading and writing ---- */

static int send_read(const struct caller *c, const struct open_file *f, struct fuse_read_in in, struct buf *ret_data)
{
    in.fh = f->fh;
    in.flags = f->flags;
    return device_call(c, &(struct request){.opcode = FUSE_READ, .node = f->inode->id, .head = slice_of(&in, sizeof in)}, ret_data);
}

/* fuse_direct_read_iter() */
static int read_directly(const struct caller *c, const struct open_file *f, uint64_t offset, struct buf *ret_data)
{
    struct fuse_read_in in = {.offset = offset, .size = READ_BYTES, .read_flags = FUSE_READ_LOCKOWNER};

    in.lock_owner = (uint64_t)c->pid << 32;
    return send_read(c, f, in, ret_data);
}

/* fuse_readahead() and fuse_short_read(). An invalidation waits for the locked pages, and then drops them. */
static int fill_pages(const struct caller *c, const struct open_file *f)
{
    struct inode *i = f->inode;
    CLEANUP(buf_fini) struct buf data = {0};
    uint64_t version = caches_version(), drops = i->page_drops;
    uint32_t size = (uint32_t)(i->attr.size + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
    int error = send_read(c, f, (struct fuse_read_in){.size = size}, &data);

    if (error)
        return error;
    if (buf_len(&data) < i->attr.size && buf_len(&data) < size && version >= i->version) {
        i->attr.size = buf_len(&data);
        i->version = caches_version();
    }
    if (drops != i->page_drops)
        return 0;
    buf_fini(&i->pages);
    i->pages = TAKE(data);
    i->has_pages = true;
    return 0;
}

/* fuse_cache_read_iter(). The rest of a page reads as zeros. */
static int read_cached(const struct caller *c, const struct open_file *f, uint64_t offset, struct buf *ret_data)
{
    struct inode *i = f->inode;
    struct fuse_attr attr;
    int error = walk_refresh(c, i, &f->fh, &attr);

    while (!error && offset < i->attr.size && !i->has_pages)
        error = fill_pages(c, f);
    if (error || offset >= i->attr.size)
        return error;
    while (buf_len(&i->pages) < i->attr.size)
        buf_append_byte(&i->pages, 0);
    buf_append(ret_data, buf_slice(&i->pages).data + offset, i->attr.size - offset);
    return 0;
}

int sys_read_all(const struct caller *c, const struct open_file *f, struct buf *ret_content)
{
    for (;;) {
        CLEANUP(buf_fini) struct buf data = {0};
        uint64_t offset = buf_len(ret_content);
        int error = f->open_flags & FOPEN_DIRECT_IO ? read_directly(c, f, offset, &data) : read_cached(c, f, offset, &data);

        if (error || !buf_len(&data))
            return error;
        buf_append_slice(ret_content, buf_slice(&data));
    }
}

/* fuse_direct_write_iter(); raftfs gives every writer direct I/O */
int sys_write(const struct caller *c, const struct open_file *f, struct slice data)
{
    struct inode *i = f->inode;
    struct fuse_write_in in = {.fh = f->fh, .size = (uint32_t)data.len, .write_flags = FUSE_WRITE_LOCKOWNER, .flags = f->flags};
    struct request r = {.opcode = FUSE_WRITE, .node = i->id, .head = slice_of(&in, sizeof in), .data = data};
    struct fuse_write_out out;
    int error;

    INVARIANT(f->open_flags & FOPEN_DIRECT_IO);
    rwlock_write(&i->lock);
    in.offset = f->flags & O_APPEND ? i->attr.size : 0;
    in.lock_owner = (uint64_t)c->pid << 32;
    inode_drop_pages(i);
    error = device_call_fixed(c, &r, &out, sizeof out);
    INVARIANT(error || out.size == data.len);
    if (!error && in.offset + data.len > i->attr.size)
        i->attr.size = in.offset + data.len;
    inode_note_change(i);
    rwlock_release(&i->lock);
    return error;
}

/* fuse_setlk() */
int sys_lock(const struct caller *c, struct open_file *f, bool is_flock, bool takes)
{
    struct fuse_lk_in in = {.fh = f->fh, .lk = {.end = INT64_MAX, .type = takes ? F_WRLCK : F_UNLCK, .pid = (uint32_t)c->pid}};

    in.owner = is_flock ? f->owner : (uint64_t)c->pid << 32;
    in.lk_flags = is_flock ? FUSE_LK_FLOCK : 0;
    f->has_flock |= is_flock;
    return device_call(c, &(struct request){.opcode = FUSE_SETLKW, .node = f->inode->id, .head = slice_of(&in, sizeof in)}, NULL);
}
