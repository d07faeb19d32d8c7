/* SPDX-License-Identifier: Apache-2.0 */
/* /metrics. A scrape waits briefly for a report of the cluster, so that its problems are current. */
#include "raftd/api/services/probe.h"

#include <stdlib.h>

#include "proto/report.h"

#define PROBLEMS_FRESH_NS NS_PER_S         /* scrapes need no login, so they start at most one report in this time */
#define PROBLEMS_WAIT_NS (250 * NS_PER_MS) /* then a scrape gets the problems of the previous report */

static bool has_problems_within(const struct api *a, int64_t age_ns)
{
    return a->problems_ns && loop_now_ns(a->loop) - a->problems_ns < age_ns;
}

void probe_reply_metrics(struct probe *p, enum status read)
{
    struct metrics m = {0};

    (void)read;
    api_write_metrics(p->api, &m);
    problem_set_write_metrics(has_problems_within(p->api, REPORT_AGE_NS_MAX) ? &p->api->problems : NULL, &m);
    metrics_counter(&m, "etcd_server_health_success", p->api->counters.health.results[true], "Requests for /health that passed.");
    metrics_counter(&m, "etcd_server_health_failures", p->api->counters.health.results[false], "Requests for /health that failed.");
    metrics_family(&m, "etcd_server_healthcheck", METRIC_GAUGE, "1 if a check of /livez or /readyz passed the last time.");
    probe_write_checks(p->api, NULL, &m);
    metrics_family(&m, "etcd_server_healthchecks_total", METRIC_COUNTER, "Results of the checks of /livez and /readyz.");
    probe_write_checks(p->api, "error", &m);
    probe_write_checks(p->api, "success", &m);
    http_call_respond(p->call, &(struct http_response){.status = HTTP_OK, .type = METRICS_CONTENT_TYPE, .body = buf_slice(&m.text)});
    metrics_fini(&m);
}

bool probe_begin_metrics(struct probe *p, struct slice query)
{
    (void)query;
    p->awaits_report = p->api->request_report_fn && !has_problems_within(p->api, PROBLEMS_FRESH_NS);
    return true;
}

static void on_scrape_due(void *arg)
{
    struct probe *p = arg;

    LIST_REMOVE(p, link);
    probe_reply_metrics(p, ST_OK);
    free(p);
}

void probe_await_report(struct probe *p)
{
    struct api *a = p->api;

    http_call_set_data(p->call, p);
    LIST_INSERT_HEAD(&a->scrapes, p, link);
    loop_timer_init(&p->timer, on_scrape_due, p);
    loop_timer_set(a->loop, &p->timer, loop_now_ns(a->loop) + PROBLEMS_WAIT_NS);
    a->request_report_fn(a->request_report_arg);
}

void api_probes_on_report(struct api *a, const Raftfs__ClusterReport *report)
{
    a->problems = problem_set_of(report);
    a->problems_ns = loop_now_ns(a->loop);
    for (struct probe *p = LIST_FIRST(&a->scrapes); p; p = LIST_NEXT(p, link))
        loop_timer_set(a->loop, &p->timer, a->problems_ns);
}
