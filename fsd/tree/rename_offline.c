/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads must show an acknowledged write during an outage. The offline cache applies the mount's transactions at once, but a move request
 * does not contain the moved keys, so only the watch can bring them. The rename therefore waits for that. If the connection stays broken,
 * the rename fails as if its response had been lost.
 *
 * The events have the content of all moved files. Other machines lack `app` between `mv app old` and `mv new app`, so the rename does not
 * wait for a long download.
 */
#include <errno.h>

#include "common/clock.h"
#include "fsd/client/watch.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/offline/offline_reads.h"
#include "fsd/tree/rename.h"

#define WAIT_NS_MAX (5 * NS_PER_S)     /* the kernel has locked both directories meanwhile */
#define SMALL_BYTES (64u << 10)        /* the rename waits for this much on any link */
#define BRIEF_WAIT_NS (50 * NS_PER_MS) /* and for more during this time, besides two round trips */
#define POLL_NS (10 * NS_PER_MS)       /* the watch reports only whole responses, which can be megabytes */

static void fail(struct op *op)
{
    op->reason.cause = "the store has moved the directory, but the connection broke before the offline cache had that change";
    op->reason.remedy = "do not repeat the call; the mount shows the move when the store is back";
    rename_forget_moved(op);
    op_fail(op, ETIMEDOUT);
}

static bool is_long_download(const struct op *op)
{
    const struct rename *m = rename_of(op);
    const struct grpc_channel *channel = op->fs->channel;

    if (grpc_channel_counters(channel)->received_bytes - m->received_bytes <= SMALL_BYTES)
        return false;
    return loop_now_ns(op->fs->loop) - m->answered_ns >= BRIEF_WAIT_NS + 2 * grpc_channel_round_trip_ns(channel);
}

/* If the cache still lacks the move, an outage must not show the trees in their old places. */
static void succeed(struct op *op)
{
    offline_reads_note_move(op, buf_slice(&op->end), rename_exchanges(op));
    offline_reads_note_move(op, buf_slice(&rename_of(op)->to_end), true);
    op->wait.after_watch(op);
}

static void check(struct op *op)
{
    struct fs *fs = op->fs;
    bool is_missing = offline_cache_awaits(fs, op->rev) && !op->predates_restore && !is_long_download(op);
    int64_t waited_ns = loop_now_ns(fs->loop) - rename_of(op)->answered_ns;

    op->deadline_ns = loop_now_ns(fs->loop) + POLL_NS;
    if (is_missing && waited_ns < WAIT_NS_MAX && waited_ns < fs->options.timeout_ns)
        op_await_watch(op, check);
    else if (is_missing && !grpc_channel_is_connected(fs->channel))
        fail(op);
    else
        succeed(op);
}

void rename_await_offline_cache(struct op *op, op_go_fn go)
{
    struct fs *fs = op->fs;

    if (!rename_of(op)->has_moved_stamps) {
        go(op);
        return;
    }
    op->wait.after_watch = go;
    if (!offline_cache_awaits(fs, op->rev)) {
        succeed(op);
        return;
    }
    rename_of(op)->answered_ns = loop_now_ns(fs->loop);
    watch_ask_progress(fs);
    check(op);
}
