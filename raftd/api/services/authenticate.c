/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Auth/Authenticate exchanges a user name and a password for a token. As in etcd, the steps are: wait for a read index, check the
 * password on a worker thread, and replicate a simple token through the log. If users change meanwhile, the check is repeated.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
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
    struct node_request *request; /* at most one of request and job is set */
    struct password_job *job;
    struct limiter_client *client; /* holds a unit of SHARE_LOGINS while the login waits for its read index */
    uint64_t revision;             /* the auth revision at which the password was checked */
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

static void release_share(struct login *l)
{
    if (l->client)
        limiter_remove(l->api->limiter, SHARE_LOGINS, l->client, loop_now_ns(l->api->loop));
    l->client = NULL;
}

static void login_free(struct login *l)
{
    release_share(l);
    explicit_bzero(l, sizeof *l + l->name_len + 1 + l->password_len);
    free(l);
}

static void login_fail(struct login *l, enum status st)
{
    grpc_call_set_data(l->call, NULL);
    if (st == ST_TOO_MANY_REQUESTS)
        api_reject(l->api, l->call, "password checks");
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

static void login_reply(struct login *l, const char *token)
{
    Etcdserverpb__AuthenticateResponse response;

    etcdserverpb__authenticate_response__init(&response);
    response.header = api_header(l->api);
    response.token = (char *)(uintptr_t)token;
    grpc_call_set_data(l->call, NULL);
    api_reply_message(l->call, &response.base);
    login_free(l);
}

/* ---- replicating the token ---- */

static void check(struct login *l);

static void on_token_applied(void *arg, enum status st, struct slice response)
{
    struct login *l = arg;
    char token[TOKEN_BYTES_MAX];

    l->request = NULL;
    if (st == ST_AUTH_OLD_REVISION) {
        check(l);
    } else if (st != ST_OK) {
        login_fail(l, st);
    } else {
        token_format(l->letters, get_le64(response.data), token);
        login_reply(l, token);
        explicit_bzero(token, sizeof token);
    }
}

static void propose_token(struct login *l)
{
    Raftfs__State__Tokens m;
    Raftfs__State__Token token, *list = &token;
    uint8_t random_bytes[2 * TOKEN_LETTERS], digest[TOKEN_DIGEST_BYTES];
    struct buf payload = {0};
    enum status st;

    INVARIANT(getrandom(random_bytes, sizeof random_bytes, 0) == sizeof random_bytes);
    token_generate_letters(random_bytes, l->letters);
    explicit_bzero(random_bytes, sizeof random_bytes);
    digest_sha256(slice_of(l->letters, sizeof l->letters), digest);
    raftfs__state__token__init(&token);
    token.digest.data = digest;
    token.digest.len = sizeof digest;
    token.user = l->text;
    raftfs__state__tokens__init(&m);
    m.auth_revision = l->revision;
    m.tokens = &list;
    m.n_tokens = 1;
    api_pack(&m.base, &payload);
    st = node_propose(l->api->node, grpc_call_principal(l->call), COMMAND_TOKENS, buf_slice(&payload), grpc_call_deadline_ns(l->call),
                      on_token_applied, l, &l->request);
    buf_fini(&payload);
    if (st != ST_OK)
        login_fail(l, st);
}

/* ---- the password ---- */

/* Logs a failed login. An unknown name is not logged, because it may be a password typed into the wrong field. */
void api_log_failed_login(struct api *a, const struct grpc_call *call, struct slice name)
{
    const struct principal *who = grpc_call_principal(call);
    const struct auth_user *known = auth_find_user(node_auth(a->node), name);
    const char *user = known ? known->name : "(unknown)";
    char from[PRINCIPAL_TEXT_BYTES];

    if (!log_limit_allows(&a->credentials->wrong_passwords, principal_hash_address(who), slice_of_text(user), loop_now_ns(a->loop)))
        return;
    principal_format(who, from);
    log_warning("api.login_failed", "invalid authentication was requested; check the user name and password from=%s user=%s suppressed=%u",
                from, user, a->credentials->wrong_passwords.untold);
    a->credentials->wrong_passwords.untold = 0;
}

static void on_checked(void *arg, bool is_correct, struct slice token)
{
    struct login *l = arg;

    l->job = NULL;
    if (!is_correct) {
        api_log_failed_login(l->api, l->call, name_of(l));
        login_fail(l, ST_AUTH_FAILED);
    } else if (auth_login_has_ended(node_auth(l->api->node), name_of(l), l->revision)) {
        check(l);
    } else if (!l->api->credentials->jwt) {
        propose_token(l);
    } else if (!token.len) {
        login_fail(l, ST_TOKEN_VERIFY_ONLY);
    } else {
        char *text = mem_alloc(token.len + 1);
        memcpy(text, token.data, token.len);
        text[token.len] = 0;
        login_reply(l, text);
        explicit_bzero(text, token.len);
        free(text);
    }
}

static void check(struct login *l)
{
    struct api *a = l->api;
    const struct auth *auth = node_auth(a->node);
    const struct auth_user *user = auth_find_user(auth, name_of(l));
    struct password_query query = {.password = password_of(l),
                                   .hash = user ? user->password : "",
                                   .jwt = a->credentials->jwt,
                                   .user = name_of(l),
                                   .revision = auth_revision(auth)};
    enum status st;

    l->revision = query.revision;
    if (!auth_is_on(auth))
        st = ST_AUTH_NOT_ENABLED;
    else if (user && !*user->password)
        st = ST_NO_PASSWORD_USER;
    else
        st = password_start_check(a, grpc_call_principal(l->call), &query, on_checked, l, &l->job);
    if (st != ST_OK)
        login_fail(l, st);
}

/* ---- the request ---- */

static void on_read(void *arg, enum status st, struct slice response)
{
    struct login *l = arg;

    (void)response;
    l->request = NULL;
    release_share(l);
    if (st == ST_OK)
        check(l);
    else
        login_fail(l, st);
}

/*
 * Copies the credentials, truncated because many logins may be waiting. The password keeps what bcrypt uses. A name that is too long
 * stays too long.
 */
static struct login *login_new(struct api *a, struct grpc_call *call, const Etcdserverpb__Credentials *r)
{
    size_t name_len = r->name.len <= PRINCIPAL_NAME_BYTES_MAX ? r->name.len : PRINCIPAL_NAME_BYTES_MAX + 1;
    size_t password_len = MIN(r->password.len, PASSWORD_BYTES_MAX);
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
        l->client = limiter_add(a->limiter, SHARE_LOGINS, grpc_call_principal(call), loop_now_ns(a->loop));
        st = l->client ? node_read(a->node, grpc_call_deadline_ns(call), on_read, l, &l->request) : ST_TOO_MANY_REQUESTS;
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
