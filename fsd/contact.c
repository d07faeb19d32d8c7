/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/contact.h"

#include <errno.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "fsd/client/failures.h"
#include "fsd/client/history.h"
#include "fsd/client/identity.h"
#include "fsd/client/permitted.h"
#include "fsd/client/roles.h"
#include "fsd/client/store.h"
#include "fsd/offline/offline_cache.h"
#include "fskeys/quorum_check.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

#define RETRY_MS 100             /* if the store was not ready */
#define SILENT_NS (2 * NS_PER_S) /* a longer wait is logged */
#define RELOG_NS (10 * NS_PER_S) /* how often the cause of a wait is checked for a change */

struct probe {
    struct buf response;
    bool done;
    enum status status;
    char text[160];
};

static void on_probe(void *arg, enum status st, struct slice message, struct slice text)
{
    struct probe *p = arg;

    p->done = true;
    p->status = st;
    buf_append_slice(&p->response, message);
    snprintf(p->text, sizeof p->text, "%.*s", (int)text.len, text.len ? (const char *)text.data : "");
}

/* A connected store gets the full request timeout, unless the offline cache can be served instead. */
static bool keeps_waiting(const struct fs *fs, const bool *ending, int64_t until)
{
    if (*ending)
        return false;
    if (grpc_channel_is_connected(fs->channel) && !offline_cache_has_tree(fs))
        return true;
    return loop_now_ns(fs->loop) < until;
}

static enum status report_no_response(const struct fs *fs, const bool *ending, enum status st, struct error *ret_error)
{
    CLEANUP(advice_fini) struct advice a = {0};

    if (*ending)
        return error_set(ret_error, ST_CANCELED, "interrupted by a signal while waiting for the store");
    if (grpc_channel_is_connected(fs->channel))
        return error_set(ret_error, st, "%s: the store did not respond in time; check the member's log, or raise -o timeout", fs->endpoint);
    failures_explain_connection(fs, &a);
    return error_set(ret_error, st, "%s; %s", buf_text(&a.cause), buf_text(&a.remedy));
}

/* Replaces the error with the result of a quorum check, if that shows the quorum to be lost. */
static void report_lost_quorum(struct fs *fs, enum status st, struct error *ret_error)
{
    CLEANUP(advice_fini) struct advice a = {0};

    if (grpc_channel_is_connected(fs->channel) && quorum_check_run(fs->loop, fs->channel, &a) == QUORUM_LOST)
        error_set(ret_error, st, "%s; %s", buf_text(&a.cause), buf_text(&a.remedy));
}

/* Sends one request and waits. The status is ST_TIMEOUT, and done is false, if the mount stops waiting first. */
static void call(struct fs *fs, const char *path, struct slice request, const bool *ending, int64_t until, struct probe *probe)
{
    struct grpc_request *r = store_call(fs, path, request, on_probe, probe);

    while (!probe->done && keeps_waiting(fs, ending, until))
        loop_run_once(fs->loop, RETRY_MS);
    if (!probe->done) {
        grpc_cancel(r);
        probe->status = ST_TIMEOUT;
    }
}

static enum status explain(struct fs *fs, const bool *ending, const struct probe *probe, struct error *ret_error)
{
    const char *text = *probe->text ? probe->text : status_text(probe->status);

    if (probe->status == ST_USER_EMPTY)
        return error_set(ret_error, probe->status,
                         "%s: the store requires authentication (%s): give -o user=NAME,credentials=FILE, or -o cert=FILE,key=FILE with a "
                         "certificate whose common name is a user",
                         fs->endpoint, text);
    if (probe->status == ST_BAD_AUTH_TOKEN)
        return error_set(ret_error, probe->status,
                         "%s: the store rejected the mount: %s; get a new token. A password that has the form of a token counts as one, so "
                         "change such a password",
                         fs->endpoint, text);
    if (!probe->done || !grpc_channel_is_connected(fs->channel))
        return report_no_response(fs, ending, probe->status, ret_error);
    return error_set(ret_error, probe->status, "%s: the store %s: %s", fs->endpoint,
                     store_may_recover(probe->status) ? "is unavailable" : "rejected the mount", text);
}

/*
 * The probe is a transaction whose only operation, a serializable read of the whole mount, is in the branch that is not taken. A voter
 * answers it without a quorum and without reading keys, but checks the permission. A learner rejects every transaction.
 * ST_PERMISSION_DENIED: the user may not read all of the mount.
 */
static enum status probe_store(struct fs *fs, const bool *ending, int64_t until, struct error *ret_error)
{
    struct range_args a = {.serializable = true, .keys_only = true};
    CLEANUP(buf_fini) struct buf request = {0}, end = {0};
    struct probe probe = {0};

    fs_root_range(fs, &a.key, &end);
    a.end = buf_slice(&end);
    txn_range(&request, TXN_ELSE, &a);
    call(fs, PATH_TXN, buf_slice(&request), ending, until, &probe);
    if (probe.status == ST_OK) {
        const Etcdserverpb__TxnResponse *r =
            etcdserverpb__txn_response__unpack(&fs->arena.allocator, buf_len(&probe.response), buf_slice(&probe.response).data);
        if (!r)
            probe.status = ST_BAD_MESSAGE;
        else if (!fs->store->seen_rev) /* a history that is known already is compared once the mount serves (history.h) */
            fs_note_revision(fs, r->header);
        arena_reset(&fs->arena);
    }
    buf_fini(&probe.response);
    return probe.status == ST_OK ? ST_OK : explain(fs, ending, &probe, ret_error);
}

/* The store accepts any certificate of its CA, and only then denies each request of a name that is not a user. */
static enum status check_user_exists(struct fs *fs, const bool *ending, int64_t until, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};
    struct probe probe = {0};

    if (!identity_has_name(fs))
        return ST_OK;
    wire_text(&request, PB_AUTH_NAME, identity_name(fs));
    call(fs, PATH_USER_GET, buf_slice(&request), ending, until, &probe);
    buf_fini(&probe.response);
    if (probe.status == ST_USER_NOT_FOUND)
        return error_set(ret_error, probe.status,
                         "%s: the store has no user named \"%s\": add it with raftctl user add, or use a certificate whose common name "
                         "is a user",
                         fs->endpoint, identity_name(fs));
    return ST_OK;
}

/* Returns the name of a given option that needs the watch, which a user with partial read access cannot have, or NULL. */
static const char *option_needing_watch(const struct fs *fs, const struct mount_conf *c)
{
    if (c->keep)
        return "keep";
    if (fs->options.inotify)
        return "inotify";
    return fs->options.max_staleness_ns ? "max_staleness" : NULL;
}

static enum status await_identity(struct fs *fs, const bool *ending, int64_t until, struct error *ret_error)
{
    while (!identity_is_settled(fs) && keeps_waiting(fs, ending, until))
        loop_run_once(fs->loop, RETRY_MS);
    return identity_is_settled(fs) ? identity_result(fs, ret_error) : report_no_response(fs, ending, ST_TIMEOUT, ret_error);
}

static enum status reject_option(const struct fs *fs, const struct mount_conf *c, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "-o %s needs read permission on all keys below %s, which user \"%s\" lacks: grant it, or mount a narrower -o prefix",
                     option_needing_watch(fs, c), fs->options.prefix, identity_name(fs));
}

/* Checks a user who may not read all of the mount. Having no permission is not an error, because it can be granted later. */
static enum status check_limited_user(struct fs *fs, const struct mount_conf *c, const bool *ending, int64_t until, struct error *ret_error)
{
    if (!fs->store->permissions)
        RETURN_IF_ERROR(check_user_exists(fs, ending, until, ret_error));
    if (!fs->store->permissions) { /* they may have arrived meanwhile */
        roles_refresh(fs);
        RETURN_IF_ERROR(await_identity(fs, ending, until, ret_error));
    }
    if (option_needing_watch(fs, c))
        return reject_option(fs, c, ret_error);
    if (permitted_has_none(fs))
        log_warning("mount.no_permissions",
                    "the user has no permission on any key of the mount; grant one with etcdctl role grant-permission user=%s prefix=%s",
                    identity_name(fs), fs->options.prefix);
    return ST_OK;
}

static enum status check_store(struct fs *fs, const struct mount_conf *c, const bool *ending, int64_t until, struct error *ret_error)
{
    enum status st = await_identity(fs, ending, until, ret_error);

    if (st == ST_OK && fs->store->is_limited && option_needing_watch(fs, c))
        return reject_option(fs, c, ret_error);
    if (st == ST_OK)
        st = probe_store(fs, ending, until, ret_error);
    return st == ST_PERMISSION_DENIED ? check_limited_user(fs, c, ending, until, ret_error) : st;
}

/* Logs why the mount is waiting: after SILENT_NS, and again when the cause has changed. */
struct wait_log {
    struct fs *fs;
    struct loop_timer timer;
    struct error attempt; /* the last failure of a connected store; its text is empty if there was none */
    struct error logged;
};

static void on_long_wait(void *arg)
{
    struct wait_log *w = arg;
    CLEANUP(advice_fini) struct advice a = {0};
    struct error cause = w->attempt;

    if (!grpc_channel_is_connected(w->fs->channel)) {
        failures_explain_connection(w->fs, &a);
        error_set(&cause, ST_UNREACHABLE, "%s; %s", buf_text(&a.cause), buf_text(&a.remedy));
    } else if (!*cause.text) {
        error_set(&cause, ST_TIMEOUT, "the member has not responded yet; check its log, and that the cluster has a quorum");
    }
    if (strcmp(cause.text, w->logged.text) != 0)
        log_warning("mount.waiting_for_store", "waiting for the store (%s) endpoint=%s", cause.text, w->fs->endpoint);
    w->logged = cause;
    loop_timer_set(w->fs->loop, &w->timer, loop_now_ns(w->fs->loop) + RELOG_NS);
}

static void wait_log_start(struct wait_log *w)
{
    loop_timer_init(&w->timer, on_long_wait, w);
    loop_timer_set(w->fs->loop, &w->timer, loop_now_ns(w->fs->loop) + SILENT_NS);
}

static void wait_log_stop(struct wait_log *w)
{
    loop_timer_cancel(w->fs->loop, &w->timer);
}

int64_t contact_await(struct fs *fs, const struct mount_conf *c, const bool *ending)
{
    int64_t wait_ns = c->wait_ns ? c->wait_ns : fs->options.timeout_ns;
    int64_t until = loop_now_ns(fs->loop) + (offline_cache_has_tree(fs) ? OFFLINE_CACHE_WAIT_NS : wait_ns);
    CLEANUP(wait_log_stop) struct wait_log log = {.fs = fs};

    wait_log_start(&log);
    while (!grpc_channel_is_connected(fs->channel) && !*ending && loop_now_ns(fs->loop) < until) {
        if (offline_cache_has_tree(fs) && grpc_channel_is_refused(fs->channel))
            return loop_now_ns(fs->loop); /* serve the offline cache at once */
        loop_run_once(fs->loop, 10);
        if (!offline_cache_has_tree(fs) && grpc_channel_is_resolving(fs->channel)) /* the resolver has its own timeout */
            until = loop_now_ns(fs->loop) + wait_ns;
    }
    return until;
}

static bool is_worth_retrying(struct fs *fs, const struct mount_conf *c, enum status st, bool met_learner)
{
    if (!store_may_recover(st) && !store_may_fail_over(fs, st))
        return false;
    /* Only -o wait= waits for the promotion of a learner that is the one endpoint. */
    if (met_learner && c->endpoint_count == 1)
        return c->wait_ns != 0;
    return true;
}

/* Returns whether the mount fails because only a learner has responded. st is the result of the last attempt. */
static bool is_learner_the_cause(const struct fs *fs, enum status st, bool is_only_endpoint)
{
    if (!store_may_recover(st))
        return false;
    if (is_only_endpoint)
        return st == ST_NOT_FOR_LEARNER;
    return !offline_cache_has_tree(fs);
}

enum status contact_store(struct fs *fs, const struct mount_conf *c, const bool *ending, int64_t until, struct error *ret_error)
{
    CLEANUP(wait_log_stop) struct wait_log log = {.fs = fs};
    bool is_alone = c->endpoint_count == 1, met_learner;
    enum status st;

    wait_log_start(&log);
    if (!c->wait_ns) /* the error follows within the timeout */
        wait_log_stop(&log);
    st = check_store(fs, c, ending, until, ret_error);
    met_learner = st == ST_NOT_FOR_LEARNER;
    while (is_worth_retrying(fs, c, st, met_learner) && !*ending && loop_now_ns(fs->loop) < until) {
        int64_t again_ns = loop_now_ns(fs->loop) + RETRY_MS * NS_PER_MS;
        log.attempt = *ret_error;
        do
            loop_run_once(fs->loop, RETRY_MS);
        while (st == ST_NOT_FOR_LEARNER && !*ending && loop_now_ns(fs->loop) < again_ns); /* reconnecting wakes the loop at once */
        identity_renew(fs);
        st = check_store(fs, c, ending, until, ret_error);
        met_learner |= st == ST_NOT_FOR_LEARNER;
    }
    if (met_learner && !*ending && is_learner_the_cause(fs, st, is_alone))
        return error_set(ret_error, ST_NOT_FOR_LEARNER,
                         "%s: only a learner responds, and a learner cannot serve a mount: mount a voting member, or promote the learner "
                         "with etcdctl member promote",
                         is_alone ? fs->endpoint : c->source);
    if (status_errno(st) == ETIMEDOUT && !*ending && !offline_cache_has_tree(fs))
        report_lost_quorum(fs, st, ret_error);
    if (!store_may_recover(st) || *ending || !offline_cache_has_tree(fs))
        return st;
    log_notice("mount.serving_offline_cache", "the store is unavailable; serving the offline cache keep=%s", c->keep);
    return ST_OK;
}
