/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/access/jwt_cache.h"

#include <stdlib.h>
#include <string.h>

#include "auth/jwt.h"
#include "auth/token.h"
#include "common/clock.h"
#include "common/mem.h"
#include "net/tls/digest.h"
#include "raftd/api/access/passwords.h"

#define KNOWN 1024u /* tokens that are remembered, of either kind; a power of two. Each has one place */

struct good_token {
    uint8_t digest[TOKEN_DIGEST_BYTES];
    struct jwt_claims *claims; /* NULL: there is none */
};

struct signed_tokens {
    struct api *api;
    struct good_token good[KNOWN];
    uint64_t bad[KNOWN]; /* numbers that calls wait for, whose token is not good */
    uint64_t last_number;
};

struct verify_job {
    struct worker_job job;
    struct signed_tokens *tokens;
    struct grpc_server *server;
    uint64_t number; /* that the call waits for */
    const struct jwt *jwt;
    int64_t now_s;
    bool is_good;
    struct jwt_claims claims;
    uint8_t digest[TOKEN_DIGEST_BYTES];
    size_t len;
    uint8_t token[];
};

static int64_t now_s(void)
{
    return clock_wall_ns() / NS_PER_S;
}

static struct good_token *place_of(struct signed_tokens *t, const uint8_t digest[TOKEN_DIGEST_BYTES])
{
    return &t->good[(digest[0] << 8 | digest[1]) % KNOWN];
}

static void remember(struct signed_tokens *t, const uint8_t digest[TOKEN_DIGEST_BYTES], const struct jwt_claims *claims)
{
    struct good_token *g = place_of(t, digest);

    free(g->claims);
    g->claims = mem_copy(claims, sizeof *claims);
    memcpy(g->digest, digest, sizeof g->digest);
}

/* ---- beside the loop ---- */

static void run_verify(struct worker_job *job)
{
    struct verify_job *v = (struct verify_job *)job;

    v->is_good = jwt_verify(v->jwt, slice_of(v->token, v->len), v->now_s, &v->claims);
}

static void verify_done(struct worker_job *job)
{
    struct verify_job *v = (struct verify_job *)job;

    if (v->is_good)
        remember(v->tokens, v->digest, &v->claims);
    else
        v->tokens->bad[v->number % KNOWN] = v->number;
    grpc_server_go_on(v->server, v->number);
}

static void verify_free(struct worker_job *job)
{
    struct verify_job *v = (struct verify_job *)job;

    explicit_bzero(v->token, v->len);
    free(v);
}

/* Should the call go meanwhile, nobody waits for the number. */
static enum status verify_later(struct signed_tokens *t, struct grpc_call *call, struct slice token,
                                const uint8_t digest[TOKEN_DIGEST_BYTES])
{
    struct verify_job *v = mem_zero(sizeof *v + token.len);
    enum status st;

    v->job = (struct worker_job){.run_fn = run_verify, .done_fn = verify_done, .free_fn = verify_free};
    v->tokens = t;
    v->number = t->last_number + 1;
    v->jwt = t->api->credentials->jwt;
    v->now_s = now_s();
    memcpy(v->digest, digest, sizeof v->digest);
    v->len = token.len;
    memcpy(v->token, token.data, token.len);
    st = workers_submit(api_workers(t->api), grpc_call_principal(call), &v->job);
    if (st != ST_OK) {
        verify_free(&v->job);
        return st;
    }
    v->server = grpc_call_put_off(call, ++t->last_number);
    return ST_BAD_AUTH_TOKEN;
}

/* ---- the question ---- */

enum status signed_tokens_identify(struct signed_tokens *t, struct grpc_call *call, struct slice token, bool is_new)
{
    uint64_t number = grpc_call_was_put_off(call);
    uint8_t digest[TOKEN_DIGEST_BYTES];
    struct jwt_claims found;
    const struct good_token *g;

    if (!token.len || (number && t->bad[number % KNOWN] == number))
        return ST_BAD_AUTH_TOKEN;
    digest_sha256(token, digest);
    g = place_of(t, digest);
    if (!g->claims || memcmp(g->digest, digest, sizeof digest) != 0) {
        if (is_new && !number)
            return verify_later(t, call, token, digest);
        /* Another has taken its place since. */
        if (!jwt_verify(t->api->credentials->jwt, token, now_s(), &found))
            return ST_BAD_AUTH_TOKEN;
        remember(t, digest, &found);
    }
    if (now_s() < g->claims->from_s || now_s() >= g->claims->until_s)
        return ST_BAD_AUTH_TOKEN;
    grpc_call_set_user(call, slice_of(g->claims->user, g->claims->user_len), g->claims->revision);
    return ST_OK;
}

/* ---- life ---- */

struct signed_tokens *signed_tokens_new(struct api *a)
{
    struct signed_tokens *t = mem_zero(sizeof *t);

    t->api = a;
    return t;
}

void signed_tokens_free(struct signed_tokens *t)
{
    for (unsigned i = 0; i < KNOWN; i++)
        free(t->good[i].claims);
    free(t);
}
