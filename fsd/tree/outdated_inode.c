/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/outdated_inode.h"

#include "common/clock.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"

#define READER_NS (200 * NS_PER_MS) /* a reader that has stayed longer is not waited for */

/* A later open comes through a bind mount or /proc, and direct I/O lets each of those have its own revision. */
static bool is_reached_by_name(const struct op *op, const struct ino *outdated)
{
    return op->begun_ns - outdated->unnamed_ns < OPEN_RETRY_NS;
}

static bool may_become_unused(const struct ino *i, int64_t now_ns)
{
    const struct fh *fh;

    TAILQ_FOREACH (fh, &i->readers, link)
        if (now_ns - fh->opened_ns >= READER_NS)
            return false;
    return true;
}

static void take_revision(struct fs *fs, struct ino *outdated, const struct ino *current)
{
    ino_copy_revision(&fs->table, outdated, current);
    if (!attr_has_same_modes(&outdated->attributes, &current->attributes))
        outdated->modes_changed_ns = loop_now_ns(fs->loop);
    attr_inherit(outdated, current);
    outdated->known = false;
    outdated->page_rev = 0;
    outdated->grown = 0; /* the open drops the pages */
    tell_attr_now(&fs->teller, outdated);
}

bool outdated_inode_is_unused(const struct fs *fs, const struct ino *i)
{
    if (!i->retired || i->removed || fs->options.inotify)
        return false;
    return !ino_is_open(i);
}

void outdated_inode_follow(struct fs *fs, struct ino *unused, struct ino *named)
{
    if (!outdated_inode_is_unused(fs, unused) || !named->linked)
        return;
    if (named->mod_rev < unused->mod_rev || ino_is_other_file(unused, ino_identity(named)))
        return;
    if (unused->mod_rev != named->mod_rev || unused->attributes_rev != named->attributes_rev)
        take_revision(fs, unused, named);
    unused->follows = unused->is_private = true;
    unused->is_postponed = unused->lacks_own_append = false;
    ino_set_heir(&fs->table, unused, named);
}

bool outdated_inode_is_too_old(const struct fs *fs, const struct ino *outdated)
{
    if (outdated->kernel_size.most == UINT64_MAX) /* a local writer has come through it */
        return true;
    return fs->teller.blocked_ns || !notifier_is_done(fs->teller.notifier, fs->cache->won_last);
}

enum inode_renewal outdated_inode_renew(struct op *op, struct ino *outdated, int64_t min_rev)
{
    int64_t now_ns = loop_now_ns(op->fs->loop);

    if (op_pid(op) || !is_reached_by_name(op, outdated))
        return RENEWAL_IMPOSSIBLE;
    if (outdated->file || !TAILQ_EMPTY(&outdated->writers))
        return RENEWAL_IMPOSSIBLE;
    if (!op->ino->value || op->ino->file)
        return RENEWAL_IMPOSSIBLE;
    if (outdated->value && outdated->mod_rev >= min_rev && outdated->create_rev == op->ino->create_rev)
        return RENEWAL_DONE;
    if (!ino_is_open(outdated)) {
        take_revision(op->fs, outdated, op->ino);
        return RENEWAL_DONE;
    }
    if (now_ns - op->begun_ns < OPEN_RETRY_NS && may_become_unused(outdated, now_ns))
        return RENEWAL_WAITS;
    if (outdated->cached_readers && outdated->value && !outdated_inode_is_too_old(op->fs, outdated))
        return RENEWAL_DONE;
    return RENEWAL_IMPOSSIBLE;
}
