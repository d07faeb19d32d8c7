/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/fuse/dispatch.h"

#include <errno.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "fsd/access/path_checks.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/fuse/view_guard.h"
#include "fsd/inode/commit.h"
#include "fsd/locks/locks.h"
#include "fsd/offline/staleness.h"
#include "fsd/tree/closing.h"
#include "fsd/tree/overtaken_name.h"
#include "fsd/tree/page_cache.h"
#include "fsd/tree/resolve.h"
#include "fsd/tree/setattr.h"
#include "fsd/tree/won_name.h"
#include "fsd/views/leases.h"
#include "fsd/views/watch_reader.h"

#define BACKGROUND_MAX 64
#define EXPIRE_MINOR 38    /* of the FUSE protocol: Linux 6.2 */
#define SPLICE_MINOR 38    /* Linux 6.5 */
#define STREAM_MINOR 31    /* Linux 5.2 */
#define MAX_PAGES_MINOR 28 /* Linux 4.20 */

/* In the order of views[]. */
const struct view_ops *const dispatch_views[VIEW_OPS_PAST + 1] = {&tree_view_ops,  &tree_view_ops,   &leases_view_ops, &revisions_view_ops,
                                                                  &watch_view_ops, &status_view_ops, &past_view_ops};

/* From Linux commit c9ba789dad15 until its revert c12bbaf7c2d1, which only late releases of 7.1 have. The protocol does not show it. */
static bool loses_invalidations(void)
{
    struct utsname u;

    return uname(&u) == 0 && strverscmp(u.release, "6.19") >= 0 && strverscmp(u.release, "7.2") < 0;
}

static void on_init(void *userdata, struct fuse_conn_info *conn)
{
    struct fs *fs = userdata;

    conn->max_background = BACKGROUND_MAX;
    fs->teller.can_expire = conn->proto_minor >= EXPIRE_MINOR;
    fs->splices_pages = conn->proto_minor >= SPLICE_MINOR;
    fs->teller.loses_invalidations = loses_invalidations();
    fs->has_streams = conn->proto_minor >= STREAM_MINOR;
    fs->piece_bytes = conn->proto_minor >= MAX_PAGES_MINOR ? PIECE_BYTES : SMALL_PIECE_BYTES;
    /* Makes the kernel revalidate expired attributes before it reads cached pages. */
    conn->want |= conn->capable & FUSE_CAP_AUTO_INVAL_DATA;
    conn->want &= ~(unsigned)FUSE_CAP_WRITEBACK_CACHE;
    conn->want &= ~(unsigned)FUSE_CAP_READDIRPLUS_AUTO; /* always use READDIRPLUS, which saves a lookup per name */
}

/* ---- names ---- */

static void serve_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct op *op = lookup_begin(req, parent, name);

    if (op)
        view_ops_of(op->fs, op->parent->view)->lookup(op, name);
}

static void on_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    struct op *op = op_in_directory(req, parent, "mkdir");

    if (op)
        view_ops_of(op->fs, op->parent->view)->mkdir(op, name, mode);
}

static void on_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi)
{
    struct op *op = op_in_directory(req, parent, "create");

    if (!op)
        return;
    op->may_be_open = true;
    view_ops_of(op->fs, op->parent->view)->create(op, name, fi, mode);
}

static void on_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct op *op = op_in_directory(req, parent, "unlink");

    if (op)
        view_ops_of(op->fs, op->parent->view)->unlink(op, name);
}

static void on_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct op *op = op_in_directory(req, parent, "rmdir");

    if (op)
        view_ops_of(op->fs, op->parent->view)->rmdir(op, name);
}

/* ---- inodes ---- */

static void reject_stale_read(struct op *op)
{
    op->reason = staleness_reason;
    op_fail(op, ESTALE);
}

/* Without a connection, the root keeps its last attributes, because every path to .status leads through it. */
static void reply_last_attributes(struct op *op)
{
    struct stat attributes;

    state_fill_attr(op->fs, op->ino, &attributes);
    fuse_reply_attr(op->req, &attributes, 0);
    op_end(op);
}

/* Returns whether the kernel may have reached a removed file through a name whose invalidation was lost, or waits for a directory's lock. */
static bool has_outdated_name(const struct op *op)
{
    const struct fs *fs = op->fs;
    const struct ino *i = op->ino;
    bool is_blocked = fs->teller.blocked_ns && !state_is_invalidated(fs, i);

    if (won_name_hides(fs, i) || (i->kind == INO_FILE && i->removed && overtaken_name_may_lead_here(op)))
        return true;
    if (!is_blocked)
        return false;
    return i->kind == INO_FILE && i->removed && !ino_is_open(i);
}

static bool is_offline_without_cache(const struct fs *fs)
{
    return !fs->keep && !grpc_channel_is_connected(fs->channel);
}

static void serve_getattr(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct op *op = op_on_inode(req, id, "stat");

    if (!op)
        return;
    op->fh = fi ? fh_of(fi) : NULL;
    if (staleness_rejects_read(op->fs, op->ino->view) && op->ino->id != INO_ROOT && !ino_is_open(op->ino)) {
        reject_stale_read(op);
        return;
    }
    op->may_be_open = op->fs->options.kernel_checks && !fi; /* the kernel's permission check */
    if (has_outdated_name(op))
        op_fail(op, ESTALE);
    else if (id == INO_ROOT && op->ino->attributes_rev && is_offline_without_cache(op->fs))
        reply_last_attributes(op);
    else
        view_ops_of(op->fs, op->ino->view)->getattr(op);
}

static void on_setattr(fuse_req_t req, fuse_ino_t id, struct stat *attr, int to_set, struct fuse_file_info *fi)
{
    struct op *op = op_on_inode(req, id, "setattr");

    if (op)
        view_ops_of(op->fs, op->ino->view)->setattr(op, attr, to_set, fi ? fh_of(fi) : NULL);
}

static void on_readlink(fuse_req_t req, fuse_ino_t id)
{
    struct op *op = op_on_inode(req, id, "readlink");

    if (!op)
        return;
    op->may_be_open = true;
    if (has_outdated_name(op))
        op_fail(op, ESTALE);
    else
        view_ops_of(op->fs, op->ino->view)->readlink(op);
}

static void serve_open(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct op *op = op_on_inode(req, id, "open");

    if (!op)
        return;
    if (op->ino->kind != INO_FILE)
        op_fail(op, EISDIR);
    else if (staleness_rejects_read(op->fs, op->ino->view))
        reject_stale_read(op);
    else
        view_ops_of(op->fs, op->ino->view)->open(op, fi);
}

static void serve_opendir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct fs *fs = fs_of(req);
    struct ino *i = ino_by_id(&fs->table, id);

    if (i && i->kind != INO_DIR)
        fuse_reply_err(req, ENOTDIR);
    else if (!i || staleness_rejects_read(fs, i->view))
        fuse_reply_err(req, ESTALE);
    else
        view_ops_of(fs, i->view)->opendir(req, i, fi);
}

/* ---- handles ---- */

static void on_read(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    (void)id;
    if (!page_cache_read(req, fi, size, off))
        fh_of(fi)->ops->read(req, fi, size, off);
}

static void on_write(fuse_req_t req, fuse_ino_t id, const char *data, size_t size, off_t off, struct fuse_file_info *fi)
{
    (void)id;
    fh_of(fi)->ops->write(req, fi, slice_of(data, size), off);
}

/*
 * raftfs copies nothing itself. After EOPNOTSUPP the kernel splices the data, and Linux 6.19 to 7.2 then report a refused page read as
 * EIO, on which cp and cat give up. An error of this request reaches them unchanged. After ENOSYS, the kernel would not send it again.
 */
static void on_copy_file_range(fuse_req_t req, fuse_ino_t from_id, off_t from_off, struct fuse_file_info *from, fuse_ino_t to_id,
                               off_t to_off, struct fuse_file_info *to, size_t size, int flags)
{
    (void)from_id, (void)from_off, (void)to_id, (void)to_off, (void)to, (void)size, (void)flags;
    fuse_reply_err(req, page_cache_would_refuse(fs_of(req), fh_of(from)) ? EINVAL : EOPNOTSUPP);
}

static void on_poll(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi, struct fuse_pollhandle *poller)
{
    (void)id;
    fh_of(fi)->ops->poll(req, fh_of(fi), poller);
}

static void on_flush(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    (void)id;
    if (!locks_close(req, fi))
        fh_flush(req, fi);
}

static struct open_dir *dir_of(const struct fuse_file_info *fi)
{
    return (struct open_dir *)(uintptr_t)fi->fh;
}

static void on_readdir(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    (void)id;
    dir_of(fi)->read(req, size, off, fi, false);
}

static void on_readdirplus(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    (void)id;
    dir_of(fi)->read(req, size, off, fi, true);
}

static void on_releasedir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    (void)id;
    dir_of(fi)->close(fs_of(req), dir_of(fi));
    fuse_reply_err(req, 0);
}

/* ---- requests that may be delayed: first by the view guard, then by closing commits ---- */

static void serve(fuse_req_t req, struct saved_call *call)
{
    switch (call->kind) {
    case CALL_LOOKUP:
        serve_lookup(req, call->id, call->name);
        break;
    case CALL_GETATTR:
        serve_getattr(req, call->id, call->has_fi ? &call->fi : NULL);
        break;
    case CALL_OPEN:
        serve_open(req, call->id, &call->fi);
        break;
    case CALL_OPENDIR:
        serve_opendir(req, call->id, &call->fi);
        break;
    case CALL_GETXATTR:
        fs_getxattr(req, call->id, call->name, call->size);
        break;
    }
}

static void resume(struct op *op)
{
    if (!closing_delays(op, resume))
        saved_call_resume(op->own, op, serve);
}

static void end_wait(struct op *op)
{
    saved_call_fini(op->own);
}

static void serve_when_closed(fuse_req_t req, struct saved_call *call)
{
    struct fs *fs = fs_of(req);
    struct ino *i = fs->ops->closings ? ino_by_id(&fs->table, call->id) : NULL;
    struct op *op;

    if (!closing_wait_until_ns(fs, i, NULL)) {
        serve(req, call);
        return;
    }
    op = op_new(fs, req, "wait for close");
    if (!op)
        return;
    saved_call_init(op_own(op, sizeof *call), call);
    op->on_end = end_wait;
    op_set_ino(op, i);
    resume(op);
}

static void check_access(fuse_req_t req, unsigned directory_rights, struct saved_call *call, saved_call_fn next)
{
    if (path_checks_allow(req, call->id, directory_rights))
        view_guard_check(req, call, next);
    else
        fuse_reply_err(req, EACCES);
}

static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    check_access(req, X_OK, &(struct saved_call){.kind = CALL_LOOKUP, .id = parent, .name = name}, serve_when_closed);
}

static void on_getattr(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct saved_call call = {.kind = CALL_GETATTR, .id = id, .has_fi = fi != NULL};

    if (fi)
        call.fi = *fi;
    serve_when_closed(req, &call);
}

static void on_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    check_access(req, 0, &(struct saved_call){.kind = CALL_GETXATTR, .id = id, .name = name, .size = size}, serve_when_closed);
}

/* op_open() waits for closing commits itself. */
static void on_open(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    check_access(req, 0, &(struct saved_call){.kind = CALL_OPEN, .id = id, .fi = *fi}, serve);
}

static void on_opendir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    check_access(req, R_OK, &(struct saved_call){.kind = CALL_OPENDIR, .id = id, .fi = *fi}, serve_when_closed);
}

const struct fuse_lowlevel_ops dispatch_handlers = {
    .init = on_init,
    .lookup = on_lookup,
    .forget = fs_forget,
    .forget_multi = fs_forget_multi,
    .getattr = on_getattr,
    .setattr = on_setattr,
    .mknod = fs_mknod,
    .mkdir = on_mkdir,
    .unlink = on_unlink,
    .rmdir = on_rmdir,
    .symlink = fs_symlink,
    .readlink = on_readlink,
    .setxattr = fs_setxattr,
    .getxattr = on_getxattr,
    .listxattr = fs_listxattr,
    .removexattr = fs_removexattr,
    .link = fs_link,
    .rename = fs_rename,
    .open = on_open,
    .create = on_create,
    .read = on_read,
    .write = on_write,
    .copy_file_range = on_copy_file_range,
    .flush = on_flush,
    .fsync = fs_fsync,
    .poll = on_poll,
    .ioctl = lease_ioctl,
    .release = fs_release,
    .opendir = on_opendir,
    .readdir = on_readdir,
    .readdirplus = on_readdirplus,
    .releasedir = on_releasedir,
    .fsyncdir = fs_fsyncdir,
    .statfs = fs_statfs,
    .getlk = fs_getlk,
    .setlk = fs_setlk,
    .flock = fs_flock,
};
