/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/access/passwords.h"

#include <stdlib.h>
#include <string.h>

#include "auth/password.h"
#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"

#define MESSAGE_BYTES_MAX 65536u /* of a request that waits for a hash; it holds little more than a user name */

struct password_job {
    struct worker_job job;
    struct api *api;
    char password[PASSWORD_BYTES_MAX]; /* bcrypt ignores the rest */
    size_t password_len;
    char hash[PASSWORD_HASH_BYTES]; /* input of a check, or result of hashing */
    unsigned cost;
    /* For checking: */
    const struct jwt *jwt;
    char *user;
    size_t user_len;
    uint64_t revision;
    int64_t now_s;
    struct buf token;
    bool is_correct;
    password_checked_fn checked_fn;
    void *arg;
    /* For hashing: */
    struct api_pending pending; /* the call data */
    struct grpc_call *call;
    struct buf message;
    api_hashed_fn hashed_fn;
};

static void job_free(struct worker_job *job)
{
    struct password_job *p = (struct password_job *)job;

    if (buf_len(&p->token))
        explicit_bzero(p->token.data, p->token.cap);
    buf_fini(&p->token);
    buf_fini(&p->message);
    free(p->user);
    explicit_bzero(p, sizeof *p);
    free(p);
}

static struct password_job *job_new(struct api *a, struct slice password)
{
    struct password_job *p = mem_zero(sizeof *p);

    p->job.free_fn = job_free;
    p->api = a;
    p->cost = a->credentials->bcrypt_cost;
    p->password_len = password.len < sizeof p->password ? password.len : sizeof p->password;
    if (p->password_len)
        memcpy(p->password, password.data, p->password_len);
    return p;
}

/* The threads start on first use, because many members never see a password. */
struct workers *api_workers(struct api *a)
{
    if (!a->credentials->threads.workers)
        loop_workers_start(&a->credentials->threads, a->loop, workers_default_count(), WORKERS_JOBS_MAX);
    return a->credentials->threads.workers;
}

static enum status submit(struct api *a, const struct principal *who, struct password_job *p, struct password_job **ret_job)
{
    enum status st = workers_submit(api_workers(a), who, &p->job);

    if (st == ST_OK)
        *ret_job = p;
    else
        job_free(&p->job);
    return st;
}

void password_job_cancel(struct password_job *p)
{
    workers_cancel(p->api->credentials->threads.workers, &p->job);
}

/* ---- checking ---- */

static void run_check(struct worker_job *job)
{
    struct password_job *p = (struct password_job *)job;

    p->is_correct = password_matches(slice_of(p->password, p->password_len), slice_of_text(p->hash), p->cost);
    /* Signing can also take milliseconds, so it runs on this thread. */
    if (p->is_correct && p->jwt && !jwt_sign(p->jwt, slice_of(p->user, p->user_len), p->revision, p->now_s, &p->token))
        buf_clear(&p->token);
}

static void check_done(struct worker_job *job)
{
    struct password_job *p = (struct password_job *)job;

    p->checked_fn(p->arg, p->is_correct, buf_slice(&p->token));
}

enum status password_start_check(struct api *a, const struct principal *who, const struct password_query *query,
                                 password_checked_fn checked_fn, void *arg, struct password_job **ret_job)
{
    struct password_job *p = job_new(a, query->password);
    size_t len = strlen(query->hash);

    p->job.run_fn = run_check;
    p->job.done_fn = check_done;
    p->checked_fn = checked_fn;
    p->arg = arg;
    if (len < sizeof p->hash)
        memcpy(p->hash, query->hash, len);
    p->jwt = query->jwt;
    p->user = mem_copy(query->user.data, query->user.len);
    p->user_len = query->user.len;
    p->revision = query->revision;
    p->now_s = clock_wall_ns() / NS_PER_S;
    return submit(a, who, p, ret_job);
}

/* ---- hashing ---- */

static void run_hash(struct worker_job *job)
{
    struct password_job *p = (struct password_job *)job;

    password_hash(slice_of(p->password, p->password_len), p->cost, p->hash);
}

static void hash_done(struct worker_job *job)
{
    struct password_job *p = (struct password_job *)job;

    grpc_call_set_data(p->call, NULL);
    p->hashed_fn(p->api, p->call, buf_slice(&p->message), p->hash);
}

static void hash_cancel(struct api *a, struct api_pending *pending)
{
    (void)a;
    password_job_cancel((struct password_job *)((char *)pending - offsetof(struct password_job, pending)));
}

void api_hash_password(struct api *a, struct grpc_call *call, struct slice password, struct slice message, api_hashed_fn then_fn)
{
    enum status st = message.len > MESSAGE_BYTES_MAX ? ST_REQUEST_TOO_LARGE : password_check(password);
    struct password_job *p;

    if (st != ST_OK) {
        api_fail(call, st);
        return;
    }
    p = job_new(a, password);
    p->job.run_fn = run_hash;
    p->job.done_fn = hash_done;
    p->pending.cancel_fn = hash_cancel;
    p->call = call;
    p->hashed_fn = then_fn;
    buf_append_slice(&p->message, message);
    if (submit(a, grpc_call_principal(call), p, &p) == ST_OK)
        grpc_call_set_data(call, &p->pending);
    else
        api_reject(a, call, "password checks");
}

void passwords_init(struct api *a)
{
    a->credentials = mem_zero(sizeof *a->credentials);
    a->credentials->bcrypt_cost = BCRYPT_COST;
}

void api_set_proof(struct api *a, const struct api_proof *proof)
{
    a->credentials->jwt = proof->jwt;
    a->credentials->bcrypt_cost = proof->bcrypt_cost;
    a->credentials->certificates_are_users = proof->certificates_are_users;
}

/* A job with a very high bcrypt cost is not waited for. The memory that it uses is left to the exit of the process. */
void passwords_fini(struct api *a)
{
    if (!loop_workers_stop(&a->credentials->threads))
        return;
    jwt_free(a->credentials->jwt);
    free(a->credentials);
}
