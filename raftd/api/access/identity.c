/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/access/identity.h"

#include <stdlib.h>
#include <string.h>

#include "auth/auth.h"
#include "auth/token.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "net/tls/digest.h"
#include "proto/state.pb-c.h"
#include "raftd/api/access/jwt_cache.h"
#include "raftd/api/access/passwords.h"
#include "raftd/api/core/reply.h"

#define REPORT_DELAY_NS (100 * NS_PER_MS) /* token uses are collected for this long, then proposed together */
#define REPORT_TOKENS_MAX 1000u           /* tokens per log entry */

struct identity {
    struct api *api;
    struct jwt_cache *jwt_cache;
    /* Calls with an unknown token wait for a read index that is requested after they arrived. */
    struct grpc_server *server; /* NULL until a call has waited */
    struct node_request *read;
    uint64_t reads_begun, reads_ended, reads_wanted;
    enum status read_status; /* of the last read */
    struct loop_timer report_timer;
};

/* ---- tokens that this member may not know yet ---- */

static void end_read(struct identity *i, enum status st)
{
    i->read = NULL;
    i->read_status = st;
    i->reads_ended = i->reads_begun;
    if (i->server)
        grpc_server_go_on(i->server, i->reads_ended);
}

static void on_read(void *arg, enum status st, struct slice answer);

static void begin_read(struct identity *i)
{
    struct api *a = i->api;
    enum status st;

    i->reads_begun++;
    st = node_read(a->node, INT64_MAX, on_read, i, &i->read);
    if (st != ST_OK)
        end_read(i, st);
}

static void on_read(void *arg, enum status st, struct slice answer)
{
    struct identity *i = arg;

    (void)answer;
    end_read(i, st);
    if (!i->read && i->reads_wanted > i->reads_begun)
        begin_read(i);
}

/* Puts the call off until a new read index is reached. The message is then delivered again, and is not put off a second time. */
static enum status await_read_index(struct identity *i, struct grpc_call *call)
{
    uint64_t number = i->reads_begun + 1;

    if (!grpc_call_was_put_off(call)) {
        if (i->read)
            i->reads_wanted = number;
        else
            begin_read(i);
        if (number > i->reads_ended) {
            i->server = grpc_call_put_off(call, number);
            return ST_BAD_AUTH_TOKEN;
        }
    }
    return i->read_status == ST_OK ? ST_BAD_AUTH_TOKEN : i->read_status;
}

/* ---- simple tokens ---- */

/* Token uses are replicated, because the other members would otherwise let the tokens expire. */
static void on_reported(void *arg, enum status st, struct slice answer)
{
    (void)arg;
    (void)st; /* if the proposal is lost, the next one comes before the tokens expire */
    (void)answer;
}

static void report_used_tokens(void *arg)
{
    struct identity *i = arg;
    struct api *a = i->api;
    Raftfs__State__Tokens m;
    Raftfs__State__Token *list[REPORT_TOKENS_MAX];
    struct slice user;
    const uint8_t *digest;
    struct buf payload = {0};
    struct node_request *request;

    raftfs__state__tokens__init(&m);
    m.auth_revision = auth_revision(node_auth(a->node));
    m.tokens = list;
    while (m.n_tokens < REPORT_TOKENS_MAX && tokens_pop_refresh(node_tokens(a->node), node_clock(a->node), &digest, &user)) {
        Raftfs__State__Token *t = arena_alloc(&a->arena, sizeof *t);
        raftfs__state__token__init(t);
        t->digest.data = arena_alloc(&a->arena, TOKEN_DIGEST_BYTES);
        t->digest.len = TOKEN_DIGEST_BYTES;
        memcpy(t->digest.data, digest, TOKEN_DIGEST_BYTES);
        t->user = arena_alloc(&a->arena, user.len + 1);
        memcpy(t->user, user.data, user.len);
        t->user[user.len] = 0;
        list[m.n_tokens++] = t;
    }
    api_pack(&m.base, &payload);
    arena_reset(&a->arena);
    (void)!node_propose(a->node, NULL, COMMAND_TOKENS, buf_slice(&payload), loop_now_ns(a->loop) + node_request_timeout_ns(a->node),
                        on_reported, NULL, &request);
    buf_fini(&payload);
    if (tokens_need_refresh(node_tokens(a->node)))
        loop_timer_set(a->loop, &i->report_timer, loop_now_ns(a->loop) + 1);
}

static enum status identify_simple(struct identity *i, struct grpc_call *call, struct slice token, bool is_new)
{
    struct api *a = i->api;
    struct tokens *tokens = node_tokens(a->node);
    uint8_t digest[TOKEN_DIGEST_BYTES];
    struct slice letters, user;
    uint64_t index;

    if (!token_parse(token, &letters, &index))
        return ST_BAD_AUTH_TOKEN;
    digest_sha256(letters, digest);
    if (tokens_use(tokens, digest, node_clock(a->node), &user)) {
        grpc_call_set_user(call, user, auth_revision(node_auth(a->node)));
        if (tokens_need_refresh(tokens) && !i->report_timer.heap_slot)
            loop_timer_set(a->loop, &i->report_timer, loop_now_ns(a->loop) + REPORT_DELAY_NS);
        return ST_OK;
    }
    return is_new && index > mvcc_applied_index(node_store(a->node)) ? await_read_index(i, call) : ST_BAD_AUTH_TOKEN;
}

/* ---- identifying the caller ---- */

/* Returns false if the call has no token. */
static bool get_token(const struct grpc_call *call, struct slice *ret_token)
{
    static const char bearer[] = "Bearer ";
    struct slice token = grpc_call_metadata(call, "token");

    if (!token.data)
        token = grpc_call_metadata(call, "authorization");
    if (!token.data)
        return false;
    if (slice_has_prefix(token, slice_of_text(bearer)))
        token = slice_of(token.data + sizeof bearer - 1, token.len - (sizeof bearer - 1));
    *ret_token = token;
    return true;
}

/* Returns the user in the client certificate. A gateway's certificate says nothing about the client behind it. */
static struct slice certified_user(const struct api *a, const struct grpc_call *call)
{
    bool counts = a->credentials->certificates_are_users && !grpc_call_metadata(call, "grpcgateway-accept").data;

    return counts ? grpc_call_principal(call)->certificate : slice_of(NULL, 0);
}

enum status api_identify(struct api *a, struct grpc_call *call, bool is_new)
{
    const struct principal *who = grpc_call_principal(call);
    const struct auth *auth = node_auth(a->node);
    struct slice token;

    if (!auth_is_on(auth)) {
        if (who->user.len) /* set by an earlier message of the stream */
            grpc_call_set_user(call, slice_of(NULL, 0), 0);
        return ST_OK;
    }
    if (get_token(call, &token))
        return a->credentials->jwt ? jwt_cache_identify(a->identity->jwt_cache, call, token, is_new)
                                   : identify_simple(a->identity, call, token, is_new);
    grpc_call_set_user(call, certified_user(a, call), auth_revision(auth));
    return ST_OK;
}

uint64_t api_password_version(const struct api *a, const struct grpc_call *call)
{
    const struct principal *who = grpc_call_principal(call);
    const struct auth *auth = node_auth(a->node);
    struct slice token;

    /* A JWT may have been issued for a password that this member has not applied yet. */
    return get_token(call, &token) && who->auth_revision <= auth_revision(auth) ? auth_password_fingerprint(auth, who->user) : 0;
}

/* ---- lifetime ---- */

struct identity *identity_new(struct api *a)
{
    struct identity *i = mem_zero(sizeof *i);

    i->api = a;
    i->jwt_cache = jwt_cache_new(a);
    loop_timer_init(&i->report_timer, report_used_tokens, i);
    return i;
}

void identity_free(struct identity *i)
{
    jwt_cache_free(i->jwt_cache);
    if (i->read)
        node_cancel(i->api->node, i->read);
    loop_timer_cancel(i->api->loop, &i->report_timer);
    free(i);
}
