/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/access/path_checks.h"

#include <unistd.h>

#include "fsd/access/caller.h"

void path_checks_note_getattr(struct op *op)
{
    struct path_checks *all = op->fs->path_checks;
    struct ino *dir = op->ino;
    int64_t now_ns = loop_now_ns(op->fs->loop);

    if (dir->has_unsent_modes) /* if the kernel ignores this reply, the next getattr is in doubt too */
        dir->modes_changed_ns = now_ns;
    if (!dir->modes_changed_ns || now_ns - dir->modes_changed_ns >= OLD_MODES_NS)
        return;
    if (!caller_needs_checks(op->req) || caller_may_use_directory(op->req, dir, R_OK | X_OK) || caller_is_hidden(op->req))
        return;
    all->newest = (all->newest + 1) % PATH_CHECKS_MAX;
    all->entries[all->newest] = (struct path_check){.pid = op_pid(op), .dir = dir->id, .until_ns = now_ns + OLD_MODES_NS};
}

static bool is_below(const struct ino *i, const struct ino *dir)
{
    return dir->id == INO_ROOT || (i->view == dir->view && slice_has_prefix(ino_key(i), ino_key(dir)));
}

static bool directory_allows(fuse_req_t req, struct ino *dir, const struct ino *i, unsigned rights)
{
    if (!dir || !i)
        return true;
    if (i == dir)
        return caller_may_use_directory(req, dir, rights);
    return !is_below(i, dir) || caller_may_use_directory(req, dir, X_OK);
}

bool path_checks_allow(fuse_req_t req, fuse_ino_t id, unsigned rights)
{
    struct fs *fs = fs_of(req);
    const struct path_checks *all = fs->path_checks;
    int64_t now_ns = loop_now_ns(fs->loop);

    if (now_ns >= all->entries[all->newest].until_ns || !caller_needs_checks(req))
        return true;
    for (const struct path_check *c = all->entries; c < all->entries + PATH_CHECKS_MAX; c++) {
        if (c->pid != fuse_req_ctx(req)->pid || now_ns >= c->until_ns)
            continue;
        if (!directory_allows(req, ino_by_id(&fs->table, c->dir), ino_by_id(&fs->table, id), rights))
            return false;
    }
    return true;
}
