/* SPDX-License-Identifier: Apache-2.0 */
#include "net/http/flood.h"

#include <stddef.h>

#include "common/clock.h"
#include "common/limits.h"

#define IDLE_PINGS_NS (2 * 3600 * NS_PER_S) /* minimum time between pings without open streams, as in gRPC and etcd */
#define PING_STRIKES_MAX 2u                 /* early pings that are tolerated, as in gRPC */

static const struct {
    size_t bucket_offset; /* in struct flood_guard */
    uint32_t burst, per_s;
    const char *reason;
} rows[FLOOD_EVENT_COUNT] = {
#define ERRORS offsetof(struct flood_guard, errors), CONN_ERRORS_MAX, CONN_ERRORS_PER_S
#define RESETS offsetof(struct flood_guard, resets), CONN_RESETS_MAX, CONN_RESETS_PER_S
#define CONTROL offsetof(struct flood_guard, control), CONN_UPKEEP_MAX, CONN_UPKEEP_PER_S
    [FLOOD_ERROR] = {ERRORS, "too many errors"},
    [FLOOD_SLOW_REQUEST] = {ERRORS, "too many unfinished requests"},
    [FLOOD_EMPTY_DATA] = {ERRORS, "too many empty frames"},
    [FLOOD_SETTINGS] = {ERRORS, "too many SETTINGS frames"},
    [FLOOD_RESET] = {RESETS, "too many resets"},
    [FLOOD_WINDOW_UPDATE] = {CONTROL, "too many window updates"},
    [FLOOD_PING] = {CONTROL, "too_many_pings"}, /* gRPC clients recognize this text and ping less often */
    [FLOOD_PRIORITY] = {CONTROL, "too many PRIORITY frames"},
    [FLOOD_IGNORED_FRAME] = {CONTROL, "too many unknown or ignored frames"}, /* browsers send one with each request */
};

/* Refills the bucket for the elapsed time and takes a token. Returns false if there was none. */
static bool take_token(struct flood_bucket *bucket, uint32_t burst, uint32_t per_s, int64_t now_ns)
{
    int64_t refill = (now_ns - bucket->since_ns) / (NS_PER_S / per_s);

    if (refill > 0) {
        bucket->used = refill < bucket->used ? bucket->used - (uint32_t)refill : 0;
        bucket->since_ns = bucket->used ? bucket->since_ns + refill * (NS_PER_S / per_s) : now_ns;
    }
    bucket->used++;
    return bucket->used <= burst;
}

const char *flood_count(struct flood_guard *guard, enum flood_event event, int64_t now_ns)
{
    struct flood_bucket *bucket = (struct flood_bucket *)((char *)guard + rows[event].bucket_offset);

    return take_token(bucket, rows[event].burst, rows[event].per_s, now_ns) ? NULL : rows[event].reason;
}

const char *flood_count_ping(struct flood_guard *guard, bool has_streams, int64_t now_ns)
{
    int64_t interval = has_streams ? guard->ping_interval_ns : IDLE_PINGS_NS;

    if (guard->ping_credits) { /* gRPC clients ping after receiving data, to estimate the bandwidth */
        guard->ping_credits--;
        guard->strikes = 0;
    } else if (guard->ping_interval_ns && guard->pinged_at_ns && now_ns - guard->pinged_at_ns < interval) {
        guard->strikes++;
    }
    guard->pinged_at_ns = now_ns;
    return guard->strikes > PING_STRIKES_MAX ? rows[FLOOD_PING].reason : flood_count(guard, FLOOD_PING, now_ns);
}

void flood_credit(struct flood_guard *guard, bool is_response)
{
    struct flood_bucket *bucket = &guard->control;

    bucket->used -= bucket->used < CONN_UPKEEP_EARNED ? bucket->used : CONN_UPKEEP_EARNED;
    if (is_response && guard->ping_credits < CONN_UPKEEP_MAX)
        guard->ping_credits++;
}
