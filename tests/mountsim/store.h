/* SPDX-License-Identifier: Apache-2.0 */
/* The simulator's store: one member with raftd's own state machine and API. It is truthful and takes no time; the link adds the faults. */
#ifndef TESTS_MOUNTSIM_STORE_H
#define TESTS_MOUNTSIM_STORE_H

#include "mvcc/mvcc.h"
#include "net/grpc/grpc_client.h"

#define STORE_PORT 2

void store_start(const char *dir);
/* Returns the loop of the store, on which the link runs too. */
struct loop *store_loop(void);
/* Returns the channel for requests that need not wait. */
struct grpc_channel *store_channel(void);
struct mvcc *store_keys(void);
/* Returns the client's end of a new connection. */
int store_connect(void);
/* Runs one iteration of the loop, and records new revisions in the history. */
void store_run(void);
/* Sends a request of another client, and runs the store until it has responded. Call it outside the store's loop. */
void store_call_now(const char *path, struct slice request);

#endif
