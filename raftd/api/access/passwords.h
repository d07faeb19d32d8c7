/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Passwords are checked and hashed beside the loop (common/workers.h), each address in its turn. What a job touches is its own, and is wiped at its end.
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

/* Also for others that take a processor as long. */
struct workers *api_workers(struct api *a);
void passwords_init(struct api *a);
void passwords_fini(struct api *a);

/* All is copied. */
struct password_question {
    struct slice password;
    const char *hash;      /* of the user; "": there is no such user, and that takes as long */
    const struct jwt *jwt; /* NULL; or: who has the right one gets a token, with the next two */
    struct slice user;
    uint64_t revision;
};

/* token: empty if there is none to give. Valid during the call. */
typedef void (*password_checked_fn)(void *arg, bool is_right, struct slice token);

/* ST_TOO_MANY_REQUESTS. checked_fn is called later, unless it is cancelled. */
enum status password_ask(struct api *a, const struct principal *who, const struct password_question *question,
                         password_checked_fn checked_fn, void *arg, struct password_job **ret_job) MUST_CHECK;
void password_job_cancel(struct password_job *p);

typedef void (*api_hashed_fn)(struct api *a, struct grpc_call *call, struct slice message, const char *hash);
/*
 * Hashes a new password, then calls then_fn with a copy of message, which therefore must not contain the password. Fails the call
 * if the password is invalid or too many jobs are queued.
 */
void api_hash_password(struct api *a, struct grpc_call *call, struct slice password, struct slice message, api_hashed_fn then_fn);

#endif
