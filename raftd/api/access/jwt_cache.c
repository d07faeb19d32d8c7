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

#define CACHE_SLOTS 1024u /* slots of each direct-mapped table; a power of two */

struct cache_entry {
    uint8_t digest[TOKEN_DIGEST_BYTES];
    struct jwt_claims *claims; /* NULL: the slot is empty */
};

struct jwt_cache {
    struct api *api;
    struct cache_entry valid[CACHE_SLOTS];
    uint64_t invalid[CACHE_SLOTS]; /* job numbers whose token was invalid */
    uint64_t last_number;
};

struct verify_job {
    struct worker_job job;
    struct jwt_cache *tokens;
    struct grpc_server *server;
    uint64_t number; /* the call is put off under this number */
    const struct jwt *jwt;
    int64_t now_s;
    bool is_valid;
    struct jwt_claims claims;
    uint8_t digest[TOKEN_DIGEST_BYTES];
    size_t len;
    uint8_t token[];
};

static int64_t now_s(void)
{
    return clock_wall_ns() / NS_PER_S;
}

static struct cache_entry *slot_of(struct jwt_cache *t, const uint8_t digest[TOKEN_DIGEST_BYTES])
{
    return &t->valid[(digest[0] << 8 | digest[1]) % CACHE_SLOTS];
}

static void cache_insert(struct jwt_cache *t, const uint8_t digest[TOKEN_DIGEST_BYTES], const struct jwt_claims *claims)
{
    struct cache_entry *g = slot_of(t, digest);

    free(g->claims);
    g->claims = mem_copy(claims, sizeof *claims);
    memcpy(g->digest, digest, sizeof g->digest);
}

/* ---- verification on a worker thread ---- */

static void run_verify(struct worker_job *job)
{
    struct verify_job *v = (struct verify_job *)job;

    v->is_valid = jwt_verify(v->jwt, slice_of(v->token, v->len), v->now_s, &v->claims);
}

static void verify_done(struct worker_job *job)
{
    struct verify_job *v = (struct verify_job *)job;

    if (v->is_valid)
        cache_insert(v->tokens, v->digest, &v->claims);
    else
        v->tokens->invalid[v->number % CACHE_SLOTS] = v->number;
    grpc_server_go_on(v->server, v->number);
}

static void verify_free(struct worker_job *job)
{
    struct verify_job *v = (struct verify_job *)job;

    explicit_bzero(v->token, v->len);
    free(v);
}

/* Starts a job and puts the call off. The job needs no cancellation: it refers to the call only by number. */
static enum status verify_later(struct jwt_cache *t, struct grpc_call *call, struct slice token, const uint8_t digest[TOKEN_DIGEST_BYTES])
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

/* ---- lookup ---- */

enum status jwt_cache_identify(struct jwt_cache *t, struct grpc_call *call, struct slice token, bool is_new)
{
    uint64_t number = grpc_call_was_put_off(call);
    uint8_t digest[TOKEN_DIGEST_BYTES];
    struct jwt_claims found;
    const struct cache_entry *g;

    if (!token.len || (number && t->invalid[number % CACHE_SLOTS] == number))
        return ST_BAD_AUTH_TOKEN;
    digest_sha256(token, digest);
    g = slot_of(t, digest);
    if (!g->claims || memcmp(g->digest, digest, sizeof digest) != 0) {
        if (is_new && !number)
            return verify_later(t, call, token, digest);
        /* Another token has evicted this one since it was verified. */
        if (!jwt_verify(t->api->credentials->jwt, token, now_s(), &found))
            return ST_BAD_AUTH_TOKEN;
        cache_insert(t, digest, &found);
    }
    if (now_s() < g->claims->from_s || now_s() >= g->claims->until_s)
        return ST_BAD_AUTH_TOKEN;
    grpc_call_set_user(call, slice_of(g->claims->user, g->claims->user_len), g->claims->revision);
    return ST_OK;
}

/* ---- lifetime ---- */

struct jwt_cache *jwt_cache_new(struct api *a)
{
    struct jwt_cache *t = mem_zero(sizeof *t);

    t->api = a;
    return t;
}

void jwt_cache_free(struct jwt_cache *t)
{
    for (unsigned i = 0; i < CACHE_SLOTS; i++)
        free(t->valid[i].claims);
    free(t);
}
