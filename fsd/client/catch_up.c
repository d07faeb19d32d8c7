/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/catch_up.h"

#include "fsd/client/watch.h"

bool catch_up_has_invalidated(struct fs *fs, uint64_t notice)
{
    if (notifier_is_done(fs->teller.notifier, notice))
        return true;
    notifier_await(fs->teller.notifier, notice, fs->ops->told);
    return false;
}

static void end_pause(struct op *op)
{
    op->wait.after_watch(op);
}

bool catch_up_pause(struct op *op, int64_t rev, op_go_fn go)
{
    op->wait.watch_rev = rev;
    op->wait.after_watch = go;
    return op_pause(op, end_pause);
}

static void on_caught_up(struct fs *fs)
{
    struct op *op;

    TAILQ_FOREACH (op, &fs->ops->all, link) {
        bool awaits_watch = op->wait.pauses && op->wait.go == end_pause;
        if (awaits_watch && watch_is_at(fs, op->wait.watch_rev))
            loop_timer_set(fs->loop, &op->call.timer, loop_now_ns(fs->loop));
    }
}

const struct subscriber catch_up_subscriber = {.on_caught_up = on_caught_up};
