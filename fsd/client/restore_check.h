/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects that the store was restored from a backup or replaced. A restored store reuses revision numbers for different changes, which
 * invalidates everything that the mount has cached. Pure.
 *
 * The signs are: a different cluster ID; a linearizable response older than a revision already seen; and a store that lacks the last
 * put, delta or deletion that the mount knows. A member that merely lags shows none of them.
 */
#ifndef FSD_CLIENT_RESTORE_CHECK_H
#define FSD_CLIENT_RESTORE_CHECK_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"
#include "proto/rpc.pb-c.h"

enum restore_probe_kind { RESTORE_PROBE_PUT, RESTORE_PROBE_DELETE, RESTORE_PROBE_DELTA, RESTORE_PROBE_KINDS };

struct restore_check {
    uint64_t cluster_id; /* 0: not known yet */
    bool is_frozen;      /* nothing is recorded, because responses may come from a restored store */
    struct restore_probe {
        int64_t rev;       /* of the newest known change of this kind; 0: none */
        uint32_t checksum; /* of the value that was put */
        bool is_compacted; /* rev can no longer be read, so the check only requires that the key is not older now */
    } probes[RESTORE_PROBE_KINDS];
    struct buf keys[RESTORE_PROBE_KINDS]; /* the keys of these changes */
};

/* Returns whether the header is from the same cluster. Remembers the first cluster ID that it sees. */
bool restore_check_same_cluster(struct restore_check *p, const Etcdserverpb__ResponseHeader *h);
/* Records a key from a response. Skips keys with an empty value, because the request may have been keys-only. */
void restore_check_record(struct restore_check *p, const Mvccpb__KeyValue *kv);
void restore_check_record_event(struct restore_check *p, const Mvccpb__Event *e);
/* Appends to a transaction the reads of the recorded keys. The check must stay frozen until the response is compared. */
void restore_check_request(const struct restore_check *p, struct buf *out);
/* Returns whether the first results of the transaction match the recorded changes. */
bool restore_check_matches(const struct restore_check *p, const Etcdserverpb__TxnResponse *r);
/* Marks the oldest change that is still read at its revision as compacted. Returns false if there is none. */
bool restore_check_note_compaction(struct restore_check *p);
/* Forgets the recorded changes, for when their keys can no longer be read. */
void restore_check_forget(struct restore_check *p);
void restore_check_fini(struct restore_check *p);

#endif
