/* SPDX-License-Identifier: Apache-2.0 */
#include "net/grpc/grpc_stats.h"

#include <stddef.h>
#include <string.h>

#include "common/clock.h"
#include "net/grpc/grpc_server_internal.h"

/* ---- counting ---- */

static bool is_unary(const struct grpc_method *method)
{
    return !method->client_streams && !method->server_streams;
}

/* Returns NULL for an unknown method and for plain HTTP. */
static struct grpc_method_stats *stats_of(const struct grpc_call *call)
{
    const struct grpc_server *s = call->server;
    size_t index = ((uintptr_t)call->method - (uintptr_t)s->options.methods) / sizeof *call->method;

    return index < s->options.method_count ? &s->stats.methods[index] : NULL;
}

void call_count_start(struct grpc_call *call)
{
    struct grpc_method_stats *stats = call->is_start_counted ? NULL : stats_of(call);

    if (!stats)
        return;
    call->is_start_counted = true;
    stats->started++;
}

/* Reads the clock, because a slow call may have spent all of its time in this loop iteration. */
static void report_if_slow(struct grpc_call *call, enum grpc_code code)
{
    const struct grpc_server_options *o = &call->server->options;
    int64_t took_ns = o->slow_ns ? clock_monotonic_ns() - call->begun_ns : 0;

    if (took_ns > o->slow_ns)
        o->slow_fn(o->arg, call_principal(call), call->method->path, code, took_ns);
}

void call_count_end(struct grpc_call *call, enum grpc_code code)
{
    struct grpc_method_stats *stats = call->is_end_counted ? NULL : stats_of(call);

    if (!stats)
        return;
    stats->started += !call->is_start_counted;
    call->is_start_counted = call->is_end_counted = true;
    stats->handled[code]++;
    if (!is_unary(call->method))
        return;
    report_if_slow(call, code);
    histogram_observe(&stats->duration, &histogram_request_scale, loop_now_ns(call->server->options.loop) - call->begun_ns);
}

void call_count_received(struct grpc_call *call, size_t bytes)
{
    struct grpc_method_stats *stats = stats_of(call);

    if (!stats)
        return;
    stats->received++;
    call->server->stats.received_bytes += bytes;
}

void call_count_sent(struct grpc_call *call, size_t bytes)
{
    struct grpc_method_stats *stats = stats_of(call);

    if (!stats)
        return;
    stats->sent++;
    call->server->stats.sent_bytes += bytes;
}

const struct grpc_stats *grpc_server_stats(const struct grpc_server *s)
{
    return &s->stats;
}

struct histogram grpc_stats_sum_durations(const struct grpc_server *s, const char *prefix)
{
    struct histogram sum = {0};

    for (unsigned i = 0; i < s->options.method_count; i++) {
        struct histogram copy = s->stats.methods[i].duration;
        if (slice_has_prefix(slice_of_text(s->options.methods[i].path), slice_of_text(prefix)))
            histogram_move(&sum, &copy);
    }
    return sum;
}

/* ---- export ---- */

static const char *method_type(const struct grpc_method *method)
{
    if (method->client_streams)
        return "bidi_stream";
    return method->server_streams ? "server_stream" : "unary";
}

static void label_method(struct metrics *m, const struct grpc_method *method)
{
    const char *service = method->path + 1, *slash = strrchr(method->path, '/');

    metrics_label_text(m, "grpc_method", slash + 1);
    metrics_label(m, "grpc_service", slice_of(service, (size_t)(slash - service)));
    metrics_label_text(m, "grpc_type", method_type(method));
}

/* Writes one counter of struct grpc_method_stats for all methods. */
static void write_counter(const struct grpc_server *s, struct metrics *m, const char *name, size_t offset, const char *help)
{
    metrics_family(m, name, METRIC_COUNTER, help);
    for (unsigned i = 0; i < s->options.method_count; i++) {
        uint64_t value;
        memcpy(&value, (const char *)&s->stats.methods[i] + offset, sizeof value);
        label_method(m, &s->options.methods[i]);
        metrics_sample(m, (double)value);
    }
}

/* A method that is in use has all codes, so that rate() sees its first failure. The others have only OK, which keeps a scrape small. */
static void write_handled(const struct grpc_server *s, struct metrics *m)
{
    static const char *const codes[GRPC_CODE_COUNT] = {
        "OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
        "NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
        "Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
        "DataLoss", "Unauthenticated"};

    metrics_family(m, "grpc_server_handled_total", METRIC_COUNTER, "Calls that have ended, by status code.");
    for (unsigned i = 0; i < s->options.method_count; i++) {
        const struct grpc_method_stats *stats = &s->stats.methods[i];
        for (unsigned code = 0; code < (stats->started ? GRPC_CODE_COUNT : 1); code++) {
            metrics_label_text(m, "grpc_code", codes[code]);
            label_method(m, &s->options.methods[i]);
            metrics_sample(m, (double)stats->handled[code]);
        }
    }
}

void grpc_stats_write(const struct grpc_server *s, struct metrics *m)
{
    write_counter(s, m, "grpc_server_started_total", offsetof(struct grpc_method_stats, started), "Calls that have started.");
    write_counter(s, m, "grpc_server_msg_received_total", offsetof(struct grpc_method_stats, received), "Messages from clients.");
    write_counter(s, m, "grpc_server_msg_sent_total", offsetof(struct grpc_method_stats, sent), "Messages to clients.");
    write_handled(s, m);
    metrics_family(m, "grpc_server_handling_seconds", METRIC_HISTOGRAM, "Latency of unary calls.");
    for (unsigned i = 0; i < s->options.method_count; i++) {
        if (s->stats.methods[i].started && is_unary(&s->options.methods[i])) {
            label_method(m, &s->options.methods[i]);
            metrics_histogram(m, &s->stats.methods[i].duration, &histogram_request_scale);
        }
    }
}
