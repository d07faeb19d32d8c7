/* SPDX-License-Identifier: Apache-2.0 */
/* Getting a lock: a place in line, waiting, and more bytes for whoever has some. */
#include "fsd/locks/lock.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "fsd/cache/state.h"
#include "fsd/client/watch.h"

#define LOOK_NS (2 * NS_PER_MS)    /* until the kernel was told of what was done before */
#define AGAIN_NS (500 * NS_PER_MS) /* after a question or a watch that was lost */

struct op *lock_begin(struct lock *l, const char *what, void (*on_end)(struct op *op))
{
    struct op *op = op_new(l->all->fs, NULL, what);

    *(struct lock **)op_own(op, sizeof l) = l;
    op->on_end = on_end;
    buf_append_slice(&op->key, buf_slice(&l->line)); /* for the log */
    return op;
}

struct lock *lock_new(struct fh *fh, uint64_t owner, bool is_of_process, bool is_patient, const struct range *wanted)
{
    struct lock *l = mem_zero(sizeof *l);

    l->fence.fh = fh;
    fh->drop_locks = locks_drop_handle;
    l->owner = owner;
    l->is_of_process = is_of_process;
    l->is_patient = is_patient;
    ranges_set(&l->ranges, wanted);
    TAILQ_INIT(&l->callers);
    TAILQ_INIT(&l->unlockers);
    wait_queue_prefix(ino_key(fh->ino), is_of_process, &l->line);
    return l;
}

struct lock *lock_next_of(const struct locks *all, const struct lock *from, const struct fh *fh, uint64_t owner)
{
    struct lock *l = from ? TAILQ_NEXT(from, link) : TAILQ_FIRST(&all->list);
    struct buf line = {0};

    wait_queue_prefix(ino_key(fh->ino), true, &line);
    /* By its inode, too: the file may have got another name since. */
    while (l && !(l->is_of_process && l->owner == owner && l->state >= LOCK_HELD &&
                  (l->fence.fh->ino == fh->ino || slice_equal(buf_slice(&l->line), buf_slice(&line)))))
        l = TAILQ_NEXT(l, link);
    buf_fini(&line);
    return l;
}

void lock_stop_looking(struct lock *l)
{
    if (l->watch)
        grpc_cancel(l->watch);
    if (l->look)
        grpc_cancel(l->look);
    l->watch = l->look = NULL;
    loop_timer_cancel(l->all->fs->loop, &l->again);
}

void lock_answer(struct lock *l, int error)
{
    struct blocked_call *p;

    while ((p = TAILQ_FIRST(&l->callers)))
        fuse_reply_err(unpark(p), error);
}

void lock_later(struct lock *l, void (*go)(void *lock), int64_t after_ns)
{
    struct loop *loop = l->all->fs->loop;

    loop_timer_cancel(loop, &l->again);
    loop_timer_init(&l->again, go, l);
    loop_timer_set(loop, &l->again, loop_now_ns(loop) + after_ns);
}

/* ---- granting: what was committed before has to be seen by now ---- */

/* What one thread has got while another one waited is one owner's all the same. */
static void join_others(struct lock *l)
{
    struct lock *other = NULL, *next;

    for (next = lock_next_of(l->all, NULL, l->fence.fh, l->owner); (other = next);) {
        next = lock_next_of(l->all, other, l->fence.fh, l->owner);
        for (size_t i = 0; other != l && i < l->ranges.count; i++)
            lock_cut(other, &l->ranges.list[i]);
    }
}

/* The store does not know of offline locks yet, so the mount has to check them itself. */
static bool conflicts_with_offline_lock(const struct lock *l)
{
    return offline_find_conflict(l->all, buf_slice(&l->line), l->owner, &l->ranges.list[0], true) != NULL;
}

static void settle(void *arg);

static void on_value(struct op *op, enum status st, struct slice answer)
{
    struct lock *l = lock_of(op);
    const Etcdserverpb__RangeResponse *r = op_range_response(op, &st, answer);
    struct ino *i = l->fence.fh ? ino_find(&op->fs->table, VIEW_PLAIN, INO_FILE, ino_key(l->fence.fh->ino)) : NULL;

    if (i && r && r->n_kvs) {
        ino_hold(i);
        state_take(op->fs, i, r->kvs[0], true, r->header->revision);
        ino_release(&op->fs->table, i);
    }
    op_end(op);
}

static void on_read(struct op *op)
{
    struct lock *l = lock_of(op);

    l->is_busy = false;
    if (l->state == LOCK_GRANTED)
        lock_later(l, settle, 0);
    else
        lock_rest(l);
}

/* What is in the file, for whoever has it open since before. */
static void read_file(struct lock *l)
{
    struct range_args a = {.key = ino_key(l->fence.fh->ino)};
    struct op *op = lock_begin(l, "read after lock", on_read);

    l->is_busy = true;
    op_call_range(op, &a, on_value);
}

static void settle(void *arg)
{
    struct lock *l = arg;
    struct fs *fs = l->all->fs;

    if (l->lease != l->all->lease) {
        lock_ask(l); /* the session ended meanwhile */
        return;
    }
    if (conflicts_with_offline_lock(l)) { /* it was granted while this request was in flight */
        lock_later(l, settle, AGAIN_NS);
        return;
    }
    if (!watch_has_heard(fs, l->granted_rev) || !notifier_is_done(fs->teller.notifier, fs->teller.last)) {
        lock_later(l, settle, LOOK_NS);
        return;
    }
    if (!state_catch_up(fs, l->fence.fh)) {
        read_file(l);
        return;
    }
    if (!notifier_is_done(fs->teller.notifier, fs->teller.last)) { /* it is told of that, too */
        lock_later(l, settle, LOOK_NS);
        return;
    }
    lock_answer(l, 0);
    if (l->is_more) { /* its bytes are another one's */
        l->lease = 0;
        lock_leave(l, 0);
        return;
    }
    l->state = LOCK_HELD;
    fence_activate(fs, &l->fence);
    if (l->is_of_process)
        join_others(l);
}

static void grant(struct lock *l, int64_t rev)
{
    struct fs *fs = l->all->fs;

    lock_stop_looking(l);
    l->state = LOCK_GRANTED;
    /* What the one before has written came before the end of his lock, which was heard at this revision. */
    if (rev > fs->store->seen_rev)
        fs->store->seen_rev = rev;
    l->granted_rev = rev;
    lock_later(l, settle, 0);
}

/* ---- waiting: each for the one before him, so that an unlock wakes one, however many wait ---- */

static void on_watch(void *arg, struct slice message)
{
    Etcdserverpb__WatchResponse *r = etcdserverpb__watch_response__unpack(NULL, message.len, message.data);

    if (!r || r->n_events || r->canceled)
        lock_look(arg);
    if (r)
        etcdserverpb__watch_response__free_unpacked(r, NULL);
}

static void on_watch_end(void *arg, enum status st, struct slice message, struct slice text)
{
    struct lock *l = arg;

    (void)st;
    (void)message;
    (void)text;
    l->watch = NULL;
    lock_later(l, lock_look, AGAIN_NS);
}

/* Whom it waits for, if he is on this node and still in its way: whoever has just unlocked may come for more before it hears of that. */
static const struct lock *find_awaited(const struct lock *l)
{
    const struct lock *other;

    TAILQ_FOREACH (other, &l->all->list, link)
        if (other->is_of_process && other->state != LOCK_LEFT && slice_equal(buf_slice(&other->fence.key), buf_slice(&l->awaits)) &&
            !ranges_are_compatible(&other->ranges, &l->ranges))
            return other;
    return NULL;
}

/* Does he wait, over others, for himself? */
static bool is_deadlock(const struct lock *l)
{
    const struct lock *next = l, *awaited;

    for (unsigned i = 0; next && i < BLOCKED_CALLS_MAX; i++) {
        awaited = find_awaited(next);
        if (!awaited)
            return false;
        if (awaited->owner == l->owner)
            return true;
        TAILQ_FOREACH (next, &l->all->list, link)
            if (next->is_of_process && next->state == LOCK_WAITING && next->owner == awaited->owner)
                break;
    }
    return false;
}

/* rev: it was there then. */
static void wait_for(struct lock *l, const struct wait_queue_entry *before, int64_t rev)
{
    struct buf request = {0};

    lock_stop_looking(l);
    l->state = LOCK_WAITING;
    buf_clear(&l->awaits);
    buf_append_slice(&l->awaits, before->key);
    if (l->is_of_process && is_deadlock(l)) {
        lock_leave(l, EDEADLK);
        return;
    }
    request_watch(&request, before->key, slice_of(NULL, 0), rev + 1, false);
    l->watch = grpc_stream_open(l->all->fs->channel, PATH_WATCH, true, on_watch, on_watch_end, l);
    grpc_stream_send(l->watch, buf_slice(&request));
    buf_fini(&request);
}

/* By what was read of the line, with its own place in it. */
static void take_turn(struct lock *l, const Etcdserverpb__RangeResponse *r)
{
    struct wait_queue line;
    const struct wait_queue_entry *own, *before;

    wait_queue_read(&line, r, buf_slice(&l->line));
    own = wait_queue_find(&line, buf_slice(&l->fence.key));
    before = own ? wait_queue_blocker(&line, own) : NULL;
    l->alone_rev = line.count == 1 ? line.rev : 0;
    if (!own)
        lock_ask(l); /* the session ended while it waited */
    else if (before)
        wait_for(l, before, line.rev);
    else
        grant(l, line.rev);
    wait_queue_fini(&line);
}

static void on_looked(void *arg, enum status st, struct slice message, struct slice text)
{
    struct lock *l = arg;
    Etcdserverpb__RangeResponse *r = st == ST_OK ? etcdserverpb__range_response__unpack(NULL, message.len, message.data) : NULL;

    (void)text;
    l->look = NULL;
    if (r && r->header)
        take_turn(l, r);
    else
        lock_later(l, lock_look, AGAIN_NS);
    if (r)
        etcdserverpb__range_response__free_unpacked(r, NULL);
}

void lock_look(void *arg)
{
    struct lock *l = arg;
    struct fs *fs = l->all->fs;
    struct buf request = {0}, end = {0};
    struct range_args a = {.key = buf_slice(&l->line)};

    if (!l->lease) { /* it has no place, and asks for more */
        lock_ask(l);
        return;
    }
    if (l->look)
        return;
    ns_prefix_end(a.key, &end);
    a.end = buf_slice(&end);
    request_range(&request, &a);
    l->look = store_call(fs, PATH_RANGE, buf_slice(&request), on_looked, l);
    buf_fini(&request);
    buf_fini(&end);
}

/* ---- asking for it: how each question begins and ends ---- */

static void give_up(struct op *op, int error)
{
    struct lock *l = lock_of(op);

    if (l->state == LOCK_ASKING)
        lock_leave(l, error);
    op_end(op);
}

/* It was left meanwhile, or the mount ends: a key may be there all the same. */
static void on_asked(struct op *op)
{
    struct lock *l = lock_of(op), *base = l->base;

    l->is_busy = false;
    l->base = NULL;
    if (base) {
        base->is_busy = false;
        lock_rest(base);
    }
    if (l->state == LOCK_ASKING)
        lock_leave(l, ETIMEDOUT);
    else
        lock_rest(l);
}

static void add_line(struct op *op, const struct lock *l, enum txn_branch b)
{
    struct range_args all = {.key = buf_slice(&l->line), .end = buf_slice(&op->end)};

    txn_range(&op->request, b, &all);
}

static void take_place(struct op *op);

static void explain_denial(struct locks *all)
{
    if (!all->has_explained_denial)
        log_warning("mount", "the store denied a shared lock; etcd and raftd 0.2.0 require write permission on the lock keys, "
                             "see LOCKS in raftfs(8)");
    all->has_explained_denial = true;
}

/* The answer is no place; true: it was dealt with. */
static bool was_refused(struct op *op, enum status st, bool has_answer)
{
    struct lock *l = lock_of(op);

    if (st == ST_LEASE_NOT_FOUND) {
        if (l->lease == l->all->lease || l->base)
            session_lose(l->all);
        l->lease = 0; /* no key was made */
        session_find(op, take_place, give_up);
    } else if (st == ST_PERMISSION_DENIED || st == ST_NO_SPACE || st == ST_LIMIT) {
        l->lease = 0; /* no key was made, and an attempt to delete it might be denied for ever */
        if (st == ST_PERMISSION_DENIED && l->ranges.list[0].kind == RANGE_SHARED)
            explain_denial(l->all);
        give_up(op, st == ST_LIMIT ? ENOLCK : status_errno(st));
    } else if (!has_answer) {
        if (l->base) { /* nobody knows what its key says */
            l->base->mod_rev = 0;
            l->base->is_stale = true;
        }
        give_up(op, lease_error(st));
    } else if (l->state == LOCK_LEFT) {
        op_end(op);
    } else {
        return false;
    }
    return true;
}

/* ---- more, for an owner who has some ---- */

static void on_more(struct op *op, enum status st, struct slice answer);

/* line: as it was read while nobody else worked on the key; NULL: not read, but perhaps nobody was there. */
static void ask_more(struct op *op, const struct wait_queue *line)
{
    struct lock *l = lock_of(op), *base = l->base;
    struct slice key = buf_slice(&base->fence.key), prefix = buf_slice(&base->line);
    struct ranges now = {0};
    struct buf value = {0}, behind = {0};
    int64_t rev = line ? line->rev : base->alone_rev;

    ranges_copy(&now, &base->ranges);
    ranges_set(&now, &l->ranges.list[0]);
    if (now.count > RANGES_MAX) {
        ranges_fini(&now);
        give_up(op, ENOLCK);
        return;
    }
    base->alone_rev = !line || line->count == 1 ? rev : 0;
    wait_queue_entry_value(&now, true, &value);
    buf_append_slice(&behind, key);
    buf_append_byte(&behind, 0);
    ns_prefix_end(prefix, &op->end);
    buf_clear(&op->request);
    txn_if_mod(&op->request, key, base->mod_rev);
    txn_if_all_older(&op->request, prefix, key, rev + 1);
    txn_if_all_older(&op->request, buf_slice(&behind), buf_slice(&op->end), rev + 1);
    for (size_t i = 0; line && i < line->count; i++)
        if (line->list[i].blocks_waiter)
            txn_if_there(&op->request, line->list[i].key);
    txn_put(&op->request, TXN_THEN, key, buf_slice(&value), base->lease);
    add_line(op, base, TXN_ELSE);
    ranges_fini(&now);
    buf_fini(&value);
    buf_fini(&behind);
    op_call(op, PATH_TXN, false, on_more);
}

static void take_more(struct lock *l, int64_t rev)
{
    struct lock *base = l->base;

    base->mod_rev = rev;
    base->alone_rev = base->alone_rev ? rev : 0;
    if (l->state == LOCK_LEFT || base->state == LOCK_LEFT) {
        base->is_stale = true;
        if (l->state != LOCK_LEFT) { /* another thread has unlocked all that there was: it needs a lock of its own */
            l->state = LOCK_WAITING;
            lock_later(l, lock_look, 0);
        }
        return;
    }
    ranges_set(&base->ranges, &l->ranges.list[0]);
    base->fence.fh = l->fence.fh;
    l->is_more = true;
    l->lease = base->lease;
    grant(l, rev);
}

static void on_more(struct op *op, enum status st, struct slice answer)
{
    struct lock *l = lock_of(op);
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, answer);
    const struct wait_queue_entry *own, *holder;
    struct wait_queue line;

    if (r && r->succeeded) {
        take_more(l, r->header->revision);
        op_end(op);
        return;
    }
    if (was_refused(op, st, r && txn_answer(r, 0)))
        return;
    wait_queue_read(&line, txn_answer(r, 0), buf_slice(&l->base->line));
    line.rev = r->header->revision;
    own = wait_queue_find(&line, buf_slice(&l->base->fence.key));
    holder = own ? wait_queue_find_holder(&line, own->key, &l->ranges.list[0]) : NULL;
    if (!own) {
        give_up(op, ENOLCK); /* the session ended */
    } else if (!holder) {
        ask_more(op, &line);
    } else if (!l->is_patient) {
        give_up(op, EAGAIN);
    } else {
        wait_for(l, holder, line.rev);
        op_end(op);
    }
    wait_queue_fini(&line);
}

/* ---- a place in line ---- */

static void on_place(struct op *op, enum status st, struct slice answer)
{
    struct lock *l = lock_of(op);
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, answer);
    struct wait_queue line;
    bool is_free;

    if (r && !r->succeeded)
        l->lease = 0; /* no key was made */
    if (was_refused(op, st, r && txn_answer(r, r->succeeded ? 1 : 0)))
        return;
    if (r->succeeded) {
        l->fence.create_rev = l->mod_rev = r->header->revision;
        ((Etcdserverpb__RangeResponse *)(uintptr_t)txn_answer(r, 1))->header = r->header;
        take_turn(l, txn_answer(r, 1));
        op_end(op);
        return;
    }
    wait_queue_read(&line, txn_answer(r, 0), buf_slice(&l->line));
    is_free = !wait_queue_find_conflict(&line, buf_slice(&l->fence.key), &l->ranges.list[0]);
    wait_queue_fini(&line);
    l->alone_rev = r->header->revision;
    if (is_free)
        take_place(op);
    else
        give_up(op, EWOULDBLOCK);
}

static void ask_place(struct op *op)
{
    struct lock *l = lock_of(op);
    struct slice prefix = buf_slice(&l->line);
    struct buf value = {0};

    l->lease = l->all->lease;
    wait_queue_entry_key(prefix, (uint64_t)l->lease, l->owner, ++l->all->last, &l->fence.key);
    wait_queue_entry_value(&l->ranges, false, &value);
    ns_prefix_end(prefix, &op->end);
    buf_clear(&op->request);
    if (!l->is_patient) /* nobody was in its way then, and nobody has come since */
        txn_if_all_older(&op->request, prefix, buf_slice(&op->end), l->alone_rev + 1);
    txn_put(&op->request, TXN_THEN, buf_slice(&l->fence.key), buf_slice(&value), l->lease);
    add_line(op, l, TXN_THEN);
    add_line(op, l, TXN_ELSE);
    buf_fini(&value);
    op_call(op, PATH_TXN, false, on_place);
}

static void begin_more(struct op *op)
{
    ask_more(op, NULL);
}

static void wait_for_offline_lock(struct op *op)
{
    struct lock *l = lock_of(op);

    if (!l->is_patient) {
        give_up(op, EWOULDBLOCK);
        return;
    }
    l->state = LOCK_WAITING;
    lock_later(l, lock_look, AGAIN_NS);
    op_end(op);
}

static void take_place(struct op *op)
{
    struct lock *l = lock_of(op), *base = l->base;

    if (l->state == LOCK_LEFT) {
        op_end(op);
        return;
    }
    if (!base && l->is_of_process)
        while ((base = lock_next_of(l->all, base, l->fence.fh, l->owner)) && base->is_offline)
            continue; /* it has no key to extend */
    if (conflicts_with_offline_lock(l)) {
        wait_for_offline_lock(op);
    } else if (!base) {
        ask_place(op);
    } else if (base->state == LOCK_LOST) {
        give_up(op, ENOLCK); /* until it has let go of all that it had */
    } else if (base->is_busy) {
        if (!op_pause(op, take_place))
            give_up(op, ETIMEDOUT);
    } else {
        l->base = base;
        base->is_busy = true;
        /* Who gets less than he had lets others read what he has written. */
        if (ranges_find_conflict(&base->ranges, &l->ranges.list[0]))
            lock_write_out(op, begin_more);
        else
            ask_more(op, NULL);
    }
}

void lock_ask(struct lock *l)
{
    lock_stop_looking(l);
    l->state = LOCK_ASKING;
    l->is_more = false;
    l->lease = 0;
    if (offline_take_request(l))
        return;
    l->is_busy = true;
    session_find(lock_begin(l, "lock", on_asked), take_place, give_up);
}
