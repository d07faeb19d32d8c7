/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses a client's endpoint. No other code moves a channel, which by itself only dials down its list when a member is gone, silent or a
 * learner. The failover leaves a member that responds but cannot serve, because it is cut off from its peers, has a full disk or is being
 * repaired.
 *
 * A member is current if a linearizable read, the check, has just succeeded on it. The connected member is checked when a call has waited
 * for a second or has failed as unserved. If the check is late or fails, other endpoints get it too, over connections of their own. The
 * channel moves when one of them has been current for a second, and its own member still is not. So it stays where it is during an
 * election or without a quorum, and serializable reads go on.
 *
 * A member with a full disk rejects writes long before it falls behind. After such a rejection, the check is a write without an effect.
 *
 * While the check is only late, the channel stays for a call that cannot be resent, and for a transfer. A member that receives a
 * backlog over a slow link is late until the end of it, and the clients at its site would fetch the same data over the same link. So they
 * move only to a member that is as near.
 */
#ifndef FSKEYS_FAILOVER_H
#define FSKEYS_FAILOVER_H

#include "common/clock.h"
#include "net/grpc/grpc_client.h"

#define CURRENT_CHECK_INTERVAL_NS (5 * NS_PER_S) /* for a client that only waits for changes */

struct failover_options {
    struct loop *loop;
    struct grpc_channel *channel; /* must outlive the failover */
    struct slice key;             /* that the check reads; copied. A denial passes the check too, but the member logs it. */
    int64_t timeout_ns;           /* of the owner's calls */
    int64_t transfer_wait_ns;     /* for which the owner can stay with a member that waits for a transfer; 0: until that ends */
    void (*moved_fn)(void *arg);  /* is called before the channel leaves a member that is not current; may be NULL */
    void *arg;
};

struct failover *failover_new(const struct failover_options *options);
/* Accepts NULL. */
void failover_free(struct failover *f);
/* Replaces the key of the options. */
void failover_set_key(struct failover *f, struct slice key);
/* Adds a check every CURRENT_CHECK_INTERVAL_NS, for an owner that keeps streams open and makes no checks of its own. */
void failover_check_regularly(struct failover *f);
/*
 * Takes the endpoints from CLIENT_DEFAULTS_FILE from now on, whenever that is valid. The channel, which needs a TLS context, also returns
 * to the first of them when that has been current for a second. A return ends only streams.
 */
void failover_follow_machine(struct failover *f);
/* Ends all checks, so that only failover_leave moves the channel. */
void failover_stop(struct failover *f);

/* Returns the number of the channel's connection or, if it has none, of the next one. */
uint64_t failover_connection(const struct failover *f);
/*
 * Reports that the owner's work on that connection has failed with st. The channel goes on to the next endpoint, unless it has moved
 * already or the member only waits for a transfer.
 */
void failover_leave(struct failover *f, uint64_t connection, enum status st);
/* Returns whether that connection, or a later one, was ended for a return to the first endpoint. */
bool failover_has_returned(const struct failover *f, uint64_t connection);

/* Appends the request of a check, for PATH_RANGE. An empty key stands for "/". */
void current_check_request(struct buf *out, struct slice key);
/* Appends a request for PATH_TXN that changes nothing, but that a member without space rejects. */
void space_check_request(struct buf *out, struct slice key);

/* raftd and etcd deny a linearizable read only after they have caught up. */
static inline bool current_check_passed(enum status st)
{
    return st == ST_OK || st == ST_PERMISSION_DENIED;
}

/* Returns whether a read was rejected for a fault of the member itself, so that only another member can serve it. */
static inline bool status_blames_member(enum status st)
{
    return status_grpc_code(st) == GRPC_DATA_LOSS || st == ST_DAMAGED_HERE || st == ST_MEMBER_TOO_SMALL;
}

#endif
