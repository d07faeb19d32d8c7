/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/ui/relay.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/mem.h"
#include "proto/view.h"
#include "web/page.h"

#define RESPONSE_NESTING_MAX 16u

struct relayed_call {
    struct relay *relay;
    const struct gateway_route *route;
    struct grpc_call *call;
    struct grpc_request *request; /* NULL while none is in flight */
    struct buf message;           /* of a unary call, for resending it */
    enum status rejection;        /* not ST_OK: the call is in relay.rejected */
    unsigned resends;
    LIST_ENTRY(relayed_call) link;
};

static void finish(struct relayed_call *c, enum status st, const char *text)
{
    if (c->request)
        grpc_cancel(c->request);
    if (c->rejection != ST_OK)
        LIST_REMOVE(c, link);
    grpc_call_finish(c->call, st, text);
    buf_fini(&c->message);
    free(c);
}

/* Returns false if the message is malformed, which the conversion to JSON does not tolerate. */
static bool pass_response(struct relayed_call *c, struct slice message)
{
    bool is_valid = proto_view(c->route->response, message, RESPONSE_NESTING_MAX, &c->relay->arena) != NULL;

    arena_reset(&c->relay->arena);
    if (is_valid)
        put_bytes(grpc_call_message(c->call, message.len), message.data, message.len);
    return is_valid;
}

static void on_stream_message(void *arg, struct slice message)
{
    struct relayed_call *c = arg;

    if (grpc_call_is_full(c->call)) /* the page resumes after the last revision that it received */
        finish(c, ST_UNREACHABLE, "the browser reads events too slowly");
    else if (!pass_response(c, message))
        finish(c, ST_BAD_MESSAGE, NULL);
}

static void on_done(void *arg, enum status st, struct slice message, struct slice text)
{
    struct relayed_call *c = arg;
    const struct grpc_channel *channel = c->relay->client->channel;
    bool is_unary = !(c->route->flags & GATEWAY_STREAMS_OUT);
    CLEANUP(buf_fini) struct buf why = {0};

    c->request = NULL;
    if (is_unary && status_has_rule(st, RETRY_WITH_NEW_TOKEN) && c->resends++ < GRPC_TOKEN_RESENDS_MAX) {
        c->rejection = st;
        LIST_INSERT_HEAD(&c->relay->rejected, c, link);
        return;
    }
    if (is_unary && st == ST_OK && !pass_response(c, message))
        st = ST_BAD_MESSAGE;
    if (st == ST_UNREACHABLE && !grpc_channel_is_connected(channel))
        grpc_channel_list_failures(channel, &why);
    else
        buf_append_slice(&why, text);
    finish(c, st, buf_len(&why) ? buf_text(&why) : NULL);
}

static void send_unary(struct relayed_call *c)
{
    struct client *client = c->relay->client;
    struct grpc_timeout timeout = client_timeout(client, loop_now_ns(client->loop));

    c->request = grpc_unary_start(client->channel, UNARY_PLAIN, c->route->method, buf_slice(&c->message), timeout, on_done, c);
}

static void on_message(struct grpc_call *call, struct slice message, void *service_arg)
{
    struct relay *r = service_arg;
    struct relayed_call *c = grpc_call_data(call);

    if (!c) {
        c = mem_zero(sizeof *c);
        *c = (struct relayed_call){.relay = r, .route = &page_routes[grpc_call_method(call) - r->methods], .call = call};
        grpc_call_set_data(call, c);
    }
    if (strcmp(c->route->method, rpc_methods[RPC_AUTHENTICATE].path) == 0) {
        grpc_call_wipe(call, message);
        finish(c, ST_UNKNOWN_METHOD, "raftctl ui uses only its own credentials; restart it with --user, or with --cert and --key");
    } else if (c->route->flags & GATEWAY_STREAMS_OUT) {
        if (!c->request)
            c->request = grpc_stream_open(r->client->channel, c->route->method, false, on_stream_message, on_done, c);
        grpc_stream_send(c->request, message);
    } else {
        buf_append_slice(&c->message, message);
        send_unary(c);
    }
}

static void on_cancel(struct grpc_call *call, void *service_arg)
{
    (void)service_arg;
    finish(grpc_call_data(call), ST_CANCELED, NULL);
}

void relay_renew_token(struct relay *r)
{
    struct relayed_call *c = LIST_FIRST(&r->rejected), *next;
    unsigned renewals = 0;
    bool is_renewed = c && client_renew_token(r->client, c->rejection, &renewals);

    for (c = LIST_FIRST(&r->rejected); c; c = next) {
        enum status rejection = c->rejection;
        next = LIST_NEXT(c, link);
        LIST_REMOVE(c, link);
        c->rejection = ST_OK;
        if (is_renewed)
            send_unary(c);
        else
            finish(c, rejection, NULL);
    }
}

void relay_init(struct relay *r, struct client *client)
{
    *r = (struct relay){.client = client, .methods = mem_zero(page_route_count * sizeof *r->methods)};
    arena_init(&r->arena);
    for (size_t i = 0; i < page_route_count; i++)
        r->methods[i] = (struct grpc_method){.path = page_routes[i].method,
                                             .client_streams = page_routes[i].flags & GATEWAY_STREAMS_IN,
                                             .on_message = on_message,
                                             .on_cancel = on_cancel};
}

void relay_fini(struct relay *r)
{
    arena_fini(&r->arena);
    free(r->methods);
}
