/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/failover.h"

#include <stdlib.h>

#include "common/mem.h"
#include "fskeys/request.h"

#define TICK_NS (500 * NS_PER_MS)
#define SINGLE_TICK_NS (5 * NS_PER_S) /* with one endpoint; the list may grow */
#define SEARCH_TICK_NS (250 * NS_PER_MS)
#define SLOW_CALL_NS NS_PER_S
#define LATE_NS (500 * NS_PER_MS)           /* of the own member's check, until the others are checked */
#define LATE_TRANSFER_NS (15 * NS_PER_S)    /* replaces it during a transfer; the largest entry takes 13 s at 1 Mbit/s */
#define LEAD_NS NS_PER_S                    /* by which another member must be current earlier */
#define PAUSE_NS (500 * NS_PER_MS)          /* between two checks of a member */
#define CHECK_TIMEOUT_MIN_NS (5 * NS_PER_S) /* a short timeout of the owner must not condemn a member */
#define SEARCH_NS_MAX (30 * NS_PER_S)       /* then the next endpoints get their turn */
#define SPACE_SEARCH_NS_MAX (5 * NS_PER_S)  /* the quota may be exceeded on all members for days */
#define CANDIDATES_MAX 4u

struct checked_member {
    struct grpc_channel *channel;
    unsigned endpoint;
    struct grpc_request *check; /* or NULL */
    int64_t sent_ns;
    bool has_result;
    enum status result; /* of the last check */
    int64_t current_ns; /* since when it has passed its checks; or 0 */
};

struct failover {
    struct failover_options options;
    struct buf key;
    bool checks_regularly;
    struct loop_timer timer;
    struct grpc_channel_counters seen; /* when the last suspicion began or ended */
    int64_t cleared_ns;
    int64_t suspected_ns; /* 0: the member is not suspected */
    bool has_failed_call; /* was the reason for that */
    bool checks_space;    /* that call was rejected for lack of space */
    struct checked_member own, candidates[CANDIDATES_MAX];
    unsigned candidate_count, skipped;
    int64_t search_ns; /* when the candidates were chosen */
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

/* ---- checks ---- */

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
    struct buf request = {0};

    if (m->check || now_ns - m->sent_ns < PAUSE_NS)
        return;
    m->sent_ns = now_ns;
    (f->checks_space ? space_check_request : current_check_request)(&request, buf_slice(&f->key));
    m->check = grpc_unary_start(m->channel, UNARY_CHECK, f->checks_space ? PATH_TXN : PATH_RANGE, buf_slice(&request),
                                (struct grpc_timeout){now_ns + timeout_ns, timeout_ns}, on_checked, m);
    buf_fini(&request);
}

static bool rejects_token(enum status st)
{
    return st == ST_BAD_AUTH_TOKEN || st == ST_AUTH_OLD_REVISION || st == ST_USER_EMPTY;
}

/* A rejected token shows only that the member has a leader. The call that failed may have been the login. */
static bool is_cleared(const struct failover *f)
{
    if (f->own.has_result && f->own.result == ST_NO_SPACE)
        return loop_now_ns(f->options.loop) - f->suspected_ns >= SPACE_SEARCH_NS_MAX;
    return f->own.has_result && !grpc_is_unserved(f->own.result) && !(rejects_token(f->own.result) && f->has_failed_call);
}

/* ---- the search ---- */

static void close_candidates(struct failover *f)
{
    while (f->candidate_count)
        grpc_channel_free(f->candidates[--f->candidate_count].channel);
}

static void open_candidates(struct failover *f, int64_t now_ns)
{
    unsigned count, current;

    grpc_channel_endpoints(f->options.channel, &count, &current);
    f->skipped += f->candidate_count;
    close_candidates(f);
    for (unsigned i = 0; i < count - 1 && i < CANDIDATES_MAX; i++) {
        unsigned endpoint = (current + 1 + (f->skipped + i) % (count - 1)) % count;
        f->candidates[f->candidate_count++] =
            (struct checked_member){.channel = grpc_channel_new_sibling(f->options.channel, endpoint), .endpoint = endpoint};
    }
    f->search_ns = now_ns;
}

/* Returns the first candidate that has been current for LEAD_NS, or NULL. */
static const struct checked_member *search(struct failover *f, int64_t now_ns)
{
    const struct checked_member *found = NULL;

    if (!f->candidate_count || now_ns - f->search_ns >= SEARCH_NS_MAX)
        open_candidates(f, now_ns);
    for (struct checked_member *m = f->candidates; m < f->candidates + f->candidate_count; m++) {
        if (!m->has_result || !(current_check_passed(m->result) || rejects_token(m->result)) || (m->check && now_ns - m->sent_ns > LEAD_NS))
            m->current_ns = 0;
        else if (!m->current_ns)
            m->current_ns = now_ns;
        else if (!found && now_ns - m->current_ns >= LEAD_NS)
            found = m;
        check_if_due(f, m, now_ns);
    }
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

static void suspect_if_due(struct failover *f, int64_t now_ns)
{
    const struct grpc_channel_counters *counters = grpc_channel_counters(f->options.channel);

    f->has_failed_call = counters->unserved != f->seen.unserved;
    f->checks_space = counters->no_space != f->seen.no_space;
    f->seen = *counters;
    if (f->checks_space || f->has_failed_call || grpc_channel_oldest_call_ns(f->options.channel) <= now_ns - SLOW_CALL_NS ||
        (f->checks_regularly && now_ns - f->cleared_ns >= CURRENT_CHECK_INTERVAL_NS))
        f->suspected_ns = now_ns;
}

static void examine(struct failover *f, int64_t now_ns)
{
    struct grpc_channel *c = f->options.channel;
    bool has_failed = f->own.has_result;
    const struct checked_member *better;

    check_if_due(f, &f->own, now_ns);
    if (!has_failed && now_ns - f->suspected_ns < (grpc_channel_is_transferring(c) ? LATE_TRANSFER_NS : LATE_NS))
        return;
    better = search(f, now_ns);
    if (!better || (!has_failed && grpc_channel_has_stake(c)))
        return;
    if (f->options.moved_fn)
        f->options.moved_fn(f->options.arg);
    grpc_channel_move(c, better->endpoint, "the member cannot serve requests");
    end_suspicion(f);
}

/* All decisions are made here, because a channel must not be freed from one of its callbacks. */
static void on_tick(void *arg)
{
    struct failover *f = arg;
    const struct grpc_channel *c = f->options.channel;
    int64_t now_ns = loop_now_ns(f->options.loop);
    unsigned count, current;

    grpc_channel_endpoints(c, &count, &current);
    if (count < 2 || !grpc_channel_is_connected(c) || is_cleared(f) ||
        (f->suspected_ns && grpc_channel_counters(c)->connections != f->seen.connections))
        end_suspicion(f);
    else if (!f->suspected_ns)
        suspect_if_due(f, now_ns);
    if (f->suspected_ns)
        examine(f, now_ns);
    loop_timer_set(f->options.loop, &f->timer, now_ns + (count < 2 ? SINGLE_TICK_NS : f->suspected_ns ? SEARCH_TICK_NS : TICK_NS));
}

struct failover *failover_new(const struct failover_options *options)
{
    struct failover *f = mem_zero(sizeof *f);

    f->options = *options;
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

void failover_free(struct failover *f)
{
    if (!f)
        return;
    end_suspicion(f);
    loop_timer_cancel(f->options.loop, &f->timer);
    buf_fini(&f->key);
    free(f);
}
