/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/failures.h"

#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/escape.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/units.h"
#include "fsd/client/identity.h"
#include "fskeys/quorum_check.h"

#define KEY_SHOWN_BYTES 200u
#define LOG_INTERVAL_NS NS_PER_S         /* between equal failures in the log */
#define CHECK_INTERVAL_NS NS_PER_S       /* the result of a quorum check is reused for this long */
#define LOSS_INTERVAL_NS (60 * NS_PER_S) /* between equal lines about a lost quorum */

struct record {
    uint64_t number; /* in order of recording; 0: unused */
    uid_t uid;
    int64_t wall_ns;
    const char *operation;
    struct buf path;
    int error;
    struct advice advice;
    int64_t old_rev;
    bool is_write, awaits_check;
    bool has_known_cause; /* it timed out for a lost connection or a failover */
};

struct failures {
    struct missing_tls_options missing_tls;
    struct record records[FAILURE_USERS_MAX];
    uint64_t recorded;

    enum status logged_status;
    int64_t logged_ns;
    unsigned suppressed;

    struct quorum_check *check; /* in progress, or NULL */
    int64_t checked_ns;         /* when the last one finished; 0: never */
    struct advice checked;      /* its result; empty if it found nothing */
    bool is_lost;               /* by that result */
    struct buf logged_loss;     /* empty unless the log's last word is that the quorum is lost */
    int64_t logged_loss_ns;
};

/* For failures that raftfs decides by itself. */
static const struct {
    int error;
    const char *cause, *remedy;
} local_causes[] = {
    {EACCES, "a file mode or the owner of a lease denies the access", "check the modes and owners, or use the lease's own user"},
    {EAGAIN, "too many calls are in progress, or other clients kept changing the file", "retry"},
    {EBUSY, "a write to a file that the rename would move has not been committed", "repeat the rename when that write has ended"},
    {EFBIG, "the file exceeds the size limit for a value", "split the file; the store's --max-request-bytes is the limit"},
    {EINTR, "a signal interrupted the call while it was waiting", "check .status/health, and retry"},
    {EPERM, "raftfs does not support this change, or the caller is not the owner", "see EPERM under ERRORS in raftfs(8)"},
    {EROFS, "the path is in a read-only view", "change the file outside .revisions, .status and .watch"},
    {ESTALE, "another client has removed, moved or replaced the file or directory while it was in use",
     "open or enter it again by its full path, and repeat the call"},
    {ETIMEDOUT, "the call timed out", "check .status/health, and retry"},
    {EXDEV, "the rename crosses views, or is too large for one revision", "copy the files instead, as mv does"},
};

/* ---- explaining ---- */

static void append_key(const struct failed_call *call, struct buf *out)
{
    if (call->ino)
        buf_append_slice(out, ino_key(call->ino));
    buf_append_slice(out, call->name);
}

/* Appends the path from the mount point. Inodes below .leases and .watch have keys of their own format, so only the view is named. */
static void append_path(const struct fs *fs, const struct failed_call *call, struct buf *out)
{
    const struct view *view = call->ino ? call->ino->view : VIEW_PLAIN;
    CLEANUP(buf_fini) struct buf key = {0}, path = {0};

    append_key(call, &key);
    if (view->rev)
        buf_printf(&path, ".revisions/%lld/", (long long)view->rev);
    else if (view->name)
        buf_printf(&path, ".%s/", view->name);
    if (view->shows_tree && buf_len(&key) > buf_len(&fs->root) && slice_has_prefix(buf_slice(&key), buf_slice(&fs->root))) {
        ns_path_of(buf_slice(&key), buf_slice(&fs->root), &path);
        if (call->ino && call->ino->kind == INO_DIR && !call->name.len)
            path.end -= strlen("%empty"); /* the directory, not the file for its marker key */
    }
    if (!buf_len(&path))
        buf_append_text(&path, call->ino ? "." : "-");
    escape_name(buf_slice(&path), out);
}

static void explain_denial(const struct fs *fs, const struct failed_call *call, struct advice *a)
{
    CLEANUP(buf_fini) struct buf key = {0};

    if (!call->ino || !call->ino->view->shows_tree) {
        advice_set(a, "permission denied: user \"", "check the user's roles with raftctl user list, and see USERS in raftfs(8)");
        escape_name(slice_of_text(identity_name(fs)), &a->cause);
        buf_printf(&a->cause, "\" lacks %s permission on a key or lease that the call uses", call->reason.is_write ? "write" : "read");
        return;
    }
    append_key(call, &key);
    advice_for_denial(a, slice_of_text(identity_name(fs)), call->reason.is_write ? ADVICE_READ_WRITE : ADVICE_READ, buf_slice(&key));
    if (call->reason.is_write && call->name.len)
        buf_append_text(&a->remedy, " (creating, removing or renaming a name needs it on the whole directory, with --prefix)");
}

void failures_explain_connection(const struct fs *fs, struct advice *ret_advice)
{
    CLEANUP(buf_fini) struct buf text = {0};

    grpc_channel_list_failures(fs->channel, &text);
    if (!buf_len(&text))
        buf_printf(&text, "%s: no response", fs->endpoint);
    advice_for_connection(ret_advice, grpc_channel_main_failure(fs->channel), buf_text(&text), &fs->failures->missing_tls);
}

static void explain(const struct fs *fs, const struct failed_call *call, struct advice *a)
{
    const struct failure_reason *r = &call->reason;

    if (r->cause) {
        advice_set(a, r->cause, r->remedy);
    } else if ((call->error == ETIMEDOUT || call->error == EHOSTUNREACH) && !grpc_channel_is_connected(fs->channel)) {
        failures_explain_connection(fs, a);
    } else if (call->error == EACCES && r->status == ST_PERMISSION_DENIED) {
        explain_denial(fs, call, a);
    } else if (call->error == EPERM && call->ino && call->ino->view == VIEW_LEASES) {
        advice_set(a, "a lease has fixed control files, and takes only regular files below its keys/",
                   "create the file as .leases/NAME/keys/PATH, and make other changes outside .leases");
    } else if (call->error == status_errno(r->status)) {
        advice_for_status(a, r->status);
    } else {
        advice_set(a, strerror(call->error), "look up the errno under ERRORS in raftfs(8)");
        for (size_t i = 0; i < COUNT_OF(local_causes); i++)
            if (local_causes[i].error == call->error)
                advice_set(a, local_causes[i].cause, local_causes[i].remedy);
    }
}

/* ---- the quorum ---- */

static void apply_check(struct failures *f, struct record *r)
{
    if (f->is_lost || (buf_len(&f->checked.cause) && !r->has_known_cause))
        advice_set(&r->advice, buf_text(&f->checked.cause), buf_text(&f->checked.remedy));
    r->awaits_check = false;
}

static void log_restored(struct fs *fs)
{
    if (buf_len(&fs->failures->logged_loss))
        log_notice("mount.quorum_restored", "the member has a leader again endpoint=%s", fs->endpoint);
    buf_clear(&fs->failures->logged_loss);
}

static void on_checked(void *arg, enum quorum_state state, struct advice *advice)
{
    struct fs *fs = arg;
    struct failures *f = fs->failures;

    f->check = NULL;
    f->is_lost = state == QUORUM_LOST;
    f->checked_ns = loop_now_ns(fs->loop);
    advice_set(&f->checked, buf_text(&advice->cause), buf_text(&advice->remedy));
    for (struct record *r = f->records; r < f->records + FAILURE_USERS_MAX; r++)
        if (r->awaits_check)
            apply_check(f, r);
    if (state == QUORUM_HAS_LEADER)
        log_restored(fs);
    if (state != QUORUM_LOST ||
        (slice_equal(buf_slice(&f->logged_loss), buf_slice(&advice->cause)) && f->checked_ns - f->logged_loss_ns < LOSS_INTERVAL_NS))
        return;
    log_error("mount.no_quorum", "%s; %s endpoint=%s", buf_text(&advice->cause), buf_text(&advice->remedy), fs->endpoint);
    buf_clear(&f->logged_loss);
    buf_append_slice(&f->logged_loss, buf_slice(&advice->cause));
    f->logged_loss_ns = f->checked_ns;
}

void failures_check_quorum(struct fs *fs)
{
    struct failures *f = fs->failures;

    if (f->check || !grpc_channel_is_connected(fs->channel))
        return;
    if (!f->checked_ns || loop_now_ns(fs->loop) - f->checked_ns >= CHECK_INTERVAL_NS)
        f->check = quorum_check_start(fs->loop, fs->channel, on_checked, fs);
}

/* ---- the log ---- */

static void append_log_key(struct slice key, struct buf *out)
{
    for (size_t i = 0; i < key.len && i < KEY_SHOWN_BYTES; i++) {
        if (key.data[i] > ' ' && key.data[i] <= '~' && key.data[i] != '%')
            buf_append_byte(out, key.data[i]);
        else
            buf_printf(out, "%%%02X", key.data[i]);
    }
}

void failures_log(struct fs *fs, const struct failed_call *call, struct slice key, struct slice text)
{
    struct failures *f = fs->failures;
    enum status st = call->reason.status;
    CLEANUP(buf_fini) struct buf own_key = {0}, shown = {0}, line = {0};
    CLEANUP(advice_fini) struct advice a = {0};

    if (call->error == ETIMEDOUT)
        failures_check_quorum(fs);
    if (f->logged_status == st && loop_now_ns(fs->loop) - f->logged_ns < LOG_INTERVAL_NS) {
        f->suppressed++;
        return;
    }
    if (slice_is(text, status_text(ST_DEADLINE))) /* the server has only enforced the mount's own timeout */
        text.len = 0;
    append_key(call, &own_key);
    append_log_key(key.len ? key : buf_slice(&own_key), &shown);
    explain(fs, call, &a);
    buf_printf(&line, "%s failed: %s; %s key=%s endpoint=%s server=\"%.*s\" suppressed=%u", call->operation, buf_text(&a.cause),
               buf_text(&a.remedy), buf_text(&shown), fs->endpoint, (int)text.len, text.len ? (const char *)text.data : "", f->suppressed);
    if (st == ST_PERMISSION_DENIED)
        log_warning("mount.permission_denied", "%s", buf_text(&line));
    else
        log_warning("mount.request_failed", "%s", buf_text(&line));
    f->logged_status = st;
    f->logged_ns = loop_now_ns(fs->loop);
    f->suppressed = 0;
}

/* ---- the records ---- */

static struct record *find_record(struct failures *f, uid_t uid)
{
    for (struct record *r = f->records; r < f->records + FAILURE_USERS_MAX; r++)
        if (r->number && r->uid == uid)
            return r;
    return NULL;
}

static struct record *oldest_record(struct failures *f)
{
    struct record *oldest = f->records;

    for (struct record *r = f->records; r < f->records + FAILURE_USERS_MAX; r++)
        if (r->number < oldest->number)
            oldest = r;
    return oldest;
}

/* Programs probe for names and attributes all the time. After ESTALE from a lookup or an open, the kernel retries by itself. */
static bool is_routine(const struct failed_call *call)
{
    if (call->error == ESTALE)
        return !call->reason.cause && !call->reason.is_write && call->reason.status != ST_COMPACTED;
    return call->error == ENOENT || call->error == EEXIST || call->error == ENODATA || call->error == ERANGE;
}

void failures_record(struct fs *fs, const struct failed_call *call)
{
    struct failures *f = fs->failures;
    enum status st = call->reason.status;
    struct record *r;

    if (!call->error || is_routine(call))
        return;
    if (call->ino && call->ino->view == VIEW_STATUS && call->error != EROFS)
        return;
    r = find_record(f, call->uid);
    if (!r)
        r = oldest_record(f);
    r->number = ++f->recorded;
    r->uid = call->uid;
    r->wall_ns = clock_wall_ns();
    r->operation = call->operation;
    r->error = call->error;
    r->old_rev = call->error == ESTALE ? 0 : call->reason.old_rev; /* the name may belong to another file now */
    r->is_write = call->reason.is_write;
    r->has_known_cause = failures_is_failover(st);
    buf_clear(&r->path);
    append_path(fs, call, &r->path);
    explain(fs, call, &r->advice);
    r->awaits_check = call->error == ETIMEDOUT && grpc_channel_is_connected(fs->channel);
    if (r->awaits_check)
        failures_check_quorum(fs);
    if (r->awaits_check && !f->check)
        apply_check(f, r);
}

void failures_record_commit(fuse_req_t req, const char *operation, const struct fh *fh, int error)
{
    struct failed_call call = {.uid = fuse_req_ctx(req)->uid, .operation = operation, .ino = fh->ino, .error = error, .reason = fh->reason};

    call.reason.is_write = true;
    call.reason.old_rev = fh->old_rev;
    failures_record(fs_of(req), &call);
}

bool failures_is_pending(const struct fs *fs, uid_t uid)
{
    const struct record *r = find_record(fs->failures, uid);

    return r && r->awaits_check;
}

void failures_print(const struct fs *fs, uid_t uid, struct buf *out)
{
    struct record *r = find_record(fs->failures, uid);

    if (!r)
        return;
    buf_printf(out, "time: %s\noperation: %s\npath: %s\n", units_format_utc(r->wall_ns / NS_PER_S).text, r->operation, buf_text(&r->path));
    buf_printf(out, "errno: %s (%s)\n", strerrorname_np(r->error), strerror(r->error));
    buf_printf(out, "cause: %s\nremedy: %s", buf_text(&r->advice.cause), buf_text(&r->advice.remedy));
    if (r->is_write && (r->error == ETIMEDOUT || r->error == EINTR))
        buf_append_text(out, "; the change may still be committed, so check the file before you repeat it");
    if (r->old_rev > 0)
        buf_printf(out, "; earlier writes have already changed the file, and .revisions/%lld has its old content", (long long)r->old_rev);
    buf_append_byte(out, '\n');
}

/* ---- lifetime ---- */

void failures_start(struct fs *fs, const struct missing_tls_options *missing)
{
    fs->failures = mem_zero(sizeof *fs->failures);
    fs->failures->missing_tls = *missing;
}

void failures_stop(struct fs *fs)
{
    struct failures *f = fs->failures;

    quorum_check_cancel(f->check);
    for (struct record *r = f->records; r < f->records + FAILURE_USERS_MAX; r++) {
        buf_fini(&r->path);
        advice_fini(&r->advice);
    }
    advice_fini(&f->checked);
    buf_fini(&f->logged_loss);
    free(f);
    fs->failures = NULL;
}

/* Events suggest that the quorum is back, but they may also be old ones. */
static void on_events(struct fs *fs, const struct watch_batch *batch)
{
    (void)batch;
    if (buf_len(&fs->failures->logged_loss))
        failures_check_quorum(fs);
}

const struct subscriber failures_subscriber = {.on_events = on_events};
