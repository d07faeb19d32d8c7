/* SPDX-License-Identifier: Apache-2.0 */
/* State of the Watch service, shared by watch.c, which handles requests, and send.c, which sends events. */
#ifndef RAFTD_API_WATCH_STREAMS_H
#define RAFTD_API_WATCH_STREAMS_H

#include <uthash.h>

#include "auth/auth.h"
#include "mvcc/watch/watch.h"
#include "raftd/api/core/context.h"
#include "raftd/api/watch/events.h"

TAILQ_HEAD(watch_list, watch);

/* The prefetch for the next batch of events. */
struct watch_fetch {
    struct api *api;
    struct prefetcher_job *job; /* NULL: none is running */
    unsigned stage;             /* how many of its stages are complete */
};

struct watch_service {
    struct watch_hub *hub;
    TAILQ_HEAD(, watch_stream) streams;
    int64_t progress_ns;     /* between two progress notifications */
    mvcc_rev compact_rev;    /* of the last compaction that was reported to the streams */
    struct watch_list dirty; /* watches with unsent events */
    struct event_encoder encoder;
    struct watch_fetch publish_fetch, catch_up_fetch;
    bool has_new_events; /* more events were collected since send_rest last ran */
    struct loop_task publish;
    struct task send_rest;   /* sends to the next batch of dirty watches */
    struct task catch_up;    /* reads the next batch of history */
    struct task reauthorize; /* checks the permissions of the next batch of streams */
};

struct watch {
    /* The fields that every event reads share one cache line: these and the start of `unsent`. */
    struct api *api;
    uint64_t authorized_at; /* the rights_now at which it was last authorized */
    unsigned format;
    bool no_put, no_delete, fragment;
    bool dirty; /* in watch_service.dirty */
    struct event_queue unsent;
    struct watch_stream *stream;
    int64_t id;
    mvcc_rev start_rev; /* 0: from its creation */
    struct watcher *watcher;
    struct limiter_client *client; /* holds a unit of SHARE_WATCHES */
    bool progress_notify;
    bool quiet; /* no event since the last progress notification */
    TAILQ_ENTRY(watch) link;
    TAILQ_ENTRY(watch) dirty_link;
    UT_hash_handle hh; /* by id */
};

struct watch_stream {
    struct api *api;
    struct grpc_call *call;
    uint64_t authorized_at; /* the rights_now at which all its watches were last authorized */
    uint64_t password;      /* api_password_version */
    int64_t next_id;
    size_t unsent_bytes; /* approximate total of the unsent events of its watches */
    size_t watch_bytes;  /* the memory of its watches, which is charged to the call */
    struct watch_list watches;
    struct watch *by_id;
    struct held_id *held_ids; /* oldest first */
    struct loop_timer progress;
    bool wants_exact_progress;
    TAILQ_ENTRY(watch_stream) link;
};

struct reply {
    int64_t id;
    bool created, canceled, fragment, exact;
    mvcc_rev compact_revision;
    const char *reason;
};

static inline mvcc_rev revision_now(const struct api *a)
{
    return mvcc_revision(node_store(a->node));
}

/* Returns the auth revision, or 0 while authentication is disabled. */
static inline uint64_t rights_now(const struct api *a)
{
    return auth_is_on(node_auth(a->node)) ? auth_revision(node_auth(a->node)) : 0;
}

/* ---- watch.c ---- */

/* Checks that the client may still read the watched keys. */
enum status watch_reauthorize(struct watch *w) MUST_CHECK;
/* Cancels the watches whose next event has been compacted. The response tells the client the revision to restart from. */
void watch_end_compacted(struct api *a);
/* After a compaction, reports progress to the streams that want it. They could otherwise not resume, although they have missed nothing. */
void watch_report_compaction(struct api *a);
/* Cancels a watch in the middle of a revision, as if that had been compacted, so that the client reads the keys again. */
void watch_end_oversized(struct watch *w);
void watch_end_all_streams(struct api *a, enum status st);

/* Calls watch_reauthorize only if permissions have changed. Runs for every event. */
static inline enum status watch_authorize(struct watch *w)
{
    return w->authorized_at == rights_now(w->api) ? ST_OK : watch_reauthorize(w);
}

/* ---- oversized.c ---- */

/* Ends watches with an incomplete revision until the encoded events fit into bytes_max, but only those of clients above their share. */
void watch_limit_incomplete(struct api *a, size_t bytes_max);

/* ---- send.c ---- */

void watch_send_init(struct api *a);
void watch_send_fini(struct api *a); /* once all streams have ended */
void watch_send_reply(struct watch_stream *s, const struct reply *r);
/* Sends the watch's collected events at once, so that they precede the next response. */
void watch_send_now(struct watch *w);

#endif
