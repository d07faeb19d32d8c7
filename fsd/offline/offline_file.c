/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/offline/offline_file.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/queue.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file.h"
#include "common/log.h"
#include "common/mem.h"

#define NAME "tree"
#define NAME_NEW "tree.new"

enum job_kind { JOB_BEGIN, JOB_APPEND, JOB_FINISH, JOB_TOUCH, JOB_REMOVE, JOB_END };

struct job {
    STAILQ_ENTRY(job) link;
    enum job_kind kind;
    struct buf bytes;
    int64_t valid_ns; /* for JOB_BEGIN and JOB_TOUCH */
};

struct offline_file {
    int dir_fd;
    int fd;           /* owned by the thread; -1: not writing */
    int64_t valid_ns; /* owned by the thread: the file's mtime, which is set again after each write */
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t has_jobs;
    STAILQ_HEAD(, job) jobs;
    atomic_uint unfinished; /* jobs that are queued or running */
    atomic_int error;
};

/* ---- the thread ---- */

static void stop_writing(struct offline_file *f, const char *what)
{
    int error = errno;

    if (!atomic_exchange(&f->error, error))
        log_warning("mount.offline_cache_write_failed", "cannot %s the offline cache: %s; retrying, but check the -o keep directory", what,
                    strerror(error));
    if (f->fd >= 0)
        close(f->fd);
    f->fd = -1;
    (void)unlinkat(f->dir_fd, NAME_NEW, 0); /* an unfinished rewrite must not keep the disk full */
}

static void finish(struct offline_file *f)
{
    if (fdatasync(f->fd) < 0 || renameat(f->dir_fd, NAME_NEW, f->dir_fd, NAME) < 0 || fsync(f->dir_fd) < 0)
        stop_writing(f, "replace");
    else if (atomic_exchange(&f->error, 0))
        log_notice("mount.offline_cache_recovered", "the offline cache is saved again");
}

static void begin(struct offline_file *f)
{
    if (f->fd >= 0)
        close(f->fd);
    f->fd = file_create_fresh(f->dir_fd, NAME_NEW);
    if (f->fd < 0)
        stop_writing(f, "write");
}

static bool remove_if_present(const struct offline_file *f, const char *name)
{
    return unlinkat(f->dir_fd, name, 0) == 0 || errno == ENOENT;
}

static void remove_all(struct offline_file *f)
{
    if (f->fd >= 0)
        close(f->fd);
    f->fd = -1;
    atomic_store(&f->error, 0);
    if (!remove_if_present(f, NAME) || !remove_if_present(f, NAME_NEW) || fsync(f->dir_fd) < 0)
        log_error("mount.offline_cache_remove_failed",
                  "cannot remove the offline cache, which must no longer be served: %s; empty the -o keep directory", strerror(errno));
}

static bool touch(const struct offline_file *f, int64_t ns)
{
    struct timespec at = {.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S}, times[] = {at, at};

    return futimens(f->fd, times) == 0;
}

static void run_job(struct offline_file *f, const struct job *j)
{
    struct slice bytes = buf_slice(&j->bytes);
    bool moves_time = j->kind == JOB_TOUCH && j->valid_ns != f->valid_ns;

    if (j->kind == JOB_BEGIN || j->kind == JOB_TOUCH)
        f->valid_ns = j->valid_ns;
    if (j->kind == JOB_BEGIN)
        begin(f);
    else if (j->kind == JOB_REMOVE)
        remove_all(f);
    else if (f->fd < 0)
        return;
    else if (j->kind == JOB_APPEND && !file_write_all(f->fd, bytes.data, bytes.len))
        stop_writing(f, "write");
    else if (j->kind == JOB_FINISH)
        finish(f);
    else if (moves_time && fdatasync(f->fd) < 0)
        stop_writing(f, "sync");
    else if ((j->kind == JOB_APPEND || j->kind == JOB_TOUCH) && !touch(f, f->valid_ns))
        stop_writing(f, "touch");
}

static void *thread_main(void *arg)
{
    struct offline_file *f = arg;
    bool is_done = false;

    while (!is_done) {
        struct job *j;
        pthread_mutex_lock(&f->lock);
        while (STAILQ_EMPTY(&f->jobs))
            pthread_cond_wait(&f->has_jobs, &f->lock);
        j = STAILQ_FIRST(&f->jobs);
        STAILQ_REMOVE_HEAD(&f->jobs, link);
        pthread_mutex_unlock(&f->lock);
        is_done = j->kind == JOB_END;
        run_job(f, j);
        buf_fini(&j->bytes);
        free(j);
        atomic_fetch_sub(&f->unfinished, 1);
    }
    if (f->fd >= 0 && fdatasync(f->fd) < 0)
        stop_writing(f, "write");
    return NULL;
}

static void queue(struct offline_file *f, enum job_kind kind, struct buf *bytes, int64_t valid_ns)
{
    struct job *j = mem_zero(sizeof *j);

    j->kind = kind;
    j->valid_ns = valid_ns;
    if (bytes) {
        j->bytes = *bytes;
        *bytes = (struct buf){0};
    }
    atomic_fetch_add(&f->unfinished, 1);
    pthread_mutex_lock(&f->lock);
    STAILQ_INSERT_TAIL(&f->jobs, j, link);
    pthread_cond_signal(&f->has_jobs);
    pthread_mutex_unlock(&f->lock);
}

bool offline_file_is_busy(const struct offline_file *f)
{
    return atomic_load(&f->unfinished) > 0;
}

int offline_file_error(const struct offline_file *f)
{
    return atomic_load(&f->error);
}

void offline_file_begin(struct offline_file *f, int64_t valid_ns)
{
    queue(f, JOB_BEGIN, NULL, valid_ns);
}

void offline_file_append(struct offline_file *f, struct buf *bytes)
{
    queue(f, JOB_APPEND, bytes, 0);
}

void offline_file_finish(struct offline_file *f)
{
    queue(f, JOB_FINISH, NULL, 0);
}

void offline_file_touch(struct offline_file *f, int64_t valid_ns)
{
    queue(f, JOB_TOUCH, NULL, valid_ns);
}

void offline_file_remove(struct offline_file *f)
{
    queue(f, JOB_REMOVE, NULL, 0);
}

/* ---- opening and closing ---- */

enum status offline_file_open(const char *dir, struct offline_file **ret_file, struct error *ret_error)
{
    struct offline_file *f;
    int dir_fd;

    if (mkdir(dir, 0700) < 0 && errno != EEXIST)
        return error_set(ret_error, ST_IO, "-o keep=%s: cannot create the directory: %s", dir, strerror(errno));
    dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0)
        return error_set(ret_error, ST_IO, "-o keep=%s: cannot open the directory: %s", dir, strerror(errno));
    if (flock(dir_fd, LOCK_EX | LOCK_NB) < 0) {
        close(dir_fd);
        return error_set(ret_error, ST_BUSY, "-o keep=%s: another mount uses this directory; give each mount its own", dir);
    }
    f = mem_zero(sizeof *f);
    f->dir_fd = dir_fd;
    f->fd = -1;
    pthread_mutex_init(&f->lock, NULL);
    pthread_cond_init(&f->has_jobs, NULL);
    STAILQ_INIT(&f->jobs);
    INVARIANT(pthread_create(&f->thread, NULL, thread_main, f) == 0);
    *ret_file = f;
    return ST_OK;
}

int64_t offline_file_read(const struct offline_file *f, struct buf *out)
{
    int fd = openat(f->dir_fd, NAME, O_RDONLY | O_CLOEXEC);
    struct stat st = {0};

    if (fd < 0)
        return 0;
    if (fstat(fd, &st) < 0 || !file_read_with_stat(fd, &st, SIZE_MAX, out))
        buf_clear(out);
    close(fd);
    return buf_len(out) ? st.st_mtim.tv_sec * NS_PER_S + st.st_mtim.tv_nsec : 0;
}

void offline_file_close(struct offline_file *f)
{
    if (!f)
        return;
    queue(f, JOB_END, NULL, 0);
    pthread_join(f->thread, NULL);
    if (f->fd >= 0)
        close(f->fd);
    close(f->dir_fd);
    pthread_cond_destroy(&f->has_jobs);
    pthread_mutex_destroy(&f->lock);
    free(f);
}
