/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/report/diagnosis.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/buf.h"
#include "common/cleanup.h"
#include "common/planted.h"
#include "common/units.h"
#include "proto/fields.h"

#define NAMES_SHOWN_MAX 5u
#define BYTES_PER_MBIT 125000
#define QUOTA_PARTS 10u
#define INDEX_FULL_PARTS 50u
#define INDEX_PARTS 5u /* the last of them is a warning */

/* ---- the leader, the members' states and the totals ---- */

static bool is_voter(const Raftfs__MemberReport *m)
{
    return report_is(m->role, ROLE_LEADER) || report_is(m->role, ROLE_FOLLOWER);
}

static bool is_up(const Raftfs__MemberReport *m)
{
    return report_is(m->state, STATE_UP);
}

/* Members also report 0 bytes while the alarm NOSPACE of another member blocks their writes. */
static bool knows_own_space(const Raftfs__ClusterReport *r, const Raftfs__MemberSummary *s)
{
    for (size_t i = 0; i < r->n_members && !s->available_bytes; i++)
        if (report_has_text(r->members[i]->alarms, r->members[i]->n_alarms, "NOSPACE"))
            return false;
    return s->available_case;
}

/* A member is full before its alarm is committed. */
static bool is_full(const Raftfs__ClusterReport *r, const Raftfs__MemberReport *m)
{
    if (report_has_text(m->alarms, m->n_alarms, "NOSPACE"))
        return true;
    return m->summary && knows_own_space(r, m->summary) && !m->summary->available_bytes;
}

static unsigned quorum_of(const Raftfs__ClusterReport *r)
{
    return r->voters / 2 + 1;
}

static const char *reporter_name(const Raftfs__ClusterReport *r)
{
    const Raftfs__MemberReport *m = report_find_member(r, r->reporter);

    return m ? report_member_name(m) : r->reporter;
}

static int compare_members(const void *left, const void *right)
{
    const Raftfs__MemberReport *l = *(Raftfs__MemberReport *const *)left, *r = *(Raftfs__MemberReport *const *)right;
    int order = strcmp(l->role, r->role); /* follower, learner, replica */

    return order ? order : strverscmp(report_member_name(l), report_member_name(r));
}

/* A member's own summary overrides what others say about it. */
static bool may_be_leader(const Raftfs__MemberReport *m)
{
    if (m->summary)
        return report_is(m->summary->leader, m->id);
    return is_up(m) || report_is(m->state, STATE_UNKNOWN);
}

/* Returns the leader of the highest term, unless that member is down or says itself that it no longer leads. */
static Raftfs__MemberReport *find_leader(const Raftfs__ClusterReport *r)
{
    Raftfs__MemberReport *leader = NULL;
    uint64_t term = 0;

    for (size_t i = 0; i < r->n_members; i++) {
        const Raftfs__MemberSummary *s = r->members[i]->summary;
        Raftfs__MemberReport *named = s && s->term >= term ? report_find_member(r, s->leader) : NULL;
        if (!named || !is_voter(named))
            continue;
        if (may_be_leader(named)) {
            leader = named;
            term = s->term;
        }
    }
    return leader;
}

/* Returns whether the member has committed entries that the leader lacks. `leader` may be NULL. */
static bool is_ahead_of(const Raftfs__MemberReport *m, const Raftfs__MemberReport *leader)
{
    return leader && leader->summary && report_has_text(leader->summary->ahead_members, leader->summary->n_ahead_members, m->id);
}

static const Raftfs__FollowerProgress *find_progress(const Raftfs__MemberSummary *leader, const char *id)
{
    for (size_t i = 0; leader && i < leader->n_followers; i++)
        if (report_is(leader->followers[i]->id, id))
            return leader->followers[i];
    return NULL;
}

/* Corrects the reporter's view of a member by the leader's. `leader` is NULL if there is no summary of a leader. */
static void correct_member(struct arena *a, Raftfs__MemberReport *m, const Raftfs__MemberSummary *leader, uint64_t commit_index)
{
    const Raftfs__FollowerProgress *progress = find_progress(leader, m->id);
    bool is_unreachable = report_is(m->state, STATE_UNREACHABLE), is_unknown = report_is(m->state, STATE_UNKNOWN);
    bool is_silent = is_unreachable || is_unknown;
    bool is_unlisted = leader && leader->n_followers && !progress;
    bool leader_sees_stuck = progress && progress->is_stuck;
    bool reports_stuck = m->summary && m->summary->is_stuck;
    uint64_t match_index = progress ? progress->match_index : commit_index;
    uint64_t index = m->summary ? m->summary->applied_index : match_index;

    m->lag = commit_index > index ? commit_index - index : 0;
    m->slow_link_rate = progress ? progress->slow_link_rate : 0;
    m->is_stuck = (leader_sees_stuck || reports_stuck) && !PLANTED(stuck_reported_ok);
    m->is_unheard = is_unlisted && m->summary && m->summary != leader;
    if (progress && (is_silent || m->slow_link_rate)) {
        m->is_indirect = is_unreachable;
        m->state = report_text(a, STATE_UP);
    } else if (!*m->name && is_silent) {
        m->state = report_text(a, STATE_UNSTARTED);
    } else if (is_unknown && is_unlisted) {
        m->state = report_text(a, STATE_UNREACHABLE);
    }
}

/* 0 stands for no time. */
static void keep_earliest(int64_t *earliest_s, int64_t time_s)
{
    if (time_s && (!*earliest_s || time_s < *earliest_s))
        *earliest_s = time_s;
}

static void add_to_totals(Raftfs__ClusterReport *r, const Raftfs__MemberSummary *s)
{
    if (s->term > r->term)
        r->term = s->term;
    if (s->revision > r->revision)
        r->revision = s->revision;
    if (s->last_backup_time > r->last_backup_time)
        r->last_backup_time = s->last_backup_time;
    keep_earliest(&r->certificate_expiry_time, s->certificate_expiry_time);
}

/* Full voters have their own problems, and must stay free to restart with more space. */
static bool is_commit_stuck(const Raftfs__ClusterReport *r)
{
    const Raftfs__MemberReport *leader = report_find_member(r, r->leader);
    unsigned with_space = 0;

    if (!leader || !leader->summary)
        return false;
    if (!leader->summary->is_commit_stuck || PLANTED(stuck_reported_ok))
        return false;
    for (size_t i = 0; i < r->n_members; i++)
        with_space += is_voter(r->members[i]) && !is_full(r, r->members[i]);
    return with_space >= quorum_of(r);
}

static void count_voters(Raftfs__ClusterReport *r)
{
    unsigned unknown = 0;

    for (size_t i = 0; i < r->n_members; i++) {
        const Raftfs__MemberReport *m = r->members[i];
        r->voters += is_voter(m);
        r->voters_up += is_voter(m) && is_up(m);
        unknown += is_voter(m) && report_is(m->state, STATE_UNKNOWN);
    }
    r->quorum_case = RAFTFS__CLUSTER_REPORT__QUORUM_HAS_QUORUM;
    r->has_quorum = *r->leader && r->voters_up + unknown >= quorum_of(r) && !is_commit_stuck(r);
}

static void derive_cluster_state(struct arena *a, Raftfs__ClusterReport *r)
{
    Raftfs__MemberReport *leader = find_leader(r);
    uint64_t commit_index = 0;

    for (size_t i = 0; i < r->n_members; i++) {
        const Raftfs__MemberSummary *s = r->members[i]->summary;
        if (!s || is_ahead_of(r->members[i], leader))
            continue;
        add_to_totals(r, s);
        if (s->commit_index > commit_index)
            commit_index = s->commit_index;
    }
    for (size_t i = 0; i < r->n_members; i++)
        correct_member(a, r->members[i], leader ? leader->summary : NULL, commit_index);
    for (size_t i = 0; i < r->n_members; i++)
        if (r->members[i]->summary)
            r->members[i]->summary->n_followers = 0;
    if (r->n_members)
        qsort(r->members, r->n_members, sizeof(Raftfs__MemberReport *), compare_members);
    if (leader) {
        leader->role = report_text(a, ROLE_LEADER);
        r->leader = leader->id;
    }
    count_voters(r);
}

/* ---- checks of one member: each returns whether the member has the problem, and may append a detail ---- */

struct subject {
    const Raftfs__ClusterReport *report;
    const Raftfs__MemberReport *member;
    const Raftfs__MemberSummary *summary; /* empty if the member sent none */
    struct buf *detail;
};

static bool check_corrupt(const struct subject *s)
{
    return report_has_text(s->member->alarms, s->member->n_alarms, "CORRUPT") && !report_is(s->member->role, ROLE_REPLICA);
}

static bool check_corrupt_replica(const struct subject *s)
{
    return report_has_text(s->member->alarms, s->member->n_alarms, "CORRUPT") && report_is(s->member->role, ROLE_REPLICA);
}

static bool check_no_space(const struct subject *s)
{
    return report_has_text(s->member->alarms, s->member->n_alarms, "NOSPACE");
}

static bool check_expired(const struct subject *s)
{
    return s->summary->certificate_expiry_time && s->summary->certificate_expiry_time <= s->report->time;
}

static bool check_expiring(const struct subject *s)
{
    int64_t expiry_s = s->summary->certificate_expiry_time;

    if (expiry_s <= s->report->time || expiry_s - s->report->time >= REPORT_CERTIFICATE_WARNING_S ||
        report_is_usual_expiry(s->report, expiry_s))
        return false;
    buf_printf(s->detail, "in %s", units_format_seconds(expiry_s - s->report->time).text);
    return true;
}

static bool check_ahead(const struct subject *s)
{
    return is_ahead_of(s->member, report_find_member(s->report, s->report->leader));
}

static bool check_down(const struct subject *s)
{
    buf_append_text(s->detail, s->member->state);
    return report_is(s->member->state, STATE_UNREACHABLE) || report_is(s->member->state, STATE_UNRESPONSIVE);
}

static bool check_unknown(const struct subject *s)
{
    return s->report->has_quorum && report_is(s->member->state, STATE_UNKNOWN);
}

static bool check_unstarted(const struct subject *s)
{
    buf_append_text(s->detail, s->member->n_peer_urls ? s->member->peer_urls[0] : "");
    return report_is(s->member->state, STATE_UNSTARTED);
}

static bool check_leaderless(const struct subject *s)
{
    /* A leader that reports has just received the member's summary, which is newer than its own. */
    bool is_unheard = s->member->is_unheard && !report_is(s->report->leader, s->report->reporter);

    buf_append_text(s->detail, *s->summary->leader ? "its responses do not arrive" : "");
    if (!s->report->has_quorum || !s->member->summary)
        return false;
    return !*s->summary->leader || is_unheard;
}

static bool check_link(const struct subject *s)
{
    buf_printf(s->detail, "from %s", reporter_name(s->report));
    return s->member->is_indirect;
}

static bool check_lag(const struct subject *s)
{
    bool has_known_cause = !is_up(s->member) || s->summary->is_disk_stalled || is_full(s->report, s->member);

    if (check_ahead(s))
        return false;
    if (s->member->is_stuck && !has_known_cause) {
        buf_append_text(s->detail, "no progress");
        return true;
    }
    buf_printf(s->detail, "%" PRIu64 " entries", s->member->lag);
    return s->member->lag > REPORT_LAG_ENTRIES_MAX;
}

static bool check_slow_link(const struct subject *s)
{
    buf_printf(s->detail, "%.1f Mbit/s", (double)s->member->slow_link_rate / BYTES_PER_MBIT);
    return s->member->slow_link_rate;
}

static bool check_recovering(const struct subject *s)
{
    return s->summary->is_recovering;
}

static bool check_stalled(const struct subject *s)
{
    return s->summary->is_disk_stalled;
}

static bool check_space(const struct subject *s)
{
    uint64_t part = s->summary->quota_bytes / QUOTA_PARTS;
    uint64_t bytes_min = part && part < REPORT_AVAILABLE_BYTES_MIN ? part : REPORT_AVAILABLE_BYTES_MIN;

    buf_printf(s->detail, "%s left", units_format_size(s->summary->available_bytes).text);
    return knows_own_space(s->report, s->summary) && s->summary->available_bytes < bytes_min;
}

static bool check_memory(const struct subject *s)
{
    uint64_t used = s->summary->index_bytes, limit = s->summary->index_limit_bytes;

    buf_printf(s->detail, "%s of %s used", units_format_size(used).text, units_format_size(limit).text);
    return used > limit - limit / INDEX_PARTS;
}

/* A write that would cross the limit is rejected, so the index stops just below it. */
static bool is_index_full(const struct subject *s)
{
    return is_voter(s->member) &&
           s->summary->index_bytes > s->summary->index_limit_bytes - s->summary->index_limit_bytes / INDEX_FULL_PARTS;
}

static bool check_index_full(const struct subject *s)
{
    return check_memory(s) && is_index_full(s);
}

static bool check_low_memory(const struct subject *s)
{
    return check_memory(s) && !is_index_full(s);
}

static bool check_backup(const struct subject *s)
{
    buf_append_text(s->detail, s->summary->backup_error);
    return *s->summary->backup_error;
}

static bool check_errors(const struct subject *s)
{
    for (size_t i = 0; i < s->summary->n_errors; i++)
        buf_printf(s->detail, "%s%s", i ? "; " : "", s->summary->errors[i]);
    return s->summary->n_errors;
}

static bool check_strays(const struct subject *s)
{
    for (size_t i = 0; i < s->summary->n_stray_peers; i++)
        buf_printf(s->detail, "%s%s", i ? ", " : "from ", s->summary->stray_peers[i]);
    return s->summary->n_stray_peers;
}

static bool check_clock(const struct subject *s)
{
    int64_t skew_s = s->summary->time > 0 ? s->summary->time - s->report->time : 0;

    buf_printf(s->detail, "%s %s %s", units_format_seconds(llabs(skew_s)).text, skew_s > 0 ? "ahead of" : "behind",
               reporter_name(s->report));
    return llabs(skew_s) > REPORT_CLOCK_SKEW_S_MAX;
}

static bool check_forced(const struct subject *s)
{
    return s->summary->forces_new_cluster && s->report->n_members > 1;
}

static bool check_version(const struct subject *s)
{
    const Raftfs__MemberReport *reporter = report_find_member(s->report, s->report->reporter);

    buf_append_text(s->detail, s->summary->version);
    if (!s->member->summary || !reporter || !reporter->summary)
        return false;
    return !report_is(s->summary->version, reporter->summary->version);
}

static bool check_learner(const struct subject *s)
{
    return report_is(s->member->role, ROLE_LEARNER) && is_up(s->member);
}

static const struct rule {
    enum problem_id problem;
    bool (*check_fn)(const struct subject *s);
} rules[] = {
    {PROBLEM_ALARM_CORRUPT, check_corrupt},
    {PROBLEM_ALARM_NOSPACE, check_no_space},
    {PROBLEM_INDEX_FULL, check_index_full},
    {PROBLEM_CERTIFICATE_EXPIRED, check_expired},
    {PROBLEM_MEMBER_AHEAD, check_ahead},
    {PROBLEM_MEMBER_DOWN, check_down},
    {PROBLEM_MEMBER_UNCHECKED, check_unknown},
    {PROBLEM_REPLICA_CORRUPT, check_corrupt_replica},
    {PROBLEM_MEMBER_UNSTARTED, check_unstarted},
    {PROBLEM_MEMBER_WITHOUT_LEADER, check_leaderless},
    {PROBLEM_PEER_LINK_DOWN, check_link},
    {PROBLEM_DISK_STALLED, check_stalled},
    {PROBLEM_MEMBER_RECOVERING, check_recovering},
    {PROBLEM_SLOW_LINK, check_slow_link},
    {PROBLEM_MEMBER_LAGGING, check_lag},
    {PROBLEM_LOW_SPACE, check_space},
    {PROBLEM_LOW_MEMORY, check_low_memory},
    {PROBLEM_BACKUP_FAILING, check_backup},
    {PROBLEM_CERTIFICATE_EXPIRING, check_expiring},
    {PROBLEM_STRAY_PEER, check_strays},
    {PROBLEM_CLOCK_SKEW, check_clock},
    {PROBLEM_FORCE_NEW_CLUSTER, check_forced},
    {PROBLEM_MEMBER_ERROR, check_errors},
    {PROBLEM_MIXED_VERSIONS, check_version},
    {PROBLEM_LEARNER_NOT_PROMOTED, check_learner},
};

/* The members or machines that break one rule. They share a problem, so that a large cluster's report stays short. */
struct name_list {
    struct buf text;
    size_t count;
};

static void name_list_add(struct name_list *l, const char *name, const char *detail)
{
    if (++l->count > NAMES_SHOWN_MAX)
        return;
    buf_printf(&l->text, "%s%s", l->count > 1 ? ", " : "", name);
    if (*detail)
        buf_printf(&l->text, " (%s)", detail);
}

/* Adds the problem, and frees the list. Returns NULL if the list is empty. */
static Raftfs__Problem *name_list_finish(struct name_list *l, struct arena *a, Raftfs__ClusterReport *r, enum problem_id id)
{
    Raftfs__Problem *p;

    if (!l->count)
        return NULL;
    if (l->count > NAMES_SHOWN_MAX)
        buf_printf(&l->text, " and %zu more", l->count - NAMES_SHOWN_MAX);
    p = report_add_problem(a, r, id, buf_text(&l->text));
    buf_fini(&l->text);
    return p;
}

static void apply_rule(struct arena *a, Raftfs__ClusterReport *r, const struct rule *rule)
{
    const Raftfs__MemberSummary *none = report_new_summary(a);
    struct name_list names = {0};
    CLEANUP(buf_fini) struct buf detail = {0};
    Raftfs__Problem *p;
    char **ids = NULL;
    size_t count = 0;

    for (size_t i = 0; i < r->n_members; i++) {
        const Raftfs__MemberReport *m = r->members[i];
        buf_clear(&detail);
        if (!rule->check_fn(&(struct subject){r, m, m->summary ? m->summary : none, &detail}))
            continue;
        report_append_text(a, &ids, &count, m->id);
        name_list_add(&names, report_member_name(m), buf_text(&detail));
    }
    p = name_list_finish(&names, a, r, rule->problem);
    if (p) {
        p->members = ids;
        p->n_members = count;
    }
}

/* ---- which members can be spared ---- */

static bool is_named_by(const Raftfs__Problem *p, const Raftfs__MemberReport *m)
{
    return report_has_text(p->members, p->n_members, m->id);
}

static bool has_problem(const Raftfs__ClusterReport *r, const Raftfs__MemberReport *m, enum problem_id id)
{
    for (size_t i = 0; i < r->n_problems; i++)
        if (report_is(r->problems[i]->code, problem_types[id].code) && is_named_by(r->problems[i], m))
            return true;
    return false;
}

/* Returns whether the member is a voter that would vote, and acknowledge a new entry in time if it had the space. */
static bool keeps_up(const Raftfs__ClusterReport *r, const Raftfs__MemberReport *m)
{
    static const enum problem_id disabling[] = {PROBLEM_ALARM_CORRUPT, PROBLEM_MEMBER_WITHOUT_LEADER, PROBLEM_MEMBER_AHEAD,
                                                PROBLEM_DISK_STALLED,  PROBLEM_MEMBER_RECOVERING,     PROBLEM_SLOW_LINK,
                                                PROBLEM_MEMBER_LAGGING};
    const Raftfs__MemberReport *reporter = report_find_member(r, r->reporter);

    for (size_t i = 0; i < COUNT_OF(disabling); i++)
        if (has_problem(r, m, disabling[i]))
            return false;
    if (m->is_indirect && reporter && is_voter(reporter)) /* the two could not replace the leader */
        return false;
    return is_voter(m) && is_up(m);
}

static bool reaches(const Raftfs__MemberReport *from, const Raftfs__MemberReport *to)
{
    return !from->summary || !report_has_text(from->summary->unreached_voters, from->summary->n_unreached_voters, to->id);
}

/* Returns whether another voter could win an election without the leader. */
static bool has_successor(const Raftfs__ClusterReport *r, const Raftfs__MemberReport *leader)
{
    for (size_t i = 0; i < r->n_members; i++) {
        const Raftfs__MemberReport *candidate = r->members[i];
        unsigned votes = 0;
        if (candidate == leader || !keeps_up(r, candidate))
            continue;
        for (size_t j = 0; j < r->n_members; j++) {
            const Raftfs__MemberReport *m = r->members[j];
            if (m == leader || !keeps_up(r, m))
                continue;
            if (reaches(candidate, m) && reaches(m, candidate))
                votes++;
        }
        if (votes >= quorum_of(r))
            return true;
    }
    return false;
}

static void report_judge_members(Raftfs__ClusterReport *r)
{
    unsigned keeping_up = 0, dependable = 0;

    for (size_t i = 0; i < r->n_members; i++) {
        keeping_up += keeps_up(r, r->members[i]);
        dependable += keeps_up(r, r->members[i]) && !is_full(r, r->members[i]);
    }
    r->tolerance_case = RAFTFS__CLUSTER_REPORT__TOLERANCE_FAILURES_TOLERATED;
    r->failures_tolerated = r->has_quorum && dependable > quorum_of(r) ? dependable - quorum_of(r) : 0;
    for (size_t i = 0; i < r->n_members; i++) {
        Raftfs__MemberReport *m = r->members[i];
        /* No write depends on a full voter. So it can be restarted with a higher quota, even if the others are full too. */
        unsigned others = (is_full(r, m) ? keeping_up : dependable) - keeps_up(r, m);
        m->is_spare = !is_voter(m) || (r->has_quorum && others >= quorum_of(r));
        if (report_is(m->role, ROLE_LEADER) && !has_successor(r, m))
            m->is_spare = false;
        for (size_t j = 0; j < r->n_problems && !*m->severity; j++)
            if (is_named_by(r->problems[j], m))
                m->severity = r->problems[j]->severity;
    }
}

/* ---- checks of the machines ---- */

/* A member has no name until it has started. */
static bool is_on_machine(const Raftfs__MemberReport *m, const char *name, const char *address)
{
    if (*m->name)
        return report_is(m->name, name);
    return m->n_peer_urls && strstr(m->peer_urls[0], address);
}

static bool has_member_for(const Raftfs__ClusterReport *r, const char *name, const char *address)
{
    for (size_t i = 0; i < r->n_members; i++) {
        const Raftfs__MemberReport *m = r->members[i];
        if (is_on_machine(m, name, address))
            return true;
    }
    return false;
}

static bool machine_has_problem(const Raftfs__MachineReport *m)
{
    return m->is_overdue || m->is_stranded || m->is_missing || m->has_replaced_ca || m->lacks_removed_keys;
}

void report_check_machine(struct arena *a, Raftfs__ClusterReport *r, const char *name, const Raftfs__MachineRecord *record,
                          uint32_t removed_digest)
{
    Raftfs__MachineReport m;

    raftfs__machine_report__init(&m);
    m.certificate_expiry_time = record->expires_s;
    m.is_overdue = machine_is_overdue(record, r->time);
    m.is_stranded = record->role != RAFTFS__MACHINE_RECORD__ROLE__MOUNT_ONLY && !has_member_for(r, name, record->address);
    m.is_missing = record->is_missing;
    m.has_replaced_ca = record->has_replaced_ca;
    m.lacks_removed_keys = removed_digest && record->removed_digest != removed_digest;
    r->machine_count++;
    keep_earliest(&r->certificate_expiry_time, record->expires_s);
    if (!m.is_overdue)
        keep_earliest(&r->renewed_expiry_time, record->expires_s);
    if (!machine_has_problem(&m))
        return;
    m.name = report_text(a, name);
    r->machines = field_grow(a, r->machines, r->n_machines);
    r->machines[r->n_machines++] = memcpy(arena_alloc(a, sizeof m), &m, sizeof m);
}

static void check_machines(struct arena *a, Raftfs__ClusterReport *r)
{
    struct name_list stranded = {0}, missing = {0}, overdue = {0}, replaced = {0};
    CLEANUP(buf_fini) struct buf detail = {0};

    for (size_t i = 0; i < r->n_machines; i++) {
        const Raftfs__MachineReport *m = r->machines[i];
        buf_clear(&detail);
        if (m->certificate_expiry_time > r->time)
            buf_printf(&detail, "%s left", units_format_seconds(m->certificate_expiry_time - r->time).text);
        if (m->has_replaced_ca)
            name_list_add(&replaced, m->name, "");
        if (m->is_stranded)
            name_list_add(&stranded, m->name, "");
        else if (m->is_missing)
            name_list_add(&missing, m->name, "");
        else if (m->is_overdue)
            name_list_add(&overdue, m->name, buf_len(&detail) ? buf_text(&detail) : "expired");
    }
    name_list_finish(&replaced, a, r, PROBLEM_REPLACED_CA_TRUSTED);
    name_list_finish(&stranded, a, r, PROBLEM_MACHINE_STRANDED);
    name_list_finish(&missing, a, r, PROBLEM_MACHINE_MISSING);
    name_list_finish(&overdue, a, r, PROBLEM_RENEWAL_FAILING);
}

/* A notice, because it follows every removal of a member for a moment, and machines that only mount may be off for long. */
static void check_removed_keys(struct arena *a, Raftfs__ClusterReport *r)
{
    struct name_list names = {0};

    for (size_t i = 0; i < r->n_machines; i++)
        if (r->machines[i]->lacks_removed_keys)
            name_list_add(&names, r->machines[i]->name, "");
    name_list_finish(&names, a, r, PROBLEM_REMOVED_MEMBER_TRUSTED);
}

/* ---- checks of the whole cluster ---- */

static void check_quorum(struct arena *a, Raftfs__ClusterReport *r)
{
    CLEANUP(buf_fini) struct buf message = {0};

    if (r->has_quorum)
        return;
    if (r->voters_up < quorum_of(r)) {
        buf_printf(&message, "writes fail: %s reaches %u of %u voters, and a quorum is %u", reporter_name(r), r->voters_up, r->voters,
                   quorum_of(r));
        report_add_problem(a, r, PROBLEM_NO_QUORUM, buf_text(&message));
    } else if (*r->leader) {
        Raftfs__Problem *p = report_add_problem(a, r, PROBLEM_NO_QUORUM, "writes fail: the voters respond, but no quorum stores entries");
        p->remedy = report_text(a, "Check the voters' logs and disks, and that full-size packets pass between them (MTU).");
    } else {
        buf_printf(&message, "although %u of %u voters are up", r->voters_up, r->voters);
        report_add_problem(a, r, PROBLEM_NO_LEADER, buf_text(&message));
    }
}

/* A voter that is up and has sent no summary may have a signer. */
static bool lacks_signer(const Raftfs__ClusterReport *r)
{
    for (size_t i = 0; i < r->n_members; i++) {
        const Raftfs__MemberReport *m = r->members[i];
        bool may_have_signer = !m->summary || !m->summary->lacks_signer;
        if (is_voter(m) && is_up(m) && may_have_signer)
            return false;
    }
    return r->machine_count && r->has_quorum;
}

static void check_authority(struct arena *a, Raftfs__ClusterReport *r)
{
    if (lacks_signer(r))
        report_add_problem(a, r, PROBLEM_NO_SIGNER, "");
    if (r->is_rotating_ca)
        report_add_problem(a, r, PROBLEM_ROTATION_UNFINISHED, "");
}

static void add_cluster_notices(struct arena *a, Raftfs__ClusterReport *r)
{
    bool may_have_backups = false;

    for (size_t i = 0; i < r->n_members; i++) {
        const Raftfs__MemberReport *m = r->members[i];
        may_have_backups |= m->summary ? m->summary->has_backups : is_voter(m);
    }
    if (r->is_limited)
        report_add_problem(a, r, PROBLEM_LIMITED, "");
    else if (!may_have_backups)
        report_add_problem(a, r, PROBLEM_NO_BACKUPS, "");
}

/* Adds an alarm that names no member, and so needs texts of its own. */
static void add_cluster_alarm(struct arena *a, Raftfs__ClusterReport *r, enum problem_id id, const char *message, const char *remedy)
{
    Raftfs__Problem *p = report_add_problem(a, r, id, "");

    p->message = report_text(a, message);
    p->remedy = report_text(a, remedy);
}

void report_diagnose(struct arena *a, Raftfs__ClusterReport *r)
{
    derive_cluster_state(a, r);
    check_quorum(a, r);
    if (report_has_text(r->alarms, r->n_alarms, "CORRUPT"))
        add_cluster_alarm(a, r, PROBLEM_ALARM_CORRUPT, "reads and writes are rejected, because the members' data differs",
                          "No majority agrees. Compare the members, and keep one of them or restore a backup.");
    if (report_has_text(r->alarms, r->n_alarms, "NOSPACE")) /* etcd keeps the alarm of a removed member */
        add_cluster_alarm(a, r, PROBLEM_ALARM_NOSPACE, "writes are rejected, because space ran out on a former member",
                          "Run etcdctl alarm disarm.");
    for (size_t i = 0; i < COUNT_OF(rules); i++)
        apply_rule(a, r, &rules[i]);
    check_machines(a, r);
    check_authority(a, r);
    check_removed_keys(a, r);
    add_cluster_notices(a, r);
    report_judge_members(r);
}
