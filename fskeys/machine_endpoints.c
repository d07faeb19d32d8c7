/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/machine_endpoints.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/mem.h"
#include "common/text_file.h"
#include "fskeys/failover.h"
#include "fskeys/request.h"

#define TICK_NS NS_PER_S
#define PROBE_NS (5 * NS_PER_S) /* the timeout of a probe, and the shortest time between two */

/* ---- the list ---- */

const char *machine_endpoints_text(const struct env_file *file)
{
    const char *first = env_file_get(file, MACHINE_ENDPOINTS_VARIABLE), *all = env_file_get(file, MACHINE_ALL_ENDPOINTS_VARIABLE);
    struct slice rest = slice_of_text(all ? all : "");

    return first && slice_is(slice_cut_at(&rest, ','), first) ? all : first; /* they differ after an edit by hand */
}

enum status machine_endpoints_read(struct machine_endpoints *ret_endpoints, struct error *ret_error)
{
    struct machine_endpoints e = {0};
    struct env_file file;
    struct error ignored;
    enum status st = env_file_read(&file, CLIENT_DEFAULTS_FILE, ret_error);
    const char *text = machine_endpoints_text(&file);
    bool is_valid = text && url_parse_list(text, e.list, MACHINE_ENDPOINTS_MAX, &e.count, &ignored) == ST_OK && e.count;

    env_file_fini(&file);
    for (unsigned i = 0; is_valid && i < e.count; i++)
        is_valid = e.list[i].tls && !e.list[i].is_unix;
    if (st == ST_OK && !is_valid)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         CLIENT_DEFAULTS_FILE ": " MACHINE_ENDPOINTS_VARIABLE
                                              " must list 1 to %u https:// URLs; correct it, or set this machine up with raftctl join",
                         MACHINE_ENDPOINTS_MAX);
    if (st == ST_OK)
        *ret_endpoints = e;
    return st;
}

static bool is_same(const struct url *a, const struct url *b)
{
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}

void machine_endpoints_add(struct machine_endpoints *e, const struct url *url)
{
    for (unsigned i = 0; i < e->count; i++)
        if (is_same(&e->list[i], url))
            return;
    if (e->count < MACHINE_ENDPOINTS_MAX)
        e->list[e->count++] = *url;
}

bool machine_endpoints_equal(const struct machine_endpoints *a, const struct machine_endpoints *b)
{
    bool is_equal = a->count == b->count;

    for (unsigned i = 0; is_equal && i < a->count; i++)
        is_equal = is_same(&a->list[i], &b->list[i]);
    return is_equal;
}

bool machine_is_default_mount(const char *source, const char *ca_file)
{
    int fd = source && ca_file && strcmp(ca_file, CLIENT_DIR "/ca.pem") == 0 ? open(MACHINE_MOUNT_DROP_IN, O_RDONLY | O_CLOEXEC) : -1;
    struct buf text = {0}, line = {0};
    bool is_default;

    if (fd < 0)
        return false;
    buf_printf(&line, "\nWhat=%s\n", source);
    is_default = text_file_read(fd, ENV_FILE_BYTES_MAX, &text) && strstr(buf_text(&text), buf_text(&line));
    close(fd);
    buf_fini(&text);
    buf_fini(&line);
    return is_default;
}

/* ---- the tracker ---- */

struct endpoint_tracker {
    struct loop *loop;
    struct grpc_channel *channel;
    struct tls_context *tls;
    struct loop_timer timer;
    struct machine_endpoints endpoints;
    struct grpc_channel *probe; /* to the first endpoint, or NULL */
    int64_t probe_end_ns;
};

static bool uses_fallback(const struct endpoint_tracker *t)
{
    unsigned count, current;
    const struct url *list = grpc_channel_endpoints(t->channel, &count, &current);

    return grpc_channel_is_connected(t->channel) && !is_same(&list[current], &t->endpoints.list[0]);
}

static void on_probed(void *arg, enum status st, struct slice message, struct slice text)
{
    struct endpoint_tracker *t = arg;

    (void)message, (void)text;
    if (!current_check_passed(st) || !uses_fallback(t) || grpc_channel_is_transferring(t->channel))
        return; /* keep-alives would have to wait for the end of a transfer */
    grpc_channel_set_endpoints(t->channel, t->endpoints.list, t->endpoints.count);
    grpc_channel_reconnect(t->channel);
}

static void start_probe(struct endpoint_tracker *t)
{
    bool checks_space = grpc_channel_counters(t->channel)->no_space > 0; /* that may be why the channel has left */
    struct buf request = {0};

    t->probe_end_ns = loop_now_ns(t->loop) + PROBE_NS;
    t->probe = grpc_channel_new(&(struct grpc_channel_options){.loop = t->loop,
                                                               .endpoints = t->endpoints.list,
                                                               .endpoint_count = 1,
                                                               .tls = t->tls,
                                                               .message_bytes_max = RESPONSE_BYTES_MAX,
                                                               .connect_timeout_ns = PROBE_NS});
    (checks_space ? space_check_request : current_check_request)(&request, slice_of(NULL, 0));
    grpc_unary(t->probe, checks_space ? PATH_TXN : PATH_RANGE, buf_slice(&request), t->probe_end_ns, on_probed, t);
    buf_fini(&request);
}

static void on_tick(void *arg)
{
    struct endpoint_tracker *t = arg;
    struct machine_endpoints now = {0};
    struct error ignored; /* the agent logs it */
    bool is_valid = machine_endpoints_read(&now, &ignored) == ST_OK;
    bool has_changed = is_valid && !machine_endpoints_equal(&now, &t->endpoints);

    if (has_changed || loop_now_ns(t->loop) >= t->probe_end_ns) {
        grpc_channel_free(t->probe);
        t->probe = NULL;
    }
    if (has_changed) {
        t->endpoints = now;
        grpc_channel_set_endpoints(t->channel, now.list, now.count);
    }
    if (is_valid && !t->probe && uses_fallback(t))
        start_probe(t);
    loop_timer_set(t->loop, &t->timer, loop_now_ns(t->loop) + TICK_NS);
}

struct endpoint_tracker *endpoint_tracker_new(struct loop *loop, struct grpc_channel *channel, struct tls_context *tls)
{
    struct endpoint_tracker *t = mem_zero(sizeof *t);
    unsigned count, current;
    const struct url *list = grpc_channel_endpoints(channel, &count, &current);

    *t = (struct endpoint_tracker){.loop = loop, .channel = channel, .tls = tls};
    for (unsigned i = 0; i < count; i++)
        machine_endpoints_add(&t->endpoints, &list[i]);
    loop_timer_init(&t->timer, on_tick, t);
    loop_timer_set(loop, &t->timer, loop_now_ns(loop) + TICK_NS);
    return t;
}

void endpoint_tracker_free(struct endpoint_tracker *t)
{
    if (!t)
        return;
    loop_timer_cancel(t->loop, &t->timer);
    grpc_channel_free(t->probe);
    free(t);
}
