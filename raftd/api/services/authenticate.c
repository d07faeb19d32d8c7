/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Auth/Authenticate: a name and a password for a token. As in etcd: what is known here is made sure to be the newest; the password is checked, beside
 * the loop; all members hear of the token, through the log. If users changed meanwhile it begins anew.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "auth/auth.h"
#include "auth/password.h"
#include "auth/token.h"
#include "common/codec.h"
#include "common/log.h"
#include "common/mem.h"
#include "net/tls/digest.h"
#include "proto/auth.pb-c.h"
#include "proto/state.pb-c.h"
#include "raftd/api/access/passwords.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/services/services.h"

struct login {
    struct api_pending pending;
    struct api *api;
    struct grpc_call *call;
    struct node_request *request; /* one of these at a time */
    struct password_job *job;
    uint64_t revision; /* of the users, as the password was checked */
    char letters[TOKEN_LETTERS];
    size_t name_len, password_len;
    char text[]; /* the name, a NUL, the password */
};

static struct slice name_of(const struct login *l)
{
    return slice_of(l->text, l->name_len);
}

static struct slice password_of(const struct login *l)
{
    return slice_of(l->text + l->name_len + 1, l->password_len);
}

static void login_free(struct login *l)
{
    explicit_bzero(l, sizeof *l + l->name_len + 1 + l->password_len);
    free(l);
}

static void login_fail(struct login *l, enum status st)
{
    grpc_call_set_data(l->call, NULL);
    if (st == ST_TOO_MANY_REQUESTS)
        api_refuse(l->api, l->call);
    else
        api_fail(l->call, st);
    login_free(l);
}

static void login_cancel(struct api *a, struct api_pending *p)
{
    struct login *l = (struct login *)p;

    if (l->request)
        node_cancel(a->node, l->request);
    if (l->job)
        password_job_cancel(l->job);
    login_free(l);
}

static void login_answer(struct login *l, const char *token)
{
    Etcdserverpb__AuthenticateResponse answer;
    Etcdserverpb__ResponseHeader header;

    etcdserverpb__authenticate_response__init(&answer);
    api_fill_header(l->api, &header, mvcc_revision(node_store(l->api->node)));
    answer.header = &header;
    answer.token = (char *)(uintptr_t)token;
    grpc_call_set_data(l->call, NULL);
    api_reply_message(l->call, &answer.base);
    login_free(l);
}

/* ---- the log hears of the token ---- */

static void check(struct login *l);

static void on_told(void *arg, enum status st, struct slice answer)
{
    struct login *l = arg;
    char token[TOKEN_BYTES_MAX];

    l->request = NULL;
    if (st == ST_AUTH_OLD_REVISION) {
        check(l);
    } else if (st != ST_OK) {
        login_fail(l, st);
    } else {
        token_format(l->letters, get_le64(answer.data), token);
        login_answer(l, token);
        explicit_bzero(token, sizeof token);
    }
}

static void tell(struct login *l)
{
    Raftfs__State__Tokens m;
    Raftfs__State__Token token, *list = &token;
    uint8_t chance[2 * TOKEN_LETTERS], digest[TOKEN_DIGEST_BYTES];
    struct buf payload = {0};
    enum status st;

    INVARIANT(getrandom(chance, sizeof chance, 0) == sizeof chance);
    token_generate_letters(chance, l->letters);
    explicit_bzero(chance, sizeof chance);
    digest_sha256(slice_of(l->letters, sizeof l->letters), digest);
    raftfs__state__token__init(&token);
    token.digest.data = digest;
    token.digest.len = sizeof digest;
    token.user = l->text;
    raftfs__state__tokens__init(&m);
    m.auth_revision = l->revision;
    m.tokens = &list;
    m.n_tokens = 1;
    buf_commit(&payload, raftfs__state__tokens__pack(&m, buf_reserve(&payload, raftfs__state__tokens__get_packed_size(&m))));
    st = node_propose(l->api->node, grpc_call_principal(l->call), COMMAND_TOKENS, buf_slice(&payload), grpc_call_deadline_ns(l->call),
                      on_told, l, &l->request);
    buf_fini(&payload);
    if (st != ST_OK)
        login_fail(l, st);
}

/* ---- the password ---- */

/* A name that is none may be a password that was typed too early. */
static void tell_refused(struct login *l)
{
    struct api *a = l->api;
    const struct principal *who = grpc_call_principal(l->call);
    const char *user = auth_find_user(node_auth(a->node), name_of(l)) ? l->text : "(unknown)";
    char from[PRINCIPAL_TEXT_BYTES];

    if (!log_limit_allows(&a->credentials->wrong_passwords, principal_hash_address(who), slice_of_text(user), loop_now_ns(a->loop)))
        return;
    principal_format(who, from);
    log_warning("api", "invalid authentication was requested from=%s user=%s untold=%u", from, user, a->credentials->wrong_passwords.untold);
    a->credentials->wrong_passwords.untold = 0;
}

static void on_checked(void *arg, bool is_right, struct slice token)
{
    struct login *l = arg;

    l->job = NULL;
    if (!is_right) {
        tell_refused(l);
        login_fail(l, ST_AUTH_FAILED);
    } else if (l->revision != auth_revision(node_auth(l->api->node))) {
        check(l);
    } else if (!l->api->credentials->jwt) {
        tell(l);
    } else if (!token.len) {
        login_fail(l, ST_TOKEN_VERIFY_ONLY);
    } else {
        char *text = mem_alloc(token.len + 1);
        memcpy(text, token.data, token.len);
        text[token.len] = 0;
        login_answer(l, text);
        explicit_bzero(text, token.len);
        free(text);
    }
}

static void check(struct login *l)
{
    struct api *a = l->api;
    const struct auth *auth = node_auth(a->node);
    const struct auth_user *user = auth_find_user(auth, name_of(l));
    struct password_question question = {
        .password = password_of(l), .hash = user ? user->password : "", .jwt = a->credentials->jwt, .user = name_of(l), .revision = auth_revision(auth)};
    enum status st;

    l->revision = question.revision;
    if (!auth_is_on(auth))
        st = ST_AUTH_NOT_ENABLED;
    else if (user && !*user->password)
        st = ST_NO_PASSWORD_USER;
    else
        st = password_ask(a, grpc_call_principal(l->call), &question, on_checked, l, &l->job);
    if (st != ST_OK)
        login_fail(l, st);
}

/* ---- the request ---- */

static void on_read(void *arg, enum status st, struct slice answer)
{
    struct login *l = arg;

    (void)answer;
    l->request = NULL;
    if (st == ST_OK)
        check(l);
    else
        login_fail(l, st);
}

/* Many may wait: of a password that is longer than any, what bcrypt looks at is kept. A name that is too long stays so. */
static struct login *login_new(struct api *a, struct grpc_call *call, const Etcdserverpb__Credentials *r)
{
    size_t name_len = r->name.len <= PRINCIPAL_NAME_BYTES_MAX ? r->name.len : PRINCIPAL_NAME_BYTES_MAX + 1;
    size_t password_len = r->password.len < PASSWORD_BYTES_MAX ? r->password.len : PASSWORD_BYTES_MAX;
    struct login *l = mem_zero(sizeof *l + name_len + 1 + password_len);

    l->pending.cancel_fn = login_cancel;
    l->api = a;
    l->call = call;
    l->name_len = name_len;
    l->password_len = password_len;
    if (name_len)
        memcpy(l->text, r->name.data, name_len);
    if (password_len)
        memcpy(l->text + name_len + 1, r->password.data, password_len);
    return l;
}

void api_authenticate(struct api *a, struct grpc_call *call, struct slice message)
{
    Etcdserverpb__Credentials *r = etcdserverpb__credentials__unpack(&a->arena.allocator, message.len, message.data);
    struct login *l = NULL;
    enum status st = ST_BAD_MESSAGE;

    if (r) {
        l = login_new(a, call, r);
        st = node_read(a->node, grpc_call_deadline_ns(call), on_read, l, &l->request);
    }
    if (r && r->password.len)
        explicit_bzero(r->password.data, r->password.len);
    arena_reset(&a->arena);
    grpc_call_wipe(call, message);
    if (st == ST_OK) {
        grpc_call_set_data(call, l);
    } else if (l) {
        login_fail(l, st);
    } else {
        api_fail(call, st);
    }
}
