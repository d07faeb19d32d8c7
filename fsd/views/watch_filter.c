/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/views/watch_filter.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/mem.h"
#include "fsd/access/caller.h"
#include "fsd/access/mode_history.h"
#include "fskeys/ns.h"

#define RETRY_NS (200 * NS_PER_MS)

/* The event of one line. In watch_filter.events, the directory's prefix follows it. */
struct event {
    int64_t rev;
    bool is_delete;
    bool is_too_deep; /* the directory cannot be entered (fskeys/ns.h), so the line is hidden without a check of each level */
    size_t directory_len;
};

enum verdict { VERDICT_OPEN, VERDICT_SHOW, VERDICT_HIDE };

struct watch_filter {
    struct fs *fs;
    struct watch_filter_conf conf;
    struct local_user user;
    int64_t opened_rev;
    struct buf events; /* one for each line of the input */
    struct watch_buffer output;
    /* the first line of the input */
    enum verdict verdict;
    size_t prefix_len; /* of the directory on its path that is checked next */
    struct op *op;     /* reads that directory's modes; or NULL */
    bool is_waiting;   /* in conf.all->waiting */
    int error;
    TAILQ_ENTRY(watch_filter) link;
};

struct filter_query {        /* op->own */
    struct mode_query query; /* first */
    struct watch_filter *filter;
};

/* ---- the first line ---- */

static struct event first_event(const struct watch_filter *w, struct slice *ret_directory)
{
    const uint8_t *bytes = buf_slice(&w->events).data;
    struct event e;

    memcpy(&e, bytes, sizeof e);
    *ret_directory = slice_of(bytes + sizeof e, e.directory_len);
    return e;
}

/* A delete may take the directory with it, so the revision before it counts. */
static struct mode_query next_query(const struct watch_filter *w)
{
    struct slice directory;
    struct event e = first_event(w, &directory);
    bool is_past = e.rev <= w->opened_rev;

    return (struct mode_query){.key = slice_of(directory.data, w->prefix_len),
                               .search = {.question = is_past ? MODES_SINCE_REV : MODES_AT_REV,
                                          .is_dir = true,
                                          .rev = e.rev - e.is_delete,
                                          .head_rev_min = is_past ? w->opened_rev : 0}};
}

/* Applies the result of next_query(), and moves on to the next directory on the path. */
static void take_modes(struct watch_filter *w, const struct mode_search *search)
{
    struct slice directory;

    first_event(w, &directory);
    if (!mode_search_allows(search, &w->user, w->prefix_len >= w->conf.listed_from ? R_OK | X_OK : X_OK)) {
        w->verdict = VERDICT_HIDE;
    } else if (w->prefix_len == directory.len) {
        w->verdict = VERDICT_SHOW;
    } else {
        const uint8_t *slash = memchr(directory.data + w->prefix_len, '/', directory.len - w->prefix_len);
        w->prefix_len = (size_t)(slash + 1 - directory.data);
    }
}

static void finish_line(struct watch_filter *w)
{
    struct watch_buffer *input = w->conf.input;
    const uint8_t *line = buf_slice(&input->lines).data, *end = memchr(line, '\n', input->readable);
    size_t len = (size_t)(end + 1 - line);
    struct slice directory;

    if (w->verdict == VERDICT_SHOW) {
        buf_append(&w->output.lines, line, len);
        w->output.readable = w->output.invalidating = buf_len(&w->output.lines);
    }
    watch_buffer_consume(input, len);
    buf_consume(&w->events, sizeof(struct event) + first_event(w, &directory).directory_len);
    w->verdict = VERDICT_OPEN;
    w->prefix_len = buf_len(&w->fs->root);
}

/* ---- queries ---- */

static void wait_for_turn(struct watch_filter *w)
{
    w->is_waiting = true;
    TAILQ_INSERT_TAIL(&w->conf.all->waiting, w, link);
}

static void end_query(struct op *op)
{
    struct filter_query *q = op->own;
    struct watch_filters *all = q->filter->conf.all;

    mode_query_fini(op->fs, &q->query);
    q->filter->op = NULL;
    all->queries--;
}

static void on_modes(struct op *op, enum status st)
{
    const struct filter_query *q = op->own;
    struct watch_filter *w = q->filter;
    struct watch_filters *all = w->conf.all;

    if (st == ST_OK)
        take_modes(w, &q->query.search);
    else if (st == ST_COMPACTED || st == ST_FUTURE_REV)
        w->error = ESTALE;
    else if (st == ST_PERMISSION_DENIED)
        w->error = EACCES;
    op_end(op);
    wait_for_turn(w);
    loop_timer_set(all->loop, &all->timer, loop_now_ns(all->loop) + (st == ST_OK || w->error ? 0 : RETRY_NS));
}

static void start_query(struct watch_filter *w)
{
    /* A mount that ends waits for its ops. */
    if (w->conf.all->queries == WATCH_FILTER_QUERIES_MAX || fuse_session_exited(w->fs->session)) {
        wait_for_turn(w);
        return;
    }
    w->conf.all->queries++;
    w->op = op_new(w->fs, NULL, "permission check");
    *(struct filter_query *)op_own(w->op, sizeof(struct filter_query)) = (struct filter_query){next_query(w), w};
    w->op->on_end = end_query;
    mode_query_start(w->op, on_modes);
}

static void run_waiting(void *arg)
{
    struct watch_filters *all = arg;

    while (all->queries < WATCH_FILTER_QUERIES_MAX && !TAILQ_EMPTY(&all->waiting)) {
        struct watch_filter *w = TAILQ_FIRST(&all->waiting);
        if (fuse_session_exited(w->fs->session))
            return;
        TAILQ_REMOVE(&all->waiting, w, link);
        w->is_waiting = false;
        w->conf.on_ready(w->conf.arg);
    }
}

/* ---- filters ---- */

static bool can_advance(const struct watch_filter *w)
{
    if (w->op || w->is_waiting)
        return false;
    return w->conf.input->readable && buf_len(&w->output.lines) < WATCH_BUFFER_BYTES_MAX;
}

int watch_filter_run(struct watch_filter *w)
{
    while (can_advance(w)) {
        struct mode_query q = next_query(w);
        struct slice directory;
        if (w->error || w->verdict != VERDICT_OPEN || first_event(w, &directory).is_too_deep)
            finish_line(w);
        else if (mode_query_try(w->fs, &q))
            take_modes(w, &q.search);
        else
            start_query(w);
    }
    return w->error;
}

void watch_filter_note(struct watch_filter *w, int64_t rev, bool is_delete, struct slice directory)
{
    struct event e = {.rev = rev, .is_delete = is_delete, .is_too_deep = ns_is_too_deep(directory), .directory_len = directory.len};

    buf_append(&w->events, &e, sizeof e);
    buf_append_slice(&w->events, directory);
}

struct watch_buffer *watch_filter_output(struct watch_filter *w)
{
    return &w->output;
}

struct watch_filter *watch_filter_new(fuse_req_t req, const struct watch_filter_conf *conf)
{
    struct watch_filter *w = mem_zero(sizeof *w);

    w->fs = fs_of(req);
    w->conf = *conf;
    w->opened_rev = w->fs->store->seen_rev;
    w->prefix_len = buf_len(&w->fs->root);
    caller_read_user(req, &w->user);
    return w;
}

void watch_filter_free(struct watch_filter *w)
{
    if (!w)
        return;
    if (w->op) {
        op_end(w->op);
        loop_timer_set(w->fs->loop, &w->conf.all->timer, loop_now_ns(w->fs->loop)); /* a waiting filter gets its turn */
    }
    if (w->is_waiting)
        TAILQ_REMOVE(&w->conf.all->waiting, w, link);
    local_user_fini(&w->user);
    buf_fini(&w->events);
    buf_fini(&w->output.lines);
    free(w);
}

void watch_filters_init(struct watch_filters *all, struct loop *loop)
{
    *all = (struct watch_filters){.loop = loop};
    TAILQ_INIT(&all->waiting);
    loop_timer_init(&all->timer, run_waiting, all);
}

void watch_filters_fini(struct watch_filters *all)
{
    loop_timer_cancel(all->loop, &all->timer);
}
