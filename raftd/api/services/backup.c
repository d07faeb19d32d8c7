/* SPDX-License-Identifier: Apache-2.0 */
/* etcdserverpb.Maintenance: Snapshot, which streams a backup file (raftd/node/snapshot/backup.h) or an etcd snapshot, and Defragment. */
#include <stdlib.h>

#include "auth/auth.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "proto/wire.h"
#include "raftd/api/access/authorize.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/services/backup_sum.h"
#include "raftd/api/services/etcd_spool.h"
#include "raftd/api/services/services.h"
#include "raftd/node/snapshot/backup.h"

#define KEEPALIVE_NS (10 * NS_PER_S)

enum { SNAPSHOT_HEADER = 1, SNAPSHOT_REMAINING = 2, SNAPSHOT_BLOB = 3, SNAPSHOT_VERSION = 4, SNAPSHOT_UNCONFIRMED = 1000 };

struct backup_stream {
    struct api_pending pending;
    struct api *api;
    struct grpc_call *call;
    int64_t begun_ns;
    uint64_t password; /* see api_reauthorize_read */
    char version[API_VERSION_BYTES];
    struct backup *backup; /* for raftd's format */
    struct backup_sum sum;
    struct etcd_spool *spool; /* for etcd's format */
    struct loop_timer keepalive;
    struct task next;
};

static void backup_stream_free(struct backup_stream *s)
{
    task_cancel(&s->next);
    api_counters_observe(&s->api->counters, TIMING_SNAPSHOT, loop_now_ns(s->api->loop) - s->begun_ns);
    s->api->backup_count--;
    backup_end(s->backup);
    backup_sum_end(&s->sum);
    etcd_spool_end(s->spool);
    loop_timer_cancel(s->api->loop, &s->keepalive);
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

/* Sends one message. `remaining` is 0 only in the last one. */
static void send_blob(struct backup_stream *s, struct slice blob, uint64_t remaining)
{
    struct buf *out = api_response_buffer(s->api);
    struct kv_header h;

    node_get_header(s->api->node, &h);
    kv_encode_header(out, SNAPSHOT_HEADER, &h, mvcc_revision(node_store(s->api->node)));
    wire_uint(out, SNAPSHOT_REMAINING, remaining);
    wire_bytes(out, SNAPSHOT_BLOB, blob);
    wire_text(out, SNAPSHOT_VERSION, s->spool ? s->version : ETCD_API_VERSION);
    wire_bool(out, SNAPSHOT_UNCONFIRMED, s->spool ? etcd_spool_is_unconfirmed(s->spool) : backup_is_unconfirmed(s->backup));
    put_bytes(grpc_call_message(s->call, buf_len(out)), buf_slice(out).data, buf_len(out));
}

/* Sends empty messages until the first bytes are ready, because clients and proxies give up on a silent stream. */
static void on_keepalive(void *arg)
{
    struct backup_stream *s = arg;

    if (!grpc_call_is_full(s->call))
        send_blob(s, slice_of(NULL, 0), 1);
    loop_timer_set(s->api->loop, &s->keepalive, loop_now_ns(s->api->loop) + KEEPALIVE_NS);
}

/* Works like etcd_spool_step. The remaining bytes are an estimate from the store's size. */
static enum status step_backup(struct backup_stream *s, struct buf *out, uint64_t *ret_remaining, struct error *ret_error)
{
    uint64_t used, quota;
    bool is_last;
    enum status st = backup_step(s->backup, out, &is_last);

    if (st != ST_OK)
        return error_set(ret_error, st, "%s", backup_explain(st));
    backup_sum_add(&s->sum, out, is_last);
    node_get_sizes(s->api->node, &used, &quota);
    if (is_last)
        *ret_remaining = 0;
    else
        *ret_remaining = used > s->sum.bytes ? used - s->sum.bytes : 1;
    return ST_OK;
}

/* A backup follows the store up to its current revision, so the client must keep its password and the role root until the end. */
static enum status reauthorize(struct backup_stream *s, struct error *ret_error)
{
    enum status st = auth_authorize_admin(node_auth(s->api->node), grpc_call_principal(s->call));

    if (st == ST_OK)
        st = api_reauthorize_read(s->api, s->call, &s->password, &(struct mvcc_span){.open = true});
    return st == ST_OK ? st : error_set(ret_error, st, "%s", status_text(st));
}

static void step(void *arg)
{
    struct backup_stream *s = arg;
    struct grpc_call *call = s->call;
    CLEANUP(buf_fini) struct buf bytes = {0};
    struct error error;
    uint64_t remaining = 0;
    enum status st = reauthorize(s, &error);

    if (st == ST_OK)
        st = s->spool ? etcd_spool_step(s->spool, &bytes, &remaining, &error) : step_backup(s, &bytes, &remaining, &error);
    if (st == ST_OK && buf_len(&bytes)) {
        loop_timer_cancel(s->api->loop, &s->keepalive);
        send_blob(s, buf_slice(&bytes), remaining);
    }
    if (st == ST_OK && remaining) {
        if (buf_len(&bytes))
            queue_step(s);
    } else {
        grpc_call_set_data(call, NULL);
        backup_stream_free(s);
        grpc_call_finish(call, st, st == ST_OK ? NULL : error.text);
    }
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
    s->begun_ns = loop_now_ns(a->loop);
    a->backup_count++;
    task_init(&s->next, node_scheduler(a->node), TASK_BACKGROUND, step, s);
    loop_timer_init(&s->keepalive, on_keepalive, s);
    if (a->etcd_spools) {
        api_cluster_version(a, s->version);
        s->spool = etcd_spool_begin(a, s->version, queue_step, s);
    } else {
        s->backup = backup_begin(a->node, queue_step, s);
        backup_sum_begin(&s->sum);
    }
    loop_timer_set(a->loop, &s->keepalive, loop_now_ns(a->loop) + KEEPALIVE_NS);
    grpc_call_set_data(call, s);
    queue_step(s);
}

/* Does nothing: segments are rewritten automatically when that is worthwhile. */
void api_defragment(struct api *a, struct grpc_call *call, struct slice message)
{
    (void)a;
    (void)message;
    api_reply(call, slice_of(NULL, 0));
}
