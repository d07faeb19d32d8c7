/* SPDX-License-Identifier: Apache-2.0 */
/* The view .status: one file for each value that scripts and monitoring need. Opening a file requests its value from the store. */
#include "fsd/views/virtual_dir.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/escape.h"
#include "fsd/client/blocked_calls.h"
#include "fsd/client/identity.h"
#include "fsd/client/permitted.h"
#include "fsd/client/watch.h"
#include "fsd/inotify/replay.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/tree/resolve.h"
#include "fsd/views/status_health.h"
#include "proto/wire.h"

#define PATH_MEMBERS "/etcdserverpb.Cluster/MemberList"
#define POLL_TIMEOUT_NS (2 * NS_PER_S) /* for age and pending, which scripts poll */

/* ---- what the store is asked, in this order ---- */

enum { STATUS, MEMBERS, CLUSTER, USER, QUESTIONS };
enum { ASK_STATUS = 1 << STATUS, ASK_MEMBERS = 1 << MEMBERS, ASK_CLUSTER = 1 << CLUSTER, ASK_USER = 1 << USER };
static const char *const paths[QUESTIONS] = {PATH_STATUS, PATH_MEMBERS, PATH_RANGE, PATH_USER_GET};

struct told { /* op->own */
    const struct status_file *file;
    unsigned question; /* that is next */
    Etcdserverpb__StatusResponse *status;
    Etcdserverpb__MemberListResponse *members;
    enum status cluster; /* what a linearizable read says, */
    int64_t rev;         /* and of which revision */
    enum status user;    /* the result of looking up the mount's user, after a denied read */
    int64_t begin_ns;
};

/* ---- the files ---- */

static void say_number(uint64_t n, struct buf *out)
{
    buf_printf(out, "%" PRIu64 "\n", n);
}

static void say_text(const char *text, struct buf *out)
{
    escape_name(slice_of_text(text), out);
    buf_append_byte(out, '\n');
}

/* A member has no name until it was started. */
static void say_member(const Etcdserverpb__Member *m, struct buf *out)
{
    if (*m->name)
        say_text(m->name, out);
    else
        buf_printf(out, "%" PRIx64 "\n", m->id);
}

/* Nothing: there is none. */
static void say_leader(struct fs *fs, const struct told *t, struct buf *out)
{
    (void)fs;
    for (size_t n = 0; n < t->members->n_members; n++)
        if (t->members->members[n]->id == t->status->leader)
            say_member(t->members->members[n], out);
}

static void say_members(struct fs *fs, const struct told *t, struct buf *out)
{
    (void)fs;
    for (size_t n = 0; n < t->members->n_members; n++)
        say_member(t->members->members[n], out);
}

static void say_term(struct fs *fs, const struct told *t, struct buf *out)
{
    (void)fs;
    say_number(t->status->raftterm, out);
}

static void say_revision(struct fs *fs, const struct told *t, struct buf *out)
{
    (void)fs;
    say_number(t->status->header ? (uint64_t)t->status->header->revision : 0, out);
}

static void say_applied(struct fs *fs, const struct told *t, struct buf *out)
{
    (void)fs;
    say_number(t->status->raftappliedindex, out);
}

static void say_version(struct fs *fs, const struct told *t, struct buf *out)
{
    (void)fs;
    say_text(t->status->version, out);
}

static void say_health(struct fs *fs, const struct told *t, struct buf *out)
{
    struct buf failures = {0};

    grpc_channel_list_failures(fs->channel, &failures);
    health_append(&(struct health_facts){.is_connected = grpc_channel_is_connected(fs->channel),
                                         .connect_failures = buf_text(&failures),
                                         .is_responding = grpc_channel_heard_ns(fs->channel) >= t->begin_ns,
                                         .login = identity_result(fs, NULL),
                                         .is_login_refused = identity_is_refused(fs),
                                         .is_login_pending = identity_unknown_ns(fs) > 0,
                                         .request = t->cluster,
                                         .is_user_found = t->user == ST_OK,
                                         .is_user_unknown = t->user == ST_USER_NOT_FOUND,
                                         .has_no_permission = t->cluster == ST_PERMISSION_DENIED && permitted_has_none(fs),
                                         .status = t->status},
                  out);
    buf_fini(&failures);
}

/* In seconds, of what plain reads show. A member that says what the cluster has is not behind, nor is what the kernel caches once the watch has told that. */
static void say_age(struct fs *fs, const struct told *t, struct buf *out)
{
    bool is_live = t->cluster == ST_OK || t->cluster == ST_PERMISSION_DENIED;
    int64_t age_ns = is_live ? 0 : clock_wall_ns() - fs->store->fresh_ns;

    say_number(age_ns > 0 ? (uint64_t)(age_ns / NS_PER_S) : 0, out);
}

static void say_counters(struct fs *fs, const struct told *t, struct buf *out)
{
    const struct grpc_channel_counters *store = grpc_channel_counters(fs->channel);

    (void)t;
    buf_printf(out, "blocked_calls %u\n", fs->blocked->count);
    buf_printf(out, "store_received_bytes %" PRIu64 "\n", store->received_bytes);
    buf_printf(out, "store_requests %" PRIu64 "\n", store->requests);
    buf_printf(out, "store_sent_bytes %" PRIu64 "\n", store->sent_bytes);
}

/* Lists the kinds of pending work. The calling op is not counted. Without a quorum, only the local work is reported. */
static void say_pending(struct fs *fs, const struct told *t, struct buf *out)
{
    const struct {
        const char *name;
        bool is_pending;
    } rows[] = {
        {"quorum", t->cluster != ST_OK && t->cluster != ST_PERMISSION_DENIED},
        {"requests", fs->ops->count > 1},
        {"watch", !watch_has_heard(fs, t->rev)},
        {"invalidations",
         !notifier_is_done(fs->teller.notifier, fs->teller.last_repeated) || !notifier_is_done(fs->teller.notifier, fs->teller.last)},
        {"delayed-invalidations", !TAILQ_EMPTY(&fs->teller.waiting)},
        {"inotify", replay_is_busy(fs)},
        {"offline-cache", offline_cache_is_busy(fs)},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        if (rows[i].is_pending)
            buf_printf(out, "%s\n", rows[i].name);
}

static void say_endpoint(struct fs *fs, const struct told *t, struct buf *out)
{
    (void)t;
    say_text(fs->endpoint, out);
}

static void say_user(struct fs *fs, const struct told *t, struct buf *out)
{
    (void)t;
    if (*identity_name(fs))
        say_text(identity_name(fs), out);
}

static const struct status_file {
    const char *name;
    unsigned asks;       /* ASK_* */
    bool tells_failures; /* also that there was no answer */
    void (*say)(struct fs *fs, const struct told *t, struct buf *out);
} files[] = {
    {"age", ASK_CLUSTER, true, say_age},
    {"applied", ASK_STATUS, false, say_applied},
    {"counters", 0, false, say_counters},
    {"endpoint", 0, false, say_endpoint},
    {"health", ASK_STATUS | ASK_CLUSTER | ASK_USER, true, say_health},
    {"leader", ASK_STATUS | ASK_MEMBERS, false, say_leader},
    {"members", ASK_MEMBERS, false, say_members},
    {"pending", ASK_CLUSTER, true, say_pending},
    {"revision", ASK_STATUS, false, say_revision},
    {"term", ASK_STATUS, false, say_term},
    {"user", 0, false, say_user},
    {"version", ASK_STATUS, false, say_version},
};

static const struct status_file *file_named(struct slice name)
{
    for (size_t n = 0; n < sizeof files / sizeof *files; n++)
        if (slice_equal(name, slice_of_text(files[n].name)))
            return &files[n];
    return NULL;
}

/* ---- asking ---- */

static void reply(struct op *op)
{
    const struct told *t = op->own;
    struct buf text = {0};

    t->file->say(op->fs, t, &text);
    virtual_file_open(op, buf_slice(&text));
    buf_fini(&text);
}

static void reply_age(struct op *op)
{
    struct told *t = op->own;

    if (t->cluster == ST_OK && !watch_has_heard(op->fs, t->rev)) {
        if (op_pause(op, reply_age))
            return;
        t->cluster = ST_TIMEOUT;
    }
    reply(op);
}

static int64_t revision_of(struct op *op, enum status st, struct slice answer)
{
    const Etcdserverpb__RangeResponse *r = op_range_response(op, &st, answer);

    return r && r->header ? r->header->revision : 0;
}

static void ask_next(struct op *op);

static void on_answer(struct op *op, enum status st, struct slice answer)
{
    struct told *t = op->own;
    unsigned question = t->question++;
    bool is_there = st == ST_OK;

    if (question == STATUS) {
        t->status = is_there ? etcdserverpb__status_response__unpack(NULL, answer.len, answer.data) : NULL;
        is_there = t->status;
        if (!is_there)
            t->cluster = st == ST_OK ? ST_BAD_MESSAGE : st;
        if (st == ST_PERMISSION_DENIED && t->file->tells_failures) /* some versions of etcd give their status only to root */
            is_there = true;
    } else if (question == MEMBERS) {
        t->members = is_there ? etcdserverpb__member_list_response__unpack(NULL, answer.len, answer.data) : NULL;
        is_there = t->members;
    } else if (question == CLUSTER) {
        t->cluster = st;
        t->rev = revision_of(op, st, answer);
        if (t->file->asks & ASK_USER) /* the user is looked up only to explain a denial */
            is_there = st == ST_PERMISSION_DENIED && identity_has_name(op->fs);
    } else {
        t->user = st;
    }
    if (is_there)
        ask_next(op);
    else if (t->file->tells_failures)
        reply(op);
    else
        op_fail_status(op, st == ST_OK ? ST_BAD_MESSAGE : st);
}

static void ask_next(struct op *op)
{
    struct told *t = op->own;
    struct range_args a = {.count_only = true};

    while (t->question < QUESTIONS && !(t->file->asks & 1u << t->question))
        t->question++;
    if (t->question == QUESTIONS) {
        if (t->file->say == say_age)
            reply_age(op);
        else
            reply(op);
        return;
    }
    buf_clear(&op->request);
    if (t->question == CLUSTER) {
        fs_root_range(op->fs, &a.key, &op->end); /* that key alone */
        request_range(&op->request, &a);
    } else if (t->question == USER) {
        wire_text(&op->request, 1, identity_name(op->fs));
    }
    op_call(op, paths[t->question], true, on_answer);
}

static void free_told(struct op *op)
{
    struct told *t = op->own;

    if (t->status)
        etcdserverpb__status_response__free_unpacked(t->status, NULL);
    if (t->members)
        etcdserverpb__member_list_response__free_unpacked(t->members, NULL);
}

/* ---- what the kernel asks ---- */

static void status_look_up(struct op *op, const char *name)
{
    if (!file_named(slice_of_text(name))) {
        op_fail(op, ENOENT);
        return;
    }
    op_set_ino(op, ino_get(&op->fs->table, VIEW_STATUS, INO_FILE, slice_of_text(name)));
    op_reply_entry(op, op->ino, false);
}

static void status_list(struct op *op, struct virtual_dir *d)
{
    for (size_t n = 0; n < sizeof files / sizeof *files; n++)
        virtual_dir_add(d, S_IFREG, slice_of_text(files[n].name));
    virtual_dir_reply(op, d);
}

static void status_open(struct op *op, const struct fuse_file_info *fi)
{
    struct told *t;

    if (opening_changes(fi->flags)) {
        op_fail(op, EROFS);
        return;
    }
    t = op_own(op, sizeof *t);
    t->file = file_named(ino_key(op->ino));
    t->cluster = t->user = ST_UNREACHABLE;
    t->begin_ns = loop_now_ns(op->fs->loop);
    if (t->file->asks == ASK_CLUSTER && op->deadline_ns > loop_now_ns(op->fs->loop) + POLL_TIMEOUT_NS)
        op->deadline_ns = loop_now_ns(op->fs->loop) + POLL_TIMEOUT_NS;
    op->on_end = free_told;
    if (t->file->tells_failures && (!grpc_channel_is_connected(op->fs->channel) || offline_cache_is_serving(op->fs)))
        reply(op);
    else
        ask_next(op);
}

static void status_opendir(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi)
{
    virtual_dir_open(req, dir, fi, status_list);
}

const struct view_ops status_view_ops = {READ_ONLY_VIEW_OPS,
                                         .lookup = status_look_up,
                                         .getattr = tree_getattr,
                                         .readlink = virtual_readlink,
                                         .open = status_open,
                                         .opendir = status_opendir,
                                         .adjust_attr = virtual_read_only_attr};
