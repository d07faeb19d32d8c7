/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/late_open.h"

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
    return S_ISREG(other->st_mode) && has_same_owner(fh, other) && !(other->st_mode & NOT_OWNER & ~fh->opened.mode) &&
           keeps_rights(fh, other);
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

bool late_open_takes_file(struct fs *fs, struct file *f, const struct attributes *stored, int64_t now_ns)
{
    const struct fh *fh;
    struct stat other;

    TAILQ_FOREACH (fh, &f->handles, link) {
        attr_fill_owner(fs, fh->ino, stored, &other);
        if (fh_is_fresh(fh, now_ns) && ((stored && S_ISLNK(stored->mode)) || !may_write_instead(fh, &other)))
            return false;
    }
    return file_goes_on(f, now_ns);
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

bool late_open_creates_file(struct fs *fs, struct file *f, int64_t now_ns)
{
    const struct fh *fh;

    TAILQ_FOREACH (fh, &f->handles, link)
        if (fh_is_fresh(fh, now_ns) && !may_create(fs, fh))
            return false;
    return file_goes_on(f, now_ns);
}
