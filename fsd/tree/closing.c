/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/closing.h"

#include "fsd/cache/state.h"

void closing_begin(struct op *op)
{
    op->closing_until_ns = loop_now_ns(op->fs->loop) + CLOSING_WAIT_NS_MAX;
    op->wait.passes_drain = true; /* close(2) has returned */
    op->fs->ops->closings++;
}

/* Plain directories already show files that are not committed yet. Every other view reads the store, and can show any file. */
static bool affects(const struct op *closing, const struct ino *i)
{
    if (i->view->rev)
        return false;
    if (closing->file && i->kind == INO_FILE && i->view->shows_tree)
        return i->linked && open_file_of(closing->fs, i) == closing->file;
    return !i->view->local;
}

/* Returns whether `call` has locked the key that the commit needs. The two would then wait for each other. */
static bool is_blocked_by(const struct fs *fs, const struct op *commit, const struct op *call)
{
    return call && commit->file && op_with_turn(fs, file_key(commit->file)) == call;
}

/* fs->ops->all is in order of arrival. Only commits before `call` count, so that a stream of truncations cannot starve it. */
int64_t closing_wait_until_ns(const struct fs *fs, const struct ino *i, const struct op *call)
{
    int64_t now = loop_now_ns(fs->loop);

    if (!i || !fs->ops->closings)
        return 0;
    for (const struct op *op = TAILQ_FIRST(&fs->ops->all); op != call; op = TAILQ_NEXT(op, link))
        if (op->closing_until_ns > now && affects(op, i) && !is_blocked_by(fs, op, call))
            return op->closing_until_ns;
    return 0;
}

bool closing_delays(struct op *op, op_go_fn go)
{
    int64_t until_ns = closing_wait_until_ns(op->fs, op->ino, op);

    op->wait.for_closing = until_ns != 0;
    if (until_ns)
        op_pause_until(op, until_ns, go);
    return until_ns != 0;
}
