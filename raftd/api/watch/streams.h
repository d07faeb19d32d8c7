/* SPDX-License-Identifier: Apache-2.0 */
/* Streams of etcdserverpb.Watch, between watch.c, which takes their requests, and send.c, which sends their events. */
#ifndef RAFTD_API_WATCH_STREAMS_H
#define RAFTD_API_WATCH_STREAMS_H

#include <uthash.h>

#include "auth/auth.h"
#include "mvcc/watch.h"
#include "raftd/api/core/context.h"
#include "raftd/api/watch/events.h"

TAILQ_HEAD(watch_list, watch);

/* The prefetch for the next batch of events. */
struct watch_fetch {
    struct api *api;
    struct fetch_job *job; /* NULL: none is running */
    unsigned stage;        /* how many of its stages are complete */
};

struct watch_service {
    struct watch_hub *hub;
    TAILQ_HEAD(, watch_stream) streams;
    int64_t progress_ns;     /* between two progress notifications */
    struct watch_list dirty; /* watches with unsent events */
    struct event_encoder encoder;
    struct watch_fetch news, history;
    bool has_news; /* more events were collected since send_rest last ran */
    struct loop_task publish;
    struct task send_rest;     /* sends to the next batch of dirty watches */
    struct task catch_up;      /* reads the next batch of history */
    struct task judge_watches; /* checks the permissions of the next batch of streams */
};

struct watch {
    /* What each event looks at is in one line of the processor's cache: this, and the beginning of what was collected. */
    struct api *api;
    uint64_t judged; /* rights_now, when it was found that he may */
    unsigned wishes;
    bool no_put, no_delete, fragment;
    bool dirty;                 /* it is to be sent something */
    struct collected collected; /* which is that */
    struct watch_stream *stream;
    int64_t id;
    mvcc_rev start_rev; /* 0: from when it was made */
    struct watcher *watcher;
    struct limiter_client *client; /* whose it is */
    bool progress_notify;
    bool quiet; /* no event since the last notice of progress */
    TAILQ_ENTRY(watch) link;
    TAILQ_ENTRY(watch) dirty_link;
    UT_hash_handle hh; /* by id */
};

struct watch_stream {
    struct api *api;
    struct grpc_call *call;
    uint64_t judged;   /* of all its watches */
    uint64_t password; /* api_password_of */
    int64_t next_id;
    size_t collected_bytes; /* of events of all its watches, about */
    struct watch_list watches;
    struct watch *by_id;
    struct loop_timer progress;
    TAILQ_ENTRY(watch_stream) link;
};

struct reply {
    int64_t id;
    bool created, canceled, fragment;
    mvcc_rev compact_revision;
    const char *reason;
};

static inline mvcc_rev revision_now(const struct api *a)
{
    return mvcc_revision(node_store(a->node));
}

/* Another number after each change. 0: users are off. */
static inline uint64_t rights_now(const struct api *a)
{
    return auth_is_on(node_auth(a->node)) ? auth_revision(node_auth(a->node)) : 0;
}

/* ---- watch.c ---- */

/* May its client still read what it watches? */
enum status watch_judge_anew(struct watch *w) MUST_CHECK;
/* Those that were too slow: what they have to read next is gone. Their clients begin anew, from the revision that they are told. */
void watch_end_compacted(struct api *a);
void watch_end_all_streams(struct api *a, enum status st);

/* As watch_judge_anew, if rights have changed: it is asked for each event. */
static inline enum status judge_watch(struct watch *w)
{
    return w->judged == rights_now(w->api) ? ST_OK : watch_judge_anew(w);
}

/* ---- send.c ---- */

void watch_send_init(struct api *a);
void watch_send_fini(struct api *a); /* once all streams have ended */
void watch_send_reply(struct watch_stream *s, const struct reply *r);
/* Its events, before their turn: for what its client is told next. */
void watch_send_now(struct watch *w);

#endif
