/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftfs.Cluster/Report. Calls wait for the next report of the api's owner, which is the same for all callers. Each caller also gets the
 * unconfirmed publications and the hosts that it may read. Nothing here needs a quorum: a caller that cannot log in sends its password
 * instead.
 */
#include <stdlib.h>
#include <string.h>

#include "auth/auth.h"
#include "common/mem.h"
#include "proto/auth.pb-c.h"
#include "proto/report.h"
#include "raftd/api/access/authorize.h"
#include "raftd/api/access/passwords.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/services/directory_list.h"
#include "raftd/api/services/pending_list.h"
#include "raftd/api/services/services.h"

struct report_call {
    struct api_pending pending;
    struct api *api;
    struct grpc_call *call;
    struct password_job *job; /* NULL: the call is in api->report_calls */
    struct buf user;          /* whose password the job checks */
    LIST_ENTRY(report_call) link;
};

static void report_call_free(struct report_call *c)
{
    buf_fini(&c->user);
    free(c);
}

static void report_call_cancel(struct api *a, struct api_pending *p)
{
    struct report_call *c = (struct report_call *)p;

    (void)a;
    if (c->job)
        password_job_cancel(c->job);
    else
        LIST_REMOVE(c, link);
    report_call_free(c);
}

static void report_call_fail(struct report_call *c, enum status st)
{
    grpc_call_set_data(c->call, NULL);
    if (st == ST_TOO_MANY_REQUESTS)
        api_reject(c->api, c->call, "password checks");
    else
        api_fail(c->call, st);
    report_call_free(c);
}

/* ---- the response ---- */

void api_on_report(struct api *a, const Raftfs__ClusterReport *report)
{
    struct report_call *c = LIST_FIRST(&a->report_calls);
    Raftfs__ClusterReport own = *report;
    struct pending_list pending;
    struct arena arena;

    api_probes_on_report(a, report);
    if (!c)
        return;
    LIST_INIT(&a->report_calls);
    pending_list_init(&pending, a);
    arena_init(&arena);
    while (c) {
        struct report_call *next = LIST_NEXT(c, link);
        const struct principal *who = grpc_call_principal(c->call);
        if (pending_list_select(&pending, a, who)) {
            arena_reset(&arena);
            directory_list_select(a, who->user, report, &arena, &own);
        }
        own.pending = pending.shown;
        own.n_pending = pending.shown_count;
        grpc_call_set_data(c->call, NULL);
        api_reply_message(c->call, &own.base);
        report_call_free(c);
        c = next;
    }
    pending_list_fini(&pending);
    arena_fini(&arena);
}

/* ---- the request ---- */

static void await_report(struct report_call *c)
{
    LIST_INSERT_HEAD(&c->api->report_calls, c, link);
    c->api->request_report_fn(c->api->request_report_arg);
}

static void on_password_checked(void *arg, bool is_correct, struct slice token)
{
    struct report_call *c = arg;

    (void)token;
    c->job = NULL;
    if (!is_correct) {
        api_log_failed_login(c->api, c->call, buf_slice(&c->user));
        report_call_fail(c, ST_AUTH_FAILED);
        return;
    }
    grpc_call_set_user(c->call, buf_slice(&c->user), auth_revision(node_auth(c->api->node)));
    await_report(c);
}

static enum status check_password(struct report_call *c, const Etcdserverpb__Credentials *r)
{
    const struct auth_user *user = auth_find_user(node_auth(c->api->node), bytes_of(&r->name));
    struct password_query query = {.password = bytes_of(&r->password), .hash = user ? user->password : ""};

    if (user)
        buf_append_slice(&c->user, bytes_of(&r->name));
    return password_start_check(c->api, grpc_call_principal(c->call), &query, on_password_checked, c, &c->job);
}

enum status api_may_report(struct api *a, struct access_request *q)
{
    q->is_local = true;
    return q->message.len ? ST_OK : api_may_user(a, q); /* api_report checks the password in any request that is not empty */
}

void api_report(struct api *a, struct grpc_call *call, struct slice message)
{
    Etcdserverpb__Credentials *r = etcdserverpb__credentials__unpack(&a->arena.allocator, message.len, message.data);
    struct report_call *c = mem_alloc(sizeof *c);
    enum status st = ST_OK;

    *c = (struct report_call){.pending = {report_call_cancel}, .api = a, .call = call};
    grpc_call_set_data(call, c);
    if (!r)
        st = ST_BAD_MESSAGE;
    else if (!a->request_report_fn)
        st = ST_UNKNOWN_METHOD;
    else if (message.len && auth_is_on(node_auth(a->node)))
        st = check_password(c, r);
    else
        await_report(c);
    if (r && r->password.len)
        explicit_bzero(r->password.data, r->password.len);
    arena_reset(&a->arena);
    if (message.len)
        grpc_call_wipe(call, message);
    if (st != ST_OK)
        report_call_fail(c, st);
}

void api_set_reporter(struct api *a, void (*request_fn)(void *arg), void *arg)
{
    a->request_report_fn = request_fn;
    a->request_report_arg = arg;
}

bool api_describe_errors(const struct api *a, struct buf *out)
{
    char text[128];

    if (!api_describe_rejections(a, text, sizeof text))
        return false;
    buf_append_text(out, text);
    return true;
}
