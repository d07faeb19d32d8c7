/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/memory_guard.h"

#include <inttypes.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/u64.h"
#include "raftd/server/allocator.h"

#define KEPT_MESSAGES 4u /* a request of the largest size takes up to three times its size while it is handled */
#define SLOW_NS NS_PER_S
#define FAST_NS (100 * NS_PER_MS) /* above half of the memory, because peers and other threads do not poll the guard */
#define LOG_INTERVAL_NS (60 * NS_PER_S)

/* The last eighth is for the kernel's buffers, the program's code, and the request that is being decoded. */
static uint64_t threshold(const struct memory_guard_limits *limits)
{
    return limits->memory_bytes / 8 * 7;
}

/*
 * Shedding aims at a sixteenth below the threshold. Clients always keep a sixteenth, because the memory may not be theirs: closing
 * their last connections would free nothing, and would prevent the deletes and compactions that do.
 */
struct memory_verdict memory_guard_decide(const struct memory_guard_limits *limits, uint64_t used_bytes, struct grpc_holdings clients)
{
    uint64_t part = limits->memory_bytes / 16, floor = u64_max(part, KEPT_MESSAGES * limits->message_bytes);
    uint64_t staying_bytes = u64_minus(used_bytes, clients.closing_bytes);
    struct memory_verdict v = {.is_near_limit = staying_bytes > threshold(limits),
                               .kept_bytes = clients.open_bytes,
                               .wait_bytes = u64_max(u64_minus(threshold(limits), used_bytes) / 2, part / 16),
                               .wait_ns = used_bytes > limits->memory_bytes / 2 ? FAST_NS : SLOW_NS};

    if (v.is_near_limit && clients.open_bytes > floor)
        v.kept_bytes = u64_max(u64_minus(clients.open_bytes, staying_bytes - (threshold(limits) - part)), floor);
    return v;
}

/* The allocator's figure is only a substitute: it includes pages that were never written, and misses the rest of each huge page. */
static uint64_t measure(const struct memory_guard *g)
{
    uint64_t kernel_bytes = process_metrics_anonymous_bytes(g->process);

    return kernel_bytes != UINT64_MAX ? kernel_bytes : allocator_resident_bytes();
}

static void log_pressure(struct memory_guard *g, uint64_t clients_bytes)
{
    int64_t now_ns = loop_now_ns(g->loop);

    if (g->logged_ns && now_ns - g->logged_ns < LOG_INTERVAL_NS)
        return;
    log_warning("server.memory_pressure",
                "memory is nearly used up; closing the client connections that hold the most; add memory, or delete keys and compact "
                "used_mib=%" PRIu64 " memory_mib=%" PRIu64 " clients_mib=%" PRIu64 " closed=%" PRIu64,
                g->used_bytes >> 20, g->limits.memory_bytes >> 20, clients_bytes >> 20, g->shed_count - g->logged_count);
    g->logged_ns = now_ns;
    g->logged_count = g->shed_count;
}

static void check(void *arg)
{
    struct memory_guard *g = arg;
    struct grpc_holdings clients = {0};
    struct memory_verdict v;

    g->used_bytes = measure(g);
    if (g->used_bytes > threshold(&g->limits)) {
        allocator_purge();
        g->used_bytes = measure(g);
        clients = grpc_server_holdings(g->server);
    }
    v = memory_guard_decide(&g->limits, g->used_bytes, clients);
    g->due_bytes = *g->heap.allocated_bytes + v.wait_bytes;
    loop_timer_set(g->loop, &g->timer, loop_now_ns(g->loop) + v.wait_ns);
    if (!v.is_near_limit)
        return;
    g->shed_count += grpc_server_shed(g->server, v.kept_bytes);
    log_pressure(g, clients.open_bytes);
}

void memory_guard_start(struct memory_guard *g)
{
    if (!g->heap.allocated_bytes)
        return;
    loop_timer_init(&g->timer, check, g);
    check(g);
}

void memory_guard_poll(struct memory_guard *g)
{
    if (g->due_bytes && *g->heap.allocated_bytes >= g->due_bytes)
        check(g);
}

void memory_guard_write_metrics(const struct memory_guard *g, struct metrics *m)
{
    metrics_gauge(m, "raftd_memory_limit_bytes", (double)g->limits.memory_bytes, "The memory that this member stays within.");
    metrics_gauge(m, "raftd_memory_used_bytes", (double)g->used_bytes, "Memory in use at the last measurement, without mapped files.");
    metrics_counter(m, "raftd_memory_shed_connections_total", g->shed_count, "Connections closed because the memory neared its limit.");
}

void memory_guard_stop(struct memory_guard *g)
{
    if (g->due_bytes)
        loop_timer_cancel(g->loop, &g->timer);
    g->due_bytes = 0;
}
