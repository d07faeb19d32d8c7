/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/worker/version_keeper.h"

#include <stdlib.h>

#include "common/clock.h"
#include "common/codec.h"
#include "common/log.h"
#include "common/mem.h"

#define RETRY_NS NS_PER_S

struct save_job {
    struct storage_job job;
    struct version_keeper *keeper;
    int dir_fd;
    unsigned version;
    enum status status;
    struct error error;
    size_t len;
    uint8_t identity[];
};

static void save_run(struct storage_job *job)
{
    struct save_job *j = (struct save_job *)job;

    j->status = data_dir_write_identity(j->dir_fd, slice_of(j->identity, j->len), &j->error);
}

static void save_done(struct storage_job *job)
{
    struct save_job *j = (struct save_job *)job;
    struct version_keeper *k = j->keeper;

    k->is_saving = false;
    if (j->status == ST_NO_SPACE) {
        if (!k->is_disk_full)
            log_warning("storage.version_write_failed", "%s; the cluster version cannot be raised until disk space is freed; retrying",
                        j->error.text);
        k->is_disk_full = true;
        k->retry_ns = 0;
    } else if (j->status != ST_OK) {
        k->fail_fn(k->arg, j->error.text);
    } else {
        k->is_disk_full = false;
        k->dir->initial.level = j->version;
        k->kept_fn(k->arg);
    }
    free(j);
}

static void save(struct version_keeper *k)
{
    struct buf identity = {0};
    struct save_job *j;

    data_dir_encode_identity(k->dir, k->pending_version, &identity);
    j = mem_zero(sizeof *j + buf_len(&identity));
    j->len = buf_len(&identity);
    put_bytes(j->identity, identity.data, j->len);
    buf_fini(&identity);
    k->is_saving = true;
    j->job = (struct storage_job){.run_fn = save_run, .done_fn = save_done};
    j->keeper = k;
    j->dir_fd = k->dir->member_fd;
    j->version = k->pending_version;
    storage_thread_submit(k->storage, &j->job);
}

bool version_keeper_require(struct version_keeper *k, unsigned version)
{
    if (k->dir->initial.level >= version)
        return true;
    k->pending_version = version;
    if (!k->is_saving && !k->is_disk_full)
        save(k);
    return false;
}

void version_keeper_rewrite(struct version_keeper *k)
{
    if (k->pending_version < k->dir->initial.level)
        k->pending_version = k->dir->initial.level;
    if (!k->is_saving && !k->is_disk_full)
        save(k);
}

void version_keeper_on_tick(struct version_keeper *k, int64_t now_ns)
{
    if (k->is_saving || !k->is_disk_full)
        return;
    if (!k->retry_ns)
        k->retry_ns = now_ns + RETRY_NS;
    else if (k->retry_ns <= now_ns)
        save(k);
}
