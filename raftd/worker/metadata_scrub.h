/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Verifies the files identity, met and voters once per period, on a storage thread. Only a start reads them otherwise, and no peer has a
 * copy. The running member still has their contents in memory, so the owner can rewrite a corrupt one.
 */
#ifndef RAFTD_WORKER_METADATA_SCRUB_H
#define RAFTD_WORKER_METADATA_SCRUB_H

#include "raftd/worker/storage_thread.h"

enum metadata_file { METADATA_IDENTITY, METADATA_MET, METADATA_VOTERS, METADATA_FILES };

struct metadata_scrub {
    struct storage_thread *storage; /* owned by the caller, which stops it before it closes dir_fd */
    int dir_fd;                     /* of DIR/member */
    int64_t period_ns;              /* 0: never */
    void (*rewrite_fn)(void *arg, enum metadata_file file);
    void *arg;
    /* private */
    int64_t next_ns;
    bool is_running;
};

void metadata_scrub_on_tick(struct metadata_scrub *s, int64_t now_ns);

#endif
