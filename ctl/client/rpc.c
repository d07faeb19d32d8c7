/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/rpc.h"

#include <string.h>

#include "proto/strings.h"

/* A request without a scope manages the cluster, so a denial is not about any key. */
static enum status explain_denial(const struct client *c, enum status st, struct error *ret_error)
{
    if (st == ST_PERMISSION_DENIED && !c->scope.len)
        return error_set(ret_error, st, "permission denied: this needs the root role; log in as an administrator (--user, or --cert)");
    return st;
}

enum status rpc_call_as_any_user(struct client *c, const char *path, struct slice request, const ProtobufCMessageDescriptor *type,
                                 struct arena *arena, void *ret_response, struct error *ret_error)
{
    struct buf response = {0};
    enum status st = client_call(c, path, request, &response, ret_error);
    void *message = st == ST_OK ? proto_unpack_masked(type, buf_slice(&response), arena) : NULL;

    buf_fini(&response);
    if (st != ST_OK)
        return st;
    if (!message)
        return error_set(ret_error, ST_BAD_MESSAGE, "cannot decode the response to %s; check that the endpoint is raftd or etcd", path);
    memcpy(ret_response, &message, sizeof message);
    return ST_OK;
}

enum status rpc_call(struct client *c, const char *path, struct slice request, const ProtobufCMessageDescriptor *type, struct arena *arena,
                     void *ret_response, struct error *ret_error)
{
    return explain_denial(c, rpc_call_as_any_user(c, path, request, type, arena, ret_response, ret_error), ret_error);
}

enum status rpc_send(struct client *c, const char *path, struct slice request, struct error *ret_error)
{
    struct buf response = {0};
    enum status st = client_call(c, path, request, &response, ret_error);

    buf_fini(&response);
    return explain_denial(c, st, ret_error);
}
