/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/reply.h"

#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/limits.h"
#include "common/log.h"

#define BUFFER_KEEP_BYTES (1u << 20) /* a larger response buffer is freed before its next use */
#define EXEMPTION_INTERVAL_NS NS_PER_S

struct buf *api_response_buffer(struct api *a)
{
    if (a->answer.cap > BUFFER_KEEP_BYTES)
        buf_fini(&a->answer);
    buf_clear(&a->answer);
    return &a->answer;
}

void api_reply(struct grpc_call *call, struct slice answer)
{
    uint8_t *p = grpc_call_message(call, answer.len);

    if (answer.len)
        memcpy(p, answer.data, answer.len);
    grpc_call_finish(call, ST_OK, NULL);
}

void api_pack(const ProtobufCMessage *m, struct buf *out)
{
    buf_commit(out, protobuf_c_message_pack(m, buf_reserve(out, protobuf_c_message_get_packed_size(m))));
}

void api_send_message(struct grpc_call *call, const ProtobufCMessage *m)
{
    protobuf_c_message_pack(m, grpc_call_message(call, protobuf_c_message_get_packed_size(m)));
}

void api_reply_message(struct grpc_call *call, const ProtobufCMessage *m)
{
    api_send_message(call, m);
    grpc_call_finish(call, ST_OK, NULL);
}

/* Reports an expired client deadline as ST_DEADLINE, whether the call's timer or the node notices it first. */
void api_fail(struct grpc_call *call, enum status st)
{
    bool is_over = (st == ST_TIMEOUT || st == ST_TIMEOUT_LEADER_FAIL) && clock_monotonic_ns() >= grpc_call_deadline_ns(call);

    grpc_call_finish(call, is_over ? ST_DEADLINE : st, NULL);
}

void api_log_admin_call(const struct grpc_call *call)
{
    char client[PRINCIPAL_TEXT_BYTES];

    principal_format(grpc_call_principal(call), client);
    log_info("api.admin_request", "admin request received method=%s client=%s", strrchr(grpc_call_method(call)->path, '/') + 1, client);
}

void api_fill_header(struct api *a, Etcdserverpb__ResponseHeader *h, int64_t revision)
{
    struct kv_header kv;

    node_get_header(a->node, &kv);
    etcdserverpb__response_header__init(h);
    h->cluster_id = kv.cluster_id;
    h->member_id = kv.member_id;
    h->raft_term = kv.raft_term;
    h->revision = revision;
}

Etcdserverpb__ResponseHeader *api_header(struct api *a)
{
    api_fill_header(a, &a->header, mvcc_revision(node_store(a->node)));
    return &a->header;
}

void api_on_pending_canceled(struct grpc_call *call, void *service_arg)
{
    struct api_pending *p = grpc_call_data(call);

    if (!p)
        return;
    grpc_call_set_data(call, NULL);
    p->cancel_fn(service_arg, p);
    grpc_call_finish(call, ST_CANCELED, NULL);
}

size_t api_memory_max(void *service_arg)
{
    const struct api *a = service_arg;
    size_t bytes = node_client_bytes(a->node);

    return bytes - (a->budget.event_bytes < bytes / 2 ? a->budget.event_bytes : bytes / 2);
}

size_t api_response_budget(const struct api *a)
{
    size_t bytes = node_client_bytes(a->node) / 6;

    return MIN(bytes, RESPONSE_BYTES_MAX / 2);
}

bool api_has_response_budget(const struct api *a)
{
    return a->budget.building_bytes + grpc_server_unsent_bytes(a->server) < api_response_budget(a);
}

bool api_take_budget_exemption(struct api *a)
{
    grpc_server_evict_stalled(a->server, api_response_budget(a) / 2);
    if (loop_now_ns(a->loop) - a->budget.exempted_ns < EXEMPTION_INTERVAL_NS ||
        grpc_server_unsent_bytes(a->server) > node_client_bytes(a->node) / 4)
        return false;
    a->budget.exempted_ns = loop_now_ns(a->loop);
    return true;
}
