/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/follow/agenda.h"

#include "common/clock.h"

#define SETTLE_ROUNDS_MAX 20 /* a tree that keeps changing is synced after so many settle times */
#define RECONNECT_MIN_NS (100 * NS_PER_MS)
#define RECONNECT_MAX_NS (3 * NS_PER_S)
#define RETRY_MIN_NS (10 * NS_PER_S) /* of a rejected revision, whose cause may be local and temporary */
#define RETRY_MAX_NS (3600 * NS_PER_S)
#define REPAIR_MIN_NS (10 * NS_PER_S) /* between repairs, which may be undone by the service that they reload */
#define REPAIR_MAX_NS (600 * NS_PER_S)
#define NOW 0

static int64_t only_if(bool condition, int64_t due_ns)
{
    return condition ? due_ns : AGENDA_NEVER;
}

/* While an update is under way, its result decides about the trial. */
static int64_t due_ns(const struct agenda *a, const struct situation *s, enum sync_action action)
{
    bool is_following = a->state == SYNC_FOLLOWING, is_settling = a->state == SYNC_SETTLING || a->state == SYNC_PROBING,
         is_offline = !agenda_is_connected(a);

    switch (action) {
    case ACTION_DISCONNECT:
        return only_if(is_following && s->watch == WATCH_FAILED, NOW);
    case ACTION_UPDATE:
        return only_if(is_settling, s->watch == WATCH_RUNNING ? a->settled_ns : a->settle_limit_ns);
    case ACTION_WATCH:
        if (is_following && s->watch == WATCH_RUNNING && !s->is_requested)
            return only_if(a->retry.delay_ns, a->retry.due_ns);
        return only_if(!is_offline && !(is_settling && s->watch == WATCH_RUNNING), NOW);
    case ACTION_SCAN:
        return only_if(is_following, s->scan_ns);
    case ACTION_REPAIR:
        return only_if(is_following && s->needs_repair, a->repair.due_ns);
    case ACTION_CHECK_HEALTH:
        return only_if(is_following || is_offline, s->health_ns);
    case ACTION_REPORT:
        return only_if(is_following, s->report_ns);
    case ACTION_RECHECK:
        return only_if(is_following, s->recheck_ns);
    case ACTION_RETURN:
        return only_if(is_following || is_offline, s->deadline_ns);
    case ACTION_ANSWER:
        return only_if(is_following && s->has_ticket, NOW);
    case ACTION_CONFIRM:
        return only_if(is_following, s->confirm_ns);
    case ACTION_RENDER:
        return only_if(is_offline && (s->is_requested || !a->has_rendered), NOW);
    case ACTION_CONNECT:
        return only_if(a->state == SYNC_DISCONNECTED || (a->state == SYNC_REMOVED && s->has_new_certificate), a->connect.due_ns);
    case ACTION_WAIT:
        break;
    }
    return AGENDA_NEVER;
}

enum sync_action agenda_next(const struct agenda *a, const struct situation *s, int64_t *ret_until_ns)
{
    *ret_until_ns = AGENDA_NEVER;
    for (enum sync_action action = 0; action < ACTION_WAIT; action++) {
        int64_t at_ns = due_ns(a, s, action);
        if (at_ns <= s->now_ns)
            return action;
        if (at_ns < *ret_until_ns)
            *ret_until_ns = at_ns;
    }
    return ACTION_WAIT;
}

void agenda_disconnected(struct agenda *a, int64_t now_ns, bool is_removed, uint64_t random)
{
    a->state = is_removed ? SYNC_REMOVED : SYNC_DISCONNECTED;
    backoff_double(&a->connect, RECONNECT_MIN_NS, RECONNECT_MAX_NS);
    backoff_spread(&a->connect, now_ns, random);
}

void agenda_watching(struct agenda *a, int64_t now_ns, const struct situation *before)
{
    bool probes = a->state != SYNC_SETTLING && a->state != SYNC_CHANGING && !before->is_urgent && !a->settles_publications;

    if (before->watch != WATCH_RUNNING)
        a->retry.delay_ns = 0;
    if (a->state != SYNC_SETTLING) {
        a->settle_ns = probes || before->is_urgent ? 0 : a->quiet_ns;
        a->settle_limit_ns = now_ns + SETTLE_ROUNDS_MAX * a->settle_ns;
    }
    a->state = probes ? SYNC_PROBING : SYNC_SETTLING;
    a->settled_ns = now_ns + a->settle_ns < a->settle_limit_ns ? now_ns + a->settle_ns : a->settle_limit_ns;
}

void agenda_updated(struct agenda *a, int64_t now_ns, bool is_rejected)
{
    a->state = SYNC_FOLLOWING;
    a->has_rendered = true;
    a->connect.delay_ns = 0;
    if (is_rejected)
        backoff_double(&a->retry, RETRY_MIN_NS, RETRY_MAX_NS);
    else
        a->retry.delay_ns = 0;
    a->retry.due_ns = now_ns + a->retry.delay_ns;
    a->last_retry = a->retry;
}

void agenda_skipped(struct agenda *a)
{
    a->state = SYNC_FOLLOWING;
    a->retry = a->last_retry;
}

/* The first two repairs after a quiet time come at once. */
void agenda_repairing(struct agenda *a, int64_t now_ns)
{
    a->state = SYNC_CONNECTED;
    if (now_ns > a->repair.due_ns + 2 * REPAIR_MIN_NS)
        a->repair.delay_ns = 0;
    a->repair.due_ns = now_ns + a->repair.delay_ns;
    backoff_double(&a->repair, REPAIR_MIN_NS, REPAIR_MAX_NS);
}

/* SIGHUP also makes a removed machine try again. */
void agenda_rendered(struct agenda *a, bool was_requested)
{
    a->has_rendered = true;
    if (was_requested)
        a->state = SYNC_DISCONNECTED;
}
