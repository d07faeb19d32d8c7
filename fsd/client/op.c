/* SPDX-License-Identifier: Apache-2.0 */
/* The life of an operation: calls, repetitions, deadlines, interrupts, turns, one reply. */
#include "fsd/client/op.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "fsd/client/conflict.h"
#include "fsd/client/fence.h"
#include "fsd/client/identity.h"
#include "fsd/client/process.h"
#include "fsd/client/roles.h"
#include "fsd/client/watch.h"

#define PAUSE_FIRST_NS (10 * NS_PER_MS)
#define EXTENDED_RETRIES_MAX 8u
#define PAUSE_MAX_NS (320 * NS_PER_MS)
/*
 * A signal need not be meant as the end of the call: shells get SIGCHLD, Go programs SIGURG all the time. A store that is well
 * answers within the grace and nobody notices; Ctrl-C is not slower for it than a person is.
 */
#define GRACE_NS (100 * NS_PER_MS)
/*
 * A notice takes 50 us. It may wait for the lock of a plain directory, whose holder may wait for the one that this very call holds in its own view, as
 * mv(1) does from one to the other: then he is answered before the kernel has heard.
 */
#define TOLD_NS_MAX (200 * NS_PER_MS)
#define TOLD_STEPS 10 /* of that wait: a stall of the whole process, however long, uses up one step only */

/* ---- beginning and end ---- */

static void on_timer(void *arg);
static void on_grace_over(void *arg);
static void wait_for_kernel(struct op *op);

struct op *op_new(struct fs *fs, fuse_req_t req, const char *what)
{
    struct op *op;

    if (fs->ops->count >= OPS_MAX && req) {
        failures_record(fs, &(struct failed_call){.uid = fuse_req_ctx(req)->uid, .operation = what, .error = EAGAIN});
        fuse_reply_err(req, EAGAIN);
        return NULL;
    }
    op = mem_zero(sizeof *op);
    op->fs = fs;
    op->req = req;
    op->what = what;
    op->has_caller = req != NULL;
    op->caller_uid = req ? fuse_req_ctx(req)->uid : 0;
    op->caller_pid = req ? op_pid(op) : -1;
    op->begun_ns = loop_now_ns(fs->loop);
    renumbering_begin_call(&fs->table.visitors, op->caller_pid, op->begun_ns);
    op->deadline_ns = op->begun_ns + fs->options.timeout_ns;
    op->idle_timeout_ns = fs->options.idle_timeout_ns;
    op->floor_rev = fs->store->seen_rev;
    op->fence_epoch = fs->fences->epoch;
    loop_timer_init(&op->call.timer, on_timer, op);
    loop_timer_init(&op->call.grace, on_grace_over, op);
    TAILQ_INSERT_TAIL(&fs->ops->all, op, link);
    fs->ops->count++;
    fs->ops->started += req != NULL;
    op->number = fs->ops->started;
    return op;
}

static void op_end_turn(struct op *op, struct name_lock *l)
{
    struct fs *fs = op->fs;
    struct op *next = TAILQ_FIRST(&l->waiters);

    INVARIANT(l->owner == op);
    name_lock_narrow(l);
    if (!next) {
        name_lock_free(&fs->ops->names, l);
        return;
    }
    conflict_share_deadline(l);
    l->owner = next;
    TAILQ_REMOVE(&l->waiters, next, wait.turn);
    TAILQ_INSERT_TAIL(&fs->ops->runnable, next, wait.turn);
    next->wait.runs = true;
    next->wait.awaited = NULL;
    next->wait.locked[next->wait.locked[0] != NULL] = l;
    loop_timer_cancel(fs->loop, &next->call.timer);
    loop_task_queue(fs->loop, &fs->ops->run);
}

static void leave_queues(struct op *op)
{
    struct fs *fs = op->fs;

    if (op->call.rpc)
        grpc_cancel(op->call.rpc);
    op->call.rpc = NULL;
    if (op->wait.runs)
        TAILQ_REMOVE(&fs->ops->runnable, op, wait.turn);
    if (op->wait.listens)
        TAILQ_REMOVE(&fs->ops->listeners, op, wait.turn);
    if (op->wait.awaited)
        TAILQ_REMOVE(&op->wait.awaited->waiters, op, wait.turn);
    if (op->wait.awaits_invalidation)
        TAILQ_REMOVE(&fs->ops->untold, op, wait.turn);
    op->wait.runs = op->wait.listens = op->wait.awaits_invalidation = false;
    op->wait.awaited = NULL;
    loop_timer_cancel(fs->loop, &op->call.timer);
    loop_timer_cancel(fs->loop, &op->call.grace);
}

void op_drop_turns(struct op *op)
{
    for (int k = 1; k >= 0; k--) {
        if (op->wait.locked[k])
            op_end_turn(op, op->wait.locked[k]);
        op->wait.locked[k] = NULL;
    }
}

void op_drop_listing(struct op *op)
{
    if (op->listing.is_owned) {
        listing_fini(op->listing.list);
        free(op->listing.list);
    }
    op->listing.is_owned = false;
    op->listing.list = NULL;
}

/* Resumes the calls that wait for op, if it is a closing commit. */
static void resume_after_closing(struct op *op)
{
    struct fs *fs = op->fs;

    if (!op->closing_until_ns)
        return;
    op->closing_until_ns = 0;
    fs->ops->closings--;
    for (struct op *later = TAILQ_NEXT(op, link); later; later = TAILQ_NEXT(later, link))
        if (later->wait.for_closing)
            loop_timer_set(fs->loop, &later->call.timer, loop_now_ns(fs->loop));
}

static void op_free(struct op *op)
{
    struct fs *fs = op->fs;

    leave_queues(op);
    if (op->publication)
        op->abort_commit(op);
    if (op->on_end)
        op->on_end(op);
    resume_after_closing(op);
    renumbering_end_call(&fs->table.visitors, op->caller_pid, loop_now_ns(fs->loop));
    op_drop_turns(op);
    op_drop_listing(op);
    file_unref(&fs->table.files, op->file);
    if (op->ino)
        ino_release(&fs->table, op->ino);
    if (op->parent)
        ino_release(&fs->table, op->parent);
    op_set_directory(op, NULL);
    buf_fini(&op->request);
    buf_fini(&op->call.offline_response);
    buf_fini(&op->resolving.name);
    buf_fini(&op->key);
    buf_fini(&op->key2);
    buf_fini(&op->end);
    buf_fini(&op->witness);
    buf_fini(&op->sticky.conditions);
    buf_fini(&op->holder);
    free(op->own);
    TAILQ_REMOVE(&fs->ops->all, op, link);
    fs->ops->count--;
    free(op);
}

void *op_own(struct op *op, size_t size)
{
    free(op->own);
    op->own = mem_zero(size);
    return op->own;
}

void op_end(struct op *op)
{
    op->req = NULL; /* the reply has freed it */
    op_free(op);
}

/* Names only what the caller has named: op->key may be a position in a listing. */
static struct failed_call describe(const struct op *op, int error)
{
    struct failed_call call = {.uid = op->caller_uid, .operation = op->what, .ino = op->ino, .error = error, .reason = op->reason};

    if (op->parent && (buf_len(&op->resolving.name) || !op->ino)) {
        call.ino = op->parent;
        call.name = buf_slice(&op->resolving.name);
    }
    return call;
}

void op_log_failure(struct op *op, enum status st, struct slice text)
{
    struct failed_call call;

    op->reason.status = st;
    call = describe(op, status_errno(st));
    failures_log(op->fs, &call, buf_slice(&op->key), text);
}

void op_fail(struct op *op, int error)
{
    fuse_req_t req = op->req;

    if (error && op->has_caller) {
        struct failed_call call = describe(op, error);
        failures_record(op->fs, &call);
    }
    if (req && (error == ETIMEDOUT || error == EHOSTUNREACH))
        kernel_queue_note_timeout(op);
    if (req && op->on_fail)
        op->on_fail(op, error);
    if (req && error == ESTALE && !op->has_added_retry)
        op_add_retry(op);
    op->req = NULL;
    if (req && error > 0 && error < OP_ERRNO_COUNT)
        op->fs->ops->failed[error]++;
    if (req)
        fuse_reply_err(req, error);
    op_free(op);
}

void op_fail_status(struct op *op, enum status st)
{
    op->reason.status = st;
    op_fail(op, status_errno(st));
}

void op_abort_all(struct fs *fs)
{
    struct op *op, *next;

    for (op = TAILQ_FIRST(&fs->ops->all); op; op = next) {
        next = TAILQ_NEXT(op, link);
        if (op->req)
            op_fail(op, EINTR);
    }
}

void op_drop_all(struct fs *fs)
{
    while (!TAILQ_EMPTY(&fs->ops->all))
        op_fail(TAILQ_FIRST(&fs->ops->all), ETIMEDOUT);
}

void op_force_abort_all(void *arg)
{
    struct fs *fs = arg;

    log_error("mount.writes_abandoned", "unmounting with uncommitted changes; check the files written last changes=%u", fs->ops->count);
    op_drop_all(fs);
}

static void hold_instead(struct op *op, struct ino **held, struct ino *i)
{
    if (i)
        ino_hold(i);
    if (*held)
        ino_release(&op->fs->table, *held);
    *held = i;
}

void op_set_ino(struct op *op, struct ino *i)
{
    hold_instead(op, &op->ino, i);
}

void op_set_parent(struct op *op, struct ino *i)
{
    hold_instead(op, &op->parent, i);
}

void op_set_directory(struct op *op, struct ino *i)
{
    hold_instead(op, &op->directory, i);
}

void op_set_file(struct op *op, struct file *f)
{
    if (f)
        file_ref(f);
    file_unref(&op->fs->table.files, op->file);
    op->file = f;
}

/* ---- calls ---- */

static int64_t next_pause_ns(const struct op *op)
{
    return !op->call.pause_ns ? PAUSE_FIRST_NS : op->call.pause_ns < PAUSE_MAX_NS / 2 ? op->call.pause_ns * 2 : PAUSE_MAX_NS;
}

static void repeat_later(struct op *op)
{
    struct loop *l = op->fs->loop;

    op->call.pause_ns = next_pause_ns(op);
    loop_timer_set(l, &op->call.timer, loop_now_ns(l) + op->call.pause_ns);
}

/* Of those only one copy can succeed (rename_tree.c); and a store that does not know them gets a transaction. */
static bool is_move(const struct op *op)
{
    return strcmp(op->call.path, PATH_MOVE) == 0;
}

/* Refused because it is raftd's own: whoever asked has another way. */
static bool is_unknown_there(const struct op *op, enum status st)
{
    return (st == ST_UNKNOWN_METHOD && (is_move(op) || strcmp(op->call.path, PATH_REPORT) == 0)) ||
           (st == ST_KEY_NOT_FOUND && op->call.uses_extension);
}

/* May it be sent to another member, while a copy of it may lie unread at one that stands still? */
static bool may_be_sent_again(void *arg)
{
    struct op *op = arg;
    struct arena *a = &op->fs->arena;
    Etcdserverpb__TxnRequest *txn;
    bool once;

    if (op->call.repeatable || op->call.resent || is_move(op))
        return true;
    txn = etcdserverpb__txn_request__unpack(&a->allocator, buf_len(&op->request), buf_slice(&op->request).data);
    once = txn && txn_happens_once(txn);
    arena_reset(a);
    return once;
}

/* For sure, nothing was done. */
static bool is_refusal(enum status st)
{
    return st == ST_TOO_MANY_REQUESTS || st == ST_BAD_AUTH_TOKEN || st == ST_AUTH_OLD_REVISION || st == ST_USER_EMPTY ||
           st == ST_NOT_FOR_LEARNER;
}

/* Would the same question a little later get an answer, and may it be asked twice? */
static bool is_worth_repeating(struct op *op, enum status st)
{
    /* The response gets as much time as the pause. Otherwise the last retry would turn a rejection into an unknown outcome. */
    if (loop_now_ns(op->fs->loop) + 2 * next_pause_ns(op) >= op_expiry_ns(op))
        return false;
    switch (st) {
    case ST_NOT_FOR_LEARNER:
    case ST_TOO_MANY_REQUESTS: /* refused before anything was done */
        return true;
    case ST_BAD_AUTH_TOKEN:
    case ST_AUTH_OLD_REVISION:
    case ST_USER_EMPTY: /* likewise */
        return identity_can_retry(op->fs);
    case ST_UNREACHABLE:
    case ST_NO_LEADER:
    case ST_LEADER_CHANGED:
    case ST_STOPPED:
        return may_be_sent_again(op);
    default:
        return op->call.repeatable && store_may_fail_over(op->fs, st);
    }
}

static void on_answer(void *arg, enum status st, struct slice message, struct slice text)
{
    struct op *op = arg;
    struct fs *fs = op->fs;

    op->call.rpc = NULL;
    loop_timer_cancel(fs->loop, &op->call.timer);
    store_note_result(fs, st, !op->call.repeatable);
    if (is_worth_repeating(op, st)) {
        if (++op->call.retries == EXTENDED_RETRIES_MAX) { /* its own transfers must not keep a rejected call alive */
            op->deadline_ns = op_expiry_ns(op);
            op->idle_timeout_ns = 0;
        }
        op->call.resent = !op->call.repeatable && (op->call.resent || !is_refusal(st));
        repeat_later(op);
        return;
    }
    /* It was sent before, or the connection broke since: the store may have done it, so the caller must not read that it was refused. */
    if (st != ST_OK && !op->call.repeatable && (op->call.resent || (st == ST_UNREACHABLE && loop_now_ns(fs->loop) < op_expiry_ns(op))))
        st = ST_TIMEOUT_CONNECTION;
    kernel_queue_note_result(op, st);
    if (st == ST_PERMISSION_DENIED)
        roles_refresh_if_due(fs);
    if (st == ST_NOT_FOUND) /* a proxy's word: a key that is not there is an answer without it */
        st = ST_UNKNOWN_ERROR;
    if (st != ST_OK && !is_unknown_there(op, st) && !(st == ST_PERMISSION_DENIED && op->call.expects_denial))
        op_log_failure(op, st, text);
    op->call.expects_denial = false;
    if (st == ST_OK && !op->call.repeatable && fs->fallback)
        fs->fallback->on_write(fs, op->call.path, buf_slice(&op->request), message);
    op->call.then(op, st, message); /* ends it, or calls again */
    arena_reset(&fs->arena);
}

/* Who has called, or has written what is committed now. False: nobody but the mount. */
static bool find_caller(const struct op *op, uid_t *ret_uid)
{
    const struct fh *fh = op->fh;

    if (!fh && op->file)
        TAILQ_FOREACH (fh, &op->file->handles, link)
            if (fh->wrote)
                break;
    if (op->req)
        *ret_uid = fuse_req_ctx(op->req)->uid;
    else if (fh)
        *ret_uid = fh->uid;
    return op->req || fh;
}

/* The response comes through a timer. An op that keeps asking gets one response for each loop iteration, and none after its deadline. */
static bool is_answered_from_kept(struct op *op)
{
    struct loop *l = op->fs->loop;
    bool is_repeated = op->call.is_offline, is_overdue = is_repeated && loop_now_ns(l) >= op_expiry_ns(op);

    op->call.is_offline =
        op->call.repeatable && op->fs->fallback && !is_overdue && op->fs->fallback->respond(op, &op->call.offline_response);
    if (!op->call.is_offline)
        return false;
    NOTIFY_SUBSCRIBERS(op->fs, on_fallback_read, op->fs);
    loop_timer_set(l, &op->call.timer, loop_now_ns(l) + (is_repeated ? 1 : 0));
    return true;
}

static void give_kept(struct op *op)
{
    struct buf answer = op->call.offline_response;

    op->call.offline_response = (struct buf){0};
    on_answer(op, ST_OK, buf_slice(&answer), slice_of(NULL, 0));
    buf_fini(&answer);
}

/* Nobody has to wait for a store that is silent, or cannot say who we are, where a tree was kept. */
static void look_elsewhere(struct op *op)
{
    struct loop *l = op->fs->loop;

    if (!op->fs->fallback) /* the mount is ending */
        return;
    op->fs->fallback->on_slow_read(op->fs);
    if (is_answered_from_kept(op)) {
        grpc_cancel(op->call.rpc);
        op->call.rpc = NULL;
    } else {
        loop_timer_set(l, &op->call.timer, loop_now_ns(l) + op->fs->fallback->patience_ns);
    }
}

static bool is_in_linearizable_view(const struct op *op)
{
    return (op->ino && op->ino->view == VIEW_LINEARIZABLE) || (op->parent && op->parent->view == VIEW_LINEARIZABLE);
}

static struct grpc_request *start_rpc(struct op *op)
{
    enum unary_kind kind = !op->call.repeatable ? UNARY_ONCE : is_in_linearizable_view(op) ? UNARY_GATED : UNARY_PLAIN;
    struct grpc_timeout timeout = {op_expiry_ns(op), op->idle_timeout_ns};

    return grpc_unary_start(op->fs->channel, kind, op->call.path, buf_slice(&op->request), timeout, on_answer, op);
}

static void send_request(struct op *op)
{
    struct loop *l = op->fs->loop;
    bool acts_for = find_caller(op, &op->caller_uid);

    op->has_caller |= acts_for;
    if (op->predates_restore) {
        loop_timer_set(l, &op->call.timer, loop_now_ns(l));
        return;
    }
    if (is_answered_from_kept(op))
        return;
    if (buf_len(&op->holder))
        grpc_channel_act_for(op->fs->channel, buf_text(&op->holder));
    else
        grpc_channel_act_for(op->fs->channel, acts_for ? identity_local_name(op->fs, op->caller_uid) : NULL);
    op->call.sent_ns = loop_now_ns(l);
    op->call.rpc = start_rpc(op);
    grpc_channel_act_for(op->fs->channel, NULL);
    grpc_request_set_resendable(op->call.rpc, may_be_sent_again);
    if (op->call.repeatable && op->fs->fallback && op->fs->fallback->has_data(op->fs))
        loop_timer_set(l, &op->call.timer, loop_now_ns(l) + op->fs->fallback->patience_ns);
}

static void on_interrupt(fuse_req_t req, void *arg);

bool op_pause(struct op *op, op_go_fn go)
{
    op->wait.go = go;
    op->wait.pauses = true;
    repeat_later(op);
    if (op->req)
        fuse_req_interrupt_func(op->req, on_interrupt, op);
    return op->call.timer.at_ns < op_expiry_ns(op);
}

void op_pause_until(struct op *op, int64_t at_ns, op_go_fn go)
{
    op->wait.go = go;
    op->wait.pauses = true;
    loop_timer_set(op->fs->loop, &op->call.timer, at_ns);
    if (op->req)
        fuse_req_interrupt_func(op->req, on_interrupt, op);
}

static void fail_after_restore(struct op *op)
{
    op->predates_restore = false;
    op->reason.cause = "the store was restored from a backup during the call";
    op->reason.remedy = "open the file again, and check its content";
    on_answer(op, ST_STALE, slice_of(NULL, 0), slice_of_text(op->reason.cause));
}

static void time_out_if_due(struct op *op)
{
    conflict_share_deadline(op->wait.awaited);
    if (loop_now_ns(op->fs->loop) < op_expiry_ns(op))
        loop_timer_set(op->fs->loop, &op->call.timer, op_expiry_ns(op));
    else
        op_fail(op, ETIMEDOUT);
}

/* Pauses end here; whoever still waits for its turn has waited long enough. */
static void on_timer(void *arg)
{
    struct op *op = arg;

    if (op->wait.listens && op->wait.pauses) {
        leave_queues(op);
        op->wait.pauses = false;
        op->wait.go(op);
    } else if (op->wait.awaited || op->wait.listens) {
        time_out_if_due(op);
    } else if (op->wait.awaits_invalidation) {
        wait_for_kernel(op);
    } else if (op->wait.pauses) {
        op->wait.pauses = false;
        op->wait.go(op);
    } else if (op->predates_restore) {
        fail_after_restore(op);
    } else if (buf_len(&op->call.offline_response)) {
        give_kept(op);
    } else if (op->call.rpc) {
        look_elsewhere(op);
    } else {
        send_request(op);
    }
}

/* The kernel tells of the first signal only: behind a harmless one another may come. */
static void on_grace_over(void *arg)
{
    struct op *op = arg;

    if (process_is_interrupted(op_pid(op)))
        op_fail(op, EINTR); /* what was sent may still be done */
    else
        loop_timer_set(op->fs->loop, &op->call.grace, loop_now_ns(op->fs->loop) + GRACE_NS);
}

static void on_interrupt(fuse_req_t req, void *arg)
{
    struct op *op = arg;

    (void)req;
    if (!op->call.grace.heap_slot)
        loop_timer_set(op->fs->loop, &op->call.grace, loop_now_ns(op->fs->loop) + GRACE_NS);
}

void op_call(struct op *op, const char *path, bool repeatable, op_then_fn then)
{
    op->call.path = path;
    op->call.repeatable = repeatable;
    op->reason.is_write |= !repeatable;
    op->call.resent = false;
    op->call.then = then;
    op_add_conditions(op);
    if (!repeatable)
        op->change = ++op->fs->ops->writes;
    send_request(op);
    if (op->req)
        fuse_req_interrupt_func(op->req, on_interrupt, op);
}

/* ---- turns ---- */

void op_take_turn(struct op *op, struct slice key, op_go_fn go)
{
    struct name_lock *l = op_find_lock(op, key);

    if (!l)
        op->wait.locked[op->wait.locked[0] != NULL] = name_lock_new(&op->fs->ops->names, key, op);
    if (!l || l->owner == op) {
        go(op);
        return;
    }
    op->wait.go = go;
    op->wait.awaited = l;
    TAILQ_INSERT_TAIL(&l->waiters, op, wait.turn);
    loop_timer_set(op->fs->loop, &op->call.timer, op->deadline_ns);
    if (op->req)
        fuse_req_interrupt_func(op->req, on_interrupt, op);
}

static void on_file_turn(struct op *op)
{
    struct slice key;

    if (op->file && op->fh)
        op_set_file(op, op->fh->file); /* a commit may have moved the handle meanwhile */
    key = op->file ? file_key(op->file) : ino_key(op->ino);
    if (file_is_removed(op->file) || op_with_turn(op->fs, key) == op) {
        op->wait.with_file(op);
        return;
    }
    op_drop_turns(op); /* of the key before a rename */
    op_take_turn(op, key, on_file_turn);
}

void op_take_file_turn(struct op *op, op_go_fn go)
{
    op->wait.with_file = go;
    on_file_turn(op);
}

static void listen_to_watch(struct op *op, op_go_fn go)
{
    op->wait.go = go;
    op->wait.listens = true;
    TAILQ_INSERT_TAIL(&op->fs->ops->listeners, op, wait.turn);
    loop_timer_set(op->fs->loop, &op->call.timer, op->deadline_ns);
}

bool op_awaits_rev(struct op *op, int64_t rev, op_go_fn go)
{
    if (!fs_watch_is_up(op->fs) || rev <= fs_watch_rev(op->fs))
        return false;
    listen_to_watch(op, go);
    if (op->req)
        fuse_req_interrupt_func(op->req, on_interrupt, op);
    return true;
}

void op_await_watch(struct op *op, op_go_fn go)
{
    fuse_req_interrupt_func(op->req, NULL, NULL);
    loop_timer_cancel(op->fs->loop, &op->call.grace);
    op->wait.pauses = true;
    listen_to_watch(op, go);
}

static void op_tell_news(struct fs *fs)
{
    struct op *op;

    while ((op = TAILQ_FIRST(&fs->ops->listeners))) {
        TAILQ_REMOVE(&fs->ops->listeners, op, wait.turn);
        TAILQ_INSERT_TAIL(&fs->ops->runnable, op, wait.turn);
        op->wait.listens = op->wait.pauses = false;
        op->wait.runs = true;
        loop_timer_cancel(fs->loop, &op->call.timer);
        loop_task_queue(fs->loop, &fs->ops->run);
    }
}

static void op_run_tasks(void *arg)
{
    struct fs *fs = arg;
    struct op *op;

    while ((op = TAILQ_FIRST(&fs->ops->runnable))) {
        TAILQ_REMOVE(&fs->ops->runnable, op, wait.turn);
        op->wait.runs = false;
        op->wait.go(op);
    }
}

/* ---- what the kernel has yet to hear ---- */

static void stop_waiting_for_kernel(struct op *op)
{
    leave_queues(op);
    op->wait.go(op);
}

static void wait_for_kernel(struct op *op)
{
    struct loop *loop = op->fs->loop;

    if (op->wait.invalidation_steps++ < TOLD_STEPS)
        loop_timer_set(loop, &op->call.timer, loop_now_ns(loop) + TOLD_NS_MAX / TOLD_STEPS);
    else
        stop_waiting_for_kernel(op);
}

void op_after_invalidation(struct op *op, op_go_fn go)
{
    struct fs *fs = op->fs;
    const struct teller *t = &fs->teller;

    if (!op->via_other_view || !op->req || notifier_is_done(t->notifier, t->last)) {
        go(op);
        return;
    }
    if (op->on_end)
        op->on_end(op);
    op->on_end = NULL;
    op_drop_turns(op); /* somebody may wait for them in the plain directory, with its lock */
    fuse_req_interrupt_func(op->req, NULL, NULL);
    loop_timer_cancel(fs->loop, &op->call.grace);
    op->wait.go = go;
    op->wait.notice = t->last;
    op->wait.awaits_invalidation = true;
    op->wait.invalidation_steps = 0;
    TAILQ_INSERT_TAIL(&fs->ops->untold, op, wait.turn);
    wait_for_kernel(op);
    notifier_await(t->notifier, TAILQ_FIRST(&fs->ops->untold)->wait.notice, fs->ops->told);
}

static void op_on_told(void *arg)
{
    struct fs *fs = arg;
    struct op *op;

    while ((op = TAILQ_FIRST(&fs->ops->untold)) && notifier_is_done(fs->teller.notifier, op->wait.notice))
        stop_waiting_for_kernel(op);
    if (op)
        notifier_await(fs->teller.notifier, op->wait.notice, fs->ops->told);
    NOTIFY_SUBSCRIBERS(fs, on_caught_up, fs);
}

static void succeed(struct op *op)
{
    op_fail(op, 0);
}

void op_done(struct op *op, int error)
{
    if (error)
        op_fail(op, error);
    else
        op_after_invalidation(op, succeed);
}

/* ---- all ops of a mount ---- */

void op_queues_init(struct fs *fs, struct op_queues *q)
{
    fs->ops = q;
    TAILQ_INIT(&q->all);
    TAILQ_INIT(&q->runnable);
    TAILQ_INIT(&q->listeners);
    TAILQ_INIT(&q->untold);
    q->told = loop_wake_new(fs->loop, op_on_told, fs);
    loop_task_init(&q->run, LOOP_WORK, op_run_tasks, fs);
}

void op_queues_fini(struct fs *fs)
{
    loop_wake_free(fs->ops->told);
}

static void on_restore(struct fs *fs)
{
    struct op *op;

    TAILQ_FOREACH (op, &fs->ops->all, link) {
        op->floor_rev = 0;
        op->predates_restore = true;
        buf_fini(&op->call.offline_response);
        if (!op->call.rpc)
            continue;
        grpc_cancel(op->call.rpc);
        op->call.rpc = NULL;
        loop_timer_set(fs->loop, &op->call.timer, loop_now_ns(fs->loop));
    }
}

const struct subscriber op_subscriber = {
    .on_advance = op_tell_news,
    .on_restore = on_restore,
};
