/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/known_name.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "fsd/cache/listed_inodes.h"
#include "fsd/cache/state.h"
#include "fsd/client/store.h"
#include "fsd/client/watch.h"
#include "fsd/tree/resolve.h"
#include "fsd/tree/tree.h"
#include "fsd/view_ops.h"

#define SAME_CALL_NS (10 * NS_PER_MS) /* from the reply to a lookup to the next request of its system call */

/* Returns whether what held for the key at file_rev, and for the keys below it at directory_rev, is still a valid plain read. */
static bool still_holds(const struct op *op, int64_t file_rev, int64_t directory_rev)
{
    const struct fs *fs = op->fs;

    if (op->parent->view != VIEW_PLAIN || !op->parent->linked)
        return false;
    if (!buf_len(&op->end) || slice_ends_with_slash(buf_slice(&op->key)))
        return false;
    if (directory_rev < op->floor_rev && fs_watch_rev(fs) < op->floor_rev)
        return false;
    return state_is_fresh(fs, VIEW_PLAIN, buf_slice(&op->key), file_rev) &&
           state_is_fresh(fs, VIEW_PLAIN, buf_slice(&op->end), directory_rev);
}

static uint64_t name_hash(const struct op *op)
{
    return tell_hash(op->parent->id, buf_slice(&op->key));
}

void known_name_note_absent(struct op *op)
{
    op->fs->tree->last_miss = (struct missed_lookup){name_hash(op), op_pid(op), op->rev, loop_now_ns(op->fs->loop)};
}

bool known_name_is_absent(struct op *op)
{
    struct missed_lookup *miss = &op->fs->tree->last_miss;

    if (!miss->pid || miss->pid != op_pid(op) || miss->name != name_hash(op))
        return false;
    miss->pid = 0;
    if (loop_now_ns(op->fs->loop) - miss->at_ns > SAME_CALL_NS || !still_holds(op, miss->rev, miss->rev))
        return false;
    op->rev = miss->rev;
    return true;
}

bool known_name_can_cache_absent(const struct op *op)
{
    const struct view *view = op->parent->view;

    if (!op_is_fresh(op) || view_checks_lookups(op->fs, view))
        return false;
    /* A process inside an emptied directory can find it refilled before the event, which then invalidates no name above the key. */
    return !buf_len(&op->end) || !ino_is_in_kernel(ino_find(&op->fs->table, view, INO_DIR, buf_slice(&op->end)));
}

bool known_name_keeps_absent(const struct fs *fs, const struct ino *dir)
{
    return fs->teller.loses_invalidations && dir->view == VIEW_PLAIN; /* a past revision needs no invalidation */
}

void known_name_remember_absent(struct op *op)
{
    if (buf_len(&op->key) && op->parent->view == VIEW_PLAIN)
        absent_names_add(&op->fs->table.absent, op->parent->id, buf_slice(&op->key), op->rev, loop_now_ns(op->fs->loop));
}

bool known_name_recall_absent(struct op *op)
{
    const struct fs *fs = op->fs;
    int64_t rev = fs->teller.loses_invalidations
                      ? absent_names_find(&fs->table.absent, op->parent->id, buf_slice(&op->key), loop_now_ns(fs->loop))
                      : 0;

    if (!rev || !heard_allows(&fs->store->heard, buf_slice(&op->key), rev))
        return false;
    if (buf_len(&op->end) && !heard_allows(&fs->store->heard, buf_slice(&op->end), rev))
        return false;
    op->rev = rev;
    return true;
}

/* Only the plain tree remembers absent names, but a call below .linearizable/ also shows that they exist. */
static void forget_absent(struct op *op, struct slice key)
{
    const struct ino *dir = op->parent;

    if (dir->view != VIEW_PLAIN)
        dir = ino_find(&op->fs->table, VIEW_PLAIN, INO_DIR, ino_key(dir));
    if (dir)
        absent_names_remove(&op->fs->table.absent, dir->id, key);
}

/* A response has the keys of its files, but on etcd not that of a directory without a marker. */
void known_name_note_listing(struct op *op)
{
    const struct listing *l = op->listing.list;
    CLEANUP(buf_fini) struct buf key = {0};

    for (size_t n = 0; op->fs->teller.loses_invalidations && n < l->count; n++) {
        if (!l->children[n].dir)
            continue;
        listed_key(op->parent, l, &l->children[n], &key);
        forget_absent(op, slice_of(buf_slice(&key).data, buf_len(&key) - 1));
    }
}

void known_name_forget_absent(struct op *op)
{
    if (op->fs->teller.loses_invalidations) /* otherwise the kernel may still have it */
        forget_absent(op, buf_slice(&op->key));
}

bool known_name_is_file(struct op *op)
{
    struct ino *i = ino_find(&op->fs->table, VIEW_PLAIN, INO_FILE, buf_slice(&op->key));

    if (!i || !i->named_rev)
        return false;
    if (!i->known || !i->attributes_known)
        return false;
    if (i->parent_id != op->parent->id || op_may_be_retry(op))
        return false;
    if (!still_holds(op, i->mod_rev > i->attributes_rev ? i->mod_rev : i->attributes_rev, i->named_rev))
        return false;
    op_set_ino(op, i);
    return true;
}
