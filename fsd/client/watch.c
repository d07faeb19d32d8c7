/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What keeps the mount's caches true: watches on its prefix, and on the keys that keep attributes of what is below it, all on one stream and from
 * where each was heard last. While it is lost, what is cached stays readable (plain reads may be behind) and new answers are not kept.
 */
#include "fsd/client/watch.h"

#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/codec.h"
#include "common/log.h"
#include "common/mem.h"
#include "fsd/client/failures.h"
#include "fsd/client/history.h"
#include "fsd/client/identity.h"
#include "fsd/client/large_values.h"
#include "fsd/client/op.h"
#include "fsd/client/roles.h"
#include "fsd/client/store.h"
#include "fsd/client/subscriber.h"
#include "fsd/client/watch_progress.h"
#include "fskeys/attributes.h"
#include "proto/directory_ranges.h"

#define RETRY_NS (200 * NS_PER_MS)
#define PROGRESS_NS (5 * NS_PER_S)
#define FORBIDDEN_RETRY_NS (3 * NS_PER_S)
#define PREFETCHED_RESPONSES_MAX (4 * LARGE_VALUE_FETCHES_MAX)
#define HOLD_NS_MAX (3 * NS_PER_S) /* a response follows its own event sooner, however long its request took */
#define HELD_HEADER_BYTES 16u
#define TREE 0 /* the index of the prefix in directory_ranges_of() */

/* The watch on one range of the mount. Each has its own position, because a stream can end between the responses of two watches. */
struct range_watch {
    int64_t id;
    int64_t rev;          /* all events up to this revision have been delivered */
    int64_t repeated_rev; /* earlier streams have delivered the events up to this revision */
};

struct fs_watch {
    struct range_watch ranges[DIRECTORY_RANGES_MAX];
    struct grpc_request *stream; /* or NULL */
    bool is_up;                  /* all watches of the stream have been created */
    bool is_new;                 /* the stream resumes no earlier one */
    unsigned count, created;     /* watches of the stream, and those that the store has confirmed */
    int64_t progress_rev;        /* of the last progress notification, which may overtake events */
    int64_t awaited_rev;         /* the highest that watch_await() has got; 0: the watch has reached it */
    struct watch_progress settling;
    bool needs_progress; /* see watch_require_progress() */
    bool was_cut;        /* an established stream has ended, and no new one was tried yet */
    bool awaits_history; /* it resumes when the history is verified */
    unsigned holds;      /* renames and unlinks in progress that delay events */
    struct buf held;     /* the delayed responses: 8 bytes of arrival time, 8 bytes of length, message, ... */
    struct large_values values;
    struct loop_task catch_up;
    struct loop_timer retry, tick;
};

/* Often enough to notice in time that nothing is heard any more. */
static int64_t progress_every_ns(const struct fs *fs)
{
    int64_t max = fs->options.max_staleness_ns / 4;

    return max && max < PROGRESS_NS ? max : PROGRESS_NS;
}

static void set_positions(struct fs *fs, int64_t rev)
{
    for (unsigned i = 0; i < DIRECTORY_RANGES_MAX; i++)
        fs->watch->ranges[i].rev = rev;
}

/* The next stream delivers the delayed responses again. */
static void drop_held(struct fs *fs)
{
    buf_fini(&fs->watch->held);
    large_values_restart(&fs->watch->values);
}

static void retry_later(struct fs *fs)
{
    fs->watch->is_up = fs->watch->awaits_history = false;
    if (fs_watch_rev(fs))
        history_recheck(fs); /* a proxy keeps the connection while the store behind it is restored */
    NOTIFY_SUBSCRIBERS(fs, on_advance, fs);
    loop_timer_set(fs->loop, &fs->watch->retry, loop_now_ns(fs->loop) + (fs->store->is_limited ? FORBIDDEN_RETRY_NS : RETRY_NS));
}

/* Handles a compaction: the events after the last delivered revision are gone. */
static void begin_anew(struct fs *fs)
{
    struct watch_gap gap = {.last_rev = fs_watch_rev(fs)};

    log_warning("mount.events_missed", "the watch missed events; dropping the cache rev=%lld", (long long)gap.last_rev);
    set_positions(fs, 0);
    NOTIFY_SUBSCRIBERS(fs, on_gap, fs, &gap);
}

static void stop(struct fs *fs)
{
    if (fs->watch->stream)
        grpc_cancel(fs->watch->stream);
    fs->watch->stream = NULL;
    fs->watch->is_up = fs->watch->awaits_history = fs->watch->was_cut = false;
}

void watch_again(struct fs *fs)
{
    stop(fs);
    retry_later(fs);
}

static void on_restore(struct fs *fs)
{
    struct watch_gap gap = {.last_rev = fs_watch_rev(fs), .is_restored = true};

    set_positions(fs, 0);
    fs->watch->awaited_rev = 0;
    buf_clear(&fs->watch->held);
    NOTIFY_SUBSCRIBERS(fs, on_gap, fs, &gap);
    watch_again(fs);
}

static void on_created(struct fs *fs, const Etcdserverpb__WatchResponse *r)
{
    if (fs->watch->is_new && r->header) {
        if (!fs_watch_rev(fs))
            set_positions(fs, r->header->revision);
        heard_reset(&fs->store->heard, r->header->revision);
    }
    if (fs->watch->created < fs->watch->count)
        fs->watch->ranges[fs->watch->created++].id = r->watch_id; /* the store creates them in order */
    fs->watch->is_up = fs->watch->created == fs->watch->count;
    if (fs->watch->is_up)
        NOTIFY_SUBSCRIBERS(fs, on_established, fs);
    if (fs->watch->is_new)
        NOTIFY_SUBSCRIBERS(fs, on_new_start, fs);
    fs->store->is_limited = fs->store->is_limited && !fs->watch->is_up; /* what forbade it is gone */
}

static void advance(int64_t *rev, int64_t to)
{
    if (to > *rev)
        *rev = to;
}

static void on_tree(struct fs *fs, Mvccpb__Event **events, size_t count, int64_t cut_rev, int64_t complete_rev)
{
    struct watch_batch b = {.events = events, .count = count, .cut_rev = cut_rev, .complete_rev = complete_rev};

    b.files = arena_alloc(&fs->arena, count * sizeof(Mvccpb__Event *));
    for (size_t i = 0; i < count; i++)
        if (!event_is_of_attributes(events[i]))
            b.files[b.file_count++] = events[i];
    b.is_cut = cut_rev && (!b.file_count || b.files[b.file_count - 1]->kv->mod_revision >= cut_rev);
    NOTIFY_SUBSCRIBERS(fs, on_events, fs, &b);
}

/* Returns NULL for a response to the whole stream, which has no events. */
static struct range_watch *find_range(struct fs *fs, int64_t id)
{
    for (unsigned i = 0; i < fs->watch->created; i++)
        if (fs->watch->ranges[i].id == id)
            return &fs->watch->ranges[i];
    return NULL;
}

static void on_events(struct fs *fs, Etcdserverpb__WatchResponse *r)
{
    struct range_watch *w = find_range(fs, r->watch_id);
    int64_t heard, cut_rev;
    size_t count = 0;

    for (size_t i = 0; w && i < r->n_events; i++)
        if (r->events[i]->kv && r->events[i]->kv->mod_revision > w->repeated_rev)
            r->events[count++] = r->events[i];
    heard = count ? r->events[count - 1]->kv->mod_revision - r->fragment : 0;
    cut_rev = count && r->fragment ? heard + 1 : 0;
    if (count && w != &fs->watch->ranges[TREE]) {
        advance(&w->rev, heard);
        NOTIFY_SUBSCRIBERS(fs, on_attribute_events, fs, r->events, count, cut_rev);
    } else if (count) {
        advance(&w->rev, heard);
        on_tree(fs, r->events, count, cut_rev, heard);
    }
    for (size_t i = 0; i < count; i++)
        restore_check_record_event(&fs->store->past, r->events[i]);
    NOTIFY_SUBSCRIBERS(fs, on_advance, fs);
}

void watch_ask_progress(struct fs *fs)
{
    struct buf request = {0};

    request_watch_progress(&request);
    if (fs->watch->is_up)
        grpc_stream_send(fs->watch->stream, buf_slice(&request));
    buf_fini(&request);
}

static void on_progress(struct fs *fs, const Etcdserverpb__WatchResponse *r)
{
    int64_t sure = watch_progress_confirm(&fs->watch->settling, r, loop_now_ns(fs->loop));

    fs->watch->progress_rev = r->header->revision;
    NOTIFY_SUBSCRIBERS(fs, on_progress, fs, r->header->revision);
    for (unsigned i = 0; i < fs->watch->count; i++)
        advance(&fs->watch->ranges[i].rev, sure);
}

bool fs_watch_is_up(const struct fs *fs)
{
    return fs->watch->is_up;
}

int64_t fs_watch_rev(const struct fs *fs)
{
    return fs->watch->ranges[TREE].rev;
}

bool watch_is_at(const struct fs *fs, int64_t rev)
{
    if (fs->store->is_limited)
        return true; /* nothing is kept that it would keep true */
    return fs->watch->is_up && (rev <= fs_watch_rev(fs) || rev <= fs->watch->progress_rev);
}

/* The watches of a resumed stream catch up one by one. After a progress notification, their events come in the order of the revisions. */
static bool attributes_may_lag(const struct fs *fs)
{
    if (fs->store->reports_sizes || fs->store->is_limited) /* raftd repeats attribute events on the watch of the files */
        return false;
    return !fs->watch->is_new && !fs->watch->progress_rev;
}

bool watch_is_at_with_attributes(const struct fs *fs, int64_t rev)
{
    return !attributes_may_lag(fs) && watch_is_at(fs, rev);
}

void watch_await(struct fs *fs, int64_t rev)
{
    advance(&fs->watch->awaited_rev, rev);
    watch_ask_progress(fs);
}

bool watch_has_heard(struct fs *fs, int64_t rev)
{
    bool has = watch_is_at(fs, rev);

    if (!has)
        watch_await(fs, rev);
    return has;
}

static void wake_waiters(struct fs *fs)
{
    if (!fs->watch->awaited_rev)
        return;
    if (watch_is_at(fs, fs->watch->awaited_rev))
        fs->watch->awaited_rev = 0;
    NOTIFY_SUBSCRIBERS(fs, on_caught_up, fs);
}

static void take(struct fs *fs, Etcdserverpb__WatchResponse *r)
{
    fs_note_revision(fs, r->header);
    if (!fs->watch->stream)
        return; /* of another store */
    if (r->created)
        on_created(fs, r);
    else if (!r->n_events && r->header && fs->watch->created == fs->watch->count) /* it holds only for the watches that exist */
        on_progress(fs, r);
    on_events(fs, r);
    if (fs->watch->is_up)
        NOTIFY_SUBSCRIBERS(fs, on_heartbeat, fs);
    wake_waiters(fs);
}

static void note_forbidden(struct fs *fs)
{
    roles_refresh_if_due(fs);
    if (!identity_has_name(fs)) { /* else it is asked what he may do */
        fs->store->is_limited = true;
        NOTIFY_SUBSCRIBERS(fs, on_access_limited, fs);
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

/* Returns false if the response has to wait for values. */
static bool take_message(struct fs *fs, struct slice message)
{
    Etcdserverpb__WatchResponse *r = etcdserverpb__watch_response__unpack(&fs->arena.allocator, message.len, message.data);
    bool is_taken = true;

    if (!r || r->canceled) {
        if (!r)
            log_error("mount.watch_malformed", "cannot decode a watch response; restarting the watch endpoint=%s", fs->endpoint);
        if (!r || r->compact_revision)
            begin_anew(fs);
        else
            hear_refusal(fs, slice_of_text(r->cancel_reason));
        watch_again(fs);
    } else if (!fs->watch->stream || large_values_complete(&fs->watch->values, r)) {
        take(fs, r);
        large_values_release(&fs->watch->values, fs_watch_rev(fs));
    } else {
        is_taken = false;
    }
    arena_reset(&fs->arena);
    return is_taken;
}

/*
 * The event for this mount's own write usually arrives together with the response. If it were applied first, it would look like another
 * client's change and invalidate the kernel's cache. While ops are in progress, events therefore wait for the end of the loop iteration.
 */
static void on_message(void *arg, struct slice message)
{
    struct fs *fs = arg;
    uint8_t *p;

    if (!fs->watch->holds && !fs->ops->count && !buf_len(&fs->watch->held) && take_message(fs, message))
        return;
    p = buf_reserve(&fs->watch->held, HELD_HEADER_BYTES + message.len);
    p = put_le64(p, (uint64_t)loop_now_ns(fs->loop));
    put_bytes(put_le64(p, message.len), message.data, message.len);
    buf_commit(&fs->watch->held, HELD_HEADER_BYTES + message.len);
    loop_task_queue(fs->loop, &fs->watch->catch_up);
}

void watch_hold(struct fs *fs)
{
    fs->watch->holds++;
}

/* Not here and now: the answer that ends the rename is still being read. */
void watch_release(struct fs *fs)
{
    INVARIANT(fs->watch->holds > 0);
    if (--fs->watch->holds == 0)
        loop_task_queue(fs->loop, &fs->watch->catch_up);
}

bool watch_has_delayed_events(const struct fs *fs)
{
    return buf_len(&fs->watch->held) > 0;
}

struct held_response {
    int64_t arrived_ns;
    struct slice message;
};

static struct held_response first_held(struct slice held)
{
    struct reader r = reader_of(held);
    int64_t arrived_ns = (int64_t)read_le64(&r);
    uint64_t len = read_le64(&r);

    return (struct held_response){arrived_ns, read_slice(&r, len)};
}

static void prefetch_values(struct fs *fs)
{
    struct slice rest = buf_slice(&fs->watch->held);

    for (unsigned n = 0; n < PREFETCHED_RESPONSES_MAX && rest.len; n++) {
        struct slice message = first_held(rest).message;
        if (!large_values_prefetch(&fs->watch->values, message))
            return;
        rest = slice_behind(rest, HELD_HEADER_BYTES + message.len);
    }
}

static void catch_up(void *arg)
{
    struct fs *fs = arg;
    struct buf waiting = fs->watch->held;
    int64_t held_since_ns = fs->watch->holds ? loop_now_ns(fs->loop) - HOLD_NS_MAX : INT64_MAX;

    if (large_values_is_fetching(&fs->watch->values))
        return; /* its end queues this task again */
    fs->watch->held = (struct buf){0};
    while (buf_len(&waiting)) {
        struct held_response first = first_held(buf_slice(&waiting));
        if (first.arrived_ns > held_since_ns) {
            fs->watch->held = waiting;
            return;
        }
        if (!take_message(fs, first.message)) {
            fs->watch->held = waiting;
            prefetch_values(fs);
            return;
        }
        buf_consume(&waiting, HELD_HEADER_BYTES + first.message.len);
    }
    buf_fini(&waiting);
}

static void on_done(void *arg, enum status st, struct slice message, struct slice text)
{
    struct fs *fs = arg;

    (void)message;
    if (st != ST_UNREACHABLE && st != ST_CANCELED && fs->watch->is_up) /* a lost connection is logged where it is noticed */
        log_warning("mount.watch_ended", "the store ended the watch: %s; restarting the watch endpoint=%s server=\"%.*s\"",
                    status_text(st), fs->endpoint, (int)text.len, text.len ? (const char *)text.data : "");
    if (st == ST_NO_LEADER)
        failures_check_quorum(fs);
    fs->watch->was_cut = fs->watch->is_up;
    fs->watch->stream = NULL;
    retry_later(fs);
}

/* Everything behind rev; 0: from now on. */
static void add_watch(struct fs *fs, struct slice key, struct slice end, int64_t rev, unsigned flags)
{
    struct buf request = {0};

    request_watch(&request, key, end, rev ? rev + 1 : 0, flags);
    grpc_stream_send(fs->watch->stream, buf_slice(&request));
    buf_fini(&request);
}

void watch_require_progress(struct fs *fs)
{
    fs->watch->needs_progress = true;
}

/* A watch that starts in the future gets no progress response, so one that needs it receives the last revision again. */
static int64_t resume_rev(const struct fs *fs)
{
    int64_t rev = fs_watch_rev(fs);

    return fs->watch->needs_progress && rev > 1 && rev >= fs->store->seen_rev ? rev - 1 : rev;
}

static unsigned tree_flags(const struct fs *fs)
{
    return WATCH_OF_TREE | (fs->keep ? WATCH_LARGE_VALUES : 0) | (fs->options.inotify ? WATCH_AUTHORS : 0);
}

static void open_watch(struct fs *fs)
{
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_of(buf_slice(&fs->root));
    int64_t rev;

    drop_held(fs);
    if (!fs_watch_rev(fs))
        large_values_release(&fs->watch->values, INT64_MAX);
    fs->watch->was_cut = fs->watch->needs_progress = false;
    fs->watch->stream = grpc_stream_open(fs->channel, PATH_WATCH, fs->options.max_staleness_ns > 0, on_message, on_done, fs);
    fs->watch->progress_rev = fs->watch->settling.rev = 0;
    NOTIFY_SUBSCRIBERS(fs, on_open, fs);
    rev = resume_rev(fs);
    fs->watch->count = ranges.count;
    fs->watch->created = 0;
    fs->watch->is_new = !fs_watch_rev(fs);
    for (unsigned i = 0; i < ranges.count; i++) {
        struct slice from = buf_slice(&ranges.list[i].from), end = buf_slice(&ranges.list[i].end);
        struct range_watch *w = &fs->watch->ranges[i];

        w->repeated_rev = w->rev;
        if (ranges.list[i].part == DIRECTORY_FILES)
            add_watch(fs, from, end, rev, tree_flags(fs));
        else /* if it started in the future, no progress would show that the tree's watch has caught up */
            add_watch(fs, from, end, rev && rev < w->rev ? rev : w->rev, 0);
    }
}

/* What changes elsewhere in the store moves the point to go on from, too: else a compaction would pass it. */
static void on_progress_time(void *arg)
{
    struct fs *fs = arg;

    watch_ask_progress(fs);
    if (fs->watch->holds)
        loop_task_queue(fs->loop, &fs->watch->catch_up);
    NOTIFY_SUBSCRIBERS(fs, on_tick, fs);
    loop_timer_set(fs->loop, &fs->watch->tick, loop_now_ns(fs->loop) + progress_every_ns(fs));
}

static void on_retry(void *arg)
{
    struct fs *fs = arg;

    if (fs->store->is_limited && identity_has_name(fs))
        return; /* roles.h reports when a named user gets the right; only a retry shows that for an unnamed user */
    fs->watch->awaits_history = fs_watch_rev(fs) && !history_is_verified(fs);
    if (!fs->watch->awaits_history)
        open_watch(fs);
}

/* Writes resume now, so the watch does too: the winner of a name waits for it. */
static void on_history_verified(struct fs *fs)
{
    if (!fs->watch->awaits_history && !fs->watch->was_cut)
        return;
    loop_timer_cancel(fs->loop, &fs->watch->retry);
    fs->watch->awaits_history = false;
    on_retry(fs);
}

static void on_own_write(const struct op *op, int64_t rev)
{
    large_values_skip(&op->fs->watch->values, rev);
}

const struct subscriber watch_subscriber = {
    .on_own_write = on_own_write,
    .on_restore = on_restore,
    .on_history_verified = on_history_verified,
};

void fs_watch_init(struct fs *fs)
{
    fs->watch = mem_zero(sizeof *fs->watch);
    large_values_init(&fs->watch->values, fs, &fs->watch->catch_up);
    loop_timer_init(&fs->watch->retry, on_retry, fs);
    loop_timer_init(&fs->watch->tick, on_progress_time, fs);
    loop_task_init(&fs->watch->catch_up, LOOP_FLUSH, catch_up, fs); /* after the responses, which LOOP_WORK delivers */
}

void fs_watch_fini(struct fs *fs)
{
    buf_fini(&fs->watch->held);
    free(fs->watch);
}

void watch_start(struct fs *fs)
{
    on_retry(fs);
    on_progress_time(fs);
}

void watch_stop(struct fs *fs)
{
    loop_timer_cancel(fs->loop, &fs->watch->retry);
    loop_timer_cancel(fs->loop, &fs->watch->tick);
    loop_task_cancel(fs->loop, &fs->watch->catch_up);
    stop(fs);
    drop_held(fs);
    large_values_release(&fs->watch->values, INT64_MAX);
}
