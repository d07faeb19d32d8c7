/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/client_listeners.h"

#include <string.h>

#include "common/cleanup.h"
#include "net/socket/socket.h"

static void on_accept(void *arg, int fd)
{
    const struct client_listener *l = arg;

    grpc_server_accept_on(l->server, fd, &l->port);
}

static bool has_same_address(const struct url *a, const struct url *b)
{
    if (a->is_unix != b->is_unix)
        return false;
    if (a->is_unix)
        return strcmp(a->path, b->path) == 0;
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}

/* Returns whether the list also has the URL's address with the other scheme. */
static bool has_both_schemes(const struct conf_urls *urls, const struct url *url)
{
    for (unsigned i = 0; i < urls->count; i++) {
        const struct url *other = &urls->list[i];

        if (other->tls != url->tls && has_same_address(other, url))
            return true;
    }
    return false;
}

/* `model` has the server, the TLS context, and the protocols of these URLs. */
static enum status open_urls(struct client_listeners *c, struct loop *loop, const struct conf_urls *urls, struct client_listener model,
                             struct error *ret_error)
{
    for (unsigned i = 0; i < urls->count; i++) {
        const struct url *url = &urls->list[i];
        struct client_listener *l = &c->list[c->count];
        bool is_shared = has_both_schemes(urls, url);
        enum status st;

        if (is_shared && !url->tls)
            continue;
        *l = model;
        l->port.tls = url->tls ? model.port.tls : NULL;
        l->port.allows_plaintext = is_shared;
        st = listener_open(loop, url, on_accept, l, &l->listener, ret_error);
        if (st != ST_OK)
            return st;
        c->count++;
    }
    return ST_OK;
}

enum status client_listeners_open(struct client_listeners *c, struct loop *loop, const struct conf *conf, struct grpc_server *server,
                                  struct tls_context *tls, struct error *ret_error)
{
    struct client_listener model = {.server = server, .port = {.tls = tls}};

    RETURN_IF_ERROR(open_urls(c, loop, &conf->listen_client, model, ret_error));
    model.port.rejects_grpc = true;
    return open_urls(c, loop, &conf->listen_client_http, model, ret_error);
}

void client_listeners_close(struct client_listeners *c)
{
    while (c->count)
        listener_close(c->list[--c->count].listener);
}
