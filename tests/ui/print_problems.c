/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For test_problems.py: builds a cluster for each problem and severity of the table, and lets raftd's code judge it. Prints one line for
 * each: the code, the severity, and in hexadecimal the report and the metrics. A client's problem has only the first two.
 */
#include <stdio.h>

#include "proto/fields.h"
#include "proto/problem_set.h"
#include "raftd/report/diagnosis.h"
#include "raftd/report/hosts.h"

#define NOW_S 1800000000LL
#define COMMIT 50000u
#define VOTERS 3u

static struct arena arena;

static char *text(const char *value)
{
    return report_text(&arena, value);
}

/* The first member leads and reports. */
static Raftfs__ClusterReport *healthy_cluster(void)
{
    Raftfs__ClusterReport *r = report_new(&arena, NOW_S);

    r->reporter = report_id(&arena, 1);
    for (unsigned id = 1; id <= VOTERS; id++) {
        Raftfs__MemberSummary *s = report_new_summary(&arena);
        report_add_member(&arena, r, id, report_id(&arena, id), ROLE_FOLLOWER, STATE_UP)->summary = s;
        s->leader = r->reporter;
        s->commit_index = s->applied_index = COMMIT;
        s->available_case = RAFTFS__MEMBER_SUMMARY__AVAILABLE_AVAILABLE_BYTES;
        s->available_bytes = REPORT_AVAILABLE_BYTES_MIN;
        s->index_limit_bytes = 100;
        s->has_backups = id == VOTERS;
        s->lacks_signer = id != 1;
    }
    return r;
}

static void lose(Raftfs__MemberReport *m, const char *state)
{
    m->summary = NULL;
    m->state = text(state);
}

static Raftfs__FollowerProgress *let_leader_reach(Raftfs__MemberSummary *leader, const Raftfs__MemberReport *m)
{
    Raftfs__FollowerProgress *progress = arena_alloc(&arena, sizeof *progress);

    raftfs__follower_progress__init(progress);
    progress->id = m->id;
    progress->match_index = COMMIT;
    leader->followers = field_grow(&arena, leader->followers, leader->n_followers);
    return leader->followers[leader->n_followers++] = progress;
}

struct host_input {
    struct report report;
    bool is_missing;
};

/* A problem without a case leaves the cluster healthy, which fails the test. */
static void cause(enum problem_id id, Raftfs__ClusterReport *r, Raftfs__MachineRecord *machine, struct host_input *host)
{
    Raftfs__MemberReport *m = r->members[VOTERS - 1];
    Raftfs__MemberSummary *s = m->summary, *leader = r->members[0]->summary;

    /* clang-format off */
    switch (id) {
    case PROBLEM_NO_QUORUM: lose(m, STATE_UNREACHABLE); lose(r->members[1], STATE_UNREACHABLE); break;
    case PROBLEM_NO_LEADER: leader->leader = text(""); break;
    case PROBLEM_ALARM_CORRUPT: report_append_text(&arena, &m->alarms, &m->n_alarms, "CORRUPT"); break;
    case PROBLEM_ALARM_NOSPACE: report_append_text(&arena, &m->alarms, &m->n_alarms, "NOSPACE"); break;
    case PROBLEM_INDEX_FULL: s->index_bytes = 100; break;
    case PROBLEM_CERTIFICATE_EXPIRED: s->certificate_expiry_time = NOW_S; break;
    case PROBLEM_MEMBER_DOWN: lose(m, STATE_UNREACHABLE); break;
    case PROBLEM_MEMBER_AHEAD: report_append_text(&arena, &leader->ahead_members, &leader->n_ahead_members, m->id); break;
    case PROBLEM_MEMBER_UNCHECKED: lose(m, STATE_UNKNOWN); break;
    case PROBLEM_REPLICA_CORRUPT: m->role = text(ROLE_REPLICA); report_append_text(&arena, &m->alarms, &m->n_alarms, "CORRUPT"); break;
    case PROBLEM_MEMBER_UNSTARTED: lose(m, STATE_UNREACHABLE); m->name = text(""); break;
    case PROBLEM_MEMBER_WITHOUT_LEADER: s->leader = text(""); break;
    case PROBLEM_PEER_LINK_DOWN: lose(m, STATE_UNREACHABLE); let_leader_reach(leader, m); break;
    case PROBLEM_DISK_STALLED: s->is_disk_stalled = true; break;
    case PROBLEM_MEMBER_RECOVERING: s->is_recovering = true; break;
    case PROBLEM_SLOW_LINK: let_leader_reach(leader, m)->slow_link_rate = 1; break;
    case PROBLEM_MEMBER_LAGGING: s->applied_index = 1; break;
    case PROBLEM_LOW_SPACE: s->available_bytes = 1; break;
    case PROBLEM_LOW_MEMORY: s->index_bytes = 90; break;
    case PROBLEM_BACKUP_FAILING: s->backup_error = text("disk full"); break;
    case PROBLEM_CERTIFICATE_EXPIRING: s->certificate_expiry_time = NOW_S + 1; break;
    case PROBLEM_STRAY_PEER: report_append_text(&arena, &s->stray_peers, &s->n_stray_peers, "http://old:2380"); break;
    case PROBLEM_CLOCK_SKEW: s->time = 1; break;
    case PROBLEM_FORCE_NEW_CLUSTER: s->forces_new_cluster = true; break;
    case PROBLEM_MEMBER_ERROR: report_append_text(&arena, &s->errors, &s->n_errors, "too many requests"); break;
    case PROBLEM_MIXED_VERSIONS: s->version = text("0.3.0"); break;
    case PROBLEM_LEARNER_NOT_PROMOTED: m->role = text(ROLE_LEARNER); break;
    case PROBLEM_MACHINE_STRANDED: machine->role = RAFTFS__MACHINE_RECORD__ROLE__REPLICA; break;
    case PROBLEM_MACHINE_MISSING: machine->is_missing = true; break;
    case PROBLEM_RENEWAL_FAILING: machine->overdue_s = 1; break;
    case PROBLEM_REPLACED_CA_TRUSTED: machine->has_replaced_ca = true; break;
    case PROBLEM_REMOVED_MEMBER_TRUSTED: machine->removed_digest = 0; break;
    case PROBLEM_NO_SIGNER: leader->lacks_signer = true; break;
    case PROBLEM_ROTATION_UNFINISHED: r->is_rotating_ca = true; break;
    case PROBLEM_LIMITED: r->is_limited = true; break;
    case PROBLEM_NO_BACKUPS: s->has_backups = false; break;
    case PROBLEM_HOSTS_UNKNOWN: report_add_problem(&arena, r, id, "only the census finds this"); break;
    case PROBLEM_HOSTS_UNHEALTHY: host->report.health = HEALTH_FAILING; break;
    case PROBLEM_HOSTS_REJECTING: host->report.error = slice_of_text("check failed"); break;
    case PROBLEM_HOSTS_MODIFIED: host->report.is_modified = true; break;
    case PROBLEM_HOSTS_MISSING: host->is_missing = true; break;
    case PROBLEM_HOSTS_OUTDATED: *host = (struct host_input){.report.health = HEALTH_FAILING, .is_missing = true}; break;
    default: break;
    }
    /* clang-format on */
}

static void print_hex(struct slice bytes)
{
    putchar(' ');
    for (size_t i = 0; i < bytes.len; i++)
        printf("%02x", bytes.data[i]);
}

static void print_verdict(enum problem_id id, bool affects_all_hosts)
{
    Raftfs__ClusterReport *r = healthy_cluster();
    Raftfs__MachineRecord machine;
    struct host_input host = {0};
    struct host_tally tally;
    struct problem_set set;
    struct metrics metrics = {0};
    uint8_t *bytes;

    raftfs__machine_record__init(&machine);
    machine.role = RAFTFS__MACHINE_RECORD__ROLE__MOUNT_ONLY;
    machine.removed_digest = 1;
    cause(id, r, &machine, &host);
    report_check_machine(&arena, r, "machine", &machine, 1);
    report_diagnose(&arena, r);
    host_tally_init(&tally, &arena, slice_of_text("/app/"), NULL);
    host_tally_add(&tally, slice_of_text("web1"), &host.report, !host.is_missing, false);
    if (!affects_all_hosts)
        host_tally_add(&tally, slice_of_text("web2"), &(struct report){0}, true, false);
    r->directories = field_grow(&arena, NULL, 0);
    r->directories[r->n_directories++] = host_tally_finish(&tally);
    report_set_overall_health(&arena, r);

    bytes = arena_alloc(&arena, raftfs__cluster_report__get_packed_size(r));
    print_hex(slice_of(bytes, raftfs__cluster_report__pack(r, bytes)));
    set = problem_set_of(r);
    problem_set_write_metrics(&set, &metrics);
    print_hex(buf_slice(&metrics.text));
    metrics_fini(&metrics);
}

int main(void)
{
    arena_init(&arena);
    for (enum problem_id id = 0; id < PROBLEM_COUNT; id++) {
        const struct problem_type *type = &problem_types[id];
        if (id == PROBLEM_OFFLINE_CACHE) /* only a mount has it; see tests/fs/client/test_keep_faults.py */
            continue;
        for (enum severity s = type->severity; s <= problem_severity_max(id); s++) {
            printf("%s %s", type->code, severity_name(s));
            if (type->scope != SCOPE_CLIENT)
                print_verdict(id, s > type->severity);
            putchar('\n');
        }
    }
    arena_fini(&arena);
    return 0;
}
