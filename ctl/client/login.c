/* SPDX-License-Identifier: Apache-2.0 */
/* Logs in with a password or a token, and renews the token. */
#include "ctl/client/internal.h"

#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/secret.h"
#include "proto/field_numbers.h"
#include "proto/rpc.pb-c.h"
#include "proto/wire.h"

static enum status authenticate(struct client *c, struct slice name, struct slice password, struct error *ret_error)
{
    CLEANUP(secret_fini) struct buf request = {0}, response = {0};
    Etcdserverpb__AuthenticateResponse *r;
    enum status st;

    buf_reserve(&request, name.len + password.len + 32); /* a reallocation would leave a copy of the password behind */
    wire_bytes(&request, PB_AUTHENTICATE_NAME, name);
    wire_bytes(&request, PB_AUTHENTICATE_PASSWORD, password);
    grpc_channel_set_token(c->channel, slice_of(NULL, 0));
    st = client_call_voter(c, rpc_methods[RPC_AUTHENTICATE].path, buf_slice(&request), &response, ret_error);
    if (st == ST_AUTH_NOT_ENABLED) /* no token is needed */
        return ST_OK;
    RETURN_IF_ERROR(st);
    r = etcdserverpb__authenticate_response__unpack(NULL, buf_len(&response), buf_slice(&response).data);
    if (!r)
        return error_set(ret_error, ST_BAD_MESSAGE, "cannot decode the response to the login; check that the endpoint is raftd or etcd");
    grpc_channel_set_token(c->channel, slice_of_text(r->token));
    etcdserverpb__authenticate_response__free_unpacked(r, NULL);
    return ST_OK;
}

/* Returns NULL if there is no way to ask. Like etcdctl, it takes a line from a pipe with either line ending. */
static const char *ask_password(void)
{
    char *line = getpass("Password: ");
    size_t len = line ? strlen(line) : 0;

    if (len && line[len - 1] == '\r')
        line[len - 1] = 0;
    return line;
}

/*
 * With a separate password, etcdctl takes a colon in --user as part of the name, whereas raftctl 0.2.0 ends the name there. Both are tried.
 * NAME:PASSWORD is cut first, because etcd logs the name of a failed login.
 */
static enum status authenticate_either_name(struct client *c, struct slice before_colon, struct error *ret_error)
{
    struct slice whole = slice_of_text(c->conf->user);
    bool repeats_password = slice_equal(slice_behind(whole, before_colon.len + 1), c->password);
    enum status st;

    c->user = repeats_password ? before_colon : whole;
    st = authenticate(c, c->user, c->password, ret_error);
    if (st != ST_AUTH_FAILED)
        return st;
    c->user = repeats_password ? whole : before_colon;
    return authenticate(c, c->user, c->password, ret_error);
}

enum status client_log_in(struct client *c, struct error *ret_error)
{
    static const struct rlimit none;
    const char *user = c->conf->user, *password = c->conf->password, *colon = strchr(user, ':');
    struct slice name = colon ? slice_of(user, (size_t)(colon - user)) : slice_of_text(user);

    if (*c->conf->token) {
        grpc_channel_set_token(c->channel, slice_of_text(c->conf->token));
        return ST_OK;
    }
    if (!name.len)
        return *password ? error_set(ret_error, ST_NOT_UNDERSTOOD, "--password needs --user") : ST_OK;
    if (setrlimit(RLIMIT_CORE, &none) < 0) /* keeps the password out of core dumps */
        return error_set(ret_error, ST_IO, "cannot disable core dumps, which would contain the password");
    if (!*password)
        password = colon ? colon + 1 : ask_password();
    if (!password)
        return error_set(ret_error, ST_BAD_ARGUMENT, "no password: set ETCDCTL_PASSWORD, or run this in a terminal");
    c->user = name;
    c->password = slice_of_text(password);
    if (colon && *c->conf->password)
        return authenticate_either_name(c, name, ret_error);
    return authenticate(c, c->user, c->password, ret_error);
}

bool client_renew_token(struct client *c, enum status st, unsigned *renewals)
{
    struct error ignored = {0}; /* the caller reports the rejection */

    if (!status_has_rule(st, RETRY_WITH_NEW_TOKEN) || !c->user.len)
        return false;
    ++*renewals;
    return *renewals <= GRPC_TOKEN_RESENDS_MAX && authenticate(c, c->user, c->password, &ignored) == ST_OK;
}
