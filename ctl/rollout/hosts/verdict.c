/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/hosts/verdict.h"

enum condition condition_of(const struct host *h)
{
    if (!h->is_alive)
        return WAS_MISSING;
    return h->report.health == HEALTH_FAILING ? WAS_UNHEALTHY : WAS_HEALTHY;
}

bool participant_is_judged(const struct participant *p)
{
    return p->role != ROLE_FAILED && p->role != ROLE_GONE;
}

size_t participants_count(const struct participant *list, size_t count, enum role role)
{
    size_t found = 0;

    for (size_t i = 0; i < count; i++)
        found += list[i].role == role;
    return found;
}

bool participant_is_well(const struct participant *p)
{
    return p->seen && p->seen->report.health != HEALTH_FAILING && !p->seen->report.is_kept;
}

bool participant_has_same_group(const struct participant *a, const struct participant *b)
{
    return a->site == b->site && slice_equal(a->file, b->file);
}

static bool is_published(const struct participant *p)
{
    return p->site->version.read_rev != 0;
}

/* A new signature above the site leaves the site's tree as it is, so an earlier report would pass for the answer. */
static struct tree_version wanted_version(const struct participant *p)
{
    struct tree_version v = p->site->version;

    if (p->follows_parent)
        v.changed_rev = p->site->written_rev > v.changed_rev ? p->site->written_rev : v.changed_rev;
    return v;
}

static bool has_candidate(const struct participant *p)
{
    return p->site->plan_id && p->seen->report.candidate == p->site->plan_id;
}

static bool has_prepared(const struct participant *p)
{
    return p->site->plan_id && p->seen->report.prepared == p->site->plan_id;
}

enum host_state participant_state(const struct participant *p)
{
    const struct tree_version wanted = wanted_version(p);

    if (!p->seen)
        return HOST_MISSING;
    return is_published(p) ? report_state(&p->seen->report, p->seen->is_alive, &wanted) : HOST_PENDING;
}

bool participant_has_answered(const struct participant *p, bool needs_final_health)
{
    if (!is_published(p) && !p->due && !p->ticket_rev)
        return true;
    if (!p->seen || (needs_final_health && p->seen->is_alive && p->seen->report.is_checking))
        return false;
    if (is_published(p))
        return participant_state(p) != HOST_PENDING;
    return !p->due && (p->is_exposed ? has_candidate(p) : has_prepared(p)) && p->seen->report.ticket_rev >= p->ticket_rev;
}

/* Modified files are restored before the roll call. A service that was failing, and still cannot load its files, is no worse off. */
static bool has_rejected(const struct participant *p)
{
    const struct report *r = &p->seen->report;

    if (is_published(p))
        return participant_state(p) == HOST_REJECTED && !r->is_kept;
    return has_candidate(p) ? r->error.len && !r->is_modified && !r->is_kept : has_prepared(p) && r->answer == ANSWER_REJECTED;
}

/* The report of step 2 can be a whole interval old, so the host says itself if the reload has harmed a service that had recovered. */
static bool has_become_unhealthy(const struct participant *p)
{
    const struct report *r = &p->seen->report;

    return r->health == HEALTH_FAILING &&
           (p->before == WAS_HEALTHY || (is_published(p) && r->harmful_rev && r->harmful_rev >= p->site->version.changed_rev));
}

static enum fault find_fault(const struct participant *p, bool is_late)
{
    if (p->seen && has_rejected(p))
        return FAULT_REJECTED;
    if (!p->seen || !p->seen->is_alive)
        return p->before == WAS_MISSING ? FAULT_NONE : FAULT_MISSING;
    if (has_become_unhealthy(p))
        return FAULT_UNHEALTHY;
    if (p->has_joined && !is_published(p) && !has_candidate(p))
        return FAULT_LEFT;
    return is_late && !participant_has_answered(p, true) ? FAULT_SILENT : FAULT_NONE;
}

void participant_judge(struct participant *p, bool is_late)
{
    if (p->role == ROLE_GONE && p->is_exposed && p->seen) { /* its ticket still admits it, and the candidate may have cut it off */
        p->role = ROLE_ADMITTED;
        p->is_named = false;
    }
    if (!participant_is_judged(p))
        return;
    if (!p->seen && (!p->is_exposed || p->has_joined)) { /* an ephemeral host has ended, or an operator has retired it */
        p->role = ROLE_GONE;
        return;
    }
    if (p->before == WAS_UNHEALTHY && p->seen && p->seen->report.health == HEALTH_OK)
        p->before = WAS_HEALTHY;
    p->fault = find_fault(p, is_late);
    if (p->fault != FAULT_NONE)
        p->role = ROLE_FAILED;
    else
        p->has_joined |= p->seen && has_candidate(p);
}

struct slice participant_detail(const struct participant *p)
{
    if (p->fault == FAULT_UNHEALTHY)
        return p->seen->report.health_error;
    if (p->fault != FAULT_REJECTED)
        return slice_of(NULL, 0);
    return is_published(p) || has_candidate(p) ? p->seen->report.error : p->seen->report.answer_error;
}

enum departure participant_departure(const struct participant *p)
{
    return p->fault == FAULT_REJECTED && (is_published(p) || has_candidate(p)) ? p->seen->report.left : DEPARTURE_NONE;
}

enum return_state participant_return_state(const struct participant *p, int64_t published_rev, int64_t rollback_rev)
{
    const struct report *r = p->seen ? &p->seen->report : NULL;
    const struct tree_version wanted = wanted_version(p);
    int64_t first_rev = p->is_exposed ? p->site->plan_id : published_rev, end_rev = published_rev ? rollback_rev : first_rev + 1;
    bool may_report = r && p->seen->is_alive && p->fault != FAULT_SILENT;

    if (!p->is_exposed && (!published_rev || p->role == ROLE_GONE))
        return RETURN_DONE;
    if (p->role == ROLE_UNCHANGED) /* a new rendering may have replaced its local changes */
        return may_report && !report_has_seen(r, &wanted) ? RETURN_PENDING : RETURN_DONE;
    if (p->before == WAS_MISSING && (!r || (!p->seen->is_alive && r->seen_rev < published_rev)))
        return RETURN_DONE;
    if (!r || !(published_rev ? report_has_seen(r, &wanted) : !r->candidate && r->seen_rev >= p->admitted_rev))
        return may_report ? RETURN_PENDING : RETURN_FAILED;
    if (r->error.len && !r->is_modified && (r->installed_rev < 0 || (first_rev <= r->installed_rev && r->installed_rev < end_rev)))
        return RETURN_FAILED;
    return may_report && r->is_checking ? RETURN_PENDING : RETURN_DONE;
}
