/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/worker/version_keeper.h"

#include <stdlib.h>

#include "common/clock.h"
#include "common/codec.h"
#include "common/log.h"
#include "common/mem.h"

#define RETRY_NS NS_PER_S

struct close_job {
    struct storage_job job;
    struct version_keeper *keeper;
    int dir_fd;
    unsigned level;
    enum status status;
    struct error error;
    size_t len;
    uint8_t identity[];
};

static void close_run(struct storage_job *job)
{
    struct close_job *j = (struct close_job *)job;

    j->status = data_dir_write_identity(j->dir_fd, slice_of(j->identity, j->len), &j->error);
}

static void close_done(struct storage_job *job)
{
    struct close_job *j = (struct close_job *)job;
    struct version_keeper *k = j->keeper;

    k->saving = false;
    if (j->status == ST_NO_SPACE) {
        if (!k->lacks_space)
            log_warning("server", "%s; the cluster goes on as older versions know it, trying again", j->error.text);
        k->lacks_space = true;
        k->again_ns = 0;
    } else if (j->status != ST_OK) {
        k->fail_fn(k->arg, j->error.text);
    } else {
        k->lacks_space = false;
        k->dir->initial.level = j->level;
        k->kept_fn(k->arg);
    }
    free(j);
}

static void save(struct version_keeper *k)
{
    struct buf identity = {0};
    struct close_job *j;

    data_dir_encode_identity(k->dir, k->wanted, &identity);
    j = mem_zero(sizeof *j + buf_len(&identity));
    j->len = buf_len(&identity);
    put_bytes(j->identity, identity.data, j->len);
    buf_fini(&identity);
    k->saving = true;
    j->job.run_fn = close_run;
    j->job.done_fn = close_done;
    j->keeper = k;
    j->dir_fd = k->dir->member_fd;
    j->level = k->wanted;
    storage_thread_submit(k->storage, &j->job);
}

bool version_keeper_require(struct version_keeper *k, unsigned level)
{
    if (k->dir->initial.level >= level)
        return true;
    k->wanted = level;
    if (!k->saving && !k->lacks_space)
        save(k);
    return false;
}

void version_keeper_on_tick(struct version_keeper *k, int64_t now_ns)
{
    if (k->saving || !k->lacks_space)
        return;
    if (!k->again_ns)
        k->again_ns = now_ns + RETRY_NS;
    else if (k->again_ns <= now_ns)
        save(k);
}
