/* SPDX-License-Identifier: Apache-2.0 */
/* The files of a lease: what is left of it, renewing it, and holding it for as long as a file is open. */
#include "fsd/views/leases.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/codec.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/text_file.h"
#include "fsd/tree/closing.h"
#include "fsd/tree/setattr.h"

/* Of a lease that is held. Any node may shorten its time at any moment, and nobody tells us: so this is a third of the shortest one, 2 s. */
#define RENEW_NS (2 * NS_PER_S / 3)
/* A hold file that is closed sooner may have been opened by accident: see ends_lease. */
#define BRIEF_OPEN_NS NS_PER_S
/* Tools that walk a tree, such as lsattr, grep and tar, open files with these flags. A shell's redirection uses none of them. */
#define TOOL_OPEN_FLAGS (O_NONBLOCK | O_NOFOLLOW | O_NOATIME)
#define TTL_SECONDS_MAX 9000000000 /* etcd's limit */

enum what { TTL, REMAINING, ID, KEEP_ALIVE, HOLD };

static const struct {
    const char *name;
    bool is_written;
    const char *text; /* that it has at any time */
} files[] = {[TTL] = {"ttl", true, NULL},
             [REMAINING] = {"remaining", false, NULL},
             [ID] = {"id", false, NULL},
             [KEEP_ALIVE] = {"keepalive", true, NULL},
             /* rsync(1) reads no file without a size, and would not be known to look only */
             [HOLD] = {"hold", true, "held by those who have this open and do not read it\n"}};
#define FILES (sizeof files / sizeof *files)

struct lease_file {
    struct fs *fs;
    enum what what;
    int64_t id;
    struct buf text; /* what it says */
    bool is_holder;  /* of HOLD, until it is read: who looks does not hold */
    bool is_heir;    /* the last other holder left meanwhile: it ends with this one, whatever it turned out to be */
    uid_t uid;       /* of the process that opened it */
    bool is_written; /* of TTL: this handle has received a number or a comment */
    /* of a lease that is held */
    LIST_ENTRY(lease_file) link; /* in fs->lease_holds, if it is HOLD */
    int64_t opened_ns;
    bool is_tool;       /* opened with TOOL_OPEN_FLAGS */
    bool is_deliberate; /* the opener created the lease on this mount, or has attached a key since it opened the file */
    bool has_name;      /* without a name key, the lease may be a lock session */
    const struct ino *ino;
    int64_t named_at; /* revision; 0: its name is its id */
    struct loop_timer renew;
    struct grpc_request *call; /* one at a time; or NULL */
};

const char *lease_file_name(unsigned n)
{
    return n < FILES ? files[n].name : NULL;
}

static enum what what_of(struct slice name)
{
    unsigned i = 0;

    while (i < FILES && !slice_equal(name, slice_of_text(files[i].name)))
        i++;
    return (enum what)i;
}

uint64_t lease_file_size(const char *name)
{
    const char *text = files[what_of(slice_of_text(name))].text;

    return text ? strlen(text) : 0;
}

bool lease_is_file(struct slice name)
{
    return what_of(name) < FILES;
}

bool lease_is_hold(struct slice name)
{
    return what_of(name) == HOLD;
}

bool lease_may_change(const struct ino *i)
{
    struct slice name, file;

    return lease_place_of(i, &name, &file) != LEASES_FILE || files[what_of(file)].is_written;
}

static const struct fh_ops lease_fh_ops;

/* ---- without a caller who waits ---- */

static void ignore(void *arg, enum status st, struct slice message, struct slice text)
{
    (void)arg;
    (void)st;
    (void)message;
    (void)text;
}

void lease_revoke_alone(struct fs *fs, int64_t id)
{
    Etcdserverpb__LeaseRevokeRequest r = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    struct buf request = {0};

    r.id = id;
    store_pack(&r.base, &request);
    store_call(fs, PATH_LEASE_REVOKE, buf_slice(&request), ignore, fs);
    buf_fini(&request);
}

/* ---- holding ---- */

static void on_renewal(void *arg);

/* Somebody ended it, or it was not renewed in time. One that has its name by now is not theirs who hold this one. */
static void note_end(struct lease_file *f)
{
    struct fh *fh;
    struct slice name, file;

    if (!f->is_holder)
        return;
    lease_place_of(f->ino, &name, &file);
    log_warning("lease", "ended while it was held, and its files are gone name=%.*s", (int)name.len, (const char *)name.data);
    TAILQ_FOREACH (fh, &f->ino->readers, link)
        if (fh->lease->id == f->id)
            fh->lease->is_holder = fh->lease->is_heir = false;
}

static void on_successor(void *arg, enum status st, struct slice message, struct slice text)
{
    struct lease_file *f = arg;
    Etcdserverpb__RangeResponse *r = st == ST_OK ? etcdserverpb__range_response__unpack(NULL, message.len, message.data) : NULL;

    (void)text;
    f->call = NULL;
    if (r && (!r->n_kvs || r->kvs[0]->create_revision != f->named_at)) {
        note_end(f);
    } else if (r && r->kvs[0]->lease != f->id) {
        f->id = r->kvs[0]->lease;
        on_renewal(f);
    }
    if (r)
        etcdserverpb__range_response__free_unpacked(r, NULL);
}

/* Another node may have changed its time in an etcd (see replace): the name went over to another lease. One that was made anew is not ours. */
static void find_successor(struct lease_file *f)
{
    struct buf request = {0}, key = {0};
    struct range_args a = {0};
    struct slice name, file;

    lease_place_of(f->ino, &name, &file);
    lease_name_key(name, &key);
    a.key = buf_slice(&key);
    request_range(&request, &a);
    f->call = store_call(f->fs, PATH_RANGE, buf_slice(&request), on_successor, f);
    buf_fini(&key);
    buf_fini(&request);
}

static void on_held(void *arg, enum status st, struct slice message, struct slice text)
{
    struct lease_file *f = arg;
    Etcdserverpb__LeaseKeepAliveResponse *r =
        st == ST_OK ? etcdserverpb__lease_keep_alive_response__unpack(NULL, message.len, message.data) : NULL;

    (void)text;
    f->call = NULL;
    if (r && !r->ttl && f->named_at)
        find_successor(f);
    else if (r && !r->ttl)
        note_end(f);
    if (r)
        etcdserverpb__lease_keep_alive_response__free_unpacked(r, NULL);
}

static void on_renewal(void *arg)
{
    struct lease_file *f = arg;
    Etcdserverpb__LeaseKeepAliveRequest r = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    struct buf request = {0};

    if (!f->is_holder)
        return;
    loop_timer_set(f->fs->loop, &f->renew, loop_now_ns(f->fs->loop) + RENEW_NS);
    if (f->call)
        return;
    r.id = f->id;
    store_pack(&r.base, &request);
    f->call = store_call(f->fs, PATH_LEASE_KEEP_ALIVE, buf_slice(&request), on_held, f);
    buf_fini(&request);
}

/* With the last one that holds it the lease ends, and so does what was registered with it: the others see to that, if there are any. */
static bool leave_to_others(struct fs *fs, const struct lease_step *s)
{
    struct lease_file *f;
    bool is_held = false;

    LIST_FOREACH (f, fs->lease_holds, link)
        if (f->is_holder && (f->id == s->id || (s->named_at && f->named_at == s->named_at)))
            is_held = f->is_heir = true;
    return is_held;
}

static void end_unless_session(struct op *op);

/* Until the store can be asked, what was registered stands there for nobody. */
static void on_held_revoked(struct op *op, enum status st, struct slice answer)
{
    int error = lease_error(st);

    (void)answer;
    if (st != ST_CANCELED && (error == ETIMEDOUT || error == EHOSTUNREACH || error == EAGAIN))
        op_try_again(op, end_unless_session);
    else
        op_end(op);
}

static void revoke_held(struct op *op)
{
    Etcdserverpb__LeaseRevokeRequest r = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;

    if (leave_to_others(op->fs, lease_step_of(op))) { /* yet, or again */
        op_end(op);
        return;
    }
    r.id = lease_step_of(op)->id;
    op_call_message(op, PATH_LEASE_REVOKE, &r.base, on_held_revoked);
}

static void on_held_keys(struct op *op, enum status st, struct slice answer)
{
    const Etcdserverpb__LeaseTimeToLiveResponse *r = op_decode(op, st, answer, &etcdserverpb__lease_time_to_live_response__descriptor);
    bool is_session = false;

    for (size_t i = 0; r && i < r->n_keys && !is_session; i++)
        is_session = lease_is_lock_key(slice_of(r->keys[i].data, r->keys[i].len));
    if (r && !is_session)
        revoke_held(op);
    else
        on_held_revoked(op, st, answer);
}

/* A lock session is held by its own mount, so closing its hold file never ends it. */
static void end_unless_session(struct op *op)
{
    Etcdserverpb__LeaseTimeToLiveRequest r = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;

    r.id = lease_step_of(op)->id;
    r.keys = true;
    if (lease_step_of(op)->has_name)
        revoke_held(op);
    else
        op_call_message(op, PATH_LEASE_LEFT, &r.base, on_held_keys);
}

static void end_held(const struct lease_file *f, const struct ino *i)
{
    struct op *op = op_new(f->fs, NULL, "end of a lease");
    struct lease_step *s = lease_begin(op);

    closing_begin(op);
    buf_append_slice(&op->key, ino_key(i));
    s->id = f->id;
    s->named_at = f->named_at;
    s->has_name = f->has_name;
    end_unless_session(op);
}

/* The mount cannot see holders on other nodes, so a brief open ends a lease only if the opener evidently meant to hold it. */
static bool ends_lease(const struct lease_file *f)
{
    return f->is_heir || (f->is_holder && (f->is_deliberate || loop_now_ns(f->fs->loop) - f->opened_ns >= BRIEF_OPEN_NS));
}

void lease_note_attach(struct fs *fs, int64_t id, uid_t uid)
{
    struct lease_file *f;

    LIST_FOREACH (f, fs->lease_holds, link)
        if (f->id == id && f->uid == uid && !f->is_tool)
            f->is_deliberate = true;
}

/* For these two commands the kernel opens the file again, without the flags of the caller's own descriptor. */
void lease_ioctl(fuse_req_t req, fuse_ino_t id, unsigned cmd, void *arg, struct fuse_file_info *fi, unsigned flags, const void *in,
                 size_t in_size, size_t out_size)
{
    const struct ino *i = ino_by_id(&fs_of(req)->table, id);
    struct fh *fh;

    (void)arg;
    (void)flags;
    (void)in;
    (void)in_size;
    (void)out_size;
    if (i && (cmd == FS_IOC_GETFLAGS || cmd == FS_IOC_FSGETXATTR))
        TAILQ_FOREACH (fh, &i->readers, link)
            if (fh->ops == &lease_fh_ops && (uintptr_t)fh == fi->fh)
                fh->lease->is_holder = false;
    fuse_reply_err(req, ENOTTY);
}

static void lease_close(struct fh *fh)
{
    struct lease_file *f = fh->lease;

    if (f->what == HOLD)
        LIST_REMOVE(f, link);
    if (ends_lease(f))
        end_held(f, fh->ino);
    loop_timer_cancel(f->fs->loop, &f->renew);
    if (f->call)
        grpc_cancel(f->call);
    buf_fini(&f->text);
    free(f);
}

/* ---- opening and reading ---- */

struct lease_opening {
    struct lease_step step;
    int flags;
};

static void say(struct lease_file *f, const struct lease_step *s)
{
    switch (f->what) {
    case TTL:
        buf_printf(&f->text, "%" PRId64 "\n", s->ttl_s);
        break;
    case REMAINING:
        buf_printf(&f->text, "%" PRId64 "\n", s->left_s);
        break;
    case ID:
        buf_printf(&f->text, "%016" PRIx64 "\n", (uint64_t)f->id);
        break;
    default:
        buf_append_text(&f->text, files[f->what].text ? files[f->what].text : "");
    }
}

static void begin_holding(struct lease_file *f, const struct lease_opening *o)
{
    const struct lease_step *s = &o->step;

    LIST_INSERT_HEAD(f->fs->lease_holds, f, link);
    f->opened_ns = loop_now_ns(f->fs->loop);
    f->has_name = s->has_name;
    f->is_tool = o->flags & TOOL_OPEN_FLAGS;
    f->is_deliberate = !f->is_tool && s->owner.is_this_mount && s->owner.uid == f->uid;
    f->is_holder = !f->fs->options.read_only;
    if (f->is_holder) /* not at once, if there is time: the opener may only read the file */
        loop_timer_set(f->fs->loop, &f->renew, f->opened_ns + (s->left_s ? RENEW_NS : 0));
}

static void reply_open(struct op *op)
{
    const struct lease_step *s = lease_step_of(op);
    struct fuse_file_info fi = {.direct_io = true};
    struct fh *fh = virtual_handle_new(op, &lease_fh_ops);
    struct slice name, file;

    lease_place_of(op->ino, &name, &file);
    fh->lease = mem_zero(sizeof *fh->lease);
    *fh->lease = (struct lease_file){.fs = op->fs, .what = what_of(file), .id = s->id, .ino = op->ino, .named_at = s->named_at};
    fh->lease->uid = fuse_req_ctx(op->req)->uid;
    say(fh->lease, s);
    loop_timer_init(&fh->lease->renew, on_renewal, fh->lease);
    if (fh->lease->what == HOLD)
        begin_holding(fh->lease, op->own);
    fi.fh = (uintptr_t)fh;
    if (fuse_reply_open(op->req, &fi) < 0)
        fh_close(op->fs, fh);
    op_end(op);
}

void lease_open(struct op *op, const struct fuse_file_info *fi)
{
    bool writes = (fi->flags & O_ACCMODE) != O_RDONLY;
    struct slice name, file;

    lease_begin(op);
    ((struct lease_opening *)op_own(op, sizeof(struct lease_opening)))->flags = fi->flags;
    lease_place_of(op->ino, &name, &file);
    if (writes && !lease_may_change(op->ino))
        op_fail(op, EACCES);
    else if (writes || lease_is_hold(file))
        lease_find_owned(op, name, fuse_req_ctx(op->req)->uid, reply_open);
    else
        lease_find(op, name, reply_open);
}

static void lease_read(fuse_req_t req, const struct fuse_file_info *fi, size_t size, off_t off)
{
    struct lease_file *f = fh_of(fi)->lease;
    size_t len = buf_len(&f->text), at = (uint64_t)off < len ? (size_t)off : len;

    f->is_holder = false;
    fuse_reply_buf(req, at < len ? (const char *)f->text.data + f->text.start + at : NULL, len - at < size ? len - at : size);
}

/* ---- writing ---- */

struct lease_writing {
    struct lease_step step;
    struct lease_file *file;
    size_t len;
    int64_t ttl_s, old_id;
};

static void reply_written(struct op *op)
{
    fuse_reply_write(op->req, ((const struct lease_writing *)op->own)->len);
    op_end(op);
}

static void on_renewed(struct op *op, enum status st, struct slice answer)
{
    const Etcdserverpb__LeaseKeepAliveResponse *r = op_decode(op, st, answer, &etcdserverpb__lease_keep_alive_response__descriptor);

    if (!r || !r->ttl)
        op_fail(op, st == ST_OK ? ENOLCK : lease_error(st)); /* its time was over */
    else if (op->ino)
        op_reply_attributes(op);
    else
        reply_written(op);
}

static void renew(struct op *op, int64_t id)
{
    Etcdserverpb__LeaseKeepAliveRequest r = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;

    r.id = id;
    op_call_message(op, PATH_LEASE_KEEP_ALIVE, &r.base, on_renewed);
}

/*
 * In an etcd the time of a lease cannot be changed. Another one takes its place: the keys go over to it in one transaction, its name among them,
 * and the old one ends. So there it works for as many keys as a transaction holds.
 */
static void on_old_gone(struct op *op, enum status st, struct slice answer)
{
    (void)st; /* else it ends by itself */
    (void)answer;
    reply_written(op);
}

/* Who holds it holds the new one. */
static void pass_on(const struct op *op, struct slice name)
{
    const struct lease_writing *w = op->own;
    const struct ino *i = lease_file_inode(op->fs, name, files[HOLD].name);
    struct fh *fh;

    if (i)
        TAILQ_FOREACH (fh, &i->readers, link)
            if (fh->lease->is_holder && fh->lease->id == w->old_id) {
                fh->lease->id = w->step.id;
                on_renewal(fh->lease);
            }
}

static void on_keys_over(struct op *op, enum status st, struct slice answer)
{
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, answer);
    struct lease_writing *w = op->own;
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    struct slice name, file;

    revoke.id = w->old_id;
    if (!r) {
        lease_revoke_alone(op->fs, w->step.id);
        op_fail(op, st == ST_TOO_MANY_OPS ? EFBIG : st == ST_KEY_NOT_FOUND ? EAGAIN : lease_error(st));
        return;
    }
    lease_place_of(op->parent, &name, &file);
    pass_on(op, name);
    w->file->id = w->step.id;
    op_call_message(op, PATH_LEASE_REVOKE, &revoke.base, on_old_gone);
}

static void on_new_lease(struct op *op, enum status st, struct slice answer)
{
    const Etcdserverpb__LeaseGrantResponse *r = op_decode(op, st, answer, &etcdserverpb__lease_grant_response__descriptor);
    struct lease_writing *w = op->own;
    struct reader keys = reader_of(buf_slice(&w->step.keys));

    if (!r) {
        op_fail(op, st == ST_OK ? EIO : lease_error(st));
        return;
    }
    w->old_id = w->step.id;
    w->step.id = r->id;
    buf_clear(&op->request);
    while (reader_left(&keys)) {
        uint32_t len = read_le32(&keys);
        txn_attach(&op->request, read_slice(&keys, len), r->id);
    }
    op_call(op, PATH_TXN, true, on_keys_over);
}

static void replace(struct op *op)
{
    struct lease_writing *w = op->own;
    Etcdserverpb__LeaseGrantRequest r = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;

    r.ttl = w->ttl_s;
    op_call_message(op, PATH_LEASE_GRANT, &r.base, on_new_lease);
}

static void on_changed(struct op *op, enum status st, struct slice answer)
{
    const Etcdserverpb__LeaseGrantResponse *r = op_decode(op, st, answer, &etcdserverpb__lease_grant_response__descriptor);
    struct lease_writing *w = op->own;
    struct slice name, file;

    lease_place_of(op->parent, &name, &file);
    if (r && r->changed) {
        reply_written(op);
    } else if (r) { /* an etcd, and the lease had just ended: this is another one */
        lease_revoke_alone(op->fs, r->id);
        op_fail(op, ENOENT);
    } else if (st != ST_LEASE_EXISTS) {
        op_fail(op, lease_error(st));
    } else if (lease_name_is_id(name)) {
        op_fail(op, EPERM); /* another lease would have another id */
    } else {
        w->step.wants_keys = true;
        lease_find(op, name, replace);
    }
}

static void send_time(struct op *op)
{
    const struct lease_writing *w = op->own;
    Etcdserverpb__LeaseGrantRequest r = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;

    r.id = w->step.id;
    r.ttl = w->ttl_s;
    r.change = true;
    op_call_message(op, PATH_LEASE_GRANT, &r.base, on_changed);
}

static void change_time(struct op *op)
{
    lease_if_locked(op, send_time);
}

/* Returns 0 if the data is not a number of seconds. */
static int64_t parse_seconds(struct slice data)
{
    struct error error = {0};
    int64_t seconds = 0;

    if (text_parse_number(files[TTL].name, data, TTL_SECONDS_MAX, &seconds, &error) != ST_OK)
        log_warning("lease", "%s", error.text);
    return seconds;
}

/*
 * bash writes each line separately, and unbuffered programs write the newline after the number. A blank first write is an error all the same,
 * because it is what "echo $UNSET" writes.
 */
static bool is_padding(const struct lease_file *f, struct slice data)
{
    enum text_content content = text_classify(data);

    return content == TEXT_COMMENTS || (content == TEXT_BLANK && f->is_written);
}

static void lease_write(fuse_req_t req, const struct fuse_file_info *fi, struct slice data, off_t off)
{
    const struct fh *fh = fh_of(fi);
    struct op *op = op_new(fs_of(req), req, "write");
    struct lease_writing *w;
    struct slice name, file;

    (void)off;
    if (!op)
        return;
    lease_begin(op);
    w = op_own(op, sizeof *w);
    w->file = fh->lease;
    w->len = data.len;
    lease_place_of(fh->ino, &name, &file);
    if (fh->lease->what != TTL) {
        renew(op, fh->lease->id);
        return;
    }
    if (is_padding(fh->lease, data)) {
        fh->lease->is_written = true;
        reply_written(op);
        return;
    }
    w->ttl_s = parse_seconds(data);
    if (!w->ttl_s) {
        op_fail(op, EINVAL);
    } else {
        fh->lease->is_written = true;
        op_set_parent(op, fh->ino); /* it says whose time it is */
        /* The name may belong to another lease than when the file was opened. */
        lease_find_owned(op, name, fh->lease->uid, change_time);
    }
}

static const struct fh_ops lease_fh_ops = {.read = lease_read, .write = lease_write, .poll = tree_poll, .close = lease_close};

/* ---- touch(1) ---- */

static void renew_found(struct op *op)
{
    renew(op, lease_step_of(op)->id);
}

void lease_touch(struct op *op, const struct stat *attr, int to_set, struct fh *fh)
{
    struct slice name, file;

    (void)attr, (void)to_set, (void)fh;
    lease_begin(op);
    if (lease_place_of(op->ino, &name, &file) == LEASES_FILE && what_of(file) == KEEP_ALIVE)
        lease_find_owned(op, name, fuse_req_ctx(op->req)->uid, renew_found);
    else
        op_fail(op, EPERM);
}
