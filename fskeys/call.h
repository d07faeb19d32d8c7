/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the owner of a gRPC call that runs in the event loop. */
#ifndef FSKEYS_CALL_H
#define FSKEYS_CALL_H

#include <string.h>

#include "net/grpc/grpc_client.h"
#include "proto/rpc.pb-c.h"

/* Cancels the call, if there is one, and clears the pointer. */
static inline void call_cancel(struct grpc_request **call)
{
    if (*call)
        grpc_cancel(*call);
    *call = NULL;
}

/* Decodes a response, which the caller frees. Returns NULL if st is an error or the message is malformed. */
static inline void *call_decode(enum status st, struct slice message, const ProtobufCMessageDescriptor *type)
{
    return st == ST_OK ? protobuf_c_message_unpack(type, NULL, message.len, message.data) : NULL;
}

/* The cleanup (common/cleanup.h) of a pointer from call_decode. */
static inline void response_cleanup(void *pointer)
{
    void *response;

    memcpy(&response, pointer, sizeof response);
    if (response)
        protobuf_c_message_free_unpacked(response, NULL);
}

#endif
