/* SPDX-License-Identifier: Apache-2.0 */
/* When plain reads are too old. */
#include "fsd/offline/staleness.h"

#include "common/clock.h"
#include "common/log.h"
#include "fsd/cache/state.h"
#include "fsd/client/store.h"
#include "fsd/client/watch.h"
#include "fsd/offline/offline_cache.h"

static void on_timer(void *arg)
{
    struct fs *fs = arg;

    fs->staleness->is_over = true;
    log_warning("watch", "nothing heard for longer than max_staleness, plain reads fail until the store is back endpoint=%s", fs->endpoint);
    state_drop_all(fs);
    watch_again(fs);
}

void staleness_start(struct fs *fs)
{
    loop_timer_init(&fs->staleness->timer, on_timer, fs);
    if (fs->options.max_staleness_ns)
        loop_timer_set(fs->loop, &fs->staleness->timer, loop_now_ns(fs->loop) + fs->options.max_staleness_ns);
}

void staleness_stop(struct fs *fs)
{
    loop_timer_cancel(fs->loop, &fs->staleness->timer);
    if (fs->staleness->question)
        grpc_cancel(fs->staleness->question);
    fs->staleness->question = NULL;
}

static void staleness_heard(struct fs *fs)
{
    if (!fs->options.max_staleness_ns)
        return;
    if (fs->staleness->is_over)
        log_notice("watch", "the store is back, plain reads go on endpoint=%s", fs->endpoint);
    fs->staleness->is_over = false;
    loop_timer_set(fs->loop, &fs->staleness->timer, loop_now_ns(fs->loop) + fs->options.max_staleness_ns);
}

static void staleness_note(struct fs *fs)
{
    struct staleness *s = fs->staleness;

    if (!s->known_ns || !watch_is_at(fs, s->known_rev))
        return;
    offline_cache_set_fresh_time(fs, s->known_ns);
    s->known_ns = 0;
}

/* Who may not read that key was answered all the same. */
static void on_answer(void *arg, enum status st, struct slice message, struct slice text)
{
    struct fs *fs = arg;
    struct staleness *s = fs->staleness;
    Etcdserverpb__RangeResponse *r = NULL;

    (void)text;
    s->question = NULL;
    if (st == ST_OK)
        r = etcdserverpb__range_response__unpack(NULL, message.len, message.data);
    if (r && r->header && r->header->revision < s->seen_rev) {
        fs_store_replaced(fs);
    } else if ((r && r->header) || st == ST_PERMISSION_DENIED) {
        s->known_rev = r ? r->header->revision : 0;
        s->known_ns = s->asked_ns;
        (void)watch_has_heard(fs, s->known_rev); /* else it is asked */
        staleness_note(fs);
    }
    if (r)
        etcdserverpb__range_response__free_unpacked(r, NULL);
}

static void staleness_ask(struct fs *fs)
{
    struct staleness *s = fs->staleness;
    struct range_args a = {.count_only = true};
    struct buf request = {0}, end = {0};

    if (s->question || !grpc_channel_is_connected(fs->channel))
        return;
    fs_root_range(fs, &a.key, &end); /* that key alone */
    request_range(&request, &a);
    s->asked_ns = clock_wall_ns();
    s->seen_rev = fs->store->seen_rev;
    s->question = store_call(fs, PATH_RANGE, buf_slice(&request), on_answer, fs);
    buf_fini(&request);
    buf_fini(&end);
}

bool staleness_rejects_read(const struct fs *fs, const struct view *view)
{
    return fs->staleness->is_over && view->local;
}

static void on_heartbeat(struct fs *fs)
{
    staleness_heard(fs);
    staleness_note(fs);
}

const struct subscriber staleness_subscriber = {
    .on_heartbeat = on_heartbeat,
    .on_tick = staleness_ask,
};
