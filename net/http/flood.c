/* SPDX-License-Identifier: Apache-2.0 */
#include "net/http/flood.h"

#include <stddef.h>

#include "common/clock.h"
#include "common/limits.h"

#define IDLE_PINGS_NS (2 * 3600 * NS_PER_S) /* between pings that keep nothing alive: as gRPC has it, and so etcd */
#define PING_STRIKES_MAX 2u                 /* likewise */

static const struct {
    size_t allowance; /* which one it is counted against */
    uint32_t at_once, per_s;
    const char *word;
} rows[FLOOD_EVENT_COUNT] = {
#define ERRORS offsetof(struct flood_guard, errors), CONN_ERRORS_MAX, CONN_ERRORS_PER_S
#define RESETS offsetof(struct flood_guard, resets), CONN_RESETS_MAX, CONN_RESETS_PER_S
#define UPKEEP offsetof(struct flood_guard, upkeep), CONN_UPKEEP_MAX, CONN_UPKEEP_PER_S
    [FLOOD_ERROR] = {ERRORS, "too many errors"},
    [FLOOD_SLOW_REQUEST] = {ERRORS, "too many unfinished requests"},
    [FLOOD_EMPTY_DATA] = {ERRORS, "too many empty frames"},
    [FLOOD_SETTINGS] = {ERRORS, "too many settings"},
    [FLOOD_RESET] = {RESETS, "too many resets"},
    [FLOOD_WINDOW_UPDATE] = {UPKEEP, "too many window updates"},
    [FLOOD_PING] = {UPKEEP, "too_many_pings"}, /* gRPC's clients know the word, and slow down */
    [FLOOD_PRIORITY] = {UPKEEP, "too many priorities"},
    [FLOOD_IGNORED_FRAME] = {UPKEEP, "too many odd frames"}, /* browsers send one with each request */
};

/* What was used comes back with time. False: there is none left. */
static bool use(struct flood_bucket *a, uint32_t at_once, uint32_t per_s, int64_t now_ns)
{
    int64_t back = (now_ns - a->since_ns) / (NS_PER_S / per_s);

    if (back > 0) {
        a->used = back < a->used ? a->used - (uint32_t)back : 0;
        a->since_ns = a->used ? a->since_ns + back * (NS_PER_S / per_s) : now_ns;
    }
    a->used++;
    return a->used <= at_once;
}

const char *flood_count(struct flood_guard *c, enum flood_event deed, int64_t now_ns)
{
    struct flood_bucket *a = (struct flood_bucket *)((char *)c + rows[deed].allowance);

    return use(a, rows[deed].at_once, rows[deed].per_s, now_ns) ? NULL : rows[deed].word;
}

const char *flood_count_ping(struct flood_guard *c, bool has_streams, int64_t now_ns)
{
    int64_t interval = has_streams ? c->ping_interval_ns : IDLE_PINGS_NS;

    if (c->answers) { /* it measures how quickly they come */
        c->answers--;
        c->strikes = 0;
    } else if (c->ping_interval_ns && c->pinged_at_ns && now_ns - c->pinged_at_ns < interval) {
        c->strikes++;
    }
    c->pinged_at_ns = now_ns;
    return c->strikes > PING_STRIKES_MAX ? rows[FLOOD_PING].word : flood_count(c, FLOOD_PING, now_ns);
}

void flood_credit(struct flood_guard *c, bool is_answer)
{
    struct flood_bucket *a = &c->upkeep;

    a->used -= a->used < CONN_UPKEEP_EARNED ? a->used : CONN_UPKEEP_EARNED;
    if (is_answer && c->answers < CONN_UPKEEP_MAX)
        c->answers++;
}
