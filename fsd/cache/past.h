/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Is this still the store that the mount knows? One that was put back from a backup counts its revisions on from there, so that an old number
 * stands for something new. What tells of it: another cluster's id, a linearizable answer from before what was seen, another value
 * of the key that was put last, or that a key is there at the revision that removed it. A member that lags gives none of these signs. Pure.
 */
#ifndef FSD_CACHE_PAST_H
#define FSD_CACHE_PAST_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"
#include "proto/rpc.pb-c.h"

enum restore_probe_kind { RESTORE_PROBE_PUT, RESTORE_PROBE_DELETE, RESTORE_PROBE_KINDS };

struct restore_check {
    uint64_t cluster_id; /* 0: nobody told */
    struct restore_probe {
        int64_t rev;       /* the newest of its kind that is known; 0: none */
        uint32_t checksum; /* of the value that was put */
    } facts[RESTORE_PROBE_KINDS], asked[RESTORE_PROBE_KINDS];
    struct buf keys[RESTORE_PROBE_KINDS]; /* that it was done to */
};

/* Is this header one of the same cluster? */
bool restore_check_same_cluster(struct restore_check *p, const Etcdserverpb__ResponseHeader *h);
/* An answer shows this. Keys without a value are passed over: perhaps it was not asked for. */
void restore_check_record(struct restore_check *p, const Mvccpb__KeyValue *kv);
void restore_check_record_event(struct restore_check *p, const Mvccpb__Event *e);
/* A read-only transaction that asks for all that is known, and for the revision in any case: by `any`, a key that the user may read. */
void restore_check_request(struct restore_check *p, struct slice any, struct buf *out);
/* Does the answer to the last one say what was known then? More may be known by now. */
bool restore_check_matches(const struct restore_check *p, const Etcdserverpb__TxnResponse *r);
/* Nothing can be asked about these revisions any more. */
void restore_check_forget(struct restore_check *p);
void restore_check_fini(struct restore_check *p);

#endif
