/* SPDX-License-Identifier: Apache-2.0 */
/* The view .status: one file for each value that scripts and monitoring need. Opening a file requests its value from the store. */
#include "fsd/views/virtual_dir.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/log.h"
#include "fsd/cache/state.h"
#include "fsd/cache/torn.h"
#include "fsd/client/blocked_calls.h"
#include "fsd/client/catch_up.h"
#include "fsd/client/identity.h"
#include "fsd/client/permitted.h"
#include "fsd/client/watch.h"
#include "fsd/inode/ino_check.h"
#include "fsd/inotify/replay.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/tree/resolve.h"
#include "fsd/views/status_health.h"
#include "fsd/views/status_metrics.h"
#include "fsd/views/status_warnings.h"
#include "fskeys/call.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

#define POLL_TIMEOUT_NS (2 * NS_PER_S) /* for age, metrics.prom and pending, which scripts poll */
#define BEHIND_NS (10 * NS_PER_S)      /* two polls of the revision */
#define LAST_ERROR_POLL_NS (20 * NS_PER_MS)
#define CHECKED_INODES_MAX 4096u

/* ---- requests to the store, in the order in which they are sent ---- */

enum { STATUS, MEMBERS, CLUSTER, USER, REPORT, REQUEST_COUNT };
enum {
    NEED_STATUS = 1 << STATUS,
    NEED_MEMBERS = 1 << MEMBERS,
    NEED_CLUSTER = 1 << CLUSTER,
    NEED_USER = 1 << USER,
    NEED_REPORT = 1 << REPORT
};
static const char *const paths[REQUEST_COUNT] = {PATH_STATUS, PATH_MEMBERS, PATH_RANGE, PATH_USER_GET, PATH_REPORT};

struct status_query { /* op->own */
    struct fs *fs;
    const struct status_file *file;
    unsigned request; /* the next one to send */
    Etcdserverpb__StatusResponse *status;
    Etcdserverpb__MemberListResponse *members;
    Raftfs__ClusterReport *report;
    enum status cluster; /* the result of a linearizable read, or of the request for the report */
    int64_t rev;         /* the revision of that read */
    enum status user;    /* the result of looking up the mount's user, after a denied read */
    int64_t begin_ns;
    uid_t uid; /* of the caller */
};

/* ---- the files ---- */

static void print_number(uint64_t n, struct buf *out)
{
    buf_printf(out, "%" PRIu64 "\n", n);
}

static void print_text(const char *text, struct buf *out)
{
    escape_name(slice_of_text(text), out);
    buf_append_byte(out, '\n');
}

/* A member has no name until it was started. */
static void print_member(const Etcdserverpb__Member *m, struct buf *out)
{
    if (*m->name)
        print_text(m->name, out);
    else
        buf_printf(out, "%" PRIx64 "\n", m->id);
}

/* Prints nothing if there is no leader. */
static void print_leader(const struct status_query *t, struct buf *out)
{
    for (size_t n = 0; n < t->members->n_members; n++)
        if (t->members->members[n]->id == t->status->leader)
            print_member(t->members->members[n], out);
}

static void print_members(const struct status_query *t, struct buf *out)
{
    for (size_t n = 0; n < t->members->n_members; n++)
        print_member(t->members->members[n], out);
}

static void print_term(const struct status_query *t, struct buf *out)
{
    print_number(t->status->raftterm, out);
}

static void print_revision(const struct status_query *t, struct buf *out)
{
    print_number(t->status->header ? (uint64_t)t->status->header->revision : 0, out);
}

static void print_applied(const struct status_query *t, struct buf *out)
{
    print_number(t->status->raftappliedindex, out);
}

static void print_version(const struct status_query *t, struct buf *out)
{
    print_text(t->status->version, out);
}

static bool is_behind(const struct status_query *t)
{
    int64_t blocked_ns = t->fs->teller.blocked_ns;

    if (t->cluster == ST_OK && blocked_ns && loop_now_ns(t->fs->loop) - blocked_ns > BEHIND_NS)
        return true;
    return t->cluster == ST_OK && clock_wall_ns() - t->fs->store->fresh_ns > BEHIND_NS && !watch_has_heard(t->fs, t->rev);
}

static void print_health(const struct status_query *t, struct buf *out)
{
    CLEANUP(buf_fini) struct buf failures = {0};

    grpc_channel_list_failures(t->fs->channel, &failures);
    health_append(&(struct health_facts){.is_connected = grpc_channel_is_connected(t->fs->channel),
                                         .connect_failures = buf_text(&failures),
                                         .has_tls_failure = dial_failure_is_tls(grpc_channel_main_failure(t->fs->channel)),
                                         .is_responding = grpc_channel_heard_ns(t->fs->channel) >= t->begin_ns,
                                         .login = identity_result(t->fs, NULL),
                                         .is_login_refused = identity_is_refused(t->fs),
                                         .is_login_pending = identity_unknown_ns(t->fs) > 0,
                                         .request = t->cluster,
                                         .is_user_found = t->user == ST_OK,
                                         .is_user_unknown = t->user == ST_USER_NOT_FOUND,
                                         .has_no_permission = t->cluster == ST_PERMISSION_DENIED && permitted_has_none(t->fs),
                                         .is_behind = is_behind(t),
                                         .status = t->status},
                  out);
}

static void print_warnings(const struct status_query *t, struct buf *out)
{
    int64_t expiry_s = grpc_channel_certificate_expiry_s(t->fs->channel);
    bool awaits_login = grpc_channel_is_connected(t->fs->channel) && identity_unknown_ns(t->fs) > 0 && !identity_is_refused(t->fs);

    if (t->report)
        warnings_append(t->report, out);
    else
        warnings_append_failure(awaits_login ? ST_NO_LEADER : t->cluster, out);
    if (!t->report || !report_is_usual_expiry(t->report, expiry_s))
        warnings_append_certificate(expiry_s, clock_wall_ns() / NS_PER_S, out);
    warnings_append_offline_cache(offline_cache_write_error(t->fs), out);
}

static bool has_quorum(const struct status_query *t)
{
    return t->cluster == ST_OK || t->cluster == ST_PERMISSION_DENIED;
}

/* Returns how stale plain reads may be, in seconds. That is 0 if a linearizable read succeeds and the watch has reached its revision. */
static uint64_t age_s(const struct status_query *t)
{
    int64_t age_ns = has_quorum(t) ? 0 : clock_wall_ns() - t->fs->store->fresh_ns;

    return age_ns > 0 ? (uint64_t)(age_ns / NS_PER_S) : 0;
}

static void print_age(const struct status_query *t, struct buf *out)
{
    print_number(age_s(t), out);
}

static void print_metrics(const struct status_query *t, struct buf *out)
{
    status_metrics_append(t->fs, has_quorum(t), age_s(t), out);
}

static void print_counters(const struct status_query *t, struct buf *out)
{
    const struct grpc_channel_counters *store = grpc_channel_counters(t->fs->channel);

    buf_printf(out, "blocked_calls %u\n", t->fs->blocked->count);
    buf_printf(out, "store_received_bytes %" PRIu64 "\n", store->received_bytes);
    buf_printf(out, "store_requests %" PRIu64 "\n", store->requests);
    buf_printf(out, "store_sent_bytes %" PRIu64 "\n", store->sent_bytes);
}

/* Every test polls the pending work, and fails if the log has this line. */
static void check_inodes(struct fs *fs)
{
    const char *rule = ino_table_check(&fs->table, CHECKED_INODES_MAX);

    if (!rule || rule == fs->cache->broken_rule)
        return;
    fs->cache->broken_rule = rule;
    log_error("mount.cache_inconsistent", "invariant broken: %s; mount again, and report this bug", rule);
}

/* Lists the kinds of pending work. The calling op is not counted. Without a quorum, only the local work is reported. */
static void print_pending(const struct status_query *t, struct buf *out)
{
    const struct {
        const char *name;
        bool is_pending;
    } rows[] = {
        {"quorum", !has_quorum(t)},
        {"requests", t->fs->ops->count > 1},
        {"watch", !watch_has_heard(t->fs, t->rev) || (has_quorum(t) && torn_request_progress(t->fs))},
        {"invalidations", !notifier_is_done(t->fs->teller.notifier, t->fs->teller.last_repeated) ||
                              !notifier_is_done(t->fs->teller.notifier, t->fs->teller.last)},
        {"delayed-invalidations", !TAILQ_EMPTY(&t->fs->teller.waiting)},
        {"inotify", replay_is_busy(t->fs)},
        {"offline-cache", offline_cache_is_busy(t->fs)},
    };

    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (rows[i].is_pending)
            buf_printf(out, "%s\n", rows[i].name);
    check_inodes(t->fs);
}

static void print_endpoint(const struct status_query *t, struct buf *out)
{
    print_text(t->fs->endpoint, out);
}

static void print_user(const struct status_query *t, struct buf *out)
{
    if (*identity_name(t->fs))
        print_text(identity_name(t->fs), out);
}

static void print_last_error(const struct status_query *t, struct buf *out)
{
    failures_print(t->fs, t->uid, out);
}

static const struct status_file {
    const char *name;
    unsigned needs;        /* NEED_* */
    bool reports_failures; /* the file can be read even if a request fails */
    void (*print)(const struct status_query *t, struct buf *out);
} files[] = {
    {"age", NEED_CLUSTER, true, print_age},
    {"applied", NEED_STATUS, false, print_applied},
    {"counters", 0, false, print_counters},
    {"endpoint", 0, false, print_endpoint},
    {"health", NEED_STATUS | NEED_CLUSTER | NEED_USER, true, print_health},
    {"last_error", 0, false, print_last_error},
    {"leader", NEED_STATUS | NEED_MEMBERS, false, print_leader},
    {"members", NEED_MEMBERS, false, print_members},
    {"metrics.prom", NEED_CLUSTER, true, print_metrics},
    {"pending", NEED_CLUSTER, true, print_pending},
    {"revision", NEED_STATUS, false, print_revision},
    {"term", NEED_STATUS, false, print_term},
    {"user", 0, false, print_user},
    {"version", NEED_STATUS, false, print_version},
    {"warnings", NEED_REPORT, true, print_warnings},
};

static const struct status_file *file_named(struct slice name)
{
    const uint8_t *slash = memchr(name.data, '/', name.len);

    name.len = slash ? (size_t)(slash - name.data) : name.len;
    for (size_t n = 0; n < COUNT_OF(files); n++)
        if (slice_equal(name, slice_of_text(files[n].name)))
            return &files[n];
    return NULL;
}

/* ---- requests ---- */

static void reply(struct op *op)
{
    const struct status_query *t = op->own;
    CLEANUP(buf_fini) struct buf text = {0};

    t->file->print(t, &text);
    virtual_file_open(op, buf_slice(&text));
}

static void reply_age(struct op *op)
{
    struct status_query *t = op->own;

    if (t->cluster == ST_OK && !watch_has_heard(op->fs, t->rev)) {
        if (catch_up_pause(op, t->rev, reply_age))
            return;
        t->cluster = ST_TIMEOUT;
    }
    reply(op);
}

/* Gives the watch a moment, which it needs after an outage. */
static void reply_health(struct op *op)
{
    const struct status_query *t = op->own;

    if (!is_behind(t) || loop_now_ns(op->fs->loop) - t->begin_ns >= POLL_TIMEOUT_NS || !catch_up_pause(op, t->rev, reply_health))
        reply(op);
}

/* Waits for the quorum check that explains a timeout. That check has its own time limit. */
static void reply_last_error(struct op *op)
{
    if (failures_is_pending(op->fs, ((const struct status_query *)op->own)->uid))
        op_pause_until(op, loop_now_ns(op->fs->loop) + LAST_ERROR_POLL_NS, reply_last_error);
    else
        reply(op);
}

static void send_next(struct op *op);

static void on_response(struct op *op, enum status st, struct slice response)
{
    struct status_query *t = op->own;
    unsigned request = t->request++;
    bool can_continue = st == ST_OK;

    if (request == STATUS) {
        t->status = call_decode(st, response, &etcdserverpb__status_response__descriptor);
        can_continue = t->status;
        if (!can_continue)
            t->cluster = st == ST_OK ? ST_BAD_MESSAGE : st;
        if (st == ST_PERMISSION_DENIED && t->file->reports_failures) /* some versions of etcd give their status only to root */
            can_continue = true;
    } else if (request == MEMBERS) {
        t->members = call_decode(st, response, &etcdserverpb__member_list_response__descriptor);
        can_continue = t->members;
    } else if (request == CLUSTER) {
        enum status decoded = st;
        const Etcdserverpb__RangeResponse *r = op_range_response(op, &decoded, response);
        t->cluster = st;
        t->rev = r && r->header ? r->header->revision : 0;
        if (t->file->needs & NEED_USER) /* the user is looked up only to explain a denial */
            can_continue = st == ST_PERMISSION_DENIED && identity_has_name(op->fs);
    } else if (request == REPORT) {
        t->report = call_decode(st, response, &raftfs__cluster_report__descriptor);
        t->cluster = can_continue && !t->report ? ST_BAD_MESSAGE : st;
    } else {
        t->user = st;
    }
    if (can_continue)
        send_next(op);
    else if (t->file->print == print_health)
        reply_health(op);
    else if (t->file->reports_failures)
        reply(op);
    else
        op_fail_status(op, st == ST_OK ? ST_BAD_MESSAGE : st);
}

static void send_next(struct op *op)
{
    struct status_query *t = op->own;
    struct range_args a = {.count_only = true};

    while (t->request < REQUEST_COUNT && !(t->file->needs & 1u << t->request))
        t->request++;
    if (t->request == REQUEST_COUNT) {
        if (t->file->print == print_age || t->file->print == print_metrics)
            reply_age(op);
        else if (t->file->print == print_last_error)
            reply_last_error(op);
        else
            reply(op);
        return;
    }
    buf_clear(&op->request);
    if (t->request == CLUSTER) {
        fs_root_range(op->fs, &a.key, &op->end); /* only the first key is read */
        request_range(&op->request, &a);
        op->call.expects_denial = t->file->reports_failures;
    } else if (t->request == USER) {
        wire_text(&op->request, PB_AUTH_NAME, identity_name(op->fs));
    }
    op_call(op, paths[t->request], true, on_response);
}

static void free_query(struct op *op)
{
    struct status_query *t = op->own;

    if (t->status)
        etcdserverpb__status_response__free_unpacked(t->status, NULL);
    if (t->members)
        etcdserverpb__member_list_response__free_unpacked(t->members, NULL);
    if (t->report)
        raftfs__cluster_report__free_unpacked(t->report, NULL);
}

/* ---- view operations ---- */

/* Each user has an own inode for last_error, with the key NAME/UID, because the size and the pages of an inode are shared. */
static void status_lookup(struct op *op, const char *name)
{
    const struct status_file *file = file_named(slice_of_text(name));

    if (!file) {
        op_fail(op, ENOENT);
        return;
    }
    buf_append_text(&op->key, name);
    if (file->print == print_last_error)
        buf_printf(&op->key, "/%u", (unsigned)op->caller_uid);
    op_set_ino(op, ino_get(&op->fs->table, VIEW_STATUS, INO_FILE, buf_slice(&op->key)));
    op_reply_entry(op, op->ino, false);
}

static void status_list(struct op *op, struct virtual_dir *d)
{
    for (size_t n = 0; n < COUNT_OF(files); n++)
        virtual_dir_add(d, S_IFREG, slice_of_text(files[n].name));
    virtual_dir_reply(op, d);
}

static bool replies_without_store(const struct status_query *t)
{
    if (!t->file->reports_failures)
        return false;
    if (!grpc_channel_is_connected(t->fs->channel))
        return true;
    return offline_cache_is_serving(t->fs) && t->file->needs != NEED_REPORT;
}

static void status_open(struct op *op, const struct fuse_file_info *fi)
{
    struct status_query *t;

    if (opening_changes(fi->flags)) {
        op_fail(op, EROFS);
        return;
    }
    t = op_own(op, sizeof *t);
    t->fs = op->fs;
    t->uid = op->caller_uid;
    t->file = file_named(ino_key(op->ino));
    t->cluster = t->user = ST_UNREACHABLE;
    t->begin_ns = loop_now_ns(op->fs->loop);
    if (t->file->needs == NEED_CLUSTER)
        op->idle_timeout_ns = 0;
    if (t->file->needs == NEED_CLUSTER && op->deadline_ns > loop_now_ns(op->fs->loop) + POLL_TIMEOUT_NS)
        op->deadline_ns = loop_now_ns(op->fs->loop) + POLL_TIMEOUT_NS;
    if (t->file->needs == NEED_REPORT) /* the member may wait for a silent peer for longer than -o timeout */
        op->deadline_ns = loop_now_ns(op->fs->loop) + REPORT_WAIT_NS_MAX + POLL_TIMEOUT_NS;
    op->on_end = free_query;
    if (replies_without_store(t))
        reply(op);
    else
        send_next(op);
}

static void status_opendir(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi)
{
    virtual_dir_open(req, dir, fi, status_list);
}

const struct view_ops status_view_ops = {READ_ONLY_VIEW_OPS,
                                         .lookup = status_lookup,
                                         .getattr = tree_getattr,
                                         .readlink = virtual_readlink,
                                         .open = status_open,
                                         .opendir = status_opendir,
                                         .adjust_attr = virtual_read_only_attr};
