/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/counters.h"

#include "common/clock.h"
#include "raftd/api/core/context.h"

#define SLOW_APPLY_NS (100 * NS_PER_MS) /* etcd's default */

/* The values of the label `op`. All other commands share the first. */
static const char *const op_names[API_APPLY_OPS] = {
    [0] = "Other",
    [COMMAND_PUT] = "Put",
    [COMMAND_DELETE_RANGE] = "DeleteRange",
    [COMMAND_TXN] = "Txn",
    [COMMAND_MEMBER_PUBLISH] = "ClusterMemberAttrSet",
    [COMMAND_ALARM] = "Alarm",
    [COMMAND_LEVEL] = "ClusterVersionSet",
    [COMMAND_LEASE_GRANT] = "LeaseGrant",
    [COMMAND_LEASE_REVOKE] = "LeaseRevoke",
    [COMMAND_COMPACT] = "Compaction",
    [COMMAND_AUTH_ENABLE] = "AuthEnable",
    [COMMAND_AUTH_DISABLE] = "AuthDisable",
    [COMMAND_MOVE] = "Move",
    [COMMAND_COMMIT] = "Commit",
    [COMMAND_LEASE_END] = "LeaseExpiry",
    [COMMAND_USER_ADD] = "AuthUserAdd",
    [COMMAND_USER_DELETE] = "AuthUserDelete",
    [COMMAND_USER_CHANGE_PASSWORD] = "AuthUserChangePassword",
    [COMMAND_USER_GRANT_ROLE] = "AuthUserGrantRole",
    [COMMAND_USER_REVOKE_ROLE] = "AuthUserRevokeRole",
    [COMMAND_ROLE_ADD] = "AuthRoleAdd",
    [COMMAND_ROLE_DELETE] = "AuthRoleDelete",
    [COMMAND_ROLE_GRANT_PERMISSION] = "AuthRoleGrantPermission",
    [COMMAND_ROLE_REVOKE_PERMISSION] = "AuthRoleRevokePermission",
};

static const struct {
    const char *name, *help;
    int64_t first_us;
    unsigned bounds;
} timings[TIMING_COUNT] = {
    [TIMING_SNAPSHOT] = {"etcd_disk_backend_snapshot_duration_seconds", "Duration of Snapshot calls.", 10000, 17},
    [TIMING_HASH] = {"etcd_mvcc_hash_duration_seconds", "Duration of Hash calls.", 10000, 15},
    [TIMING_HASH_KV] = {"etcd_mvcc_hash_rev_duration_seconds", "Duration of HashKV calls.", 10000, 15},
    [TIMING_LEASE_TTL] = {"etcd_debugging_lease_ttl_total", "TTLs of granted leases, in seconds.", 1000000, 24},
};

/* ---- counting ---- */

void api_counters_init(struct api_counters *c)
{
    *c = (struct api_counters){.apply_scale = histogram_doubling_scale(100, 20)};
}

void api_counters_observe(struct api_counters *c, enum api_timing timing, int64_t duration_ns)
{
    struct histogram_scale scale = histogram_doubling_scale(timings[timing].first_us, timings[timing].bounds);

    histogram_observe(&c->timings[timing], &scale, duration_ns);
}

static void count_grant(struct api_counters *c, struct slice payload)
{
    Etcdserverpb__LeaseGrantRequest *r = etcdserverpb__lease_grant_request__unpack(NULL, payload.len, payload.data);

    if (r && !r->change) {
        c->leases_granted++;
        api_counters_observe(c, TIMING_LEASE_TTL, r->ttl < INT64_MAX / NS_PER_S ? r->ttl * NS_PER_S : INT64_MAX);
    }
    etcdserverpb__lease_grant_request__free_unpacked(r, NULL);
}

void api_count_apply_step(struct api *a, const struct node_apply_step *step)
{
    struct api_counters *c = &a->counters;
    unsigned kind = step->command->kind;

    c->apply_ns += step->took_ns;
    if (!step->is_last)
        return;
    histogram_observe(&c->applies[kind < API_APPLY_OPS && op_names[kind] ? kind : 0][step->status == ST_OK], &c->apply_scale, c->apply_ns);
    c->slow_applies += c->apply_ns > SLOW_APPLY_NS;
    c->apply_ns = 0;
    if (step->status != ST_OK)
        return;
    c->txns += kind == COMMAND_TXN || kind == COMMAND_MOVE || kind == COMMAND_COMMIT;
    c->leases_revoked += kind == COMMAND_LEASE_REVOKE;
    if (kind == COMMAND_LEASE_GRANT)
        count_grant(c, step->command->payload);
    else if (kind == COMMAND_COMPACT)
        c->compacted_ns = clock_wall_ns();
}

/* ---- export ---- */

static void write_applies(const struct api_counters *c, struct metrics *m)
{
    static const struct histogram empty;

    metrics_counter(m, "etcd_server_slow_apply_total", c->slow_applies, "Commands that took more than 100 ms to apply.");
    metrics_family(m, "etcd_server_apply_duration_seconds", METRIC_HISTOGRAM, "Time spent applying a command.");
    for (unsigned op = 0; op < API_APPLY_OPS; op++) {
        for (unsigned is_ok = 0; is_ok < 2; is_ok++) {
            if (memcmp(c->applies[op][is_ok].counts, empty.counts, sizeof empty.counts) == 0)
                continue;
            metrics_label_text(m, "op", op_names[op]);
            metrics_label_text(m, "success", is_ok ? "true" : "false");
            metrics_label_text(m, "version", "v3");
            metrics_histogram(m, &c->applies[op][is_ok], &c->apply_scale);
        }
    }
}

void api_counters_write(const struct api *a, struct metrics *m)
{
    const struct api_counters *c = &a->counters;
    struct node_activity activity;

    node_get_activity(a->node, &activity);
    metrics_counter(m, "etcd_mvcc_range_total", c->ranges, "Range requests that this member has served.");
    metrics_counter(m, "etcd_mvcc_txn_total", c->txns, "Transactions that this member has applied or served.");
    metrics_counter(m, "etcd_debugging_mvcc_events_total", c->events, "Events for the watches of this member.");
    metrics_gauge(m, "etcd_debugging_mvcc_db_compaction_last", (double)c->compacted_ns / NS_PER_S,
                  "The Unix time of the last compaction since the start, or 0.");
    metrics_counter(m, "etcd_debugging_lease_granted_total", c->leases_granted, "Leases that were granted.");
    metrics_counter(m, "etcd_debugging_lease_renewed_total", c->leases_renewed, "Renewals by the clients of this member.");
    metrics_counter(m, "etcd_debugging_lease_revoked_total", c->leases_revoked + activity.leases_expired, "Leases that have ended.");
    metrics_counter(m, "etcd_debugging_server_lease_expired_total", activity.leases_expired, "Leases that have expired.");
    for (unsigned i = 0; i < TIMING_COUNT; i++) {
        struct histogram_scale scale = histogram_doubling_scale(timings[i].first_us, timings[i].bounds);

        metrics_family(m, timings[i].name, METRIC_HISTOGRAM, timings[i].help);
        metrics_histogram(m, &c->timings[i], &scale);
    }
    write_applies(c, m);
}
