/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/history.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "fsd/client/store.h"
#include "fsd/client/subscriber.h"
#include "fsd/client/watch.h"
#include "fskeys/call.h"

#define RETRY_NS (200 * NS_PER_MS)

bool history_is_verified(const struct fs *fs)
{
    return fs->history->state == HISTORY_VERIFIED;
}

static void set_state(struct fs *fs, enum history_state state)
{
    fs->history->state = state;
    fs->store->past.is_frozen = state == HISTORY_UNVERIFIED;
    grpc_channel_set_gate(fs->channel, state == HISTORY_VERIFIED);
}

static void cancel(struct fs *fs)
{
    call_cancel(&fs->history->call);
    fs->history->reads_no_key = false;
    loop_timer_cancel(fs->loop, &fs->history->retry);
}

static void schedule(struct fs *fs, int64_t after_ns)
{
    if (fs->history->is_running)
        loop_timer_set(fs->loop, &fs->history->retry, loop_now_ns(fs->loop) + after_ns);
}

void history_recheck(struct fs *fs)
{
    if (fs->history->state == HISTORY_UNVERIFIED)
        return;
    set_state(fs, HISTORY_UNVERIFIED);
    schedule(fs, RETRY_NS);
}

void history_hold(struct fs *fs)
{
    fs->history->holds++;
}

void history_release(struct fs *fs)
{
    struct history *h = fs->history;

    INVARIANT(h->holds > 0);
    if (--h->holds || h->state != HISTORY_HELD)
        return;
    h->was_restored = false;
    set_state(fs, HISTORY_VERIFIED);
    NOTIFY_SUBSCRIBERS(fs, on_history_verified, fs);
}

/* ---- responses of other requests ---- */

void history_discard(struct fs *fs)
{
    log_warning("mount.store_replaced", "the store was replaced or restored from a backup; dropping the cache endpoint=%s", fs->endpoint);
    cancel(fs);
    set_state(fs, HISTORY_UNVERIFIED);
    fs->history->was_restored = true;
    fs->store->seen_rev = fs->store->revclock.count = 0;
    fs->store->recent = (struct recent_revisions){0};
    restore_check_fini(&fs->store->past);
    NOTIFY_SUBSCRIBERS(fs, on_restore, fs);
    schedule(fs, 0);
}

bool history_check_cluster(struct fs *fs, const Etcdserverpb__ResponseHeader *h)
{
    if (!h || restore_check_same_cluster(&fs->store->past, h))
        return false;
    history_discard(fs);
    return true;
}

void history_note_rev(struct fs *fs, int64_t rev)
{
    recent_revisions_note(&fs->store->recent, rev, fs_watch_is_up(fs), loop_now_ns(fs->loop));
    if (rev <= fs->store->seen_rev)
        return;
    fs->store->seen_rev = rev;
    revclock_note(&fs->store->revclock, rev, clock_wall_ns());
}

void fs_note_revision(struct fs *fs, const Etcdserverpb__ResponseHeader *h)
{
    history_check_cluster(fs, h);
    if (h)
        history_note_rev(fs, h->revision);
}

/* ---- the check ---- */

static void accept_history(struct fs *fs)
{
    cancel(fs);
    set_state(fs, HISTORY_HELD);
    history_hold(fs);
    NOTIFY_SUBSCRIBERS(fs, on_history_known, fs, fs->history->was_restored);
    history_release(fs);
}

/* etcd responds to a transaction without reads from the member's own state, which may lag. */
static bool shows_restore(struct fs *fs, const Etcdserverpb__TxnResponse *r)
{
    if (!restore_check_same_cluster(&fs->store->past, r->header))
        return true;
    if (r->n_responses && r->header->revision < fs->history->seen_rev)
        return true;
    return !restore_check_matches(&fs->store->past, r);
}

static void on_failure(struct fs *fs, enum status st)
{
    struct history *h = fs->history;
    bool is_key_unreadable = st == ST_PERMISSION_DENIED || st == ST_CORRUPT || st == ST_DAMAGED_HERE;

    if (st == ST_COMPACTED && restore_check_note_compaction(&fs->store->past)) {
        schedule(fs, 0);
    } else if (is_key_unreadable && !h->reads_no_key) {
        restore_check_forget(&fs->store->past);
        h->reads_no_key = true;
        schedule(fs, 0);
    } else if (st == ST_PERMISSION_DENIED) { /* the user can do nothing */
        accept_history(fs);
    } else {
        if (!store_may_recover(st) && st != ST_TOO_MANY_REQUESTS) /* such as a failed login, which the callers must learn */
            grpc_channel_fail_gated(fs->channel, st);
        schedule(fs, RETRY_NS);
    }
}

static void on_response(void *arg, enum status st, struct slice message, struct slice text)
{
    struct fs *fs = arg;
    const Etcdserverpb__TxnResponse *r =
        st == ST_OK ? etcdserverpb__txn_response__unpack(&fs->arena.allocator, message.len, message.data) : NULL;
    bool is_valid = r && r->header;

    (void)text;
    fs->history->call = NULL;
    if (st == ST_FUTURE_REV || (is_valid && shows_restore(fs, r)))
        history_discard(fs);
    else if (is_valid)
        accept_history(fs);
    else
        on_failure(fs, st == ST_OK ? ST_BAD_MESSAGE : st);
    arena_reset(&fs->arena);
}

/* The reads are linearizable, because a member that lags would look like a restored store. */
static void send_check(void *arg)
{
    struct fs *fs = arg;
    struct history *h = fs->history;
    struct range_args root = {.key = buf_len(&fs->root) ? buf_slice(&fs->root) : slice_of_text("/"), .keys_only = true};
    CLEANUP(buf_fini) struct buf request = {0};

    if (!grpc_channel_is_connected(fs->channel))
        return;
    h->seen_rev = fs->store->seen_rev;
    restore_check_request(&fs->store->past, &request);
    if (!fs->store->is_limited && !h->reads_no_key)
        txn_range(&request, TXN_THEN, &root);
    h->call = store_call(fs, PATH_TXN, buf_slice(&request), on_response, fs);
}

/* ---- start and stop ---- */

void history_init(struct fs *fs)
{
    loop_timer_init(&fs->history->retry, send_check, fs);
    set_state(fs, fs->store->seen_rev ? HISTORY_UNVERIFIED : HISTORY_VERIFIED); /* the offline cache has a history */
}

void history_start(struct fs *fs)
{
    fs->history->is_running = true;
    if (!history_is_verified(fs))
        send_check(fs);
}

void history_stop(struct fs *fs)
{
    fs->history->is_running = false;
    cancel(fs);
    set_state(fs, HISTORY_UNVERIFIED);
}

void history_on_connection(struct fs *fs, bool is_connected)
{
    cancel(fs);
    if (!is_connected)
        set_state(fs, HISTORY_UNVERIFIED);
    else if (fs->history->is_running && !history_is_verified(fs))
        send_check(fs);
}
