/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The simulator's store: a single voter, and with plan.has_replica a second member that can lag (server.h). It is truthful and takes no
 * time; the link adds the other faults.
 */
#ifndef TESTS_MOUNTSIM_STORE_H
#define TESTS_MOUNTSIM_STORE_H

#include "mvcc/mvcc.h"
#include "net/grpc/grpc_client.h"

#define STORE_FIRST_PORT 2u

void store_start(const char *dir);
/* Returns the loop of the store, on which the link runs too. */
struct loop *store_loop(void);
/* Returns the channel to the member that the mount uses. */
struct grpc_channel *store_channel(void);
/* Returns the keys of the leader. */
struct mvcc *store_keys(void);
/* Returns the client's end of a new connection to the member with this port. */
int store_connect(unsigned port);
/* Reports that the loop has something to do. Otherwise store_run() only runs it for each tick. */
void store_wake(void);
/* Runs the store until it is idle, and records new revisions in the history. */
void store_run(void);
/* Sends a request of another client to the leader, and runs the store until it has responded. Call it outside the store's loop. */
void store_call_now(const char *path, struct slice request);

/* Draws the member that the mount's next requests reach. Call it when the link is cut. */
void store_draw_member(void);
/* Stops or resumes applying entries on the replica, as a stalled disk does. */
void store_set_lagging(bool is_lagging);
bool store_is_lagging(void);
/* Returns whether the member that the mount uses is the lagging one. */
bool store_serves_old_revisions(void);

void store_back_up(void);
/* Replaces the store by its backup. raftctl's restore makes a new cluster ID; etcd's restore and a copied data directory keep it. */
void store_restore(bool keeps_cluster_id);

#endif
