/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/services/etcd_spool.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/mem.h"
#include "net/event/loop_workers.h"
#include "raftd/api/services/backup_sum.h"
#include "raftd/convert/etcd_export.h"

#define PART_BYTES (1u << 20)
#define OVERSHOOT_BYTES (4ull << 20) /* may be written between two checks of the free space */

struct etcd_spools {
    struct loop_workers thread;
    char *path; /* of each file, until it is unlinked */
};

struct etcd_spool {
    bool is_unconfirmed; /* backup_is_unconfirmed, once the backup has ended */
    struct etcd_spools *all;
    struct backup *backup; /* NULL once it is complete */
    void (*ready_fn)(void *arg);
    void *arg;
    unsigned refs; /* the caller and the jobs */
    bool has_job;
    _Atomic bool is_ended;

    /* These belong to the worker while there is a job. */
    char *storage_version;
    uint64_t floor_bytes, memory_bytes;
    int backup_fd, snapshot_fd;
    struct backup_sum sum;
    struct buf bytes;      /* to append to the backup, or read from the snapshot */
    uint64_t offset, size; /* of the snapshot */
    enum status status;
    struct error error;
};

struct spool_job {
    struct worker_job job;
    struct etcd_spool *spool;
    enum status (*work_fn)(struct etcd_spool *s);
};

/* ---- on the worker thread ---- */

static enum status fail_with_errno(struct etcd_spool *s)
{
    return error_set(&s->error, ST_IO, "%s: cannot use the temporary file: %s; check the member's disk", s->all->path, strerror(errno));
}

static enum status create_file(struct etcd_spool *s, int *fd)
{
    const char *path = s->all->path;

    *fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (*fd < 0 || unlink(path) != 0)
        return fail_with_errno(s);
    return ST_OK;
}

static enum status check_progress(void *arg, struct error *ret_error)
{
    const struct etcd_spool *s = arg;
    int fd = s->snapshot_fd >= 0 ? s->snapshot_fd : s->backup_fd;
    struct statvfs disk;

    if (s->is_ended)
        return error_set(ret_error, ST_STOPPED, "the call has ended");
    (void)sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE); /* so that a sync of the log finds no backlog */
    if (fstatvfs(fd, &disk) == 0 && disk.f_blocks && (uint64_t)disk.f_bavail * disk.f_frsize < s->floor_bytes)
        return error_set(ret_error, ST_NO_SPACE,
                         "the member's disk is too full to prepare a snapshot in etcd's format; "
                         "free some space, compact the history, or use --snapshot-format=raftd");
    return ST_OK;
}

static enum status write_backup(struct etcd_spool *s, bool is_last)
{
    enum status st = s->backup_fd < 0 ? create_file(s, &s->backup_fd) : ST_OK;

    backup_sum_add(&s->sum, &s->bytes, is_last);
    if (st == ST_OK)
        st = check_progress(s, &s->error);
    if (st == ST_OK && !file_write_all(s->backup_fd, buf_slice(&s->bytes).data, buf_len(&s->bytes)))
        st = fail_with_errno(s);
    buf_clear(&s->bytes);
    return st;
}

static enum status run_append(struct etcd_spool *s)
{
    return write_backup(s, false);
}

static enum status run_convert(struct etcd_spool *s)
{
    struct etcd_export_options options = {
        .name = s->all->path, .storage_version = s->storage_version, .memory_bytes = s->memory_bytes, .check_fn = check_progress, .arg = s};
    struct backup_file backup;
    mvcc_rev revision;
    FILE *file;
    enum status st;

    RETURN_IF_ERROR(write_backup(s, true));
    RETURN_IF_ERROR(create_file(s, &s->snapshot_fd));
    file = lseek(s->backup_fd, 0, SEEK_SET) == 0 ? fdopen(s->backup_fd, "r") : NULL;
    if (!file)
        return fail_with_errno(s);
    s->backup_fd = -1;
    options.fd = s->snapshot_fd;
    backup_file_adopt(&backup, file, options.name);
    st = etcd_export(&backup, &options, &revision, &s->error);
    backup_file_close(&backup);
    s->size = (uint64_t)lseek(s->snapshot_fd, 0, SEEK_END);
    return st;
}

static enum status run_read(struct etcd_spool *s)
{
    size_t len = MIN(s->size - s->offset, PART_BYTES);
    enum status st = bolt_read_at(s->snapshot_fd, s->offset, buf_reserve(&s->bytes, len), len, &s->error);

    buf_commit(&s->bytes, len);
    s->offset += len;
    return st;
}

/* Closing frees the files' blocks, which can take long. */
static enum status run_close(struct etcd_spool *s)
{
    if (s->backup_fd >= 0)
        close(s->backup_fd);
    if (s->snapshot_fd >= 0)
        close(s->snapshot_fd);
    s->backup_fd = s->snapshot_fd = -1;
    return ST_OK;
}

static void job_run(struct worker_job *job)
{
    struct spool_job *j = (struct spool_job *)job;

    j->spool->status = j->work_fn(j->spool);
}

/* ---- on the event loop ---- */

static void spool_unref(struct etcd_spool *s)
{
    if (--s->refs)
        return;
    (void)run_close(s);
    backup_sum_end(&s->sum);
    buf_fini(&s->bytes);
    free(s->storage_version);
    free(s);
}

static void job_done(struct worker_job *job)
{
    struct etcd_spool *s = ((struct spool_job *)job)->spool;

    s->has_job = false;
    if (!s->is_ended)
        s->ready_fn(s->arg);
}

static void job_free(struct worker_job *job)
{
    spool_unref(((struct spool_job *)job)->spool);
    free(job);
}

/* Jobs run in the order of their submission. */
static enum status submit(struct etcd_spool *s, enum status (*work_fn)(struct etcd_spool *s), struct error *ret_error)
{
    static const struct principal member;
    struct spool_job *j = mem_alloc(sizeof *j);

    *j = (struct spool_job){.job = {.run_fn = job_run, .done_fn = job_done, .free_fn = job_free}, .spool = s, .work_fn = work_fn};
    if (workers_submit(s->all->thread.workers, &member, &j->job) != ST_OK) {
        free(j);
        return error_set(ret_error, ST_TOO_MANY_REQUESTS, "%s", status_text(ST_TOO_MANY_REQUESTS));
    }
    s->refs++;
    s->has_job = true;
    return ST_OK;
}

struct etcd_spool *etcd_spool_begin(struct api *a, const char *storage_version, void (*ready_fn)(void *arg), void *arg)
{
    struct etcd_spool *s = mem_zero(sizeof *s);

    s->all = a->etcd_spools;
    s->backup = backup_begin(a->node, ready_fn, arg);
    s->ready_fn = ready_fn;
    s->arg = arg;
    s->refs = 1;
    s->storage_version = mem_text(storage_version);
    s->floor_bytes = node_disk_floor_bytes(a->node) + OVERSHOOT_BYTES;
    s->memory_bytes = node_response_bytes_max(a->node);
    s->backup_fd = s->snapshot_fd = -1;
    backup_sum_begin(&s->sum);
    return s;
}

static enum status step_backup(struct etcd_spool *s, struct error *ret_error)
{
    bool is_last;
    enum status st = backup_step(s->backup, &s->bytes, &is_last);

    if (st != ST_OK)
        return error_set(ret_error, st, "%s", backup_explain(st));
    if (!is_last)
        return buf_len(&s->bytes) ? submit(s, run_append, ret_error) : ST_OK;
    s->is_unconfirmed = backup_is_unconfirmed(s->backup);
    backup_end(s->backup);
    s->backup = NULL;
    return submit(s, run_convert, ret_error);
}

bool etcd_spool_is_unconfirmed(const struct etcd_spool *s)
{
    return s->is_unconfirmed;
}

enum status etcd_spool_step(struct etcd_spool *s, struct buf *out, uint64_t *ret_remaining, struct error *ret_error)
{
    *ret_remaining = 1;
    if (s->has_job)
        return ST_OK;
    if (s->status != ST_OK)
        return error_set(ret_error, s->status, "%s", s->error.text);
    if (s->backup)
        return step_backup(s, ret_error);
    buf_append_slice(out, buf_slice(&s->bytes));
    buf_clear(&s->bytes);
    *ret_remaining = s->size - s->offset;
    return *ret_remaining ? submit(s, run_read, ret_error) : ST_OK;
}

void etcd_spool_end(struct etcd_spool *s)
{
    if (!s)
        return;
    s->is_ended = true;
    backup_end(s->backup);
    (void)submit(s, run_close, NULL); /* otherwise the last reference closes the files */
    spool_unref(s);
}

void api_enable_etcd_snapshots(struct api *a, const char *dir)
{
    struct buf path = {0};

    buf_printf(&path, "%s/snapshot.tmp", dir);
    a->etcd_spools = mem_zero(sizeof *a->etcd_spools);
    a->etcd_spools->path = mem_text(buf_text(&path));
    buf_fini(&path);
    loop_workers_start(&a->etcd_spools->thread, a->loop, 1, WORKERS_JOBS_MAX);
}

void etcd_spools_fini(struct api *a)
{
    if (!a->etcd_spools || !loop_workers_stop(&a->etcd_spools->thread))
        return; /* a job that still runs keeps its memory until the process exits */
    free(a->etcd_spools->path);
    free(a->etcd_spools);
}
