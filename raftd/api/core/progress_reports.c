/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/progress_reports.h"

#include "common/clock.h"
#include "raftd/api/core/method.h"

#define INTERVAL_NS (500 * NS_PER_MS)

static void schedule(struct api *a)
{
    struct progress_reports *p = &a->progress_reports;

    p->checked_ns = loop_now_ns(a->loop);
    loop_timer_set(a->loop, &p->timer, p->checked_ns + INTERVAL_NS);
}

static void on_timer(void *arg)
{
    struct api *a = arg;
    const struct progress_reports *p = &a->progress_reports;

    if (node_request_expiry_ns(a->node, p->checked_ns) > p->checked_ns + node_request_timeout_ns(a->node))
        grpc_server_report_progress(a->server);
    if (loop_now_ns(a->loop) < node_request_expiry_ns(a->node, p->request_ns))
        schedule(a);
}

void progress_reports_note_request(struct api *a)
{
    a->progress_reports.request_ns = loop_now_ns(a->loop);
    if (!a->progress_reports.timer.heap_slot)
        schedule(a);
}

void progress_reports_init(struct api *a)
{
    loop_timer_init(&a->progress_reports.timer, on_timer, a);
}

void progress_reports_fini(struct api *a)
{
    loop_timer_cancel(a->loop, &a->progress_reports.timer);
}
