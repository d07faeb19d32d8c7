/* SPDX-License-Identifier: Apache-2.0 */
/* One request to a monitoring endpoint. probes.c routes it, and owns it until it has responded or waits for a report. */
#ifndef RAFTD_API_SERVICES_PROBE_H
#define RAFTD_API_SERVICES_PROBE_H

#include "raftd/api/services/services.h"

/* The health checks, as bits. */
enum { DATA_CORRUPTION = 1, SERIALIZABLE_READ = 2, LINEARIZABLE_READ = 4, NON_LEARNER = 8 };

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

static inline void probe_reply_text(struct http_call *call, enum http_status status, struct slice text)
{
    http_call_respond(call, &(struct http_response){.status = status, .body = text});
}

/* probe_health.c */
unsigned probe_find_check(struct slice name);
bool probe_begin_checks(struct probe *p, struct slice query);
void probe_reply_checks(struct probe *p, enum status read);
bool probe_begin_health(struct probe *p, struct slice query);
void probe_reply_health(struct probe *p, enum status read);
void probe_write_checks(const struct api *a, const char *status, struct metrics *m);

/* probe_debug.c */
bool probe_begin_debug_vars(struct probe *p, struct slice query);

/* probe_metrics.c */
void probe_reply_metrics(struct probe *p, enum status read);
bool probe_begin_metrics(struct probe *p, struct slice query);
void probe_await_report(struct probe *p);

#endif
