/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/conflict.h"

#include "common/clock.h"
#include "common/rng.h"

#define REQUEST_NS_MIN NS_PER_MS /* the resolution of timers */
#define FACTOR_FIRST 16
#define FACTOR_GROWTH 4
#define FACTOR_MAX 256
#define FIRST_PAUSE_NS_MAX (4 * NS_PER_S) /* doubles whenever the factor grows */
#define RETRYING_NS_MAX (120 * NS_PER_S)
#define BUSY_RENAME_NS_MAX (10 * NS_PER_S)

static int64_t shorter(int64_t a_ns, int64_t b_ns)
{
    return a_ns < b_ns ? a_ns : b_ns;
}

static int64_t draw_pause_ns(const struct op *op, int64_t now_ns)
{
    int64_t request_ns = now_ns - op->call.sent_ns, factor = FACTOR_FIRST, limit_ns = FIRST_PAUSE_NS_MAX;

    for (unsigned pauses = op->conflicts / 2; pauses > 1 && factor < FACTOR_MAX; pauses--) {
        factor *= FACTOR_GROWTH;
        limit_ns *= 2;
    }
    limit_ns = shorter(factor * (request_ns > REQUEST_NS_MIN ? request_ns : REQUEST_NS_MIN), limit_ns);
    if (!op->idle_timeout_ns)
        limit_ns = shorter(limit_ns, (op->deadline_ns - now_ns) / 2);
    else if (op->renames_busy_file)
        limit_ns = shorter(limit_ns, op->begun_ns + BUSY_RENAME_NS_MAX - now_ns);
    return limit_ns > 0 ? (int64_t)(rng_seed_from_system() % (uint64_t)limit_ns) : 0;
}

static bool is_about_to_write(const struct fh *fh, int64_t now_ns)
{
    return fh->blind && !(fh->wrote & FH_FLYING) && now_ns - fh->opened_ns < FRESH_NS;
}

/*
 * Returns whether another handle of a key that op has locked was just opened, and has yet to write. It would not stay fresh (fh.h) during a
 * pause, and so could fail with ESTALE. A later open is safe, because it waits for the lock.
 */
static bool delays_fresh_handle(const struct op *op, int64_t now_ns)
{
    const struct file *f;
    const struct fh *fh;

    LIST_FOREACH (f, &op->fs->table.files.all, link) {
        if (op_with_turn(op->fs, file_key(f)) != op)
            continue;
        TAILQ_FOREACH (fh, &f->handles, link)
            if (fh != op->fh && is_about_to_write(fh, now_ns))
                return true;
    }
    return false;
}

bool conflict_pauses(struct op *op, op_go_fn go)
{
    int64_t now_ns = loop_now_ns(op->fs->loop), retry_ns = now_ns;

    if (++op->conflicts % 2 == 0 && !delays_fresh_handle(op, now_ns))
        retry_ns += draw_pause_ns(op, now_ns);
    if (op->idle_timeout_ns)
        op->deadline_ns = retry_ns + op->idle_timeout_ns;
    if (retry_ns == now_ns)
        return false;
    op_pause_until(op, retry_ns, go);
    return true;
}

bool conflict_is_hopeless(const struct op *op)
{
    int64_t limit_ns = op->renames_busy_file ? BUSY_RENAME_NS_MAX : RETRYING_NS_MAX;

    return op->idle_timeout_ns && op->conflicts > 1 && loop_now_ns(op->fs->loop) - op->begun_ns > limit_ns;
}
