/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects that the store was restored from a backup or replaced. A restored store reuses revision numbers for different changes, which
 * invalidates everything that the mount has cached. Pure.
 *
 * The signs are: a different cluster ID; a linearizable response older than a revision already seen; a different value for the last
 * key that was put; or a key that exists at the revision that deleted it. A member that merely lags shows none of them.
 */
#ifndef FSD_CLIENT_RESTORE_CHECK_H
#define FSD_CLIENT_RESTORE_CHECK_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"
#include "proto/rpc.pb-c.h"

enum restore_probe_kind { RESTORE_PROBE_PUT, RESTORE_PROBE_DELETE, RESTORE_PROBE_KINDS };

struct restore_check {
    uint64_t cluster_id; /* 0: not known yet */
    struct restore_probe {
        int64_t rev;       /* of the newest known change of this kind; 0: none */
        uint32_t checksum; /* of the value that was put */
    } probes[RESTORE_PROBE_KINDS], requested[RESTORE_PROBE_KINDS];
    struct buf keys[RESTORE_PROBE_KINDS]; /* the keys of these changes */
};

/* Returns whether the header is from the same cluster. Remembers the first cluster ID that it sees. */
bool restore_check_same_cluster(struct restore_check *p, const Etcdserverpb__ResponseHeader *h);
/* Records a key from a response. Skips keys with an empty value, because the request may have been keys-only. */
void restore_check_record(struct restore_check *p, const Mvccpb__KeyValue *kv);
void restore_check_record_event(struct restore_check *p, const Mvccpb__Event *e);
/*
 * Builds a read-only transaction that reads the recorded keys at their revisions. It also reads readable_key, to get the current
 * revision in any case.
 */
void restore_check_request(struct restore_check *p, struct slice readable_key, struct buf *out);
/* Returns whether the response matches what was recorded when the last request was built. */
bool restore_check_matches(const struct restore_check *p, const Etcdserverpb__TxnResponse *r);
/* Forgets the recorded changes, for when their revisions can no longer be read. */
void restore_check_forget(struct restore_check *p);
void restore_check_fini(struct restore_check *p);

#endif
