/* SPDX-License-Identifier: Apache-2.0 */
/* The body of /debug/vars: the counters and the pending background work of this member, as one JSON object. */
#include <inttypes.h>

#include "raftd/api/core/context.h"

static void append_pending(const struct node_activity *now, struct buf *out)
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
    };
    const char *separator = "";

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (rows[i].is_pending) {
            buf_printf(out, "%s\"%s\"", separator, rows[i].name);
            separator = ",";
        }
    }
}

void api_append_debug_vars(const struct api *a, struct buf *out)
{
    struct node_activity now;

    node_get_activity(a->node, &now);
    buf_printf(out, "{\"applied_index\":%" PRIu64, now.applied_index);
    buf_printf(out, ",\"wal_syncs\":%" PRIu64, now.wal_syncs);
    buf_printf(out, ",\"wal_written_bytes\":%" PRIu64, now.wal_bytes);
    buf_append_text(out, ",\"pending\":[");
    append_pending(&now, out);
    buf_append_text(out, "]}\n");
}
