/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/worker/commit_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/codec.h"
#include "common/crc32c.h"
#include "common/log.h"
#include "common/mem.h"
#include "raftd/datadir/small_file.h"

#define FILE_NAME "commit"
#define FILE_MAGIC "RFTCOMIT"
#define FILE_FORMAT 1
#define HEADER_BYTES 16
#define FILE_BYTES 48

struct write_job {
    struct storage_job job;
    struct commit_file *file;
    uint8_t data[FILE_BYTES];
    int error;
};

static void encode(const struct data_dir *dir, const struct commit_mark *mark, uint8_t ret_data[FILE_BYTES])
{
    uint8_t *body = ret_data + HEADER_BYTES;

    put_le64(put_le64(put_le64(put_le64(body, dir->incarnation), mark->index), mark->term), mark->is_only_voter);
    put_le32(put_le32(put_bytes(ret_data, FILE_MAGIC, 8), FILE_FORMAT), crc32c(0, body, FILE_BYTES - HEADER_BYTES));
}

struct commit_mark commit_file_read(const struct data_dir *dir)
{
    uint8_t data[FILE_BYTES + 1] = {0}, expected[FILE_BYTES];
    struct commit_mark mark;
    struct error error;
    size_t len = 0;
    enum status st = small_file_read(dir->member_fd, FILE_NAME, data, sizeof data, &len, &error);

    if (st == ST_NOT_FOUND)
        return (struct commit_mark){0};
    mark = (struct commit_mark){.index = get_le64(data + 24), .term = get_le64(data + 32), .is_only_voter = get_le64(data + 40) == 1};
    encode(dir, &mark, expected);
    if (st == ST_OK && len == FILE_BYTES && memcmp(data, expected, FILE_BYTES) == 0)
        return mark;
    log_notice("storage.commit_file_ignored", "ignoring member/" FILE_NAME "; using the commit index of the log why=\"%s\"",
               st == ST_OK ? "invalid content, which a power failure can cause" : error.text);
    return (struct commit_mark){0};
}

static void run_write(struct storage_job *job)
{
    struct write_job *j = (struct write_job *)job;
    struct commit_file *f = j->file;
    ssize_t written;

    if (f->fd < 0) {
        f->fd = openat(f->dir->member_fd, FILE_NAME, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
        if (f->fd < 0) {
            j->error = errno;
            return;
        }
    }
    written = pwrite(f->fd, j->data, FILE_BYTES, 0);
    if (written != FILE_BYTES)
        j->error = written < 0 ? errno : ENOSPC;
}

static void on_written(struct storage_job *job)
{
    struct write_job *j = (struct write_job *)job;
    struct commit_file *f = j->file;

    if (j->error && !f->is_failing)
        log_warning("storage.commit_file_failed",
                    "cannot write member/" FILE_NAME
                    "; after a crash, reads without a quorum may miss the last writes; check the disk why=\"%s\"",
                    strerror(j->error));
    f->is_failing = j->error != 0;
    free(j);
    f->written_fn(f->arg);
}

void commit_file_start(struct commit_file *f, struct loop *l)
{
    f->fd = -1;
    f->thread = storage_thread_start(l);
}

void commit_file_write(struct commit_file *f, const struct commit_mark *mark)
{
    struct write_job *j = mem_zero(sizeof *j);

    j->job = (struct storage_job){.run_fn = run_write, .done_fn = on_written};
    j->file = f;
    encode(f->dir, mark, j->data);
    storage_thread_submit(f->thread, &j->job);
}

void commit_file_stop(struct commit_file *f)
{
    if (!f->thread)
        return;
    storage_thread_stop(f->thread);
    f->thread = NULL;
    if (f->fd >= 0)
        close(f->fd);
}
