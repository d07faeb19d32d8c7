/* SPDX-License-Identifier: Apache-2.0 */
/*
 * HTTP/1.1 endpoints for load balancers, containers and scripts. /health, /livez, /readyz and /version respond as in etcd 3.7:
 * https://etcd.io/docs/v3.6/op-guide/monitoring/
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "mvcc/counters.h"
#include "proto/report.h"
#include "raftd/api/services/services.h"

#define PROBLEMS_FRESH_NS NS_PER_S         /* scrapes need no login, so they start at most one report in this time */
#define PROBLEMS_WAIT_NS (250 * NS_PER_MS) /* then a scrape gets the problems of the previous report */

/* The health checks, as bits. */
enum { DATA_CORRUPTION = 1, SERIALIZABLE_READ = 2, LINEARIZABLE_READ = 4, NON_LEARNER = 8 };

static const struct check {
    unsigned bit;
    const char *name;
} checks[] = {
    {DATA_CORRUPTION, "data_corruption"},
    {SERIALIZABLE_READ, "serializable_read"},
    {LINEARIZABLE_READ, "linearizable_read"},
    {NON_LEARNER, "non_learner"},
};
#define CHECK_COUNT (sizeof checks / sizeof *checks)

struct probe {
    struct api *api;
    struct http_call *call;
    struct node_request *read; /* NULL: no read index is pending */
    const struct probe_path *path;
    unsigned wanted; /* the checks to run */
    bool verbose;
    bool awaits_report; /* it is in api->scrapes, until its timer fires */
    struct loop_timer timer;
    LIST_ENTRY(probe) link;
};

struct probe_path {
    const char *path;
    unsigned checks;                                       /* each is also available alone, as PATH/NAME */
    bool (*begin_fn)(struct probe *p, struct slice query); /* selects the checks; false: it has already responded */
    void (*reply_fn)(struct probe *p, enum status read);   /* read: the result of the read index, if one was needed */
};

static void reply_text(struct http_call *call, enum http_status status, struct slice text)
{
    http_call_respond(call, &(struct http_response){.status = status, .body = text});
}

/* ---- checks ---- */

/* Tests that the store responds by reading the empty key, which never exists, as etcd does. */
static enum status read_local(const struct api *a)
{
    struct mvcc_kv kv;
    enum status st = mvcc_get(node_store(a->node), slice_of(NULL, 0), mvcc_revision(node_store(a->node)), false, &kv);

    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Returns why the check fails, or NULL if it passes. */
static const char *run_check(const struct probe *p, unsigned check, enum status read)
{
    const struct api *a = p->api;
    enum status st = ST_OK;

    if (check == DATA_CORRUPTION)
        return node_has_alarm(a->node, ALARM_CORRUPT) ? "alarm activated: CORRUPT" : NULL;
    if (check == NON_LEARNER)
        return node_is_plain_learner(a->node) ? "not supported for learner" : NULL;
    st = check == LINEARIZABLE_READ && read != ST_OK ? read : read_local(a);
    if (st != ST_OK)
        return status_text(st);
    /* Clients cannot read yet, but a restart by a liveness probe would not help. */
    return node_has_caught_up(a->node) || strcmp(p->path->path, "/livez") == 0 ? NULL : "the member has not caught up";
}

static void count_check(struct check_counters *c, bool has_passed)
{
    c->results[has_passed]++;
    c->has_passed = has_passed;
}

/* ---- /livez and /readyz ---- */

static unsigned find_check(struct slice name)
{
    for (size_t i = 0; i < CHECK_COUNT; i++)
        if (slice_equal(name, slice_of_text(checks[i].name)))
            return checks[i].bit;
    return 0;
}

static bool begin_checks(struct probe *p, struct slice query)
{
    struct buf name = {0}, value = {0};
    unsigned excluded = 0;

    while (http_query_next(&query, &name, &value)) {
        if (slice_equal(buf_slice(&name), slice_of_text("exclude")))
            excluded |= find_check(buf_slice(&value));
        p->verbose |= slice_equal(buf_slice(&name), slice_of_text("verbose"));
    }
    buf_fini(&name);
    buf_fini(&value);
    if (p->wanted == p->path->checks)
        p->wanted &= ~excluded;
    return true;
}

static void reply_checks(struct probe *p, enum status read)
{
    CLEANUP(buf_fini) struct buf text = {0};
    bool is_healthy = true;

    for (size_t i = 0; i < CHECK_COUNT; i++) {
        const char *why = p->wanted & checks[i].bit ? run_check(p, checks[i].bit, read) : NULL;
        if (why)
            buf_printf(&text, "[-]%s failed: %s\n", checks[i].name, why);
        else if (p->wanted & checks[i].bit)
            buf_printf(&text, "[+]%s ok\n", checks[i].name);
        if (p->wanted & checks[i].bit)
            count_check(&p->api->counters.checks[strcmp(p->path->path, "/readyz") == 0][i], !why);
        is_healthy &= !why;
    }
    if (is_healthy && !p->verbose)
        buf_clear(&text);
    buf_append_text(&text, is_healthy ? "ok\n" : "\n");
    reply_text(p->call, is_healthy ? HTTP_OK : HTTP_UNAVAILABLE, buf_slice(&text));
}

/* ---- /health ---- */

static void reply_health(struct probe *p, const char *what, const char *why)
{
    CLEANUP(buf_fini) struct buf text = {0};

    count_check(&p->api->counters.health, !what);
    buf_printf(&text, "{\"health\":\"%s\",\"reason\":\"%s%s\"}%s", what ? "false" : "true", what ? what : "", why, what ? "\n" : "");
    http_call_respond(
        p->call, &(struct http_response){.status = what ? HTTP_UNAVAILABLE : HTTP_OK, .body = buf_slice(&text), .allows_sniffing = !what});
}

/* Returns the text of an active alarm that the query does not exclude, or NULL. */
static const char *find_alarm(const struct api *a, struct slice query, bool *ret_serializable)
{
    static const struct {
        unsigned type;
        const char *name, *text;
    } rows[] = {{ALARM_NO_SPACE, "NOSPACE", "ALARM NOSPACE"}, {ALARM_CORRUPT, "CORRUPT", "ALARM CORRUPT"}};
    struct buf name = {0}, value = {0};
    bool excluded[2] = {false}, has_read = false;
    const char *found = NULL;

    while (http_query_next(&query, &name, &value)) {
        for (size_t i = 0; i < 2; i++)
            excluded[i] |=
                slice_equal(buf_slice(&name), slice_of_text("exclude")) && slice_equal(buf_slice(&value), slice_of_text(rows[i].name));
        if (slice_equal(buf_slice(&name), slice_of_text("serializable")) && !has_read) { /* the first one counts */
            *ret_serializable = slice_equal(buf_slice(&value), slice_of_text("true"));
            has_read = true;
        }
    }
    buf_fini(&name);
    buf_fini(&value);
    for (size_t i = 0; i < 2 && !found; i++)
        if (!excluded[i] && node_has_alarm(a->node, rows[i].type))
            found = rows[i].text;
    return found;
}

static bool begin_health(struct probe *p, struct slice query)
{
    bool serializable = false;
    const char *alarm = find_alarm(p->api, query, &serializable);
    struct raft_status raft;

    node_get_raft_status(p->api->node, &raft);
    if (!alarm && !serializable && !raft.leader)
        alarm = "RAFT NO LEADER";
    p->wanted = serializable ? SERIALIZABLE_READ : LINEARIZABLE_READ;
    if (alarm)
        reply_health(p, alarm, "");
    return !alarm;
}

static void reply_read(struct probe *p, enum status read)
{
    const char *why = run_check(p, p->wanted, read);

    reply_health(p, why ? "RANGE ERROR:" : NULL, why ? why : "");
}

/* ---- /version ---- */

static bool begin_version(struct probe *p, struct slice query)
{
    char cluster[API_VERSION_BYTES];
    CLEANUP(buf_fini) struct buf text = {0};

    (void)query;
    api_cluster_version(p->api, cluster);
    buf_printf(&text, "{\"etcdserver\":\"" ETCD_API_VERSION "\",\"etcdcluster\":\"%s\",\"storage\":\"%s\"}", cluster, cluster);
    http_call_respond(
        p->call, &(struct http_response){.status = HTTP_OK, .type = "application/json", .body = buf_slice(&text), .allows_sniffing = true});
    return false;
}

/* ---- /debug/vars: the counters and the pending background work of this member, as one JSON object ---- */

static void append_pending(const struct node_activity *now, bool has_tasks, struct buf *out)
{
    const struct {
        const char *name;
        bool is_pending;
    } rows[] = {
        {"log", now->writes_log},
        {"apply", now->applies},
        {"checkpoint", now->writes_checkpoint},
        {"compaction", now->compacts},
        {"snapshot", now->transfers_snapshot},
        {"storage", now->runs_storage_jobs},
        {"tasks", has_tasks},
    };
    const char *separator = "";

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (rows[i].is_pending) {
            buf_printf(out, "%s\"%s\"", separator, rows[i].name);
            separator = ",";
        }
    }
}

static void append_debug_vars(const struct api *a, struct buf *out)
{
    struct node_activity now;

    node_get_activity(a->node, &now);
    buf_printf(out, "{\"applied_index\":%" PRIu64, now.applied_index);
    buf_printf(out, ",\"first_index\":%" PRIu64, now.first_index);
    buf_printf(out, ",\"wal_syncs\":%" PRIu64, now.wal_syncs);
    buf_printf(out, ",\"wal_written_bytes\":%" PRIu64, now.wal_bytes);
    buf_printf(out, ",\"index_visits\":%" PRIu64, mvcc_counters(node_store(a->node))->index_visits);
    buf_printf(out, ",\"record_reads\":%" PRIu64, mvcc_counters(node_store(a->node))->record_reads);
    buf_append_text(out, ",\"pending\":[");
    append_pending(&now, scheduler_is_busy(node_scheduler(a->node), loop_now_ns(a->loop)), out);
    buf_append_text(out, "]}\n");
}

static bool begin_debug_vars(struct probe *p, struct slice query)
{
    CLEANUP(buf_fini) struct buf text = {0};

    (void)query;
    append_debug_vars(p->api, &text);
    http_call_respond(p->call, &(struct http_response){.status = HTTP_OK, .type = "application/json", .body = buf_slice(&text)});
    return false;
}

/* ---- /metrics ---- */

_Static_assert(CHECK_COUNT == API_CHECKS, "each check has its counters");

/* Writes a sample for each check that has run: the count of one status, or with NULL the last result. */
static void write_checks(const struct api *a, const char *status, struct metrics *m)
{
    for (size_t is_readyz = 0; is_readyz < 2; is_readyz++) {
        for (size_t i = 0; i < CHECK_COUNT; i++) {
            const struct check_counters *c = &a->counters.checks[is_readyz][i];
            if (!c->results[false] && !c->results[true])
                continue;
            metrics_label_text(m, "name", checks[i].name);
            if (status)
                metrics_label_text(m, "status", status);
            metrics_label_text(m, "type", is_readyz ? "readyz" : "livez");
            metrics_sample(m, status ? (double)c->results[strcmp(status, "success") == 0] : c->has_passed);
        }
    }
}

static bool has_problems_within(const struct api *a, int64_t age_ns)
{
    return a->problems_ns && loop_now_ns(a->loop) - a->problems_ns < age_ns;
}

static void reply_metrics(struct probe *p, enum status read)
{
    struct metrics m = {0};

    (void)read;
    api_write_metrics(p->api, &m);
    problem_set_write_metrics(has_problems_within(p->api, REPORT_AGE_NS_MAX) ? &p->api->problems : NULL, &m);
    metrics_counter(&m, "etcd_server_health_success", p->api->counters.health.results[true], "Requests for /health that passed.");
    metrics_counter(&m, "etcd_server_health_failures", p->api->counters.health.results[false], "Requests for /health that failed.");
    metrics_family(&m, "etcd_server_healthcheck", METRIC_GAUGE, "1 if a check of /livez or /readyz passed the last time.");
    write_checks(p->api, NULL, &m);
    metrics_family(&m, "etcd_server_healthchecks_total", METRIC_COUNTER, "Results of the checks of /livez and /readyz.");
    write_checks(p->api, "error", &m);
    write_checks(p->api, "success", &m);
    http_call_respond(p->call, &(struct http_response){.status = HTTP_OK, .type = METRICS_CONTENT_TYPE, .body = buf_slice(&m.text)});
    metrics_fini(&m);
}

static bool begin_metrics(struct probe *p, struct slice query)
{
    (void)query;
    p->awaits_report = p->api->request_report_fn && !has_problems_within(p->api, PROBLEMS_FRESH_NS);
    return true;
}

static void on_scrape_due(void *arg)
{
    struct probe *p = arg;

    LIST_REMOVE(p, link);
    reply_metrics(p, ST_OK);
    free(p);
}

static void await_report(struct probe *p)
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

/* ---- routing ---- */

static const struct probe_path paths[] = {
    {"/debug/vars", 0, begin_debug_vars, NULL},
    {"/health", 0, begin_health, reply_read},
    {"/livez", SERIALIZABLE_READ, begin_checks, reply_checks},
    {"/metrics", 0, begin_metrics, reply_metrics},
    {"/readyz", DATA_CORRUPTION | SERIALIZABLE_READ | LINEARIZABLE_READ | NON_LEARNER, begin_checks, reply_checks},
    {"/version", 0, begin_version, NULL},
};

/* Looks up a path such as "/readyz". For "/readyz/non_learner", *ret_checks contains only that check. */
static const struct probe_path *find_path(struct slice name, unsigned *ret_checks)
{
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        struct slice path = slice_of_text(paths[i].path);
        if (!slice_has_prefix(name, path))
            continue;
        *ret_checks = paths[i].checks;
        if (name.len > path.len + 1 && name.data[path.len] == '/')
            *ret_checks &= find_check(slice_of(name.data + path.len + 1, name.len - path.len - 1));
        else if (name.len > path.len)
            return NULL;
        return name.len == path.len || *ret_checks ? &paths[i] : NULL;
    }
    return NULL;
}

static void on_read(void *arg, enum status st, struct slice answer)
{
    struct probe *p = arg;

    (void)answer;
    p->path->reply_fn(p, st);
    free(p);
}

static void begin(struct api *a, struct http_call *call, const struct probe_path *path, unsigned wanted, struct slice query)
{
    struct probe *p = mem_alloc(sizeof *p);
    enum status st = ST_OK;

    *p = (struct probe){.api = a, .call = call, .path = path, .wanted = wanted};
    if (!path->begin_fn(p, query)) {
        free(p);
        return;
    }
    if (p->awaits_report) {
        await_report(p);
        return;
    }
    if (p->wanted & LINEARIZABLE_READ) {
        http_call_set_data(call, p);
        st = node_read(a->node, INT64_MAX, on_read, p, &p->read);
        if (st == ST_OK)
            return;
    }
    on_read(p, st, slice_of(NULL, 0));
}

static void reject_method(struct http_call *call, bool allows_head)
{
    http_call_add_header(call, "Allow", slice_of_text(allows_head ? "GET, HEAD" : "GET"));
    reply_text(call, HTTP_METHOD_NOT_ALLOWED, slice_of_text("Method Not Allowed\n"));
}

static void on_request(struct http_call *call, const struct http_request *r, void *service_arg)
{
    struct buf name = {0};
    unsigned wanted = 0;
    const struct probe_path *path = http_path_decode(r->path, &name) ? find_path(buf_slice(&name), &wanted) : NULL;
    bool allows_head = path && path->begin_fn == begin_metrics; /* as in etcd */

    buf_fini(&name);
    if (slice_equal(r->method, slice_of_text("OPTIONS")))
        reply_text(call, HTTP_OK, slice_of(NULL, 0));
    else if (!path)
        reply_text(call, HTTP_NOT_FOUND, slice_of_text("404 page not found\n"));
    else if (!slice_is(r->method, "GET") && !(allows_head && slice_is(r->method, "HEAD")))
        reject_method(call, allows_head);
    else
        begin(service_arg, call, path, wanted, r->query);
}

static void on_cancel(struct http_call *call, void *service_arg)
{
    struct probe *p = http_call_data(call);
    struct api *a = service_arg;

    if (p->awaits_report) {
        LIST_REMOVE(p, link);
        loop_timer_cancel(a->loop, &p->timer);
    } else {
        node_cancel(a->node, p->read);
    }
    free(p);
}

const struct http_service api_probes = {on_request, on_cancel};
