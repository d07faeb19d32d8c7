/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/late_open.h"

#include <errno.h>
#include <unistd.h>

#include "fsd/access/modes.h"
#include "fsd/cache/attr_state.h"

#define NOT_OWNER (S_IRWXG | S_IRWXO)

void late_open_begin(struct fs *fs, struct fh *fh)
{
    struct stat a;

    attr_fill_owner(fs, fh->ino, attr_belong(fh->ino) ? &fh->ino->attributes : NULL, &a);
    fh->opened.mode = a.st_mode;
    fh->opened.uid = a.st_uid;
    fh->opened.gid = a.st_gid;
}

static bool has_same_owner(const struct fh *fh, const struct stat *now)
{
    return now->st_uid == fh->opened.uid && now->st_gid == fh->opened.gid;
}

/* The user's groups are unknown, so no class but the owner's may have lost a right. */
static bool keeps_rights(const struct fh *fh, const struct stat *now)
{
    if (fh->uid == 0)
        return true;
    if (fh->uid == now->st_uid)
        return now->st_mode & S_IWUSR;
    return has_same_owner(fh, now) && !(fh->opened.mode & NOT_OWNER & ~now->st_mode);
}

static bool may_write_instead(const struct fh *fh, const struct stat *other)
{
    bool has_wider_mode = other->st_mode & NOT_OWNER & ~fh->opened.mode;

    if (!S_ISREG(other->st_mode) || !has_same_owner(fh, other))
        return false;
    return !has_wider_mode && keeps_rights(fh, other);
}

bool late_open_keeps_rights(const struct fs *fs, const struct file *f, const struct attributes *stored)
{
    const struct fh *fh;
    struct stat now;

    TAILQ_FOREACH (fh, &f->handles, link) {
        attr_fill_owner(fs, fh->ino, stored, &now);
        if (fs->options.kernel_checks && fh->truncates && !keeps_rights(fh, &now))
            return false;
    }
    return true;
}

/* ---- the handles of a commit ---- */

static bool is_committing(const struct op *op, const struct fh *fh)
{
    if (fh == op->fh || fh->wrote & FH_FLYING)
        return true;
    return !op->fh && fh->truncates && fh->file->truncate;
}

static bool refuse(struct op *op, const char *cause)
{
    op->reason.cause = cause;
    op->reason.remedy = "open the file again, and repeat the write";
    return false;
}

/* A rename of the directory does not move a lost file along. */
static bool is_in_its_directory(const struct fh *fh)
{
    struct slice directory = fh->directory ? ino_key(fh->directory) : slice_of(NULL, 0);

    directory.len -= directory.len > 0; /* the key of %value lacks the slash */
    return slice_has_prefix(file_key(fh->file), directory);
}

bool late_open_may_begin(const struct op *op, int64_t began_ns)
{
    const struct fh *fh;
    bool is_any = false;

    TAILQ_FOREACH (fh, &op->file->handles, link) {
        if (is_committing(op, fh) && !(fh_is_fresh(fh, began_ns) && is_in_its_directory(fh)))
            return false;
        is_any = is_any || is_committing(op, fh);
    }
    return is_any;
}

bool late_open_takes_file(struct op *op, const struct attributes *stored, int64_t began_ns)
{
    const struct fh *fh;
    struct stat other;
    bool is_link = stored && S_ISLNK(stored->mode);

    if (!late_open_may_begin(op, began_ns))
        return false;
    TAILQ_FOREACH (fh, &op->file->handles, link) {
        attr_fill_owner(op->fs, fh->ino, stored, &other);
        if (is_committing(op, fh) && (is_link || !may_write_instead(fh, &other)))
            return refuse(op, "another client has given the name to a file with another owner, Unix group or type, or a wider mode");
    }
    return true;
}

/* The kernel checks the directory only for an open that creates the file. */
static bool may_create(struct fs *fs, const struct fh *fh)
{
    struct local_user user = {.uid = fh->uid, .gid = fh->gid, .are_groups_unknown = true};
    struct stat dir;

    if (!fs->options.kernel_checks || fh->uid == 0 || fh->creates)
        return true;
    if (!fh->directory || fh->uid != fh->opened.uid)
        return false;
    state_fill_attr(fs, fh->directory, &dir);
    return modes_allow(&(struct modes){dir.st_mode, dir.st_uid, dir.st_gid}, &user, W_OK | X_OK);
}

bool late_open_creates_file(struct op *op, int64_t began_ns)
{
    const struct fh *fh;

    if (!late_open_may_begin(op, began_ns))
        return false;
    TAILQ_FOREACH (fh, &op->file->handles, link)
        if (is_committing(op, fh) && !may_create(op->fs, fh))
            return refuse(op, "another client has removed or moved the file, and this user may not create it again");
    return true;
}

bool late_open_truncates(const struct op *op)
{
    const struct fh *fh;

    TAILQ_FOREACH (fh, &op->file->handles, link)
        if (is_committing(op, fh) && fh->truncates)
            return true;
    return false;
}

/* The writes that have arrived during the commit go along, unless they are mixed with those of a handle that stays. */
static void move_held_writes(const struct op *op, struct file *to)
{
    struct file *from = op->file;
    const struct fh *fh;
    bool is_any_moving = false, is_any_staying = false;

    TAILQ_FOREACH (fh, &from->handles, link) {
        is_any_moving |= fh->wrote & FH_HELD && is_committing(op, fh);
        is_any_staying |= fh->wrote & FH_HELD && !is_committing(op, fh);
    }
    if (is_any_moving && is_any_staying) {
        file_fail_held(from, ESTALE);
    } else if (is_any_moving) {
        buf_append_slice(&to->held, buf_slice(&from->held));
        buf_clear(&from->held);
    }
}

struct file *late_open_move(struct op *op, struct file_identity identity, int64_t rev)
{
    struct file_table *t = &op->fs->table.files;
    struct file *from = op->file, *to = file_find(t, file_key(from));
    struct fh *fh, *next;

    if (to && file_identity_equal(to->identity, identity))
        file_ref(to);
    else
        to = file_new(t, file_key(from), to ? FILE_LOST : FILE_STORED, identity, rev); /* the mount may know an even newer file */
    move_held_writes(op, to);
    for (fh = TAILQ_FIRST(&from->handles); fh; fh = next) {
        next = TAILQ_NEXT(fh, link);
        if (!is_committing(op, fh))
            continue;
        fh_settle(fh, op->fh, 0);
        fh->truncates = fh->blind = false;
        TAILQ_REMOVE(&from->handles, fh, link);
        file_unref(t, from);
        fh_join(fh, to);
    }
    file_review_truncation(from);
    return to;
}
