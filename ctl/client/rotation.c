/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/rotation.h"

#include "common/limits.h"

void rotation_postpone(struct machine_endpoints *e, unsigned first, unsigned count)
{
    const struct machine_endpoints old = *e;

    for (unsigned i = first; i < e->count; i++)
        e->list[i] = old.list[first + (i - first + count) % (e->count - first)];
}

unsigned rotation_after(const struct client *c, struct machine_endpoints *ret_next)
{
    unsigned count = c->endpoint_count, tried = c->connected;
    const struct url *list = c->tracker ? grpc_channel_endpoints(c->channel, &count, &tried) : c->endpoints;
    struct machine_endpoints stored = {0};
    struct error ignored;

    tried += count && (!c->tracker || grpc_channel_is_connected(c->channel));
    ret_next->count = count;
    memcpy(ret_next->list, list, count * sizeof *list);
    rotation_postpone(ret_next, 0, tried);
    if (c->tracker && machine_endpoints_read(&stored, &ignored) == ST_OK) /* this client may have failed before its tracker ran */
        for (unsigned i = 0; i < stored.count; i++)
            machine_endpoints_add(ret_next, &stored.list[i]);
    return count - tried;
}

void rotation_format(const struct machine_endpoints *e, struct buf *out)
{
    buf_clear(out);
    for (unsigned i = 0; i < e->count; i++) {
        char url[MEMBER_URL_BYTES_MAX];
        url_format(&e->list[i], url, sizeof url);
        buf_printf(out, "%s%s", i ? "," : "", url);
    }
}
