/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A watch that only signals that a tree may have changed. It starts at the current revision and ends with its first event, so it needs no
 * history and receives little of a large publication. No change is missed if the tree is read linearizably after trigger_arm.
 */
#ifndef CTL_SYNC_STORE_TRIGGER_H
#define CTL_SYNC_STORE_TRIGGER_H

#include "ctl/rollout/plan/plan.h"
#include "ctl/sign/signed_tree.h"

/* Initialize with zeros. */
struct trigger {
    struct grpc_request *stream; /* NULL: the trigger has fired or failed, or was never armed */
    struct slice prefix;         /* of the tree; borrowed */
    struct signed_scope scope;   /* set by the caller while there is no stream: the parents to watch too */
    unsigned created_count;
    bool is_extended;
    bool is_urgent;     /* it was fired by a put of a key of trigger_extend, so the tree is not changing */
    int64_t event_rev;  /* of the event that fired it last */
    int64_t candidate;  /* set by the caller: the ID of the plan that the host is admitted to; 0: none; -1: unknown */
    struct ticket call; /* the last write of the ticket that left the admission as it was. Such a write does not fire the trigger */
    enum status status; /* ST_OK, or why the watch failed */
};

/* Starts the watch on the tree, and on `key` unless that is empty. Blocks until the member has created it, unless it is running. */
enum status trigger_arm(struct trigger *t, struct client *c, struct slice prefix, struct slice key, struct error *ret_error) MUST_CHECK;
/* Adds keys, which may be empty, to a running watch, once. Blocks like trigger_arm; a failure ends the watch, and sets its status. */
void trigger_extend(struct trigger *t, struct client *c, const struct slice *keys, size_t key_count);
void trigger_cancel(struct trigger *t);

#endif
