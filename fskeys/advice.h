/* SPDX-License-Identifier: Apache-2.0 */
/* Explains a failed request to the user of raftfs or raftctl: the cause, and what to do about it. Pure. */
#ifndef FSKEYS_ADVICE_H
#define FSKEYS_ADVICE_H

#include "common/buf.h"
#include "common/status.h"
#include "net/socket/dialer.h"

/* Two phrases, each on one line and without a final period. Initialize the struct with zeros. */
struct advice {
    struct buf cause, remedy;
};

void advice_fini(struct advice *a);

/* Each of the following functions replaces the contents of `a`. */
void advice_set(struct advice *a, const char *cause, const char *remedy);

/* Explains a status that the store has returned. Returns false, and gives general advice, if nothing specific is known about it. */
bool advice_for_status(struct advice *a, enum status st);

enum advice_permission { ADVICE_READ, ADVICE_READ_WRITE };
/* Explains that `user`, which is empty if unknown, was denied `key`. A key that ends with '/' stands for all keys with that prefix. */
void advice_for_denial(struct advice *a, struct slice user, enum advice_permission permission, struct slice key);

/* A program's TLS options, spelled as its user would type them. A field is NULL if the user has given that option. */
struct missing_tls_options {
    const char *ca, *cert;
};
/* Explains why there is no connection, from the results of grpc_channel_main_failure and grpc_channel_list_failures. */
void advice_for_connection(struct advice *a, enum dial_failure kind, const char *failures, const struct missing_tls_options *missing);

#endif
