/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What keeps the mount's caches true: watches on its prefix, and on the keys that keep attributes of what is below it, all on one stream and from
 * where each was heard last. While it is lost, what is cached stays readable (plain reads may be behind) and new answers are not kept.
 */
#include "fsd/client/watch.h"

#include <string.h>

#include "common/clock.h"
#include "common/codec.h"
#include "common/log.h"
#include "fsd/access/mode_history.h"
#include "fsd/cache/attr_state.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/cache/state.h"
#include "fsd/client/op.h"
#include "fsd/views/watch_reader.h"
#include "fskeys/attributes.h"
#include "fsd/client/identity.h"
#include "fsd/inotify/replay.h"
#include "fsd/client/roles.h"

#define RETRY_NS (200 * NS_PER_MS)
#define PROGRESS_NS (5 * NS_PER_S)
#define FORBIDDEN_RETRY_NS (3 * NS_PER_S)

/* Often enough to notice in time that nothing is heard any more. */
static int64_t progress_every_ns(const struct fs *fs)
{
    int64_t max = fs->options.max_staleness_ns / 4;

    return max && max < PROGRESS_NS ? max : PROGRESS_NS;
}

static void retry_later(struct fs *fs)
{
    fs->watching = false;
    op_tell_news(fs);
    loop_timer_set(fs->loop, &fs->watch_retry, loop_now_ns(fs->loop) + (fs->is_limited ? FORBIDDEN_RETRY_NS : RETRY_NS));
}

/* The history between is gone: nothing that was kept can be trusted. */
static void begin_anew(struct fs *fs)
{
    log_warning("watch", "changes were missed, dropping what was cached rev=%lld", (long long)fs->watch_rev);
    replay_on_gap(fs, false);
    fs->watch_rev = fs->attributes_rev = 0;
    state_drop_all(fs);
    followers_lose(fs);
}

static void stop(struct fs *fs)
{
    if (fs->watch)
        grpc_cancel(fs->watch);
    fs->watch = NULL;
    fs->watching = false;
}

void watch_again(struct fs *fs)
{
    stop(fs);
    retry_later(fs);
}

void fs_store_replaced(struct fs *fs)
{
    struct op *op;

    log_warning("watch", "the store is another one, or was put back to an older state, dropping all that was known of it endpoint=%s",
                fs->endpoint);
    replay_on_gap(fs, true);
    fs->watch_rev = fs->attributes_rev = fs->large_rev = fs->seen_rev = fs->revclock.count = 0;
    restore_check_fini(&fs->past);
    TAILQ_FOREACH (op, &fs->ops, link)
        op->floor_rev = 0;
    buf_clear(&fs->watch_waiting);
    state_forget_all(fs);
    mode_history_clear(fs);
    followers_lose(fs);
    keep_note_place(fs, 0);
    watch_again(fs);
}

static void on_created(struct fs *fs, const Etcdserverpb__WatchResponse *r)
{
    if (fs->watches_anew && r->header) {
        if (!fs->watch_rev)
            fs->watch_rev = fs->attributes_rev = r->header->revision;
        heard_reset(&fs->heard, r->header->revision);
    }
    if (fs->tree_watch < 0)
        fs->tree_watch = r->watch_id; /* it was asked for first */
    fs->watches -= fs->watches > 0;
    fs->watching = !fs->watches;
    if (fs->watching) {
        keep_follow(fs, fs->keeps_anew);
        fs->keeps_anew = false;
        replay_on_watch(fs);
    }
    if (fs->watches_anew)
        followers_begin(fs);
    fs->is_limited = fs->is_limited && !fs->watching; /* what forbade it is gone */
}

static void advance(int64_t *rev, int64_t to)
{
    if (to > *rev)
        *rev = to;
}

static bool is_of_attributes(const Mvccpb__Event *e)
{
    return e->kv->key.len && !e->kv->key.data[0];
}

static void on_attributes(struct fs *fs, Mvccpb__Event **events, size_t count, bool is_cut)
{
    for (size_t i = 0; i < count; i++)
        attr_on_event(fs, events[i]);
    keep_hear(fs, KEPT_ATTRIBUTES, events, count, is_cut ? events[count - 1]->kv->mod_revision : 0);
}

/*
 * Among them may be events of attributes. They are for those who follow changes in their order, and come by a watch of their own as well. But whoever was told
 * of one is to see it, so it counts now.
 */
static void on_tree(struct fs *fs, Mvccpb__Event **events, size_t count, bool is_cut, int64_t heard)
{
    Mvccpb__Event **files = arena_alloc(&fs->arena, count * sizeof(Mvccpb__Event *));
    int64_t cut_rev = is_cut ? events[count - 1]->kv->mod_revision : 0;
    size_t file_count = 0;

    for (size_t i = 0; i < count; i++)
        if (!is_of_attributes(events[i]))
            files[file_count++] = events[i];
        else if (!events[i]->kv->part)
            attr_on_event(fs, events[i]);
    if (file_count && files[file_count - 1]->kv->mod_revision < events[count - 1]->kv->mod_revision)
        is_cut = false; /* not theirs */
    replay_hear(fs, files, file_count, is_cut);
    state_on_events(fs, files, file_count, is_cut);
    keep_hear(fs, KEPT_TREE, files, file_count, cut_rev);
    followers_hear(fs, events, count, heard);
}

static void on_events(struct fs *fs, Etcdserverpb__WatchResponse *r)
{
    int64_t heard; /* wholly */
    size_t count = 0;

    for (size_t i = 0; i < r->n_events; i++)
        if (r->events[i]->kv)
            r->events[count++] = r->events[i];
    heard = count ? r->events[count - 1]->kv->mod_revision - r->fragment : 0;
    if (count && r->watch_id != fs->tree_watch) {
        advance(&fs->attributes_rev, heard);
        on_attributes(fs, r->events, count, r->fragment);
    } else if (count) {
        advance(&fs->watch_rev, heard);
        on_tree(fs, r->events, count, r->fragment, heard);
    }
    for (size_t i = 0; i < count; i++)
        restore_check_record_event(&fs->past, r->events[i]);
    op_tell_news(fs);
}

void watch_ask_progress(struct fs *fs)
{
    struct buf request = {0};

    request_watch_progress(&request);
    if (fs->watching)
        grpc_stream_send(fs->watch, buf_slice(&request));
    buf_fini(&request);
}

static void on_progress(struct fs *fs, const Etcdserverpb__ResponseHeader *h)
{
    int64_t sure = settling_hear(&fs->settling, h->revision, loop_now_ns(fs->loop));

    fs->progress_rev = h->revision;
    keep_note_place(fs, h->revision);
    advance(&fs->watch_rev, sure);
    advance(&fs->attributes_rev, sure);
}

bool watch_is_at(const struct fs *fs, int64_t rev)
{
    if (fs->is_limited)
        return true; /* nothing is kept that it would keep true */
    return fs->watching && (rev <= fs->watch_rev || rev <= fs->progress_rev);
}

bool watch_has_heard(struct fs *fs, int64_t rev)
{
    bool has = watch_is_at(fs, rev);

    if (!has)
        watch_ask_progress(fs);
    return has;
}

static void take(struct fs *fs, Etcdserverpb__WatchResponse *r)
{
    fs_note_revision(fs, r->header);
    if (!fs->watch)
        return; /* of another store */
    if (r->created)
        on_created(fs, r);
    else if (!r->n_events && r->header)
        on_progress(fs, r->header);
    on_events(fs, r);
    if (!fs->watching)
        return;
    staleness_heard(fs);
    staleness_note(fs);
}

static void note_forbidden(struct fs *fs)
{
    rights_look(fs);
    if (!identity_has_name(fs)) { /* else it is asked what he may do */
        fs->is_limited = true;
        keep_forget(fs);
    }
}

/* The token was too old, or the user may not read all of this any more. */
static void hear_refusal(struct fs *fs, struct slice reason)
{
    struct buf text = {0};

    buf_append_slice(&text, reason);
    identity_on_watch_canceled(fs, buf_text(&text));
    if (strstr(buf_text(&text), "permission denied"))
        note_forbidden(fs);
    buf_fini(&text);
}

static void take_message(struct fs *fs, struct slice message)
{
    Etcdserverpb__WatchResponse *r = etcdserverpb__watch_response__unpack(&fs->arena.allocator, message.len, message.data);

    if (!r || r->canceled) {
        if (!r)
            log_error("watch", "a message that cannot be decoded, watching anew endpoint=%s", fs->endpoint);
        if (!r || r->compact_revision)
            begin_anew(fs);
        else
            hear_refusal(fs, slice_of_text(r->cancel_reason));
        watch_again(fs);
    } else {
        take(fs, r);
    }
    arena_reset(&fs->arena);
}

static void on_message(void *arg, struct slice message)
{
    struct fs *fs = arg;
    uint8_t *p;

    if (!fs->watch_holds) {
        take_message(fs, message);
        return;
    }
    p = buf_reserve(&fs->watch_waiting, 8 + message.len);
    put_bytes(put_le64(p, message.len), message.data, message.len);
    buf_commit(&fs->watch_waiting, 8 + message.len);
}

void watch_hold(struct fs *fs)
{
    fs->watch_holds++;
}

/* Not here and now: the answer that ends the rename is still being read. */
void watch_release(struct fs *fs)
{
    INVARIANT(fs->watch_holds > 0);
    if (--fs->watch_holds == 0)
        loop_task_queue(fs->loop, &fs->watch_catch_up);
}

static void catch_up(void *arg)
{
    struct fs *fs = arg;
    struct buf waiting = fs->watch_waiting;
    struct reader r = reader_of(buf_slice(&waiting));

    if (fs->watch_holds)
        return; /* the next one began already */
    fs->watch_waiting = (struct buf){0};
    while (reader_left(&r)) {
        uint64_t len = read_le64(&r);
        take_message(fs, read_slice(&r, len));
    }
    buf_fini(&waiting);
}

static void on_done(void *arg, enum status st, struct slice message, struct slice text)
{
    struct fs *fs = arg;

    (void)message;
    if (st != ST_UNREACHABLE && st != ST_CANCELED && fs->watching) /* a lost connection is logged where it is noticed */
        log_warning("watch", "ended: %s, watching anew endpoint=%s server=\"%.*s\"", status_text(st), fs->endpoint, (int)text.len,
                    text.len ? (const char *)text.data : "");
    fs->watch = NULL;
    retry_later(fs);
}

/* Everything behind rev; 0: from now on. */
static void add_watch(struct fs *fs, struct slice key, struct slice end, int64_t rev, bool of_tree)
{
    struct buf request = {0};

    request_watch(&request, key, end, rev ? rev + 1 : 0, of_tree);
    grpc_stream_send(fs->watch, buf_slice(&request));
    fs->watches++;
    buf_fini(&request);
}

static void open_watch(struct fs *fs)
{
    struct slice root = buf_slice(&fs->root), key;
    struct buf name = {0}, end = {0};

    fs->watch = grpc_stream_open(fs->channel, PATH_WATCH, fs->options.max_staleness_ns > 0, on_message, on_done, fs);
    fs->progress_rev = fs->settling.rev = 0;
    followers_hear_again(fs);
    replay_hear_again(fs);
    fs->watches = 0;
    fs->tree_watch = -1;
    fs->watches_anew = !fs->watch_rev;
    fs->keeps_anew |= fs->watches_anew;
    fs_root_range(fs, &key, &end);
    add_watch(fs, key, buf_slice(&end), fs->watch_rev, true);
    attributes_below(root, &name);
    ns_prefix_end(buf_slice(&name), &end);
    add_watch(fs, buf_slice(&name), buf_slice(&end), fs->attributes_rev, false);
    if (root.len) { /* the root's own, and its stamp: beside those below it */
        attributes_key(true, root, &name);
        add_watch(fs, buf_slice(&name), slice_of(NULL, 0), fs->attributes_rev, false);
        attributes_stamp_key(root, &name);
        add_watch(fs, buf_slice(&name), slice_of(NULL, 0), fs->attributes_rev, false);
    }
    buf_fini(&name);
    buf_fini(&end);
}

/* What changes elsewhere in the store moves the point to go on from, too: else a compaction would pass it. */
static void on_progress_time(void *arg)
{
    struct fs *fs = arg;

    watch_ask_progress(fs);
    staleness_ask(fs);
    followers_settle(fs);
    loop_timer_set(fs->loop, &fs->progress, loop_now_ns(fs->loop) + progress_every_ns(fs));
}

/* ---- is it the same store? ---- */

static void ask_for_the_past(struct fs *fs);

static void on_past(void *arg, enum status st, struct slice message, struct slice text)
{
    struct fs *fs = arg;
    Etcdserverpb__TxnResponse *r = NULL;

    (void)text;
    fs->watch = NULL;
    if (st == ST_OK)
        r = etcdserverpb__txn_response__unpack(&fs->arena.allocator, message.len, message.data);
    if (st == ST_COMPACTED) {
        restore_check_forget(&fs->past);
        ask_for_the_past(fs);
    } else if (st == ST_FUTURE_REV ||
               (r && r->header &&
                (r->header->revision < fs->asked_rev || !restore_check_same_cluster(&fs->past, r->header) || !restore_check_matches(&fs->past, r)))) {
        fs_store_replaced(fs);
    } else if (r) {
        open_watch(fs);
    } else {
        if (st == ST_PERMISSION_DENIED) { /* perhaps for what is remembered, which may be of before */
            restore_check_forget(&fs->past);
            note_forbidden(fs);
        }
        retry_later(fs);
    }
    arena_reset(&fs->arena);
}

/* Linearizably: a member that lags knows neither less nor anything else then. */
static void ask_for_the_past(struct fs *fs)
{
    struct buf request = {0};

    fs->asked_rev = fs->seen_rev;
    restore_check_request(&fs->past, buf_len(&fs->root) ? buf_slice(&fs->root) : slice_of_text("/"), &request);
    fs->watch = grpc_unary(fs->channel, PATH_TXN, buf_slice(&request), loop_now_ns(fs->loop) + fs->options.timeout_ns, on_past, fs);
    buf_fini(&request);
}

static void on_retry(void *arg)
{
    struct fs *fs = arg;

    if (fs->is_limited && identity_has_name(fs))
        return; /* until it is known that he may (roles.h); nobody tells of one without a name, so it is tried */
    if (fs->watch_rev)
        ask_for_the_past(fs);
    else
        open_watch(fs);
}

void watch_start(struct fs *fs)
{
    loop_timer_init(&fs->watch_retry, on_retry, fs);
    loop_timer_init(&fs->progress, on_progress_time, fs);
    loop_task_init(&fs->watch_catch_up, LOOP_WORK, catch_up, fs);
    staleness_start(fs);
    on_retry(fs);
    on_progress_time(fs);
}

void watch_stop(struct fs *fs)
{
    loop_timer_cancel(fs->loop, &fs->watch_retry);
    loop_timer_cancel(fs->loop, &fs->progress);
    loop_task_cancel(fs->loop, &fs->watch_catch_up);
    staleness_stop(fs);
    stop(fs);
    buf_fini(&fs->watch_waiting);
}
