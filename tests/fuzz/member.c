/* SPDX-License-Identifier: Apache-2.0 */
/* A single-member cluster. */
#include "tests/fuzz/member.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/invariant.h"
#include "common/limits.h"

#define UPGRADE_RUNS_MAX 20

static void on_nothing(void *arg)
{
    (void)arg;
}

static void on_applied(void *arg)
{
    struct fuzz_member *m = arg;

    if (m->events.applied_fn)
        m->events.applied_fn(m->events.arg);
}

static void on_members(void *arg)
{
    struct fuzz_member *m = arg;

    if (m->events.members_fn)
        m->events.members_fn(m->events.arg);
}

static void on_send(void *arg, const struct raft_message *m)
{
    (void)arg;
    (void)m;
}

static void on_send_snapshot(void *arg, const struct snapshot_message *m)
{
    (void)arg;
    (void)m;
}

static void on_seal(void *arg, struct mvcc_seal *seal)
{
    (void)arg;
    (void)seal;
    INVARIANT(!"nothing is sealed here");
}

static void on_job(void *arg, struct node_job *job)
{
    struct fuzz_member *m = arg;

    INVARIANT(m->waiting.count < sizeof m->waiting.jobs / sizeof *m->waiting.jobs);
    m->waiting.jobs[m->waiting.count++] = job;
}

static void on_fail(void *arg, const char *text)
{
    (void)arg;
    fprintf(stderr, "%s\n", text);
    abort();
}

static int64_t wall_ns(void *arg)
{
    struct fuzz_member *m = arg;

    return ++m->clock;
}

void fuzz_member_open(struct fuzz_member *m, struct disk *disk, const char *dir)
{
    struct mvcc_options store = {
        .dir = dir, .memtable_bytes = UINT64_MAX / (2 * SEAL_LOG_FACTOR), .seal_entries = UINT64_MAX, .step_bytes = 1, .no_sync = true};
    struct wal_options log = {.disk = disk,
                              .cluster_id = 1,
                              .member_id = 1,
                              .segment_bytes = 1 << 16,
                              .synchronous = true,
                              .wake_fn = on_nothing,
                              .fail_fn = on_fail};
    struct node_options o = {.cluster_id = 1,
                             .member_id = 1,
                             .initial = &m->initial,
                             .tick_ns = 1000000,
                             .election_ticks = 10,
                             .message_bytes_max = 1000,
                             .inflight_messages_max = 2,
                             .bounds = NODE_BOUNDS,
                             .slice_keys = MOVE_SLICE_KEYS,
                             .limits = KV_LIMITS,
                             .level = LEVEL_NOW,
                             .random_seed = 5,
                             .store_options = store,
                             .snapshot_count = SNAPSHOT_COUNT_DEFAULT,
                             .snapshot_catchup = SNAPSHOT_CATCHUP_DEFAULT,
                             .window_bytes_max = RAFT_WINDOW_BYTES_MAX,
                             .snapshot_chunk_bytes = SNAPSHOT_CHUNK_BYTES,
                             .send_fn = on_send,
                             .send_snapshot_fn = on_send_snapshot,
                             .work_fn = on_nothing,
                             .applied_fn = on_applied,
                             .members_fn = on_members,
                             .seal_fn = on_seal,
                             .job_fn = on_job,
                             .fail_fn = on_fail,
                             .wall_ns_fn = wall_ns,
                             .arg = m};
    struct error error = {0};
    bool is_new;

    INVARIANT(members_add(&m->initial, 1, "one", NULL, 0) == ST_OK);
    if (m->events.configure_fn)
        m->events.configure_fn(m->events.arg, &o);
    INVARIANT(mvcc_open(&o.store_options, &m->store, &error) == ST_OK);
    INVARIANT(wal_open(&log, &m->wal, &is_new, &error) == ST_OK);
    o.store = m->store;
    o.dir = &m->dir;
    o.wal = m->wal;
    INVARIANT(node_new(&o, &m->node, &error) == ST_OK);
    fuzz_member_run(m);
}

static void on_published(void *arg, enum status st, struct slice answer)
{
    (void)arg;
    (void)answer;
    INVARIANT(st == ST_OK);
}

void fuzz_member_upgrade(struct fuzz_member *m)
{
    INVARIANT(node_publish(m->node, &m->initial.list[0], INT64_MAX, on_published, NULL) == ST_OK);
    for (int i = 0; node_members(m->node)->level < LEVEL_NOW; i++) {
        INVARIANT(i < UPGRADE_RUNS_MAX);
        fuzz_member_run(m);
    }
}

void fuzz_member_run(struct fuzz_member *m)
{
    scheduler_run(node_scheduler(m->node), INT64_MAX);
    node_run(m->node);
    while (m->waiting.count) {
        struct node_job *job = m->waiting.jobs[0];
        m->waiting.count--;
        for (unsigned i = 0; i < m->waiting.count; i++)
            m->waiting.jobs[i] = m->waiting.jobs[i + 1];
        job->run_fn(job);
        node_on_job_done(m->node, job);
        node_run(m->node);
    }
}

void fuzz_member_close(struct fuzz_member *m)
{
    node_free(m->node);
    wal_close(m->wal);
    mvcc_close(m->store);
    members_fini(&m->initial);
}
