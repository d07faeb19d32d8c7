/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A fake store for a mount. It responds as raftd does, and other clients change its keys. The input can make it send bytes that it
 * never stored, an error or no response, close the connection, or come back as a different store.
 */
#ifndef TESTS_FUZZ_STORE_H
#define TESTS_FUZZ_STORE_H

#include "common/codec.h"

struct fuzz_store;

/* Creates the store. dir: its private directory. in: the input that drives it. prefix: the keys that other clients change. */
struct fuzz_store *fuzz_store_new(const char *dir, const char *prefix, struct reader *in);
void fuzz_store_free(struct fuzz_store *s);
/* Returns the client's end of a new connection. */
int fuzz_store_connect(struct fuzz_store *s);
/* Reads requests and responds to them. */
void fuzz_store_run(struct fuzz_store *s);
/* Causes an event that the clients have not requested. */
void fuzz_store_change(struct fuzz_store *s);

#endif
