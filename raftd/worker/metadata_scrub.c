/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/worker/metadata_scrub.h"

#include <stdlib.h>

#include "common/log.h"
#include "common/mem.h"
#include "raftd/datadir/data_dir.h"
#include "raftd/datadir/incarnations.h"

struct verify_job {
    struct storage_job job;
    struct metadata_scrub *scrub;
    int dir_fd;
    enum status status[METADATA_FILES];
    struct error errors[METADATA_FILES];
};

static void verify_run(struct storage_job *job)
{
    struct verify_job *j = (struct verify_job *)job;
    struct voters voters;
    struct met met;

    j->status[METADATA_IDENTITY] = data_dir_verify_identity(j->dir_fd, &j->errors[METADATA_IDENTITY]);
    j->status[METADATA_MET] = met_load(&met, j->dir_fd, &j->errors[METADATA_MET]);
    j->status[METADATA_VOTERS] = voters_load(&voters, j->dir_fd, &j->errors[METADATA_VOTERS]);
}

/* A file that cannot be read is not rewritten: the cause may be a lack of descriptors, and a failed write ends the process. */
static void verify_done(struct storage_job *job)
{
    struct verify_job *j = (struct verify_job *)job;
    struct metadata_scrub *s = j->scrub;

    s->is_running = false;
    for (enum metadata_file file = 0; file < METADATA_FILES; file++) {
        if (j->status[file] == ST_CORRUPT) {
            log_warning("storage.metadata_corrupt", "%s; rewriting it from memory; check the disk", j->errors[file].text);
            s->rewrite_fn(s->arg, file);
        } else if (j->status[file] != ST_OK) {
            log_warning("storage.metadata_unreadable", "%s; the next start needs it; check the disk", j->errors[file].text);
        }
    }
    free(j);
}

void metadata_scrub_on_tick(struct metadata_scrub *s, int64_t now_ns)
{
    struct verify_job *j;

    if (!s->next_ns) /* the start has just read the files */
        s->next_ns = now_ns + s->period_ns;
    if (!s->period_ns || s->is_running || now_ns < s->next_ns)
        return;
    s->next_ns = now_ns + s->period_ns;
    s->is_running = true;
    j = mem_zero(sizeof *j);
    j->job = (struct storage_job){.run_fn = verify_run, .done_fn = verify_done};
    j->scrub = s;
    j->dir_fd = s->dir_fd;
    storage_thread_submit(s->storage, &j->job);
}
