/* SPDX-License-Identifier: Apache-2.0 */
/* What each client may have for long, where somebody set a limit. */
#include "raftd/api/core/rate_limit.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/log.h"
#include "raftd/api/core/reply.h"

#define TELL_NS (10 * NS_PER_S)   /* between two lines in the log */
#define RECENT_NS (60 * NS_PER_S) /* in which a refusal is a matter of the member's status */

void api_set_rates(struct api *a, const struct limiter_rates *rates)
{
    limiter_set_rates(a->limiter, rates);
}

/*
 * Who has used up what he may have can still end his leases: what goes first is paid for by itself. What has no limit has one elsewhere, or would do harm
 * by not being answered.
 */
static enum limiter_purse purse_of(const struct api_method *row)
{
    return row->flags & METHOD_FIRST ? PURSE_FIRST : PURSE_USUAL;
}

/* Streams go on: what their messages take is lacking for other requests. */
static enum status take(struct api *a, const struct grpc_call *call, const struct principal *who, const struct api_method *row,
                        size_t bytes)
{
    int64_t now = loop_now_ns(a->loop);

    if (row->flags & METHOD_STREAMS)
        limiter_charge(a->limiter, purse_of(row), who, 1, bytes, now);
    else if (!limiter_take(a->limiter, purse_of(row), who, bytes, now)) {
        api_count_refusal(a, call);
        return ST_TOO_MANY_REQUESTS;
    }
    return ST_OK;
}

static struct principal place_of(const struct principal *who)
{
    struct principal place = *who;

    place.user = slice_of(NULL, 0);
    return place;
}

static bool has_limit(const struct api *a, const struct api_method *row)
{
    return limiter_has_rates(a->limiter) && !(row->flags & METHOD_UNLIMITED);
}

enum status api_limit_place(struct api *a, const struct grpc_call *call, const struct api_method *row, struct slice message)
{
    struct principal place;

    /* Who asks may not have been known yet, and the request comes again: then it was counted. */
    if (!has_limit(a, row) || grpc_call_was_put_off(call))
        return ST_OK;
    place = place_of(grpc_call_principal(call));
    return take(a, call, &place, row, message.len);
}

enum status api_limit_user(struct api *a, const struct grpc_call *call, const struct api_method *row, struct slice message)
{
    const struct principal *who = grpc_call_principal(call);
    struct principal place;

    if (!has_limit(a, row) || !who->user.len)
        return ST_OK;
    place = place_of(who);
    limiter_give_back(a->limiter, purse_of(row), &place, message.len, loop_now_ns(a->loop));
    return take(a, call, who, row, message.len);
}

void api_charge_answer(struct api *a, const struct grpc_call *call, size_t bytes)
{
    if (limiter_has_rates(a->limiter) && !grpc_call_is_canceled(call))
        limiter_charge(a->limiter, purse_of(api_row_of(call)), grpc_call_principal(call), 0, bytes, loop_now_ns(a->loop));
}

/* ---- rejections ---- */

void api_count_refusal(struct api *a, const struct grpc_call *call)
{
    struct api_refusals *r = &a->refusals;
    int64_t now = loop_now_ns(a->loop);
    char client[PRINCIPAL_TEXT_BYTES];

    r->count++;
    r->last_ns = now;
    if (r->logged_count && now - r->logged_ns < TELL_NS)
        return;
    principal_format(grpc_call_principal(call), client);
    log_warning("api", "too many requests: refused, proceeding client=%s refused=%" PRIu64 " since_start=%" PRIu64, client,
                r->count - r->logged_count, r->count);
    r->logged_count = r->count;
    r->logged_ns = now;
}

void api_refuse(struct api *a, struct grpc_call *call)
{
    api_count_refusal(a, call);
    api_fail(call, ST_TOO_MANY_REQUESTS);
}

void api_count_misuse(struct api *a)
{
    a->misuses.count++;
    a->misuses.last_ns = loop_now_ns(a->loop);
}

static bool tell(const struct api *a, const struct api_refusals *r, const char *what, char *ret_text, size_t size)
{
    if (!r->count || loop_now_ns(a->loop) - r->last_ns > RECENT_NS)
        return false;
    snprintf(ret_text, size, "%s: %" PRIu64 " refused since the start, the last %" PRId64 " s ago", what, r->count,
             (int64_t)((loop_now_ns(a->loop) - r->last_ns) / NS_PER_S));
    return true;
}

bool api_tell_refusals(const struct api *a, char *ret_text, size_t size)
{
    return tell(a, &a->refusals, status_text(ST_TOO_MANY_REQUESTS), ret_text, size);
}

bool api_tell_misuses(const struct api *a, char *ret_text, size_t size)
{
    return tell(a, &a->misuses, "clients that misbehave", ret_text, size);
}
