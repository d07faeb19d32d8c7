/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes attributes by compare-and-swap on the attribute key. The transaction is retried if another client changed the key first, and
 * the call returns after the commit. Buffered writes are committed before a time is set, so that close(2) does not overwrite it.
 */
#include "fsd/tree/setattr.h"

#include <errno.h>
#include <linux/capability.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "fsd/access/caller.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/cache/torn.h"
#include "fsd/client/conflict.h"
#include "fsd/client/process.h"
#include "fsd/offline/offline_reads.h"
#include "fsd/tree/commit_txn.h"
#include "fsd/tree/staging.h"
#include "fsd/tree/tree.h"

#define ATTEMPTS_MAX 100u /* each failed attempt means that another client's change succeeded */
#define GROUPS_MAX 256
#define JUST_CREATED_NS (100 * NS_PER_MS)
#define MODES (ATTRIBUTE_MODE | ATTRIBUTE_UID | ATTRIBUTE_GID)
#define TIMES (ATTRIBUTE_MTIME | ATTRIBUTE_ATIME)

struct setattr_state { /* op->own */
    struct attributes_change change;
    struct buf name, value; /* storage for the slices in change */
    void (*done)(struct op *op, int error);
    bool is_retry;   /* the kernel repeats a call by path that got ESTALE for another inode */
    bool is_by_name; /* the change is for whichever file has the name, because the kernel will not look it up again */
    /* the state that the change is based on, cached or just read */
    struct attributes_file file;
    struct attributes old;
    struct buf witness; /* a key that proves that a directory without a marker exists */
    struct buf message; /* the new attributes, encoded */
    bool reads_key;     /* the first response of the write has the file's revision */
};

static struct setattr_state *state_of(const struct op *op)
{
    return op->own;
}

static void release_state(struct op *op)
{
    struct setattr_state *s = state_of(op);

    buf_fini(&s->name);
    buf_fini(&s->value);
    buf_fini(&s->witness);
    buf_fini(&s->message);
    attributes_fini(&s->old);
}

static void finish(struct op *op, int error)
{
    state_of(op)->done(op, error);
}

/* ---- validation ---- */

/* The kernel's own check uses the owner that it has cached, even after an invalidation. It is reliable only for the actual owner. */
static bool may_change(const struct op *op, uid_t owner, const struct attributes_change *c)
{
    const struct fuse_ctx *caller = fuse_req_ctx(op->req);
    gid_t groups[GROUPS_MAX + 1] = {caller->gid};
    struct attributes_caller credentials = {.uid = caller->uid, .groups = groups, .group_count = 1};
    int more = c->set & ATTRIBUTE_GID && caller->uid ? fuse_req_getgroups(op->req, GROUPS_MAX, groups + 1) : 0;

    if (op->fs->options.kernel_checks && caller->uid == owner)
        return true;
    if (more > 0)
        credentials.group_count += (size_t)(more < GROUPS_MAX ? more : GROUPS_MAX);
    if (attributes_may_change(&credentials, owner, c))
        return true;
    if (!op->fs->options.kernel_checks)
        return false;
    return process_has_capability(caller->pid, c->set & (ATTRIBUTE_UID | ATTRIBUTE_GID) ? CAP_CHOWN : CAP_FOWNER, owner);
}

static mode_t unsupported_bits(const struct ino *i)
{
    return i->kind == INO_DIR ? S_ISUID : S_ISUID | S_ISGID;
}

/* Returns whether the stored or default mode equals `mode`, ignoring the mount options. */
static bool has_mode(const struct ino *i, mode_t mode)
{
    bool was_set = i->attributes.set & ATTRIBUTE_MODE && attr_belong(i);
    mode_t usual = i->kind == INO_DIR ? DIR_MODE_DEFAULT : FILE_MODE_DEFAULT;

    return ((was_set ? i->attributes.mode : usual) & 07777) == (mode & 07777);
}

/* Returns the handle that the caller has opened last on the inode, or NULL. The kernel names none for fchmod(2) or futimens(3). */
static const struct fh *handle_of_caller(const struct op *op)
{
    const struct fh *fh, *last = NULL;

    TAILQ_FOREACH (fh, &op->ino->readers, link)
        last = fh->pid == op_pid(op) ? fh : last;
    TAILQ_FOREACH (fh, &op->ino->writers, ino_link)
        last = fh->pid == op_pid(op) ? fh : last;
    return last;
}

/* A handle whose opener has exited may have been passed to any process. That is assumed only if the kernel's retry would be late. */
static bool may_be_of_process(const struct fh *fh, int32_t process, bool is_late)
{
    int32_t opener = process_of_thread(fh->pid);

    return opener ? opener == process : is_late;
}

static bool may_have_descriptor(const struct op *op)
{
    bool is_late = !open_retries_is_recent(&op->fs->ops->retries, op_pid(op), op->begun_ns);
    int32_t process = process_of_thread(op_pid(op));
    const struct fh *fh;

    TAILQ_FOREACH (fh, &op->ino->readers, link)
        if (may_be_of_process(fh, process, is_late))
            return true;
    TAILQ_FOREACH (fh, &op->ino->writers, ino_link)
        if (may_be_of_process(fh, process, is_late))
            return true;
    return false;
}

/* The first attempt may have ended at its setattr, or at a getattr before that. A stat(2) and an fchmod(2) look the same as its retry. */
static bool is_retry(const struct op *op)
{
    if (!open_retries_has_found(&op->fs->ops->retries, ino_key(op->ino), op_pid(op), op->ino->id, op->begun_ns))
        return false;
    return !may_have_descriptor(op);
}

int setattr_prepare(struct op *op, const struct attributes_change *c)
{
    const struct fs_options *o = &op->fs->options;
    struct setattr_state *s = op_own(op, sizeof *s);
    unsigned *set = &s->change.set;
    struct stat now;

    op->on_end = release_state;
    if (!view_is_writable(op->ino->view))
        return EROFS;
    kernel_queue_enter(op, op->ino);
    s->is_retry = is_retry(op);
    if (s->is_retry)
        open_retries_remove(&op->fs->ops->retries, op_pid(op)); /* the thread's next call is a new one */
    op_detect_lease_path(op);
    op->via_other_view |= handle_of_caller(op) && handle_of_caller(op)->is_aside;
    s->change = *c;
    state_fill_attr(op->fs, op->ino, &now);
    if (!op->ino->heir && (op->ino->attributes_known || !op->ino->linked)) {
        if (has_mode(op->ino, c->mode) && (now.st_mode & 07777) == (c->mode & 07777))
            *set &= ~(unsigned)ATTRIBUTE_MODE;
        if (now.st_uid == c->uid)
            *set &= ~(unsigned)ATTRIBUTE_UID;
        if (now.st_gid == c->gid)
            *set &= ~(unsigned)ATTRIBUTE_GID;
    }
    if (*set & ATTRIBUTE_MODE && attr_is_link(op->ino))
        return ENOTSUP;
    /* Reject what the store or this mount cannot represent, instead of ignoring it. */
    if (*set & ATTRIBUTE_MODE && c->mode & (unsupported_bits(op->ino) | o->never))
        return EPERM;
    if (*set & ATTRIBUTE_UID && o->one_uid && c->uid != o->uid)
        return EPERM;
    if (*set & ATTRIBUTE_GID && o->one_gid && c->gid != o->gid)
        return EPERM;
    if (*set && !may_change(op, now.st_uid, &s->change))
        return EPERM;
    buf_append_slice(&s->name, c->name);
    buf_append_slice(&s->value, c->value);
    s->change.name = buf_slice(&s->name);
    s->change.value = buf_slice(&s->value);
    return 0;
}

/* ---- the transaction ---- */

static void read_state(struct op *op);
static void on_written(struct op *op, enum status st, struct slice response);
static void take_state(struct op *op, const Etcdserverpb__TxnResponse *r);

/* Adds the ranges that take_state() needs. */
static void add_state_reads(struct op *op, enum txn_branch branch)
{
    struct range_args a = {.key = ino_key(op->ino), .keys_only = true};
    bool is_dir = op->ino->kind == INO_DIR;
    CLEANUP(buf_fini) struct buf name = {0};

    if (is_dir) {
        ns_prefix_end(a.key, &op->key2);
        a.end = buf_slice(&op->key2);
        a.limit = 1;
    }
    txn_range(&op->request, branch, &a);
    attributes_key(is_dir, a.key, &name);
    txn_range(&op->request, branch, &(struct range_args){.key = buf_slice(&name)});
    if (is_dir) {
        attributes_stamp_key(a.key, &name);
        txn_range(&op->request, branch, &(struct range_args){.key = buf_slice(&name)});
    }
}

/* Returns whether the written attributes can have another mode or owner than the cached content, so that its revision has to be read. */
static bool may_overtake_content(const struct op *op)
{
    const struct ino *named = op->ino->heir ? op->ino->heir : op->ino;
    bool has_read_state = op->attempts;

    return state_of(op)->change.set & MODES || has_read_state || torn_is(op->fs, named);
}

static void write_attributes(struct op *op)
{
    struct setattr_state *s = state_of(op);
    struct slice key = ino_key(op->ino);
    bool dir = op->ino->kind == INO_DIR;
    CLEANUP(buf_fini) struct buf name = {0};
    struct range_args after = {.keys_only = true};
    int error = attributes_change(&s->old, &s->change, &s->file, &op->fs->arena, &s->message);

    if (error) {
        finish(op, error);
        return;
    }
    attributes_key(dir, key, &name);
    after.key = buf_slice(&name);
    buf_clear(&op->request);
    txn_if_create(&op->request, key, slice_of(NULL, 0), s->file.create_rev);
    if (!dir && (s->change.set & ATTRIBUTE_MTIME || attributes_are_of_link(&s->old, &s->file)))
        txn_if_mod(&op->request, key, s->file.mod_rev);
    if (buf_len(&s->witness))
        txn_if_there(&op->request, buf_slice(&s->witness));
    txn_if_mod(&op->request, after.key, s->old.rev);
    s->reads_key = !dir && may_overtake_content(op);
    if (s->reads_key)
        txn_range(&op->request, TXN_THEN, &(struct range_args){.key = key, .keys_only = true});
    if (dir && !s->file.create_rev)
        txn_put(&op->request, TXN_THEN, key, slice_of(NULL, 0), 0); /* attributes belong to the marker */
    txn_put(&op->request, TXN_THEN, after.key, buf_slice(&s->message), 0);
    if (s->reads_key && s->change.set & MODES)
        offline_reads_request_modes(op, key);
    txn_range(&op->request, TXN_THEN, &after);
    add_state_reads(op, TXN_ELSE);
    op_call(op, PATH_TXN, false, on_written);
}

/* Records the marker's create revision, to which the attributes are bound. Listings do not provide it. */
static void note_marker(struct fs *fs, struct slice prefix, int64_t create_rev)
{
    for (const struct view *view = view_next(NULL); view; view = view_next(view)) {
        struct ino *dir = ino_find(&fs->table, view, INO_DIR, prefix);
        if (!dir)
            continue;
        dir->create_rev = create_rev;
        dir->marked = dir->marked || dir->known;
    }
}

static void note_written(struct op *op, const Mvccpb__KeyValue *kv)
{
    const struct setattr_state *s = state_of(op);
    struct ino *i = op->ino;

    if (i->kind == INO_DIR)
        note_marker(op->fs, ino_key(i), s->file.create_rev ? s->file.create_rev : op->rev);
    attr_written(op->fs, i->kind, ino_key(i), buf_slice(&s->message), kv, op->rev, i);
}

/* A request with an unknown outcome can be retried, because a delayed duplicate fails its revision compare. */
static void on_written(struct op *op, enum status st, struct slice response)
{
    const struct attributes_change *c = &state_of(op)->change;
    Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, response);
    bool is_idempotent = !c->flags && !c->remove;

    if (!r && st == ST_TIMEOUT_CONNECTION && is_idempotent) {
        read_state(op);
        return;
    }
    if (!r) {
        finish(op, status_errno(st));
        return;
    }
    op_is_behind(op, VIEW_LINEARIZABLE, r->header);
    if (!r->succeeded) {
        if (!conflict_pauses(op, read_state))
            take_state(op, r);
        return;
    }
    note_written(op, r->n_responses ? txn_kv(r, r->n_responses - 1) : NULL);
    if (state_of(op)->reads_key && txn_kv(r, 0))
        torn_await_content(op->fs, ino_key(op->ino), txn_kv(r, 0)->mod_revision);
    finish(op, 0);
}

/* ---- reading the current state ---- */

/* first is the directory's first key, or NULL. Returns false if the directory no longer exists. */
static bool take_directory(struct op *op, const Mvccpb__KeyValue *first)
{
    struct setattr_state *s = state_of(op);
    bool marked = first && slice_equal(slice_of(first->key.data, first->key.len), ino_key(op->ino));

    s->file = (struct attributes_file){.create_rev = marked ? first->create_revision : 0};
    buf_clear(&s->witness);
    if (first && !marked)
        buf_append(&s->witness, first->key.data, first->key.len);
    return first || fs_is_top(op->fs, op->ino);
}

static bool take_file(struct op *op, const Mvccpb__KeyValue *kv)
{
    struct setattr_state *s = state_of(op);

    /* The watch may lag. The lookup of the kernel's only retry must not find this inode again. */
    if (!kv) {
        state_absent(op->fs, op->ino->view, ino_key(op->ino), slice_of(NULL, 0), op->rev);
        return false;
    }
    if (!s->is_by_name && ino_is_other_file(op->ino, file_identity_of(kv, &s->old))) {
        state_identify(op->fs, ino_key(op->ino), file_identity_of(kv, &s->old), op->rev);
        return false;
    }
    s->file = (struct attributes_file){kv->create_revision, kv->mod_revision};
    return true;
}

static void set_in_memory(struct op *op, struct file *pending);

/* A caller that has the file open may mean its descriptor, and not the file that has the name now. */
static bool may_go_by_name(struct op *op)
{
    return op->ino->kind == INO_FILE && !state_of(op)->is_by_name && !handle_of_caller(op);
}

/* The inode's file or directory no longer has its name. */
static void set_on_lost(struct op *op)
{
    struct setattr_state *s = state_of(op);
    struct open_retries *retries = &op->fs->ops->retries;
    struct ino *i = op->ino;
    int64_t now = loop_now_ns(op->fs->loop);

    if (i->kind == INO_FILE && ino_is_open(i) && !(s->change.set & ~(unsigned)TIMES)) {
        set_in_memory(op, NULL); /* as touch(1) does to a replaced file on a disk */
    } else if (may_go_by_name(op) && s->is_retry) {
        s->is_by_name = true;
        read_state(op);
    } else {
        /* The file may live on under another name. For a path, the kernel looks the name up again, once. */
        open_retries_add_call(retries, RETRIED_SETATTR, ino_key(i), op_pid(op), i->id, now);
        op->has_added_retry = true;
        finish(op, ESTALE);
    }
}

/* An extended attribute needs write access, and so do the times for any user but the owner. The kernel has checked only its own inode. */
static bool lacks_write_access(struct op *op)
{
    const struct setattr_state *s = state_of(op);
    const struct attributes *stored = attributes_belong(&s->old, &s->file) ? &s->old : NULL;

    if (!s->is_by_name || !op->req || s->change.set & MODES)
        return false;
    if (!(s->change.set & ATTRIBUTE_EXTENDED) && fuse_req_ctx(op->req)->uid == attr_uid(op->fs, stored))
        return false;
    return !caller_may_write_successor(op, stored);
}

static void take_state(struct op *op, const Etcdserverpb__TxnResponse *r)
{
    struct setattr_state *s = state_of(op);
    const Mvccpb__KeyValue *kv;
    bool exists;

    attr_take_stamps(op->fs, r);
    kv = txn_kv(r, 1);
    attributes_read_retained(&s->old, kv, kv ? attr_commit_ns(op->fs, kv) : 0, &op->fs->arena);
    exists = op->ino->kind == INO_DIR ? take_directory(op, txn_kv(r, 0)) : take_file(op, txn_kv(r, 0));
    if (!exists || attributes_are_of_link(&s->old, &s->file) != attr_is_link(op->ino))
        set_on_lost(op);
    else if (op->req && !may_change(op, attr_uid(op->fs, attributes_belong(&s->old, &s->file) ? &s->old : NULL), &s->change))
        finish(op, EPERM);
    else if (lacks_write_access(op))
        finish(op, EACCES);
    else if (op->attempts++ > ATTEMPTS_MAX || conflict_is_hopeless(op))
        finish(op, EAGAIN);
    else
        write_attributes(op);
}

static void on_state_read(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, response);

    if (!r) {
        finish(op, status_errno(st));
        return;
    }
    op_is_behind(op, VIEW_LINEARIZABLE, r->header);
    take_state(op, r);
}

static void read_state(struct op *op)
{
    buf_clear(&op->request);
    add_state_reads(op, TXN_THEN);
    op_call(op, PATH_TXN, true, on_state_read);
}

/* ---- uncommitted and unlinked files ---- */

static void set_in_memory(struct op *op, struct file *pending)
{
    struct setattr_state *s = state_of(op);
    struct ino *i = op->ino;
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    int error;

    if (!pending)
        s->file = (struct attributes_file){i->create_rev, i->mod_rev};
    error = attributes_change(&i->attributes, &s->change, &s->file, &op->fs->arena, &s->message);
    if (error) {
        finish(op, error);
        return;
    }
    kv.mod_revision = i->attributes.rev;
    kv.value = (ProtobufCBinaryData){.data = s->message.data + s->message.start, .len = buf_len(&s->message)};
    attributes_read_retained(&i->attributes, &kv, clock_wall_ns(), &op->fs->arena);
    if (i->file)
        i->file->held_change.set &= ~s->change.set;
    if (file_is_removed(i->file) && s->change.set & MODES)
        open_file_note_modes(op->fs, i);
    if (pending) {
        buf_clear(&pending->attributes);
        buf_append_slice(&pending->attributes, buf_slice(&s->message));
    }
    finish(op, 0);
}

/* ---- entry points ---- */

/* Tries the cached state first, to save a read. */
static void begin(struct op *op)
{
    struct setattr_state *s = state_of(op);
    const struct ino *i = op->ino->heir ? op->ino->heir : op->ino;

    op->attempts = 0;
    if (!i->create_rev || !i->attributes_rev || attr_has_later_modes(op->ino)) {
        read_state(op);
        return;
    }
    s->file = (struct attributes_file){i->create_rev, i->kind == INO_DIR ? 0 : i->mod_rev};
    attributes_copy(&s->old, &i->attributes);
    write_attributes(op);
}

/* Returns whether the failed commit has lost only the writes of other programs, whose handles report that. */
static bool has_lost_others_writes(struct op *op)
{
    const struct fh *own = handle_of_caller(op);

    if (op->file->state != FILE_LOST)
        return false;
    return !own || (op->file->identity.create_rev && !own->failed);
}

static void finish_commit(struct op *op, int error)
{
    if (error == ESTALE && has_lost_others_writes(op))
        set_on_lost(op);
    else
        finish(op, error);
}

static void on_committed(struct op *op, int error)
{
    if (error)
        finish_commit(op, error);
    else
        begin(op);
}

static bool is_now(const struct timespec *t)
{
    return t->tv_nsec == UTIME_NOW;
}

static bool is_touch(const struct attributes_change *c)
{
    return !(c->set & ~(unsigned)TIMES) && is_now(&c->mtime) && is_now(&c->atime);
}

/* Returns whether this is a touch(1) whose time a pending or very recent commit sets anyway. */
static bool is_redundant_touch(const struct op *op, const struct file *f)
{
    const struct attributes_change *c = &state_of(op)->change;
    const struct fh *fh;

    if (!f || f->held_change.set || !is_touch(c))
        return false;
    TAILQ_FOREACH (fh, &f->handles, link)
        if (fh->made && loop_now_ns(op->fs->loop) - fh->opened_ns < JUST_CREATED_NS)
            return true;
    return file_is_pending(f) || buf_len(&f->held);
}

/* Returns whether the change would show the stored content to more users, although a truncation or write is about to replace it. */
static bool exposes_old_content(struct op *op, const struct file *f)
{
    const struct attributes_change *c = &state_of(op)->change;
    struct stat now;

    state_fill_attr(op->fs, op->ino, &now);
    if (!file_differs(f))
        return false;
    if (c->set & (ATTRIBUTE_UID | ATTRIBUTE_GID))
        return true;
    return c->set & ATTRIBUTE_MODE && c->mode & ~now.st_mode & (S_IRGRP | S_IROTH);
}

static void set_on_staged(struct op *op, struct file *f)
{
    if (staging_add(op, f, &state_of(op)->change)) {
        finish(op, 0);
        return;
    }
    op_set_file(op, f);
    publish(op, finish_commit);
}

static bool must_commit_first(struct op *op, const struct file *f)
{
    if (state_of(op)->change.set & TIMES) /* a later commit would replace the mtime */
        return true;
    return file_needs_commit(f) || exposes_old_content(op, f);
}

static void set_on_file(struct op *op)
{
    const struct setattr_state *s = state_of(op);
    struct ino *i = op->ino;
    struct file *f = open_file_of(op->fs, i);
    bool has_name = i->linked || i->heir, pending = file_is_pending(f), is_redundant = is_redundant_touch(op, f);
    bool is_removed_here = file_is_removed(i->file);
    struct fh *fh;
    bool joins_first_commit = pending && !f->asked && !(s->change.set & TIMES);

    if (f && s->change.set & MODES)
        TAILQ_FOREACH (fh, &f->handles, link)
            fh->blind = false; /* what it writes from now on is meant for a file with this mode and owner (late_open.h) */
    if (!has_name && !(is_removed_here && ino_is_open(i))) {
        set_on_lost(op);
        return;
    }
    if (has_name && staging_accepts(op->fs, f, &s->change)) {
        set_on_staged(op, f);
        return;
    }
    if (!has_name || joins_first_commit) {
        set_in_memory(op, has_name ? f : NULL);
        return;
    }
    if (is_redundant && (!pending || buf_len(&f->held))) {
        finish(op, 0);
        return;
    }
    op_set_file(op, f);
    if (is_redundant)
        publish(op, finish_commit); /* touch(1) must learn whether the file was created */
    else if (f && must_commit_first(op, f))
        publish(op, on_committed);
    else
        op_take_file_turn(op, begin);
}

static bool is_same_time(const struct timespec *a, const struct timespec *b)
{
    return a->tv_sec == b->tv_sec && a->tv_nsec == b->tv_nsec;
}

static bool repeats_extended_attribute(struct op *op, const struct attributes_change *c)
{
    struct slice value;

    if (c->remove || c->flags & XATTR_CREATE)
        return false;
    if (!attributes_extended(blob_slice(op->ino->attributes.bytes), c->name, &op->fs->arena, &value))
        return false;
    return slice_equal(value, c->value);
}

/* Returns whether the change only repeats stored times or a stored extended attribute. */
static bool changes_nothing(struct op *op)
{
    const struct attributes_change *c = &state_of(op)->change;
    const struct attributes *a = &op->ino->attributes;
    const struct file *f = open_file_of(op->fs, op->ino);

    if (!op->ino->attributes_known || !attr_belong(op->ino))
        return false;
    if (op_with_turn(op->fs, ino_key(op->ino)))
        return false;
    if (f && (file_differs(f) || file_needs_commit(f)))
        return false;
    if (c->set == ATTRIBUTE_EXTENDED)
        return repeats_extended_attribute(op, c);
    if (c->set & ~(a->set & TIMES) || (c->set & ATTRIBUTE_ATIME && !is_same_time(&c->atime, &a->atime)))
        return false;
    return !(c->set & ATTRIBUTE_MTIME) || (a->mtime_rev >= op->ino->mod_rev && is_same_time(&c->mtime, &a->mtime));
}

void setattr_commit(struct op *op, void (*done)(struct op *op, int error))
{
    state_of(op)->done = done;
    if (op->ino->kind == INO_DIR)
        op_set_directory(op, op->ino);
    if (!state_of(op)->change.set || changes_nothing(op))
        done(op, 0);
    else if (op->ino->kind == INO_FILE)
        set_on_file(op);
    else if (!ino_key(op->ino).len)
        done(op, EPERM); /* the empty prefix has no key for attributes */
    else
        op_take_file_turn(op, begin);
}
