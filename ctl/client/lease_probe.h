/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out whether the user can attach keys to leases. No request of etcd's API answers that, so the store gets the puts in a transaction
 * that always fails. That takes one request if all leases are usable, none without leases, and at most three for each lease.
 */
#ifndef CTL_CLIENT_LEASE_PROBE_H
#define CTL_CLIENT_LEASE_PROBE_H

#include "ctl/client/client.h"

struct lease_use {
    int64_t lease;       /* must be first, for order_int64s */
    struct slice key;    /* each key may occur only once */
    void *arg;           /* for the caller */
    enum status refusal; /* the result; ST_OK: the lease is usable */
};

/* Sets the result of each entry, and reorders the list. Changes nothing in the store. Blocks. */
enum status lease_probe(struct client *c, struct lease_use *list, size_t count, struct error *ret_error) MUST_CHECK;
/* Returns whether a transaction can fail with this status because of the lease of a put. */
bool lease_is_refusal(enum status st);
/* Returns the reason for such a status, as a clause about a file. */
const char *lease_explain_refusal(enum status st);

#endif
