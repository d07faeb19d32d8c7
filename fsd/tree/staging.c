/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/staging.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "fsd/cache/attr_state.h"
#include "fsd/tree/commit_txn.h"

#define GROUP_AND_OTHERS (S_IRWXG | S_IRWXO)

bool staging_applies(const struct op *op, int flags, mode_t mode)
{
    /* Under a umask such as 077, the owner-only mode may be that of a shell's `set -C; echo > file`. */
    mode_t redirection_mode = DEFFILEMODE & ~fuse_req_ctx(op->req)->umask;

    if (!(mode & ACCESSPERMS)) /* tar's placeholder for a symbolic link, whose inode number must not change at close(2) */
        return false;
    if (op->fs->options.commit == COMMIT_WRITE || op->parent->view != VIEW_PLAIN)
        return false;
    if ((flags & (O_ACCMODE | O_EXCL | O_TRUNC | O_APPEND | O_SYNC | O_DSYNC)) != (O_WRONLY | O_EXCL))
        return false;
    return !(mode & GROUP_AND_OTHERS) && (redirection_mode & GROUP_AND_OTHERS);
}

/* Makes close(2) and fsync(2) commit, and report a failure, even if the handle writes no data. */
static void mark_dirty(struct fh *fh)
{
    fh->wrote |= FH_HELD;
    fh->owes = true;
}

void staging_begin(struct fh *fh, const struct fs_options *o)
{
    fh->stages_at_mtime = o->commit == COMMIT_AUTO && !o->batch_copies;
    fh->file->is_staged = !fh->stages_at_mtime;
    fh->file->is_exclusive = file_is_pending(fh->file);
    if (file_is_pending(fh->file))
        mark_dirty(fh);
}

static bool sets_current_time(const struct attributes_change *c)
{
    if (c->set & ATTRIBUTE_MTIME && c->mtime.tv_nsec == UTIME_NOW)
        return true;
    return c->set & ATTRIBUTE_ATIME && c->atime.tv_nsec == UTIME_NOW;
}

static bool begins_staging(const struct file *f, const struct attributes_change *c)
{
    const struct fh *fh = TAILQ_FIRST(&f->handles);
    bool has_one_handle = fh && !TAILQ_NEXT(fh, link);

    if (!has_one_handle)
        return false;
    return c->set & ATTRIBUTE_MTIME && fh->stages_at_mtime && !fh->failed;
}

bool staging_accepts(const struct fs *fs, const struct file *f, const struct attributes_change *c)
{
    if (!f || op_with_turn(fs, file_key(f)))
        return false;
    if (c->set & ATTRIBUTE_EXTENDED || sets_current_time(c))
        return false;
    if (!f->is_staged)
        return begins_staging(f, c);
    /* A chmod or chown with nothing else to commit is not part of a copy. */
    return f->is_exclusive || buf_len(&f->held) || ((f->held_change.set | c->set) & ATTRIBUTE_MTIME);
}

/* Returns whether any user could lose access that the committed attributes grant. Root loses nothing with the ownership. */
static bool narrows_access(const struct fs *fs, const struct ino *i, const struct attributes_change *c)
{
    const struct attributes *a = &i->attributes;
    uid_t owner = a->set & ATTRIBUTE_UID ? a->uid : fs->options.uid;

    if (!attr_belong(i) || !(a->set & ATTRIBUTE_MODE))
        return true;
    if (c->set & ATTRIBUTE_MODE && a->mode & ~c->mode & ALLPERMS)
        return true;
    if (c->set & (ATTRIBUTE_UID | ATTRIBUTE_GID) && a->mode & GROUP_AND_OTHERS)
        return true;
    return c->set & ATTRIBUTE_UID && owner != 0 && c->uid != owner;
}

bool staging_add(struct op *op, struct file *f, const struct attributes_change *c)
{
    struct attributes_change *held = &f->held_change;
    struct fh *fh = TAILQ_FIRST(&f->handles);

    f->is_staged = true;
    if (!buf_len(&f->held) && !held->set)
        f->held_since_ns = loop_now_ns(op->fs->loop);
    if (c->set & ATTRIBUTE_MODE)
        f->mode_before_change = fh->ino->attributes.mode;
    if (c->set & ATTRIBUTE_MTIME)
        f->rev_at_mtime = fh->ino->mod_rev > fh->rev ? fh->ino->mod_rev : fh->rev;
    held->set |= c->set;
    held->mode = c->set & ATTRIBUTE_MODE ? c->mode : held->mode;
    held->uid = c->set & ATTRIBUTE_UID ? c->uid : held->uid;
    held->gid = c->set & ATTRIBUTE_GID ? c->gid : held->gid;
    held->mtime = c->set & ATTRIBUTE_MTIME ? c->mtime : held->mtime;
    held->atime = c->set & ATTRIBUTE_ATIME ? c->atime : held->atime;
    mark_dirty(fh);
    commit_timer_start(op->fs);
    return op_pid(op) == fh->pid && (f->is_exclusive || !narrows_access(op->fs, fh->ino, c));
}

void staging_end(struct fs *fs, struct file *f)
{
    bool commits = file_needs_commit(f);
    struct op *op;

    f->is_staged = false;
    if (!commits)
        return;
    op = op_new(fs, NULL, "delayed write");
    op_set_ino(op, TAILQ_FIRST(&f->handles)->ino);
    op_set_file(op, f);
    publish(op, op_fail);
}
