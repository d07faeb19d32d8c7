/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects a transfer: data that is limited by the link. The connection is sampled while it moves data. A transfer has made progress if
 * there was a backlog at one sample, and some of it has moved by the next. On a fast link, a message ends before the first sample.
 */
#include "common/clock.h"
#include "net/grpc/grpc_client_internal.h"

#define SAMPLE_NS (250 * NS_PER_MS)
#define RECENT_NS (2 * NS_PER_S)
#define MOVED_BYTES_MIN 512u    /* more than a probe or a keep-alive */
#define BACKLOG_BYTES_MIN 8192u /* of unacknowledged output */

static bool has_partial_response(const struct grpc_channel *c)
{
    const struct grpc_request *r;

    TAILQ_FOREACH (r, &c->active, link)
        if (buf_len(&r->in))
            return true;
    return false;
}

static bool has_advanced(struct flow_sample *last, struct flow_sample now)
{
    bool has = last->has_backlog && now.bytes >= last->bytes + MOVED_BYTES_MIN;

    *last = now;
    return has;
}

void progress_sample(void *arg)
{
    struct grpc_channel *c = arg;
    struct channel_progress *p = &c->progress;
    int64_t now_ns = loop_now_ns(c->options.loop);
    uint64_t taken = conn_taken(&c->conn);
    bool has_output = !c->endpoints[c->at].is_unix && c->conn.sent - taken >= BACKLOG_BYTES_MIN;

    if (has_advanced(&p->input, (struct flow_sample){c->counters.received_bytes, has_partial_response(c)}))
        p->last_ns = now_ns;
    if (has_advanced(&p->output, (struct flow_sample){taken, has_output}))
        p->last_ns = now_ns;
    if (p->input.has_backlog || p->output.has_backlog)
        loop_timer_set(c->options.loop, &p->timer, now_ns + SAMPLE_NS);
}

void progress_note_bytes(struct grpc_channel *c, size_t bytes)
{
    if (bytes >= MOVED_BYTES_MIN && !c->progress.timer.heap_slot)
        loop_timer_set(c->options.loop, &c->progress.timer, loop_now_ns(c->options.loop) + SAMPLE_NS);
}

void progress_stop(struct grpc_channel *c)
{
    loop_timer_cancel(c->options.loop, &c->progress.timer);
    c->progress.input = c->progress.output = (struct flow_sample){0};
}

int64_t grpc_channel_expiry_ns(const struct grpc_channel *c, struct grpc_timeout t)
{
    int64_t extended_ns = t.idle_ns && c->progress.last_ns ? c->progress.last_ns + t.idle_ns : 0;

    return extended_ns > t.deadline_ns ? extended_ns : t.deadline_ns;
}

bool grpc_channel_is_transferring(const struct grpc_channel *c)
{
    return loop_now_ns(c->options.loop) < grpc_channel_expiry_ns(c, (struct grpc_timeout){.idle_ns = RECENT_NS});
}
