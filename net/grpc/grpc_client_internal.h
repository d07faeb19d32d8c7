/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of the gRPC client share. grpc_client.c: the channel and its connection. grpc_request.c: requests,
 * on that connection or waiting for one. A request is in its channel's list `active` until its result stands, then in
 * `ended` until the end of the round, when done_fn hears it.
 */
#ifndef NET_GRPC_GRPC_CLIENT_INTERNAL_H
#define NET_GRPC_GRPC_CLIENT_INTERNAL_H

#include <nghttp2/nghttp2.h>

#include "common/buf.h"
#include "net/conn/conn.h"
#include "net/socket/dialer.h"
#include "net/grpc/grpc_client.h"

/*
 * nghttp2 1.65 and later send request bodies in order, so an upload would block the keep-alives. After its first frame, a body therefore
 * waits in the channel's queue `uploads` for each further frame.
 */
enum upload_state { UPLOAD_MAY_SEND, UPLOAD_HAS_SENT, UPLOAD_QUEUED };

struct grpc_request {
    struct grpc_channel *channel;
    char *path;
    char *acts_for;      /* or NULL */
    unsigned token;      /* the how manieth it was sent with */
    bool omits_token;
    enum status rejection; /* for its token, while it waits to be sent again; else ST_OK */
    unsigned resends;      /* after such rejections */
    bool is_stream, led, is_check;
    bool has_end; /* grpc_stream_end */
    bool once;           /* waits for a server that is heard */
    bool is_gated;       /* waits while the channel's gate is closed */
    int32_t stream;      /* -1: waits for a connection */
    struct buf out;      /* frames; a unary request's stay, in case that the server says it has not begun */
    size_t out_sent;
    enum upload_state upload;
    TAILQ_ENTRY(grpc_request) upload_link;
    struct buf in;
    bool deferred;       /* nghttp2 asked for data when there was none */
    int http_status;
    int grpc_code;       /* -1: none arrived */
    struct buf text;
    int64_t begun_ns;
    struct grpc_timeout timeout;
    struct loop_timer timer;
    grpc_message_fn message_fn;
    grpc_done_fn done_fn;
    bool (*can_resend_fn)(void *arg); /* or NULL */
    void *arg;
    bool ended;
    enum status status;  /* of one that ended */
    TAILQ_ENTRY(grpc_request) link;
};
TAILQ_HEAD(request_list, grpc_request);

struct flow_sample {
    uint64_t bytes; /* received, or acknowledged by the server's kernel */
    bool has_backlog;
};

struct channel_progress {
    int64_t last_ns; /* when a transfer last made progress; 0: never */
    struct flow_sample input, output;
    struct loop_timer timer;
};

struct grpc_channel {
    struct grpc_channel_options options;
    struct url *endpoints;
    struct url *next_endpoints;  /* replace them when the connection ends; or NULL */
    unsigned next_endpoint_count;
    bool is_next_chosen;         /* the first of them is known to serve */
    char authority[sizeof ((struct url *)0)->host + 16];
    unsigned at;                 /* the endpoint that is used or tried */
    struct dialer *dialer;      /* finds whom to connect to */
    struct conn conn;            /* fd -1: none */
    bool connected;              /* the server has said its SETTINGS */
    bool leaving;                /* the server has said GOAWAY, or is a learner: no new requests here */
    bool is_learner;             /* the reason for leaving */
    bool is_abandoned;           /* the server is silent, or the owner wants another one */
    nghttp2_session *session;
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *option;
    struct loop_timer timer;     /* the end of an attempt */
    struct buf token;            /* with a NUL behind it */
    unsigned token_count;        /* that were set */
    bool awaits_token;           /* the owner is fetching a new one */
    const char *acts_for;        /* the caller's; or NULL */
    struct buf probe;            /* the message */
    struct grpc_request *probing; /* the probe under way; or NULL */
    bool held;                   /* a request waits for a server that is heard */
    bool is_gate_closed;         /* grpc_channel_set_gate */
    bool is_overdue;             /* the server has not answered the probe, and the channel stays for a call */
    int64_t heard_ns;            /* when the server last said something */
    struct loop_timer silence;   /* when it will have been silent for too long */
    struct channel_progress progress;
    struct request_list active;
    struct request_list ended;
    struct request_list uploads;
    struct loop_task deliver;
    struct grpc_channel_counters counters;
};

/* ---- grpc_client.c ---- */

/* A request left the connection: one that the server is leaving is given up with the last answer, and an overdue one at once. */
void channel_maybe_leave(struct grpc_channel *c);
/* Has the server said something a moment ago? */
bool channel_is_heard(const struct grpc_channel *c);
/* A call waits, for an answer or for a server that is heard. */
void channel_expect_answer(struct grpc_channel *c);
void channel_probe(struct grpc_channel *c);

/* ---- grpc_progress.c ---- */

/* Records that the connection has received or queued that many bytes at once. */
void progress_note_bytes(struct grpc_channel *c, size_t bytes);
/* The callback of progress.timer. */
void progress_sample(void *arg);
/* Call it when the connection ends. */
void progress_stop(struct grpc_channel *c);

/* ---- grpc_request.c ---- */

/* The server has ended its side. It need not reset the stream, which would then stay open on ours. */
void request_on_response_end(struct grpc_channel *c, int32_t stream);
void request_set_callbacks(nghttp2_session_callbacks *callbacks);
/* Lets the first queued upload send one frame. Returns false if there is none. */
bool request_resume_upload(struct grpc_channel *c);
/* Send all that wait. */
void request_submit_waiting(struct grpc_channel *c);
/* The connection is gone, and with it what was on it. */
void request_connection_lost(struct grpc_channel *c);
/* End all, now. */
void request_end_all(struct grpc_channel *c, enum status st);
/* loop_task's. */
void request_deliver(void *arg);

#endif
