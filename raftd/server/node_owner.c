/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/node_owner.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/backup_mount.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/limits.h"
#include "common/log.h"
#include "common/rng.h"
#include "common/strict_json.h"
#include "mvcc/counters.h"
#include "raftd/state/members/machines.h"
#include "raftd/config/memory_limit.h"
#include "raftd/server/allocator.h"
#include "raftd/server/events.h"
#include "raftd/server/service_status.h"
#include "raftd/server/signals.h"
#include "raftd/state/state.h"

#define PROGRESS_INTERVAL_NS (2 * NS_PER_S)

void node_owner_fail(void *arg, const char *text)
{
    (void)arg;
    log_error("server.fatal", "%s; exiting", text);
    _exit(1); /* no cleanup: the log holds all durable state, and nothing more may be acknowledged */
}

/* ---- event loop ---- */

static void on_run(void *arg)
{
    struct node_owner *o = arg;
    int64_t now_ns = loop_now_ns(o->loop), next_ns;

    node_run(o->node);
    o->work.hurries = mvcc_written_bytes(o->store) > o->reserve.memtable_bytes / 2;
    next_ns = node_has_pending_work(o->node) ? now_ns + 1 : scheduler_next_ns(node_scheduler(o->node), now_ns);
    if (next_ns < o->tick.at_ns)
        loop_timer_set(o->loop, &o->tick, next_ns);
}

void node_owner_run_soon(struct node_owner *o)
{
    loop_task_queue(o->loop, &o->run);
}

static void run_soon(void *arg)
{
    node_owner_run_soon(arg);
}

static void on_tick(void *arg)
{
    struct node_owner *o = arg;
    int64_t next = node_tick(o->node, loop_now_ns(o->loop));

    voters_keeper_on_tick(&o->voters, loop_now_ns(o->loop));
    version_keeper_on_tick(&o->version, loop_now_ns(o->loop));
    metadata_scrub_on_tick(&o->scrub, loop_now_ns(o->loop));
    storage_note_role(&o->files, o->node);
    quorum_monitor_on_tick(&o->quorum, o->node, o->peers, loop_now_ns(o->loop));
    loop_timer_set(o->loop, &o->tick, next);
    run_soon(o);
}

static int64_t loop_clock(void *arg)
{
    struct node_owner *o = arg;

    return loop_now_ns(o->loop);
}

static int64_t raw_clock(void *arg)
{
    (void)arg;
    return clock_raw_ns();
}

static int64_t wall_clock(void *arg)
{
    (void)arg;
    return clock_wall_ns();
}

/* ---- callbacks to peers and the API ---- */

static void on_send(void *arg, const struct raft_message *m)
{
    struct node_owner *o = arg;

    peers_send(o->peers, m);
}

static void on_send_snapshot(void *arg, const struct snapshot_message *m)
{
    struct node_owner *o = arg;

    peers_send_snapshot(o->peers, m);
}

static int64_t connected_since(void *arg, uint64_t member_id)
{
    struct node_owner *o = arg;

    return peers_connected_since(o->peers, member_id);
}

static struct raft_link get_link(void *arg, uint64_t member_id)
{
    struct node_owner *o = arg;

    return o->peers ? peers_get_link(o->peers, member_id) : (struct raft_link){0};
}

/* If the store is corrupt, the previous list stays in use until the repair. */
static void load_deny_list(struct node_owner *o)
{
    const struct state *state = node_state(o->node);
    uint64_t version = state_is_applying(state) ? 0 : state->deny_list_changes; /* 0: the list may be changing */
    struct denied_keys keys = {0};

    if ((!version || version != o->deny_list_version) && machines_read_denied(node_store(o->node), &keys) == ST_OK) {
        certificates_deny(o->certificates, keys.ids, keys.count);
        o->deny_list_version = version;
    }
    free(keys.ids);
}

static void on_members(void *arg)
{
    struct node_owner *o = arg;

    roster_sync(o->roster);
    load_deny_list(o);
    if (o->api)
        api_on_members(o->api);
}

static void on_leader(void *arg, uint64_t leader)
{
    struct node_owner *o = arg;

    o->counters.leader_changes += leader != 0;
    if (o->api)
        api_on_leader(o->api, leader);
}

static void on_applied(void *arg)
{
    struct node_owner *o = arg;

    api_on_applied(o->api);
}

static void make_room(void *arg)
{
    struct node_owner *o = arg;
    struct heap_counters unused;

    if (o->api)
        api_on_applied(o->api);
    if (allocator_get_counters(&unused))
        allocator_purge();
}

static void on_logged(void *arg, struct raft_entry *const *entries, size_t count)
{
    struct node_owner *o = arg;

    if (o->api)
        api_on_logged(o->api, entries, count);
}

static void on_apply_step(void *arg, const struct node_apply_step *step)
{
    struct node_owner *o = arg;

    if (!o->api)
        return;
    api_on_apply_step(o->api, step);
    api_count_apply_step(o->api, step);
}

static bool admit_commit(void *arg, const struct command *c)
{
    struct node_owner *o = arg;

    return !o->api || api_admit_commit(o->api, c);
}

static void on_restored(void *arg, struct mvcc *store)
{
    struct node_owner *o = arg;

    *mvcc_counters(store) = *mvcc_counters(o->store);
    o->store = store;
    if (o->api)
        api_on_restored(o->api, store);
}

static void on_event(void *arg, const struct node_event *event)
{
    struct node_owner *o = arg;

    member_counters_on_event(&o->counters, event);
    event_log(event, o->conf->data_dir);
}

/* ---- callbacks to storage ---- */

static void wake_for_wal(void *arg)
{
    struct node_owner *o = arg;

    loop_wake_send(o->wal_wake);
}

static void on_wal(void *arg)
{
    struct node_owner *o = arg;

    node_on_wal(o->node);
    run_soon(o);
}

static void on_seal(void *arg, struct mvcc_seal *seal)
{
    struct node_owner *o = arg;

    node_work_seal(&o->work, seal);
}

static void on_job(void *arg, struct node_job *job)
{
    struct node_owner *o = arg;

    node_work_job(&o->work, job);
}

static bool on_voters(void *arg, raft_index index, unsigned count)
{
    struct node_owner *o = arg;

    return voters_keeper_note(&o->voters, index, count);
}

static bool on_cluster_version(void *arg, unsigned version)
{
    struct node_owner *o = arg;

    return version_keeper_require(&o->version, version);
}

static void on_persisted(void *arg)
{
    struct node_owner *o = arg;

    node_voters_kept(o->node);
}

static void on_metadata_corrupt(void *arg, enum metadata_file file)
{
    struct node_owner *o = arg;

    if (file == METADATA_IDENTITY)
        version_keeper_rewrite(&o->version);
    else if (file == METADATA_MET)
        roster_rewrite(o->roster);
    else
        o->dir->voters.is_unsaved = true; /* the next tick saves it */
}

static void on_commit_mark(void *arg, const struct commit_mark *mark)
{
    struct node_owner *o = arg;

    commit_file_write(&o->commit, mark);
}

static void on_commit_mark_written(void *arg)
{
    struct node_owner *o = arg;

    node_on_commit_mark_written(o->node);
}

/* Executes raftd again, because repair happens at startup. No cleanup is needed: startup recovers as it does after SIGKILL. */
static void on_corruption(void *arg)
{
    struct node_owner *o = arg;
    struct error error;
    enum status st = storage_on_damage(&o->files, o->store, &error);

    if (st == ST_OK)
        return;
    if (st != ST_CORRUPT)
        node_owner_fail(o, error.text);
    log_error("storage.repair_restart", "a record of the store is corrupt; restarting to repair it from the other members why=\"%s\"",
              error.text);
    signals_prepare_exec();
    execv("/proc/self/exe", o->conf->argv);
    node_owner_fail(o, "a record of the store is corrupt, and raftd cannot restart itself to repair it; start raftd again");
}

/* Exits without cleanup, so that no further vote or response leaves. */
static void on_reverted(void *arg, uint64_t leader, bool is_intact)
{
    struct node_owner *o = arg;
    struct error error;

    if (is_intact) {
        log_error("cluster.leader_reverted",
                  "the leader lacks committed writes, because other voters run on older copies of their data; keep this member's data, "
                  "which may be the only copy of those writes; to keep them, stop all members and start this one with "
                  "--force-new-cluster; to drop them, move its data aside and replace it (doc/guide/members.md) leader=%" PRIx64,
                  leader);
        _exit(service_status_of_lost_data());
    }
    if (data_dir_set_reverted(o->dir, true, &error) != ST_OK)
        log_error("server.fatal", "%s; do not start this member again", error.text);
    log_error("cluster.member_reverted", STORAGE_REVERTED_TEXT " leader=%" PRIx64, leader);
    _exit(service_status_of_lost_data());
}

/* ---- opening ---- */

/* Logs the progress of a slow start. */
static void on_store_read(void *arg, uint64_t records, uint64_t total)
{
    struct node_owner *o = arg;
    int64_t now = clock_monotonic_ns();

    if (now - o->progress_logged_ns < PROGRESS_INTERVAL_NS || records == total)
        return;
    o->progress_logged_ns = now;
    log_info("storage.loading", "reading the store percent=%" PRIu64, records * 100 / total);
}

static struct mvcc_options store_options(const struct node_owner *o)
{
    return (struct mvcc_options){
        .memtable_bytes = o->reserve.memtable_bytes, .seal_entries = SEAL_ENTRIES_MAX, .spill_bytes = o->memory.spill_bytes};
}

static void log_repair(void *arg, enum log_level level, const char *what, const char *why)
{
    (void)arg;
    if (level == LOG_ERROR)
        log_error("storage.quarantined", "%s why=\"%s\"", what, why);
    else
        log_warning("storage.record_lost", "%s why=\"%s\"", what, why);
}

static uint64_t quota_of(const struct conf_flags *f)
{
    return f->quota_bytes > 0 ? (uint64_t)f->quota_bytes : 0;
}

static void plan_memory(struct node_owner *o)
{
    o->memory_bytes = o->conf->flags.memory_bytes ? (uint64_t)o->conf->flags.memory_bytes : memory_limit_detect();
    o->memory = memory_plan_compute(o->memory_bytes, (uint64_t)o->conf->flags.request_bytes_max);
    strict_json_set_values_max(o->memory.decoded_parts);
    allocator_tune(o->memory_bytes);
    log_info("server.memory", "sizing buffers by the available memory memory_mib=%" PRIu64, o->memory_bytes >> 20);
}

static enum status open_storage(struct node_owner *o, struct error *ret_error)
{
    enum status st = disk_posix_open(o->dir->wal_path, &o->disk, ret_error);
    uint64_t wal_bytes = disk_capacity_bytes(o->dir->wal_path), store_bytes = disk_capacity_bytes(o->dir->member_path);
    uint64_t memtable_bytes = (uint64_t)o->conf->flags.memtable_bytes;

    o->reserve = disk_reserve_compute(store_bytes && store_bytes < wal_bytes ? store_bytes : wal_bytes, quota_of(&o->conf->flags),
                                      memtable_bytes < o->memory.memtable_bytes ? memtable_bytes : o->memory.memtable_bytes);
    if (st != ST_OK)
        return st;
    if (o->dir->is_wal_outside)
        disk_posix_watch_store(o->disk, o->dir->member_fd);
    o->files = (struct storage){.dir = o->dir,
                                .alone = o->conf->flags.force_new_cluster,
                                .store_options = store_options(o),
                                .wal_options = {.disk = o->disk,
                                                .cluster_id = o->dir->cluster_id,
                                                .member_id = o->dir->member_id,
                                                .segment_bytes = o->reserve.log_file_bytes,
                                                .wake_fn = wake_for_wal,
                                                .fail_fn = node_owner_fail,
                                                .arg = o},
                                .tell_fn = log_repair,
                                .arg = o};
    o->progress_logged_ns = clock_monotonic_ns();
    o->files.store_options.progress_fn = on_store_read;
    o->files.store_options.progress_arg = o;
    st = storage_open(&o->files, ret_error);
    o->store = o->files.store;
    return st;
}

static void start_threads(struct node_owner *o)
{
    o->wal_wake = loop_wake_new(o->loop, on_wal, o);
    o->storage = storage_thread_start(o->loop);
    o->metadata_thread = storage_thread_start(o->loop);
    o->voters = (struct voters_keeper){.storage = o->metadata_thread,
                                       .voters = &o->dir->voters,
                                       .dir_fd = o->dir->member_fd,
                                       .kept_fn = on_persisted,
                                       .fail_fn = node_owner_fail,
                                       .arg = o};
    o->version = (struct version_keeper){
        .storage = o->metadata_thread, .dir = o->dir, .kept_fn = on_persisted, .fail_fn = node_owner_fail, .arg = o};
    o->scrub = (struct metadata_scrub){.storage = o->metadata_thread,
                                       .dir_fd = o->dir->member_fd,
                                       .period_ns = o->conf->flags.scrub_ns,
                                       .rewrite_fn = on_metadata_corrupt,
                                       .arg = o};
    o->commit = (struct commit_file){.dir = o->dir, .written_fn = on_commit_mark_written, .arg = o};
    commit_file_start(&o->commit, o->loop);
    o->work = (struct node_work){.storage = o->storage, .done_fn = run_soon, .arg = o};
}

static size_t at_most(size_t bytes, uint64_t max)
{
    return MIN(bytes, max);
}

static struct node_bounds bounds_of(const struct memory_plan *memory)
{
    struct node_bounds bounds = NODE_BOUNDS;

    bounds.inflight_bytes_max = at_most(bounds.inflight_bytes_max, memory->queue_bytes / 2);
    bounds.uncommitted_bytes_max = at_most(bounds.uncommitted_bytes_max, memory->queue_bytes);
    bounds.unstored_bytes_max = at_most(bounds.unstored_bytes_max, memory->queue_bytes);
    bounds.memtable_bytes_max = memory->memtable_bytes;
    return bounds;
}

static struct node_options node_options_of(struct node_owner *o)
{
    const struct conf_flags *f = &o->conf->flags;

    return (struct node_options){
        .cluster_id = o->dir->cluster_id,
        .member_id = o->dir->member_id,
        .initial = &o->dir->initial,
        .store_options = store_options(o),
        .tick_ns = f->heartbeat_ms * NS_PER_MS,
        .election_ticks = (unsigned)(f->election_ms / f->heartbeat_ms),
        .message_bytes_max = RAFT_MESSAGE_BYTES_MAX,
        .inflight_messages_max = RAFT_INFLIGHT_MESSAGES_MAX,
        .bounds = bounds_of(&o->memory),
        .memory_bytes = o->memory_bytes,
        .random_seed = rng_seed_from_system(),
        .now_ns = loop_now_ns(o->loop),
        .force_new_cluster = f->force_new_cluster,
        .quota_bytes = quota_of(f),
        .is_frozen = backup_mount_is_caller(),
        .compacts_under_pressure = !backup_mount_is_caller(),
        .retention = o->conf->retention,
        .corrupt_check_ns = f->corrupt_check_ns,
        .token_ttl_ns = f->auth_token_ttl * NS_PER_S,
        .scrub_ns = f->scrub_ns,
        .strict_reconfig_check = f->strict_reconfig_check,
        .learners_max = (unsigned)f->max_learners,
        .level = LEVEL_NOW,
        .level_min = o->dir->initial.level,
        .is_tiebreaker = f->tiebreaker,
        .holds_level = f->hold_cluster_version,
        .slice_keys = MOVE_SLICE_KEYS,
        .apply_turn_bytes = APPLY_TURN_BYTES,
        .limits = {.txn_ops_max = (unsigned)f->txn_ops_max, .request_bytes_max = (size_t)f->request_bytes_max},
        .snapshot_count = (uint64_t)f->snapshot_count,
        .snapshot_catchup = (uint64_t)f->snapshot_catchup,
        .window_bytes_max = o->memory.window_bytes,
        .snapshot_chunk_bytes = SNAPSHOT_CHUNK_BYTES,
        .space_floor_bytes = SPACE_FLOOR_BYTES,
        .space_low_bytes = o->reserve.low_bytes,
        .commit_mark = commit_file_read(o->dir),
        .commit_mark_fn = on_commit_mark,
        .send_fn = on_send,
        .send_snapshot_fn = on_send_snapshot,
        .work_fn = run_soon,
        .applied_fn = on_applied,
        .make_room_fn = make_room,
        .logged_fn = on_logged,
        .apply_step_fn = on_apply_step,
        .admit_commit_fn = admit_commit,
        .seal_fn = on_seal,
        .job_fn = on_job,
        .restored_fn = on_restored,
        .members_fn = on_members,
        .voters_fn = on_voters,
        .level_fn = on_cluster_version,
        .connected_fn = connected_since,
        .link_fn = get_link,
        .leader_fn = on_leader,
        .damaged_fn = on_corruption,
        .reverted_fn = on_reverted,
        .event_fn = on_event,
        .fail_fn = node_owner_fail,
        .wall_ns_fn = wall_clock,
        .now_ns_fn = loop_clock,
        .raw_ns_fn = raw_clock,
        .slow_apply_ns = f->slow_apply_ns,
        .stopwatch_ns_fn = clock_monotonic_ns,
        .arg = o,
    };
}

static enum status open_node(struct node_owner *o, struct error *ret_error)
{
    struct node_options options = node_options_of(o);
    enum status st = storage_open_node(&o->files, &options, &o->node, ret_error);

    o->work.node = o->node;
    return st;
}

enum status node_owner_open(struct node_owner *o, struct error *ret_error)
{
    loop_task_init(&o->run, LOOP_WORK, on_run, o);
    loop_timer_init(&o->tick, on_tick, o);
    o->quorum.election_ns = o->conf->flags.election_ms * NS_PER_MS;
    plan_memory(o);
    RETURN_IF_ERROR(open_storage(o, ret_error));
    start_threads(o);
    if (o->conf->flags.force_new_cluster)
        log_warning("cluster.forced_new", "--force-new-cluster: removing all other members and committing this member's log; "
                                          "remove the flag before the next start");
    RETURN_IF_ERROR(open_node(o, ret_error));
    load_deny_list(o);
    return ST_OK;
}

void node_owner_start(struct node_owner *o)
{
    loop_timer_set(o->loop, &o->tick, loop_now_ns(o->loop));
}

/* ---- closing ---- */

void node_owner_stop(struct node_owner *o)
{
    loop_timer_cancel(o->loop, &o->tick);
    loop_task_cancel(o->loop, &o->run);
    o->work.hurries = true;
    storage_thread_stop(o->storage);
    storage_thread_stop(o->metadata_thread);
    commit_file_stop(&o->commit);
    voters_keeper_stop(&o->voters);
    if (o->node)
        storage_note_role(&o->files, o->node);
    wal_close(o->files.wal);
}

void node_owner_close(struct node_owner *o)
{
    node_free(o->node);
    mvcc_close(o->store);
    loop_wake_free(o->wal_wake);
    if (o->disk)
        o->disk->ops->free(o->disk);
}
