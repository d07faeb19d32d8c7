/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/failover.h"

#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "fskeys/machine_endpoints.h"
#include "fskeys/request.h"

#define TICK_NS (500 * NS_PER_MS)
#define RELOAD_NS NS_PER_S
#define SEARCH_TICK_NS (250 * NS_PER_MS)
#define SLOW_CALL_NS NS_PER_S
#define LATE_NS (500 * NS_PER_MS)           /* of the own member's check, until the others are checked */
#define LATE_TRANSFER_NS (15 * NS_PER_S)    /* its minimum during a transfer; the largest entry takes 13 s at 1 Mbit/s */
#define LEAD_NS NS_PER_S                    /* by which another member must be current earlier */
#define PAUSE_NS (500 * NS_PER_MS)          /* between two checks of a member */
#define CHECK_TIMEOUT_MIN_NS (5 * NS_PER_S) /* a short timeout of the owner must not condemn a member */
#define SEARCH_NS_MAX (30 * NS_PER_S)       /* then the next endpoints get their turn */
#define SPACE_SEARCH_NS_MAX (5 * NS_PER_S)  /* the quota may be exceeded on all members for days */
#define RETURN_INTERVAL_NS (5 * NS_PER_S)   /* between two attempts to return */
#define RETURN_PAUSE_NS (30 * NS_PER_S)     /* after a return to a member that passes the check, but fails the owner */
#define SITE_ROUND_TRIP_NS (5 * NS_PER_MS)  /* a member that is further away is at another site */
#define NEAR_SEARCH_NS (4 * NS_PER_S)       /* of one search for a member that is as near as the own one */
#define NEAR_SEARCH_BACKOFF 4
#define CANDIDATES_MAX 4u

enum distance { SAME_MACHINE, SAME_SITE, OTHER_SITE };

struct checked_member {
    struct grpc_channel *channel;
    unsigned endpoint;
    bool checks_space;
    struct grpc_request *check; /* or NULL */
    int64_t sent_ns;
    bool has_result;
    enum status result; /* of the last check */
    int64_t current_ns; /* since when it has passed its checks; or 0 */
};

struct failover {
    struct failover_options options;
    struct buf key;
    struct url *endpoints; /* in order of preference; the connected one may be missing */
    unsigned endpoint_count;
    bool checks_regularly, follows_machine;
    int64_t reload_ns; /* when the machine's endpoints are read next */
    struct loop_timer timer;
    struct grpc_channel_counters seen; /* when the last suspicion began or ended */
    int64_t cleared_ns;
    int64_t suspected_ns; /* 0: the member is not suspected */
    bool has_failed_call; /* was the reason for that */
    struct checked_member own, candidates[CANDIDATES_MAX];
    unsigned candidate_count, skipped;
    int64_t search_ns;           /* when the candidates were chosen */
    struct checked_member first; /* has a channel during an attempt to return */
    int64_t return_due_ns;       /* of the next attempt */
    int64_t returned_ns;
    uint64_t returned_from; /* the connection that the last return has ended; or 0 */
};

void current_check_request(struct buf *out, struct slice key)
{
    request_range(out, &(struct range_args){.key = key.len ? key : slice_of_text("/"), .count_only = true});
}

/* Without conditions, the else branch never runs. */
void space_check_request(struct buf *out, struct slice key)
{
    txn_put(out, TXN_ELSE, key.len ? key : slice_of_text("/"), slice_of(NULL, 0), 0);
}

/* ---- the endpoints ---- */

static bool is_same(const struct url *a, const struct url *b)
{
    if (a->is_unix != b->is_unix)
        return false;
    if (a->is_unix)
        return strcmp(a->path, b->path) == 0;
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}

/* Returns endpoint_count if the connected endpoint is no longer listed. */
static unsigned own_endpoint(const struct failover *f)
{
    unsigned count, current, i = 0;
    const struct url *list = grpc_channel_endpoints(f->options.channel, &count, &current);

    while (i < f->endpoint_count && !is_same(&f->endpoints[i], &list[current]))
        i++;
    return i;
}

static unsigned count_others(const struct failover *f)
{
    return f->endpoint_count - (own_endpoint(f) < f->endpoint_count);
}

/* Returns whether the list has changed. */
static bool set_endpoints(struct failover *f, const struct url *list, unsigned count)
{
    bool has_changed = count != f->endpoint_count;

    for (unsigned i = 0; !has_changed && i < count; i++)
        has_changed = !is_same(&list[i], &f->endpoints[i]);
    free(f->endpoints);
    f->endpoints = mem_copy(list, count * sizeof *list);
    f->endpoint_count = count;
    return has_changed;
}

/* ---- checks ---- */

static struct checked_member open_member(const struct failover *f, unsigned endpoint, bool checks_space)
{
    return (struct checked_member){.channel = grpc_channel_new_sibling(f->options.channel, &f->endpoints[endpoint]),
                                   .endpoint = endpoint,
                                   .checks_space = checks_space};
}

static void on_checked(void *arg, enum status st, struct slice message, struct slice text)
{
    struct checked_member *m = arg;

    (void)message, (void)text;
    m->check = NULL;
    m->has_result = true;
    m->result = st;
}

static void check_if_due(const struct failover *f, struct checked_member *m, int64_t now_ns)
{
    int64_t timeout_ns = m == &f->own && f->options.timeout_ns > CHECK_TIMEOUT_MIN_NS ? f->options.timeout_ns : CHECK_TIMEOUT_MIN_NS;
    CLEANUP(buf_fini) struct buf request = {0};

    if (m->check || now_ns - m->sent_ns < PAUSE_NS)
        return;
    m->sent_ns = now_ns;
    (m->checks_space ? space_check_request : current_check_request)(&request, buf_slice(&f->key));
    m->check = grpc_unary_start(m->channel, UNARY_CHECK, m->checks_space ? PATH_TXN : PATH_RANGE, buf_slice(&request),
                                (struct grpc_timeout){now_ns + timeout_ns, timeout_ns}, on_checked, m);
}

static bool rejects_token(enum status st)
{
    return st == ST_BAD_AUTH_TOKEN || st == ST_AUTH_OLD_REVISION || st == ST_USER_EMPTY;
}

/* A rejected token shows only that the member has a leader. The call that failed may have been the login. */
static bool is_cleared(const struct failover *f)
{
    if (!f->own.has_result)
        return false;
    if (f->own.result == ST_NO_SPACE)
        return loop_now_ns(f->options.loop) - f->suspected_ns >= SPACE_SEARCH_NS_MAX;
    if (grpc_is_unserved(f->own.result))
        return false;
    return !rejects_token(f->own.result) || !f->has_failed_call;
}

/* Goes on checking another member. Returns whether it has been current for LEAD_NS. */
static bool poll_member(const struct failover *f, struct checked_member *m, int64_t now_ns)
{
    bool has_passed = m->has_result && (current_check_passed(m->result) || rejects_token(m->result));
    bool is_check_overdue = m->check && now_ns - m->sent_ns > LEAD_NS;

    if (!has_passed || is_check_overdue)
        m->current_ns = 0;
    else if (!m->current_ns)
        m->current_ns = now_ns;
    check_if_due(f, m, now_ns);
    return m->current_ns && now_ns - m->current_ns >= LEAD_NS;
}

static bool awaits_transfer(const struct failover *f)
{
    return loop_now_ns(f->options.loop) <
           grpc_channel_expiry_ns(f->options.channel, (struct grpc_timeout){.idle_ns = GRPC_TRANSFER_GAP_NS});
}

/* ---- the search ---- */

/* A connection that was opened across a saturated link counts as distant, because its packets have waited in that link's queue. */
static enum distance distance_of(const struct grpc_channel *c)
{
    if (grpc_channel_is_local(c))
        return SAME_MACHINE;
    return grpc_channel_round_trip_ns(c) > SITE_ROUND_TRIP_NS ? OTHER_SITE : SAME_SITE;
}

static void close_candidates(struct failover *f)
{
    while (f->candidate_count)
        grpc_channel_free(f->candidates[--f->candidate_count].channel);
}

static void open_candidates(struct failover *f, int64_t now_ns)
{
    unsigned own = own_endpoint(f), others = count_others(f);

    f->skipped += f->candidate_count;
    close_candidates(f);
    for (unsigned i = 0; i < others && i < CANDIDATES_MAX; i++)
        f->candidates[f->candidate_count++] =
            open_member(f, (own + 1 + (f->skipped + i) % others) % f->endpoint_count, f->own.checks_space);
    f->search_ns = now_ns;
}

/* Returns the first candidate within that distance that has been current for LEAD_NS, or NULL. */
static const struct checked_member *search(struct failover *f, enum distance distance_max, int64_t now_ns)
{
    const struct checked_member *found = NULL;

    if (!f->candidate_count || now_ns - f->search_ns >= SEARCH_NS_MAX)
        open_candidates(f, now_ns);
    for (struct checked_member *m = f->candidates; m < f->candidates + f->candidate_count; m++)
        if (poll_member(f, m, now_ns) && !found && distance_of(m->channel) <= distance_max)
            found = m;
    return found;
}

/* ---- suspicion ---- */

static void end_suspicion(struct failover *f)
{
    if (f->own.check)
        grpc_cancel(f->own.check);
    f->own = (struct checked_member){.channel = f->options.channel};
    close_candidates(f);
    f->seen = *grpc_channel_counters(f->options.channel);
    f->cleared_ns = loop_now_ns(f->options.loop);
    f->suspected_ns = f->skipped = 0;
}

static bool has_reason_to_check(const struct failover *f, int64_t now_ns)
{
    if (f->own.checks_space || f->has_failed_call)
        return true;
    if (grpc_channel_oldest_call_ns(f->options.channel) <= now_ns - SLOW_CALL_NS)
        return true;
    return f->checks_regularly && now_ns - f->cleared_ns >= CURRENT_CHECK_INTERVAL_NS;
}

static void suspect_if_due(struct failover *f, int64_t now_ns)
{
    const struct grpc_channel_counters *counters = grpc_channel_counters(f->options.channel);

    f->has_failed_call = counters->unserved != f->seen.unserved;
    f->own.checks_space = counters->no_space != f->seen.no_space;
    f->seen = *counters;
    if (has_reason_to_check(f, now_ns))
        f->suspected_ns = now_ns;
}

static bool is_late(const struct failover *f, int64_t now_ns)
{
    int64_t waited_ns = now_ns - f->suspected_ns, limit_ns = f->options.transfer_wait_ns;

    if (!awaits_transfer(f))
        return waited_ns >= LATE_NS;
    if (distance_of(f->options.channel) == OTHER_SITE) /* staying would not relieve its link */
        return waited_ns >= LATE_TRANSFER_NS;
    return limit_ns && waited_ns >= limit_ns && waited_ns >= LATE_TRANSFER_NS;
}

/* The checks of a whole site may have to cross the slow link, so these searches are short, and become rarer. */
static bool is_near_search_due(const struct failover *f, int64_t now_ns)
{
    int64_t waited_ns = now_ns - f->suspected_ns, start_ns = LATE_TRANSFER_NS;

    while (start_ns + NEAR_SEARCH_NS <= waited_ns)
        start_ns *= NEAR_SEARCH_BACKOFF;
    return waited_ns >= start_ns;
}

static void examine(struct failover *f, int64_t now_ns)
{
    struct grpc_channel *c = f->options.channel;
    bool has_failed = f->own.has_result;
    const struct checked_member *better = NULL;

    check_if_due(f, &f->own, now_ns);
    if (has_failed || is_late(f, now_ns))
        better = search(f, OTHER_SITE, now_ns);
    else if (is_near_search_due(f, now_ns))
        better = search(f, distance_of(c), now_ns);
    else
        close_candidates(f);
    if (!better || (!has_failed && grpc_channel_has_stake(c)))
        return;
    if (f->options.moved_fn)
        f->options.moved_fn(f->options.arg);
    grpc_channel_choose(c, f->endpoints, f->endpoint_count, better->endpoint);
    grpc_channel_disconnect(c, "the member cannot serve requests");
    end_suspicion(f);
}

/* ---- returning to the first endpoint ---- */

static void end_return(struct failover *f)
{
    grpc_channel_free(f->first.channel);
    f->first = (struct checked_member){0};
}

static void begin_return(struct failover *f, int64_t now_ns)
{
    end_return(f);
    f->first = open_member(f, 0, grpc_channel_counters(f->options.channel)->no_space > 0); /* that may be why the channel has left */
    grpc_channel_set_token(f->first.channel, slice_of(NULL, 0));                           /* a member that has restarted may not know it */
    f->return_due_ns = now_ns + RETURN_INTERVAL_NS;
}

static bool may_return(const struct failover *f)
{
    if (!grpc_channel_is_connected(f->options.channel) || own_endpoint(f) == 0)
        return false;
    /* During a transfer, keep-alives would have to wait for its end. */
    if (awaits_transfer(f))
        return false;
    return !f->first.has_result || current_check_passed(f->first.result);
}

static void try_return(struct failover *f, int64_t now_ns)
{
    struct grpc_channel *c = f->options.channel;

    if (!may_return(f)) {
        end_return(f);
        return;
    }
    if (now_ns >= f->return_due_ns && !f->first.current_ns)
        begin_return(f, now_ns);
    if (!f->first.channel || !poll_member(f, &f->first, now_ns))
        return;
    f->returned_from = failover_connection(f);
    f->returned_ns = now_ns;
    grpc_channel_choose(c, f->endpoints, f->endpoint_count, 0);
    grpc_channel_reconnect(c);
    end_return(f);
}

static void reload_endpoints(struct failover *f, int64_t now_ns)
{
    struct machine_endpoints stored;
    struct error ignored; /* the agent logs it */

    f->reload_ns = now_ns + RELOAD_NS;
    if (machine_endpoints_read(&stored, &ignored) != ST_OK || !set_endpoints(f, stored.list, stored.count))
        return;
    close_candidates(f);
    end_return(f);
    f->return_due_ns = 0;
    grpc_channel_set_endpoints(f->options.channel, stored.list, stored.count);
}

/* ---- the failover ---- */

static bool is_suspicion_over(const struct failover *f)
{
    const struct grpc_channel *c = f->options.channel;

    if (!count_others(f) || !grpc_channel_is_connected(c))
        return true;
    if (is_cleared(f))
        return true;
    /* A suspicion applies to one connection. */
    return f->suspected_ns && grpc_channel_counters(c)->connections != f->seen.connections;
}

/* The results of checks are used only here, because a channel must not be freed from one of its callbacks. */
static void on_tick(void *arg)
{
    struct failover *f = arg;
    int64_t now_ns = loop_now_ns(f->options.loop);

    if (f->follows_machine && now_ns >= f->reload_ns)
        reload_endpoints(f, now_ns);
    if (is_suspicion_over(f))
        end_suspicion(f);
    else if (!f->suspected_ns)
        suspect_if_due(f, now_ns);
    if (f->suspected_ns)
        examine(f, now_ns);
    if (f->follows_machine)
        try_return(f, now_ns);
    if (count_others(f))
        loop_timer_set(f->options.loop, &f->timer, now_ns + (f->suspected_ns ? SEARCH_TICK_NS : TICK_NS));
    else if (f->follows_machine)
        loop_timer_set(f->options.loop, &f->timer, f->reload_ns);
}

struct failover *failover_new(const struct failover_options *options)
{
    struct failover *f = mem_zero(sizeof *f);
    unsigned count, current;
    const struct url *list = grpc_channel_endpoints(options->channel, &count, &current);

    f->options = *options;
    set_endpoints(f, list, count);
    failover_set_key(f, options->key);
    end_suspicion(f);
    loop_timer_init(&f->timer, on_tick, f);
    on_tick(f);
    return f;
}

void failover_set_key(struct failover *f, struct slice key)
{
    buf_clear(&f->key);
    buf_append_slice(&f->key, key);
}

void failover_check_regularly(struct failover *f)
{
    f->checks_regularly = true;
}

void failover_follow_machine(struct failover *f)
{
    f->follows_machine = true;
    on_tick(f);
}

uint64_t failover_connection(const struct failover *f)
{
    return grpc_channel_counters(f->options.channel)->connections + !grpc_channel_is_connected(f->options.channel);
}

/* A new list starts new lookups. One whose query was lost can take minutes. */
static void restart_lookups(const struct failover *f)
{
    struct url *list = mem_alloc(f->endpoint_count * sizeof *list);
    unsigned next = own_endpoint(f) + 1;

    for (unsigned i = 0; i < f->endpoint_count; i++)
        list[i] = f->endpoints[(next + i) % f->endpoint_count];
    grpc_channel_set_endpoints(f->options.channel, list, f->endpoint_count);
    free(list);
}

static bool has_just_returned(const struct failover *f, uint64_t connection, int64_t now_ns)
{
    return f->returned_from && f->returned_from + 1 == connection && now_ns - f->returned_ns < RETURN_PAUSE_NS;
}

void failover_leave(struct failover *f, uint64_t connection, enum status st)
{
    int64_t now_ns = loop_now_ns(f->options.loop);

    if (connection != failover_connection(f) || (st == ST_DEADLINE && awaits_transfer(f)))
        return;
    if (grpc_channel_is_resolving(f->options.channel))
        restart_lookups(f);
    if (has_just_returned(f, connection, now_ns) && st != ST_NO_LEADER)
        f->return_due_ns = now_ns + RETURN_PAUSE_NS;
    grpc_channel_reconnect(f->options.channel);
}

bool failover_has_returned(const struct failover *f, uint64_t connection)
{
    return f->returned_from >= connection;
}

void failover_stop(struct failover *f)
{
    end_suspicion(f);
    end_return(f);
    loop_timer_cancel(f->options.loop, &f->timer);
}

void failover_free(struct failover *f)
{
    if (!f)
        return;
    failover_stop(f);
    buf_fini(&f->key);
    free(f->endpoints);
    free(f);
}
