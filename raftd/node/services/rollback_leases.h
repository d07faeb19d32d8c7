/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives the expiring files of a stored rollback their leases (proto/pending.h). Only the leader does this, before it proposes the
 * transaction. The members apply ordinary puts with a lease, so the state machine has no part in it.
 */
#ifndef RAFTD_NODE_SERVICES_ROLLBACK_LEASES_H
#define RAFTD_NODE_SERVICES_ROLLBACK_LEASES_H

#include "raftd/state/state.h"

#define ROLLBACK_NAMED_FILES_MAX 100u

struct rollback_leases {
    bool has_any;        /* the transaction has an expiring file */
    struct buf left_out; /* the escaped names of the first files that do not return, each with a final NUL */
    unsigned left_out_count;
};

/*
 * Rewrites the transaction so that it restores each expiring file whose lease exists, and may be used by the author of the rollback. If
 * !may_attach, none of them returns. Adds to *result.
 */
void rollback_attach_leases(const struct state *s, struct slice author, bool may_attach, Etcdserverpb__TxnRequest *txn,
                            struct rollback_leases *result);
/* Returns the transaction for the expiring files of a staged rollback, or NULL if it has no valid one. */
Etcdserverpb__TxnRequest *rollback_parse_expiring(const struct state *s, struct slice directory, struct slice value, struct arena *arena);

#endif
