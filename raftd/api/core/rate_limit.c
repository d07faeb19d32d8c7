/* SPDX-License-Identifier: Apache-2.0 */
/* What each client may have for long, where somebody set a limit. */
#include "raftd/api/core/context.h"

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
