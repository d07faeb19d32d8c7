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

#define TELL_NS (100 * NS_PER_MS) /* of used tokens, the log is told together */
#define TELL_MAX 1000u            /* in one entry */

struct identity {
    struct api *api;
    struct signed_tokens *signed_tokens;
    /* Calls that wait until this member has applied what is committed: each for a read that begins after it came. */
    struct grpc_server *server; /* theirs; NULL: there never was one */
    struct node_request *read;
    uint64_t reads_begun, reads_ended, reads_wanted;
    enum status read_status; /* of the last */
    struct loop_timer tell;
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
    st = node_read(a->node, loop_now_ns(a->loop) + node_request_timeout_ns(a->node), on_read, i, &i->read);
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

/* Once: it comes again when a read has ended that begins now, or after the one under way. */
static enum status await(struct identity *i, struct grpc_call *call)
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

/* Other members hear of tokens that are used here, or they would let them end. */
static void on_told(void *arg, enum status st, struct slice answer)
{
    (void)arg;
    (void)st; /* should it be lost, the next time comes before they end */
    (void)answer;
}

static void tell_used(void *arg)
{
    struct identity *i = arg;
    struct api *a = i->api;
    Raftfs__State__Tokens m;
    Raftfs__State__Token *list[TELL_MAX];
    struct slice user;
    const uint8_t *digest;
    struct buf payload = {0};
    struct node_request *request;

    raftfs__state__tokens__init(&m);
    m.auth_revision = auth_revision(node_auth(a->node));
    m.tokens = list;
    while (m.n_tokens < TELL_MAX && tokens_pop_refresh(node_tokens(a->node), node_lease_clock(a->node), &digest, &user)) {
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
    buf_commit(&payload, raftfs__state__tokens__pack(&m, buf_reserve(&payload, raftfs__state__tokens__get_packed_size(&m))));
    arena_reset(&a->arena);
    (void)!node_propose(a->node, NULL, COMMAND_TOKENS, buf_slice(&payload), loop_now_ns(a->loop) + node_request_timeout_ns(a->node),
                        on_told, NULL, &request);
    buf_fini(&payload);
    if (tokens_need_refresh(node_tokens(a->node)))
        loop_timer_set(a->loop, &i->tell, loop_now_ns(a->loop) + 1);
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
    if (tokens_use(tokens, digest, node_lease_clock(a->node), &user)) {
        grpc_call_set_user(call, user, auth_revision(node_auth(a->node)));
        if (tokens_need_refresh(tokens) && !i->tell.heap_slot)
            loop_timer_set(a->loop, &i->tell, loop_now_ns(a->loop) + TELL_NS);
        return ST_OK;
    }
    return is_new && index > mvcc_applied_index(node_store(a->node)) ? await(i, call) : ST_BAD_AUTH_TOKEN;
}

/* ---- the door's question ---- */

/* False: there is none. */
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

/* A gateway shows its own certificate, whoever asks there. */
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
        if (who->user.len) /* of an earlier message */
            grpc_call_set_user(call, slice_of(NULL, 0), 0);
        return ST_OK;
    }
    if (get_token(call, &token))
        return a->credentials->jwt ? signed_tokens_identify(a->identity->signed_tokens, call, token, is_new)
                      : identify_simple(a->identity, call, token, is_new);
    grpc_call_set_user(call, certified_user(a, call), auth_revision(auth));
    return ST_OK;
}

uint64_t api_password_of(const struct api *a, const struct grpc_call *call)
{
    const struct principal *who = grpc_call_principal(call);
    const struct auth *auth = node_auth(a->node);
    struct slice token;

    /* A signed token may be of a password that this member has not heard of. */
    return get_token(call, &token) && who->auth_revision <= auth_revision(auth) ? auth_password_fingerprint(auth, who->user) : 0;
}

/* ---- life ---- */

struct identity *identity_new(struct api *a)
{
    struct identity *i = mem_zero(sizeof *i);

    i->api = a;
    i->signed_tokens = signed_tokens_new(a);
    loop_timer_init(&i->tell, tell_used, i);
    return i;
}

void identity_free(struct identity *i)
{
    signed_tokens_free(i->signed_tokens);
    if (i->read)
        node_cancel(i->api->node, i->read);
    loop_timer_cancel(i->api->loop, &i->tell);
    free(i);
}
