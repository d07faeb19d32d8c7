/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/metrics/transfer_metrics.h"

#include "common/clock.h"

enum { SUCCESSES, FAILURES, IN_PROGRESS, DURATIONS, SERIES_COUNT };

struct direction {
    enum node_event_kind begun, succeeded, failed;
    unsigned (*count_fn)(const struct node *n, uint64_t member_id);
    const char *label, *names[SERIES_COUNT];
};

static const struct direction sending = {
    .begun = NODE_SNAPSHOT_SENDING,
    .succeeded = NODE_SNAPSHOT_SENT,
    .failed = NODE_SNAPSHOT_NOT_SENT,
    .count_fn = node_snapshots_to,
    .label = "To",
    .names = {"etcd_network_snapshot_send_success", "etcd_network_snapshot_send_failures", "etcd_network_snapshot_send_inflights_total",
              "etcd_network_snapshot_send_total_duration_seconds"},
};

static const struct direction receiving = {
    .begun = NODE_SNAPSHOT_RECEIVING,
    .succeeded = NODE_SNAPSHOT_INSTALLED,
    .failed = NODE_SNAPSHOT_GIVEN_UP,
    .count_fn = node_snapshots_from,
    .label = "From",
    .names = {"etcd_network_snapshot_receive_success", "etcd_network_snapshot_receive_failures",
              "etcd_network_snapshot_receive_inflights_total", "etcd_network_snapshot_receive_total_duration_seconds"},
};

static const struct histogram_scale scale = {10, {100000, 200000, 400000, 800000, 1600000, 3200000, 6400000, 12800000, 25600000, 51200000}};

static struct transfer_counters *counters_of(struct transfer_table *t, uint64_t member_id)
{
    struct transfer_counters *c;

    for (c = t->members; c < t->members + MEMBERS_MAX; c++)
        if (c->member_id == member_id)
            return c;
    c = &t->members[t->added++ % MEMBERS_MAX];
    *c = (struct transfer_counters){.member_id = member_id, .begun_ns = clock_monotonic_ns()};
    return c;
}

static void count_event(struct transfer_table *t, const struct direction *d, const struct node_event *event)
{
    if (event->kind == d->begun) {
        counters_of(t, event->member)->begun_ns = clock_monotonic_ns();
    } else if (event->kind == d->failed) {
        counters_of(t, event->member)->failures++;
    } else if (event->kind == d->succeeded) {
        struct transfer_counters *c = counters_of(t, event->member);

        c->successes++;
        histogram_observe(&c->durations, &scale, clock_monotonic_ns() - c->begun_ns);
    }
}

void transfer_metrics_on_event(struct transfer_table *sent, struct transfer_table *received, const struct node_event *event)
{
    count_event(sent, &sending, event);
    count_event(received, &receiving, event);
}

static void write_table(const struct transfer_table *t, const struct direction *d, const struct node *n, struct metrics *m)
{
    static const enum metric_type types[SERIES_COUNT] = {METRIC_COUNTER, METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM};
    static const char *const helps[SERIES_COUNT] = {"Completed snapshot transfers.", "Failed snapshot transfers.",
                                                    "Snapshot transfers in progress.", "Duration of completed snapshot transfers."};

    for (unsigned series = 0; t->added && series < SERIES_COUNT; series++) {
        metrics_family(m, d->names[series], types[series], helps[series]);
        for (unsigned i = 0; i < t->added && i < MEMBERS_MAX; i++) {
            const struct transfer_counters *c = &t->members[i];

            metrics_label_id(m, d->label, c->member_id);
            if (series == DURATIONS)
                metrics_histogram(m, &c->durations, &scale);
            else if (series == IN_PROGRESS)
                metrics_sample(m, d->count_fn(n, c->member_id));
            else
                metrics_sample(m, (double)(series == SUCCESSES ? c->successes : c->failures));
        }
    }
}

void transfer_metrics_write(const struct transfer_table *sent, const struct transfer_table *received, const struct node *n,
                            struct metrics *m)
{
    write_table(sent, &sending, n, m);
    write_table(received, &receiving, n, m);
}
