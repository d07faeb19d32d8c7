/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks and hashes passwords on worker threads (common/workers.h), which serve client addresses in rotation. A job works on its own
 * copy of the data, and wipes it at the end.
 */
#ifndef RAFTD_API_ACCESS_PASSWORDS_H
#define RAFTD_API_ACCESS_PASSWORDS_H

#include "auth/jwt.h"
#include "common/log_limit.h"
#include "common/workers.h"
#include "raftd/api/core/context.h"

/* How clients authenticate (api_set_proof), and the threads that verify their credentials. */
struct api_credentials {
    struct jwt *jwt; /* NULL: simple tokens */
    unsigned bcrypt_cost;
    bool certificates_are_users;
    struct loop_workers threads;
    struct log_limit wrong_passwords; /* limits the log lines about failed logins */
};
struct password_job;

/* Returns the thread pool, which also verifies JWT signatures. */
struct workers *api_workers(struct api *a);
void passwords_init(struct api *a);
void passwords_fini(struct api *a);

/* The job copies the strings. */
struct password_query {
    struct slice password;
    const char *hash;      /* the user's; "" for an unknown user, which takes equally long to check */
    const struct jwt *jwt; /* if not NULL, a correct password yields a JWT with the next two fields */
    struct slice user;
    uint64_t revision;
};

/* Receives the result. The token is empty if none was issued, and is valid only during the call. */
typedef void (*password_checked_fn)(void *arg, bool is_correct, struct slice token);

/* Starts a check, which calls checked_fn unless it is canceled. Returns ST_OK or ST_TOO_MANY_REQUESTS. */
enum status password_start_check(struct api *a, const struct principal *who, const struct password_query *query,
                                 password_checked_fn checked_fn, void *arg, struct password_job **ret_job) MUST_CHECK;
void password_job_cancel(struct password_job *p);

typedef void (*api_hashed_fn)(struct api *a, struct grpc_call *call, struct slice message, const char *hash);
/*
 * Hashes a new password, then calls then_fn with a copy of message, which therefore must not contain the password. Fails the call
 * if the password is invalid or too many jobs are queued.
 */
void api_hash_password(struct api *a, struct grpc_call *call, struct slice password, struct slice message, api_hashed_fn then_fn);

#endif
