/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/rate_limit.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/planted.h"
#include "raftd/api/core/reply.h"

#define WORK_REQUEST_NS NS_PER_MS       /* of applying a write, which counts as one more request */
#define LOG_INTERVAL_NS (10 * NS_PER_S) /* between two log lines */
#define RECENT_NS (60 * NS_PER_S)       /* how long the Status response reports a rejection */

void api_set_rates(struct api *a, const struct limiter_rates *rates)
{
    limiter_set_rates(a->limiter, rates);
}

/*
 * Selects the bucket. A client that has used up its ordinary tokens can still revoke its leases. METHOD_UNLIMITED methods use no
 * bucket: they are limited elsewhere, or rejecting them would do harm.
 */
static enum limiter_bucket bucket_of(const struct api_method *row)
{
    if (row->flags & (METHOD_STREAMS | METHOD_ENDLESS))
        return BUCKET_WATCHES;
    return row->flags & METHOD_PRIORITY ? BUCKET_PRIORITY : BUCKET_NORMAL;
}

bool api_limit_request(struct api *a, const struct grpc_call *call, struct slice message)
{
    const struct api_method *row = api_method_of(call);

    return row->flags & METHOD_UNLIMITED ||
           limiter_take(a->limiter, bucket_of(row), grpc_call_principal(call), 1, message.len, loop_now_ns(a->loop));
}

bool api_charge_output(void *service_arg, const struct grpc_call *call, size_t bytes)
{
    const struct api_method *row = api_method_of(call);
    struct api *a = service_arg;

    if (row->flags & METHOD_UNLIMITED)
        return true;
    if (row->flags & (METHOD_STREAMS | METHOD_SERVER_STREAMS))
        return limiter_take(a->limiter, bucket_of(row), grpc_call_principal(call), 0, bytes, loop_now_ns(a->loop));
    api_charge_work(a, call, 0, bytes);
    return true;
}

void api_charge_work(struct api *a, const struct grpc_call *call, unsigned requests, size_t bytes)
{
    limiter_charge(a->limiter, bucket_of(api_method_of(call)), grpc_call_principal(call), requests, bytes, loop_now_ns(a->loop));
}

/*
 * Every member charges every entry, so a client gains nothing by canceling its call or by using several members. A login is not
 * counted, because its client is the address and not yet the user.
 */
void rate_limit_on_apply_step(struct limiter *l, struct applied_work *w, const struct node_apply_step *step, int64_t now_ns)
{
    struct principal who;

    if (w->index != step->index)
        *w = (struct applied_work){.index = step->index};
    /* A full batch counts as a request however fast the machine is. */
    w->work_ns += step->is_last ? step->took_ns : MAX(step->took_ns, WORK_REQUEST_NS);
    if (!step->is_last || step->command->kind == COMMAND_TOKENS)
        return;
    if (!step->command->principal.len || !principal_decode(step->command->principal, &who))
        return;
    limiter_charge_work(l, &who, w->work_ns / WORK_REQUEST_NS, now_ns);
    limiter_on_write(l, &who, node_pause_ns(w->work_ns), now_ns);
    if (step->command->kind == COMMAND_COMMIT)
        limiter_end_forwarded(l, &who, step->command->request);
}

bool rate_limit_admit_commit(struct limiter *l, const struct command *c, int64_t now_ns)
{
    struct principal who;

    if (PLANTED(admitted_commit_blocks) && principal_decode(c->principal, &who))
        return limiter_start_forwarded(l, &who, 0, INT64_MAX, now_ns);
    if (!c->principal.len || !principal_decode(c->principal, &who))
        return true;
    if (who.rollback_rev) /* rollbacks bypass the limiter */
        return true;
    return limiter_start_forwarded(l, &who, c->request, now_ns + PAUSE_NS_MAX, now_ns);
}

void api_on_apply_step(struct api *a, const struct node_apply_step *step)
{
    rate_limit_on_apply_step(a->limiter, &a->applied_work, step, loop_now_ns(a->loop));
}

bool api_admit_commit(struct api *a, const struct command *c)
{
    return rate_limit_admit_commit(a->limiter, c, loop_now_ns(a->loop));
}

/* ---- rejections ---- */

void api_count_rejection(struct api *a, const struct grpc_call *call, const char *limit)
{
    struct api_rejections *r = &a->refusals;
    int64_t now = loop_now_ns(a->loop);
    char client[PRINCIPAL_TEXT_BYTES];

    r->count++;
    r->last_ns = now;
    if (r->logged_count && now - r->logged_ns < LOG_INTERVAL_NS)
        return;
    principal_format(grpc_call_principal(call), client);
    log_warning("api.rate_limited",
                "too many requests: rejecting a client's requests; reduce its load or raise the client limits client=%s refused=%" PRIu64
                " since_start=%" PRIu64 " limit=\"%s\"",
                client, r->count - r->logged_count, r->count, limit);
    r->logged_count = r->count;
    r->logged_ns = now;
}

void api_reject(struct api *a, struct grpc_call *call, const char *limit)
{
    api_count_rejection(a, call, limit);
    api_fail(call, ST_TOO_MANY_REQUESTS);
}

void api_count_misuse(struct api *a)
{
    a->misuses.count++;
    a->misuses.last_ns = loop_now_ns(a->loop);
}

static bool describe(const struct api *a, const struct api_rejections *r, const char *what, char *ret_text, size_t size)
{
    if (!r->count || loop_now_ns(a->loop) - r->last_ns > RECENT_NS)
        return false;
    snprintf(ret_text, size, "%s: %" PRIu64 " rejected since startup, most recently %" PRId64 " s ago", what, r->count,
             (int64_t)((loop_now_ns(a->loop) - r->last_ns) / NS_PER_S));
    return true;
}

bool api_describe_rejections(const struct api *a, char *ret_text, size_t size)
{
    return describe(a, &a->refusals, status_text(ST_TOO_MANY_REQUESTS), ret_text, size);
}

bool api_describe_misuses(const struct api *a, char *ret_text, size_t size)
{
    return describe(a, &a->misuses, "protocol violations by clients", ret_text, size);
}
