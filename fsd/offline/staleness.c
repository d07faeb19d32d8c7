/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/offline/staleness.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "fsd/cache/state.h"
#include "fsd/client/history.h"
#include "fsd/client/store.h"
#include "fsd/client/watch.h"
#include "fsd/offline/offline_cache.h"
#include "fskeys/call.h"
#include "fskeys/failover.h"

static void log_exceeded(struct fs *fs, const char *cause)
{
    if (!fs->staleness->was_logged)
        log_warning("mount.staleness_exceeded", "%s; plain reads fail with ESTALE until the store is available endpoint=%s", cause,
                    fs->endpoint);
    fs->staleness->was_logged = true;
}

static void on_timer(void *arg)
{
    struct fs *fs = arg;

    fs->store->is_stale = true;
    log_exceeded(fs, "no linearizable read has confirmed the data within -o max_staleness");
    state_drop_all(fs);
    if (!grpc_channel_is_transferring(fs->channel)) /* the watch itself may be stuck */
        watch_again(fs);
}

/*
 * Only the wall clock knows the age of a loaded offline cache. It is often wrong at boot and corrected later, so this runs at every tick.
 * A correction can bring the deadline forward, but never postpone it.
 */
static void check_cache_age(struct fs *fs)
{
    struct staleness *s = fs->staleness;
    int64_t now_ns = loop_now_ns(fs->loop), left_ns = offline_cache_time_left_ns(fs);
    bool was_exceeded = fs->store->is_stale;

    if (left_ns != OFFLINE_AGE_UNKNOWN && now_ns + left_ns < s->cache_deadline_ns)
        s->cache_deadline_ns = now_ns + left_ns;
    fs->store->is_stale = left_ns == OFFLINE_AGE_UNKNOWN || now_ns >= s->cache_deadline_ns;
    if (!fs->store->is_stale) {
        loop_timer_set(fs->loop, &s->timer, s->cache_deadline_ns);
        return;
    }
    loop_timer_cancel(fs->loop, &s->timer);
    if (offline_cache_is_serving(fs)) /* otherwise the watch is about to respond */
        log_exceeded(fs, left_ns == OFFLINE_AGE_UNKNOWN ? "the age of the offline cache is unknown, because this machine's clock went back"
                                                        : "the offline cache is older than -o max_staleness");
    if (!was_exceeded)
        state_drop_all(fs);
}

void staleness_start(struct fs *fs)
{
    int64_t deadline_ns = loop_now_ns(fs->loop) + fs->options.max_staleness_ns;

    loop_timer_init(&fs->staleness->timer, on_timer, fs);
    if (!fs->options.max_staleness_ns)
        return;
    loop_timer_set(fs->loop, &fs->staleness->timer, deadline_ns);
    if (offline_cache_has_tree(fs)) {
        fs->staleness->cache_deadline_ns = deadline_ns;
        check_cache_age(fs);
    } else {
        fs->store->is_stale = true; /* the member may have been behind for days */
    }
}

void staleness_stop(struct fs *fs)
{
    loop_timer_cancel(fs->loop, &fs->staleness->timer);
    call_cancel(&fs->staleness->poll);
}

static void extend_bound(struct fs *fs, int64_t until_ns)
{
    struct staleness *s = fs->staleness;

    if (s->was_logged)
        log_notice("mount.staleness_recovered", "the store is available again; plain reads resume endpoint=%s", fs->endpoint);
    fs->store->is_stale = s->was_logged = false;
    s->cache_deadline_ns = 0;
    loop_timer_set(fs->loop, &s->timer, until_ns);
}

static void update_fresh_time(struct fs *fs)
{
    struct staleness *s = fs->staleness;
    int64_t until_ns = s->known.monotonic_ns + fs->options.max_staleness_ns;

    if (!s->known.wall_ns || !watch_is_at(fs, s->known.rev))
        return;
    offline_cache_set_fresh_time(fs, s->known.wall_ns);
    s->known.wall_ns = 0;
    if (until_ns > loop_now_ns(fs->loop) && fs_watch_is_up(fs))
        extend_bound(fs, until_ns);
}

/* A watch that always lags a little would never reach the newest result, so an earlier one is kept while it can still be of use. */
static bool replaces_known(const struct fs *fs)
{
    const struct staleness *s = fs->staleness;
    int64_t max_ns = fs->options.max_staleness_ns;

    if (!s->known.wall_ns || s->known.rev == s->sent.rev)
        return true;
    return max_ns && loop_now_ns(fs->loop) - s->known.monotonic_ns >= max_ns;
}

static void on_poll_response(void *arg, enum status st, struct slice message, struct slice text)
{
    struct fs *fs = arg;
    struct staleness *s = fs->staleness;
    CLEANUP(response_cleanup) Etcdserverpb__RangeResponse *r = call_decode(st, message, &etcdserverpb__range_response__descriptor);

    (void)text;
    s->poll = NULL;
    store_note_result(fs, st, false);
    if (r && r->header && r->header->revision < s->seen_rev) {
        history_discard(fs);
    } else if ((r && r->header) || st == ST_PERMISSION_DENIED) {
        s->sent.rev = r ? r->header->revision : 0;
        if (replaces_known(fs))
            s->known = s->sent;
        (void)watch_has_heard(fs, s->known.rev); /* requests progress if the watch is behind */
        update_fresh_time(fs);
    }
}

static void poll_revision(struct fs *fs)
{
    struct staleness *s = fs->staleness;
    struct slice key;
    CLEANUP(buf_fini) struct buf request = {0}, end = {0};

    if (s->poll || !grpc_channel_is_connected(fs->channel))
        return;
    fs_root_range(fs, &key, &end); /* only the first key is read */
    current_check_request(&request, key);
    s->sent = (struct poll_result){.wall_ns = clock_wall_ns(), .monotonic_ns = loop_now_ns(fs->loop)};
    s->seen_rev = fs->store->seen_rev;
    s->poll = store_call(fs, PATH_RANGE, buf_slice(&request), on_poll_response, fs);
}

const struct failure_reason staleness_reason = {.cause = "the store has not confirmed the mount's data within -o max_staleness",
                                                .remedy =
                                                    "check .status/health; reads resume when the mount reaches a member that is current"};

bool staleness_rejects_read(const struct fs *fs, const struct view *view)
{
    return fs->store->is_stale && view->local;
}

static void on_established(struct fs *fs)
{
    if (!fs->options.max_staleness_ns)
        return;
    poll_revision(fs);
    (void)watch_has_heard(fs, fs->staleness->known.rev);
}

static void on_tick(struct fs *fs)
{
    if (fs->staleness->cache_deadline_ns)
        check_cache_age(fs);
    poll_revision(fs);
}

static void on_restore(struct fs *fs)
{
    fs->staleness->seen_rev = fs->staleness->known.wall_ns = 0;
}

const struct subscriber staleness_subscriber = {
    .on_established = on_established,
    .on_heartbeat = update_fresh_time,
    .on_tick = on_tick,
    .on_restore = on_restore,
};
