/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/overtaken_name.h"

#include "fsd/cache/cached_name.h"

/* An invalidation up to LATELY_NS after the reply is repeated after the same time, and may wait in the queue. */
#define DOUBT_NS (3 * LATELY_NS)

bool overtaken_name_defers(const struct fs *fs, struct ino *i)
{
    i->has_deferred_name = fs->teller.loses_invalidations && i->view == VIEW_PLAIN && !(i->lookups && i->is_reached);
    return i->has_deferred_name;
}

bool overtaken_name_recall(struct op *op)
{
    struct ino *i;

    if (!op->fs->teller.loses_invalidations || op->parent->view != VIEW_PLAIN)
        return false;
    if (!op->parent->linked || op_may_be_retry(op))
        return false;
    i = cached_name_find_deferred(op->fs, buf_slice(&op->key), buf_slice(&op->end));
    if (!i || i->parent_id != op->parent->id)
        return false;
    op_set_ino(op, i);
    return true;
}

bool overtaken_name_may_lead_here(const struct op *op)
{
    const struct ino *i = op->ino;

    if (!i->may_keep_name || loop_now_ns(op->fs->loop) - i->revalidated_ns > DOUBT_NS)
        return false;
    return !ino_is_open(i) && !i->open_dirs && !op_may_be_retry(op);
}
