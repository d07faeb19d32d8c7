/* SPDX-License-Identifier: Apache-2.0 */
/* raftfs.Page (proto/page.proto) */
#include "auth/auth.h"
#include "common/array.h"
#include "net/grpc/grpc_stats.h"
#include "proto/fields.h"
#include "proto/page.pb-c.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/services/services.h"

#define KV_SERVICE "/etcdserverpb.KV/"

static bool is_well_formed(struct api *a, struct grpc_call *call, const ProtobufCMessageDescriptor *type, struct slice message)
{
    bool is_message = protobuf_c_message_unpack(type, &a->arena.allocator, message.len, message.data) != NULL;

    arena_reset(&a->arena);
    if (!is_message)
        api_fail(call, ST_BAD_MESSAGE);
    return is_message;
}

static void list_readable(struct api *a, const struct auth_user *user, Raftfs__ViewerResponse *response)
{
    const struct auth *auth = node_auth(a->node);
    size_t count = 0;

    for (size_t i = 0; i < user->role_count; i++) {
        const struct auth_role *role = auth_find_role(auth, slice_of_text(user->roles[i]));
        count += role ? role->count : 0;
    }
    response->readable = arena_alloc(&a->arena, (count + 1) * sizeof(Authpb__Permission *));
    for (size_t i = 0; i < user->role_count; i++) {
        const struct auth_role *role = auth_find_role(auth, slice_of_text(user->roles[i]));
        for (size_t k = 0; role && k < role->count; k++) {
            Authpb__Permission *p;
            if (role->permissions[k].right == AUTH_WRITE)
                continue;
            p = arena_alloc(&a->arena, sizeof *p);
            authpb__permission__init(p);
            p->key = field_of_slice(role->permissions[k].key);
            p->range_end = field_of_slice(role->permissions[k].range_end);
            response->readable[response->n_readable++] = p;
        }
    }
}

void api_page_viewer(struct api *a, struct grpc_call *call, struct slice message)
{
    const struct auth *auth = node_auth(a->node);
    const struct principal *who = grpc_call_principal(call);
    const struct auth_user *user = auth_is_on(auth) ? auth_find_user(auth, who->user) : NULL;
    Raftfs__ViewerResponse response;

    if (!is_well_formed(a, call, &raftfs__viewer_request__descriptor, message))
        return;
    raftfs__viewer_response__init(&response);
    response.header = api_header(a);
    response.reads_all = auth_authorize_admin(auth, who) == ST_OK;
    if (user)
        response.user = user->name;
    if (user && !response.reads_all)
        list_readable(a, user, &response);
    api_reply_message(call, &response.base);
    arena_reset(&a->arena);
}

void api_page_load(struct api *a, struct grpc_call *call, struct slice message)
{
    Raftfs__LoadResponse response = RAFTFS__LOAD_RESPONSE__INIT;
    struct histogram total = grpc_stats_sum_durations(a->server, KV_SERVICE);

    if (!is_well_formed(a, call, &raftfs__load_request__descriptor, message))
        return;
    response.header = api_header(a);
    for (size_t i = 0; i < COUNT_OF(total.counts); i++)
        response.requests += total.counts[i];
    response.duration_us = (uint64_t)(total.sum_ns / 1000);
    api_reply_message(call, &response.base);
}
