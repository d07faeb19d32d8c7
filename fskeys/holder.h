/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The process that holds a lock or has created a lease, as the text USER@HOST:PID:COMMAND. Pure.
 *
 * A mount sends it as the local user of the request that writes the lock key or the lease's name key, and raftd stores it in the key's
 * author record. Keys and values stay as all releases read them, and a holder needs no further permission. etcd stores no authors.
 * The text is a claim of the mount, not a proof.
 */
#ifndef FSKEYS_HOLDER_H
#define FSKEYS_HOLDER_H

#include "common/buf.h"

/*
 * A mount that records holders makes a write conditional on up to this many locks of the writer. Deleting one lock key therefore fences
 * its holder if the mount has no more locks than that.
 */
#define HOLDER_FENCES_MAX 32u

struct holder {
    struct slice user, host, command;
    int32_t pid; /* 0: unknown */
};

/* Appends the text. Bytes that request metadata cannot carry, or that would end their field, become '_'. */
void holder_encode(const struct holder *h, struct buf *out);
/* Returns false if the text has another form. The slices point into it. */
bool holder_decode(struct slice text, struct holder *ret_holder);

#endif
