/* SPDX-License-Identifier: Apache-2.0 */
/* etcdserverpb.Maintenance: Snapshot, which streams a backup file (raftd/node/snapshot/backup.h), and Defragment. */
#include <stdlib.h>

#include "common/limits.h"
#include "common/mem.h"
#include "proto/wire.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/services/backup_sum.h"
#include "raftd/api/services/services.h"
#include "raftd/node/snapshot/backup.h"

enum { SNAPSHOT_HEADER = 1, SNAPSHOT_REMAINING = 2, SNAPSHOT_BLOB = 3, SNAPSHOT_VERSION = 4 };

struct backup_stream {
    struct api_pending pending;
    struct api *api;
    struct grpc_call *call;
    struct backup *backup;
    struct backup_sum sum;
    struct task next;
};

static void backup_stream_free(struct backup_stream *s)
{
    task_cancel(&s->next);
    s->api->backup_count--;
    backup_end(s->backup);
    backup_sum_end(&s->sum);
    free(s);
}

static void on_cancel(struct api *a, struct api_pending *p)
{
    (void)a;
    backup_stream_free((struct backup_stream *)p);
}

static void queue_step(void *arg)
{
    struct backup_stream *s = arg;

    if (!grpc_call_is_full(s->call))
        task_queue(&s->next);
}

void api_snapshot_on_writable(struct grpc_call *call, void *service_arg)
{
    (void)service_arg;
    queue_step(grpc_call_data(call));
}

/* Sends one message. The remaining bytes are an estimate from the store's size, and are 0 only in the last message. */
static void send_blob(struct backup_stream *s, struct slice blob, bool is_last)
{
    uint64_t used, quota, sent = s->sum.bytes;
    struct buf *out = api_response_buffer(s->api);
    struct kv_header h;

    node_get_sizes(s->api->node, &used, &quota);
    node_get_header(s->api->node, &h);
    kv_encode_header(out, SNAPSHOT_HEADER, &h, mvcc_revision(node_store(s->api->node)));
    wire_uint(out, SNAPSHOT_REMAINING, is_last ? 0 : used > sent ? used - sent : 1);
    wire_bytes(out, SNAPSHOT_BLOB, blob);
    wire_text(out, SNAPSHOT_VERSION, ETCD_API_VERSION);
    put_bytes(grpc_call_message(s->call, buf_len(out)), buf_slice(out).data, buf_len(out));
}

static void step(void *arg)
{
    struct backup_stream *s = arg;
    struct grpc_call *call = s->call;
    struct buf bytes = {0};
    bool is_last;
    enum status st = backup_step(s->backup, &bytes, &is_last);

    if (st == ST_OK)
        backup_sum_add(&s->sum, &bytes, is_last);
    if (st == ST_OK && buf_len(&bytes))
        send_blob(s, buf_slice(&bytes), is_last);
    if (st == ST_OK && !is_last) {
        if (buf_len(&bytes))
            queue_step(s);
    } else {
        grpc_call_set_data(call, NULL);
        backup_stream_free(s);
        grpc_call_finish(call, st, st == ST_OK ? NULL : backup_explain(st));
    }
    buf_fini(&bytes);
}

void api_snapshot(struct api *a, struct grpc_call *call, struct slice message)
{
    struct backup_stream *s;

    (void)message; /* it has no fields */
    if (a->backup_count >= SAVINGS_MAX) {
        api_reject(a, call, "backups");
        return;
    }
    api_log_admin_call(call);
    s = mem_zero(sizeof *s);
    s->pending.cancel_fn = on_cancel;
    s->api = a;
    s->call = call;
    a->backup_count++;
    task_init(&s->next, node_scheduler(a->node), TASK_BACKGROUND, step, s);
    s->backup = backup_begin(a->node, queue_step, s);
    backup_sum_begin(&s->sum);
    grpc_call_set_data(call, s);
    queue_step(s);
}

/* Does nothing: segments are rewritten automatically when that is worthwhile. */
void api_defragment(struct api *a, struct grpc_call *call, struct slice message)
{
    (void)message;
    api_reply(a, call, slice_of(NULL, 0));
}
