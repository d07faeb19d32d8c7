/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out why requests time out: whether the connected member has a leader and, if it has none, which members are missing. It uses
 * only etcd calls that need no quorum.
 *
 * Step 1 sends Status and a serializable MemberList over the caller's channel. Both need a token if authentication is enabled, and a login
 * needs a quorum. So a third request carries etcd's require-leader metadata, which a member checks before the token.
 *
 * Step 2 runs only if there is no leader. It sends Status to each other voter's first usable client URL or, without a member list, to the
 * caller's other endpoints. The user has not configured those URLs, so these connections carry no token and no client certificate. They do
 * not verify the server either, because the result is only a hint. A firewall may hide a running member, so the result says only what this
 * client could reach.
 *
 * Each step ends after QUORUM_CHECK_STEP_NS, and step 2 opens at most QUORUM_CHECK_PROBES_MAX connections.
 */
#ifndef FSKEYS_QUORUM_CHECK_H
#define FSKEYS_QUORUM_CHECK_H

#include "common/clock.h"
#include "fskeys/advice.h"
#include "net/grpc/grpc_client.h"

#define QUORUM_CHECK_STEP_NS (2 * NS_PER_S)
#define QUORUM_CHECK_PROBES_MAX 16u

enum quorum_state {
    QUORUM_UNKNOWN,    /* the member did not say; the advice is empty */
    QUORUM_HAS_LEADER, /* the timeout has another cause, or the member has not yet noticed the loss */
    QUORUM_LOST,       /* the connected member has no leader */
};

struct quorum_check;
/* Receives the result. The check and `advice` are freed when the function returns. */
typedef void (*quorum_check_fn)(void *arg, enum quorum_state state, struct advice *advice);

/* Starts a check. done_fn is called once, from the loop. The channel must outlive the check. */
struct quorum_check *quorum_check_start(struct loop *loop, struct grpc_channel *channel, quorum_check_fn done_fn, void *arg);
/* Frees a check that has not finished, without calling done_fn. Accepts NULL. */
void quorum_check_cancel(struct quorum_check *q);
/* Runs the loop until a check has finished. Leaves *ret_advice untouched if the result is QUORUM_UNKNOWN. */
enum quorum_state quorum_check_run(struct loop *loop, struct grpc_channel *channel, struct advice *ret_advice);

#endif
