/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/cache/renumbering.h"

#include "fsd/cache/open_files.h"

static bool is_stranded(const struct fh *fh, const struct ino *named)
{
    if (fh->ino->follows || fh->rev >= named->mod_rev)
        return false;
    return fh->generation == named->generation && !fh->drop_locks;
}

/* Returns whether a reader that was opened by that time is stranded. */
static bool has_stranded_reader(const struct ino *named, int64_t opened_by_ns)
{
    const struct ino *old;
    const struct fh *fh;

    TAILQ_FOREACH (old, &named->retirees, retiree)
        TAILQ_FOREACH (fh, &old->readers, link)
            if (fh->opened_ns <= opened_by_ns && is_stranded(fh, named))
                return true;
    return false;
}

bool renumbering_is_pending(const struct ino *i)
{
    return has_stranded_reader(i, INT64_MAX);
}

/* A caller that has just opened the file may be comparing its descriptor with the name. */
static bool has_reader_that_compares(const struct fs *fs, const struct ino *i, int32_t pid)
{
    const struct fh *fh;

    TAILQ_FOREACH (fh, &i->readers, link) {
        bool is_callers = pid && fh->pid == pid;
        if (fh->drop_locks || (is_callers && loop_now_ns(fs->loop) - fh->opened_ns < FRESH_NS))
            return true;
    }
    return false;
}

static bool must_keep_number(const struct fs *fs, const struct ino *named, int32_t pid)
{
    const struct file *f = open_file_of(fs, named);
    const struct ino *old;

    if (f && !TAILQ_EMPTY(&f->handles))
        return true;
    TAILQ_FOREACH (old, &named->retirees, retiree)
        if (has_reader_that_compares(fs, old, pid))
            return true;
    return has_reader_that_compares(fs, named, pid);
}

void renumbering_apply(struct fs *fs, struct ino *i, int32_t pid)
{
    struct ino *dir;

    if (!has_stranded_reader(i, loop_now_ns(fs->loop) - FRESH_NS) || must_keep_number(fs, i, pid))
        return;
    i->generation++;
    dir = ino_by_id(&fs->table, i->parent_id);
    if (dir)
        tell_pages(&fs->teller, dir); /* the kernel's listing has the old number */
}
