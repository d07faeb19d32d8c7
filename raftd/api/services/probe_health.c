/* SPDX-License-Identifier: Apache-2.0 */
/* The health checks of /health, /livez and /readyz, and their counters. */
#include "raftd/api/services/probe.h"

#include "common/array.h"
#include "common/cleanup.h"

static const struct check {
    unsigned bit;
    const char *name;
} checks[] = {
    {DATA_CORRUPTION, "data_corruption"},
    {SERIALIZABLE_READ, "serializable_read"},
    {LINEARIZABLE_READ, "linearizable_read"},
    {NON_LEARNER, "non_learner"},
};
#define CHECK_COUNT COUNT_OF(checks)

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

unsigned probe_find_check(struct slice name)
{
    for (size_t i = 0; i < CHECK_COUNT; i++)
        if (slice_equal(name, slice_of_text(checks[i].name)))
            return checks[i].bit;
    return 0;
}

bool probe_begin_checks(struct probe *p, struct slice query)
{
    struct buf name = {0}, value = {0};
    unsigned excluded = 0;

    while (http_query_next(&query, &name, &value)) {
        if (slice_equal(buf_slice(&name), slice_of_text("exclude")))
            excluded |= probe_find_check(buf_slice(&value));
        p->verbose |= slice_equal(buf_slice(&name), slice_of_text("verbose"));
    }
    buf_fini(&name);
    buf_fini(&value);
    if (p->wanted == p->path->checks)
        p->wanted &= ~excluded;
    return true;
}

void probe_reply_checks(struct probe *p, enum status read)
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
    probe_reply_text(p->call, is_healthy ? HTTP_OK : HTTP_UNAVAILABLE, buf_slice(&text));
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

bool probe_begin_health(struct probe *p, struct slice query)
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

void probe_reply_health(struct probe *p, enum status read)
{
    const char *why = run_check(p, p->wanted, read);

    reply_health(p, why ? "RANGE ERROR:" : NULL, why ? why : "");
}

/* ---- /metrics ---- */

_Static_assert(CHECK_COUNT == API_CHECKS, "each check has its counters");

/* Writes a sample for each check that has run: the count of one status, or with NULL the last result. */
void probe_write_checks(const struct api *a, const char *status, struct metrics *m)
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
