/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a request and decodes its response. The calls block. */
#ifndef CTL_CLIENT_RPC_H
#define CTL_CLIENT_RPC_H

#include "ctl/client/client.h"
#include "proto/fields.h"

/* ret_response is the address of a pointer to a message of `type`, which is allocated from the arena. */
enum status rpc_call(struct client *c, const char *path, struct slice request, const ProtobufCMessageDescriptor *type, struct arena *arena,
                     void *ret_response, struct error *ret_error) MUST_CHECK;
/* Works as rpc_call, for a request that needs no role: a denial does not ask for the root role. */
enum status rpc_call_as_any_user(struct client *c, const char *path, struct slice request, const ProtobufCMessageDescriptor *type,
                                 struct arena *arena, void *ret_response, struct error *ret_error) MUST_CHECK;
/* Sends a request whose response carries no information. */
enum status rpc_send(struct client *c, const char *path, struct slice request, struct error *ret_error) MUST_CHECK;

#endif
