/* SPDX-License-Identifier: Apache-2.0 */
/* /debug/vars: the counters and the pending background work of this member, as one JSON object. */
#include "raftd/api/services/probe.h"

#include <inttypes.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "mvcc/counters.h"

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

    for (size_t i = 0; i < COUNT_OF(rows); i++) {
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

bool probe_begin_debug_vars(struct probe *p, struct slice query)
{
    CLEANUP(buf_fini) struct buf text = {0};

    (void)query;
    append_debug_vars(p->api, &text);
    http_call_respond(p->call, &(struct http_response){.status = HTTP_OK, .type = "application/json", .body = buf_slice(&text)});
    return false;
}
