/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every local user and every web page in the browser can reach a loopback port. So each path starts with a random secret, which only the
 * printed URL contains. raftctl does not start a browser, because its command line would show the secret to other users.
 */
#include <signal.h>
#include <stdio.h>
#include <sys/random.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "ctl/client/rpc.h"
#include "ctl/ui/commands.h"
#include "ctl/ui/relay.h"
#include "net/http/origins.h"
#include "web/page.h"

#define SECRET_BYTES 16u
#define UI_CONNS_MAX 256u
#define UI_REQUEST_BYTES_MAX (1u << 20)

struct ui_conf {
    struct client_conf client;
    int64_t port;
};

static const struct option_row rows[] = {
    {"port", OPTION_NUMBER, offsetof(struct ui_conf, port), "0", 0, UINT16_MAX, "Port to listen on, at 127.0.0.1. 0 selects a free one."},
};

struct ui {
    struct relay relay; /* must be first: the server passes one pointer to the relay's methods and to on_request */
    struct grpc_server *server;
    struct buf base; /* "/SECRET/ui" */
    bool is_stopped;
};

static void make_base(struct buf *out)
{
    uint8_t secret[SECRET_BYTES];

    INVARIANT(getrandom(secret, sizeof secret, 0) == sizeof secret);
    buf_append_text(out, "/");
    escape_hex(slice_of(secret, sizeof secret), out);
    buf_append_text(out, "/ui");
}

/* Takes the same time wherever the first difference is. */
static bool starts_with_secret(struct slice path, struct slice base)
{
    volatile unsigned difference = 0;

    if (path.len < base.len)
        return false;
    for (size_t i = 0; i < base.len; i++)
        difference = difference | (unsigned)(path.data[i] ^ base.data[i]);
    return !difference;
}

/* The Host header may have any port, so that the page works through ssh -L. */
static void on_request(struct http_call *call, const struct http_request *request, void *service_arg)
{
    const struct ui *ui = service_arg;

    if (!http_list_allows("127.0.0.1,localhost,::1", http_host_name(request->headers[HTTP_HEADER_HOST])))
        http_call_respond_text(call, HTTP_MISDIRECTED, "the Host header is not allowed; use 127.0.0.1 or localhost");
    else if (!page_is_same_origin(request))
        http_call_respond_text(call, HTTP_FORBIDDEN, "requests from other origins are not allowed");
    else if (!starts_with_secret(request->path, buf_slice(&ui->base)))
        http_call_respond_text(call, HTTP_FORBIDDEN, "open the URL that raftctl ui printed; it changes with every start");
    else
        page_serve(call, request, slice_behind(request->path, buf_len(&ui->base)));
}

/* on_request responds or forwards at once, so no call is left to cancel. */
static void on_cancel(struct http_call *call, void *service_arg)
{
    (void)call;
    (void)service_arg;
}

static void on_accept(void *arg, int fd)
{
    static const struct grpc_port http_only = {.rejects_grpc = true}; /* a gRPC call would not pass on_request */
    struct ui *ui = arg;

    grpc_server_accept_on(ui->server, fd, &http_only);
}

static void on_signal(void *arg)
{
    struct ui *ui = arg;

    ui->is_stopped = true;
}

static void run(struct ui *ui, struct loop *loop, uint16_t port)
{
    struct loop_signal *interrupt = loop_signal_new(loop, SIGINT, on_signal, ui),
                       *terminate = loop_signal_new(loop, SIGTERM, on_signal, ui);

    printf("http://127.0.0.1:%u%s/\n", port, buf_text(&ui->base));
    ui->is_stopped = fflush(stdout) != 0; /* the page is useless without its URL; main reports the error */
    if (!ui->is_stopped)
        fputs("raftctl: open this URL in a browser, and keep it secret: it gives read access with your rights. Press Ctrl-C to stop.\n",
              stderr);
    while (!ui->is_stopped) {
        loop_run_once(loop, -1);
        relay_renew_token(&ui->relay);
    }
    loop_signal_free(interrupt);
    loop_signal_free(terminate);
}

static enum status serve(struct client *client, uint16_t port, struct error *ret_error)
{
    static const struct http_service service = {on_request, on_cancel};
    struct ui ui = {0};
    struct listener *listener = NULL;
    struct error why;
    enum status st = listener_open(client->loop, &(struct url){.host = "127.0.0.1", .port = port}, on_accept, &ui, &listener, &why);

    if (st != ST_OK)
        return error_set(ret_error, st, "--port: %s", why.text);
    make_base(&ui.base);
    client_follow_members(client);
    failover_check_regularly(client->failover);
    relay_init(&ui.relay, client);
    ui.server = grpc_server_new(&(struct grpc_server_options){.loop = client->loop,
                                                              .methods = ui.relay.methods,
                                                              .method_count = (unsigned)page_route_count,
                                                              .http = &service,
                                                              .service_arg = &ui,
                                                              .message_bytes_max = UI_REQUEST_BYTES_MAX,
                                                              .conns_max = UI_CONNS_MAX});
    run(&ui, client->loop, listener_port(listener));
    listener_close(listener);
    grpc_server_free(ui.server);
    relay_fini(&ui.relay);
    buf_fini(&ui.base);
    return ST_OK;
}

/* Reports wrong credentials and unsuitable servers in the terminal, where the options can be corrected. */
static enum status check_access(struct client *client, struct error *ret_error)
{
    enum status st = rpc_send(client, RPC_VIEWER, slice_of(NULL, 0), ret_error);

    if (st == ST_UNKNOWN_METHOD)
        return error_set(ret_error, st, "the web page needs raftd, and the endpoint is another server, such as etcd");
    return st;
}

static enum status run_ui(struct command_call *call, struct error *ret_error)
{
    struct ui_conf *conf = call->conf;

    conf->client.awaits_lookups = true;
    RETURN_IF_ERROR(client_open(call->client, &conf->client, ret_error));
    RETURN_IF_ERROR(check_access(call->client, ret_error));
    return serve(call->client, (uint16_t)conf->port, ret_error);
}

const struct command ui_command = {
    .name = "ui",
    .summary = "Serve the web page on this machine, with raftctl's credentials.",
    .details = "It prints the URL of the page, which is read-only.",
    .example = "raftctl ui --port 8080",
    .kind = COMMAND_CONNECTS_ITSELF,
    .conf_size = sizeof(struct ui_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_ui,
};
