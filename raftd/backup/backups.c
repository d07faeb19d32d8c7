/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/backup/backups.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/units.h"
#include "raftd/node/snapshot/backup.h"

#define TICKS_PER_INTERVAL 10
#define TICK_NS_MAX (60 * NS_PER_S)
#define RETRY_NS_MAX (600 * NS_PER_S)
#define JOB_NS_MAX (600 * NS_PER_S) /* to write or read one batch of about 1 MB; the node keeps all history meanwhile */

static int64_t min_ns(int64_t a, int64_t b)
{
    return MIN(a, b);
}

/* ---- status warning ---- */

static void set_warning(struct backups *b, const char *why)
{
    snprintf(b->warning, sizeof b->warning, "last backup: %s: %s", b->newest_ns ? units_format_utc(b->newest_ns / NS_PER_S).text : "never",
             why);
    api_set_complaint(b->api, b->warning);
    log_warning("backup.failed", "backup failed or is overdue; %s", b->warning);
}

/* ---- jobs for the writer thread ---- */

struct backup_job {
    struct storage_job job;
    struct backups *backups;
    enum status (*work_fn)(struct backups *b, struct error *ret_error);
    void (*done_fn)(struct backups *b, enum status st, const struct error *why);
    enum status status;
    struct error error;
};

static void job_run(struct storage_job *job)
{
    struct backup_job *j = (struct backup_job *)job;

    j->status = j->work_fn(j->backups, &j->error);
}

static void job_done(struct storage_job *job)
{
    struct backup_job *j = (struct backup_job *)job;

    j->backups->has_job = false;
    if (j->done_fn)
        j->done_fn(j->backups, j->status, &j->error);
    free(j);
}

static void submit(struct backups *b, enum status (*work_fn)(struct backups *b, struct error *ret_error),
                   void (*done_fn)(struct backups *b, enum status st, const struct error *why))
{
    struct backup_job *j = mem_zero(sizeof *j);

    j->job = (struct storage_job){.run_fn = job_run, .done_fn = job_done};
    j->backups = b;
    j->work_fn = work_fn;
    j->done_fn = done_fn;
    b->has_job = true;
    b->job_ns = loop_now_ns(b->loop);
    storage_thread_submit(b->thread, &j->job);
}

/* ---- one backup ---- */

static enum status on_frame_read(void *arg, uint32_t kind, struct slice payload, struct error *ret_error)
{
    struct backups *b = arg;

    (void)kind;
    (void)payload;
    b->job_ns = clock_monotonic_ns();
    return b->is_aborted ? error_set(ret_error, ST_STOPPED, "the backup was aborted") : ST_OK;
}

static enum status finish_file(struct backups *b, struct error *ret_error)
{
    struct backup_info info = {.frame_fn = on_frame_read, .frame_arg = b};
    enum status st;

    buf_fini(&b->bytes); /* the read-back takes its memory */
    st = backup_files_finish(&b->files, &info, ret_error);
    backup_info_fini(&info);
    return st;
}

static enum status run_append(struct backups *b, struct error *ret_error)
{
    if (b->is_first) {
        backup_files_discard(&b->files); /* left over if the last backup was aborted during a write */
        RETURN_IF_ERROR(backup_files_begin(&b->files, b->attempt_ns, ret_error));
    }
    RETURN_IF_ERROR(backup_files_append(&b->files, &b->bytes, b->is_last, ret_error));
    return b->is_last ? finish_file(b, ret_error) : ST_OK;
}

static enum status run_discard(struct backups *b, struct error *ret_error)
{
    (void)ret_error;
    backup_files_discard(&b->files);
    return ST_OK;
}

static void abort_backup(struct backups *b, const char *why)
{
    backup_end(b->backup);
    b->backup = NULL;
    b->is_aborted = true;
    set_warning(b, why);
}

static void on_appended(struct backups *b, enum status st, const struct error *why)
{
    if (!b->backup) /* aborted during the write */
        return;
    b->is_first = false;
    if (b->is_last && b->files.is_complete)
        b->newest_ns = b->attempt_ns;
    if (st != ST_OK) {
        abort_backup(b, why->text);
    } else if (!b->is_last) {
        task_queue(&b->step);
    } else {
        backup_end(b->backup);
        b->backup = NULL;
        b->is_overdue = false;
        b->warning[0] = 0;
        api_set_complaint(b->api, NULL);
        log_info("backup.completed", "backup completed path=%s/%s.backup", b->files.dir, b->files.name);
    }
}

static void step(void *arg)
{
    struct backups *b = arg;
    enum status st;

    if (!b->backup || b->has_job)
        return;
    if (backup_is_unconfirmed(b->backup)) {
        abort_backup(b, "this member could not confirm that its data is current; check the quorum with raftctl status");
        return;
    }
    buf_clear(&b->bytes);
    st = backup_step(b->backup, &b->bytes, &b->is_last);
    if (st != ST_OK) {
        abort_backup(b, backup_explain(st));
        submit(b, run_discard, NULL);
    } else if (buf_len(&b->bytes)) {
        submit(b, run_append, on_appended);
    } /* else the store is reading from disk, and on_ready follows */
}

static void on_ready(void *arg)
{
    struct backups *b = arg;

    task_queue(&b->step);
}

/* ---- schedule ---- */

static bool has_leader(const struct backups *b)
{
    struct raft_status raft;

    node_get_raft_status(b->node, &raft);
    return raft.leader != 0;
}

static void begin(struct backups *b, int64_t now_ns)
{
    b->attempt_ns = now_ns;
    b->is_first = true;
    b->is_aborted = false;
    b->backup = backup_begin(b->node, on_ready, b);
    task_queue(&b->step);
}

static void check_age(struct backups *b, int64_t now_ns)
{
    int64_t since_ns = b->newest_ns ? b->newest_ns : b->started_ns;

    if (b->backup && b->has_job && loop_now_ns(b->loop) - b->job_ns > JOB_NS_MAX)
        abort_backup(b, "the current backup has stalled; check the backup disk");
    if (b->is_overdue || now_ns - since_ns <= 2 * b->interval_ns)
        return;
    b->is_overdue = true;
    if (!b->warning[0])
        set_warning(b, has_leader(b) ? "the current backup is overdue; check the backup disk or raise --backup-interval"
                                     : "this member has no leader; backups resume when the quorum is restored");
}

static bool should_begin(struct backups *b, int64_t now_ns)
{
    bool is_due = now_ns - b->newest_ns >= b->interval_ns || now_ns < b->newest_ns;
    bool is_retry_due = now_ns - b->attempt_ns >= min_ns(b->interval_ns, RETRY_NS_MAX) || now_ns < b->attempt_ns;

    if (b->backup || b->has_job)
        return false;
    if (!is_due || !is_retry_due)
        return false;
    return has_leader(b) && node_has_caught_up(b->node);
}

static void on_tick(void *arg)
{
    struct backups *b = arg;
    int64_t now_ns = clock_wall_ns();

    if (should_begin(b, now_ns))
        begin(b, now_ns);
    check_age(b, now_ns);
    loop_timer_set(b->loop, &b->tick, loop_now_ns(b->loop) + min_ns(b->interval_ns / TICKS_PER_INTERVAL, TICK_NS_MAX));
}

static enum status run_find_newest(struct backups *b, struct error *ret_error)
{
    return backup_files_find_newest(&b->files, &b->newest_ns, ret_error);
}

/* The schedule continues from the newest file, so a restart causes no extra backup. */
static void on_found(struct backups *b, enum status st, const struct error *why)
{
    if (st != ST_OK)
        set_warning(b, why->text);
    on_tick(b);
}

void backups_start(struct backups *b)
{
    b->files.fd = -1;
    b->started_ns = clock_wall_ns();
    b->thread = storage_thread_start(b->loop);
    loop_timer_init(&b->tick, on_tick, b);
    task_init(&b->step, node_scheduler(b->node), TASK_BACKGROUND, step, b);
    submit(b, run_find_newest, on_found);
}

void backups_stop(struct backups *b)
{
    if (!b->thread)
        return;
    loop_timer_cancel(b->loop, &b->tick);
    backup_end(b->backup);
    b->backup = NULL;
    b->is_aborted = true;
    task_cancel(&b->step);
}

void backups_close(struct backups *b)
{
    if (!b->thread)
        return;
    storage_thread_stop(b->thread);
    backup_files_discard(&b->files);
    buf_fini(&b->bytes);
}
