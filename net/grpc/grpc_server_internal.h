/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of the gRPC server share. grpc_server.c: the server and its connections. headers.c: whether a request is
 * let in. grpc_requests.c: what comes in, from HTTP/2 frames to messages for handlers. grpc_call.c: a call, and what goes out for it.
 *
 * A call belongs to its stream until that closes (sc becomes NULL), and to its handler from the first message until
 * grpc_call_finish (with_handler). It is freed when neither has it.
 */
#ifndef NET_GRPC_GRPC_SERVER_INTERNAL_H
#define NET_GRPC_GRPC_SERVER_INTERNAL_H

#include <nghttp2/nghttp2.h>

#include "common/buf.h"
#include "common/invariant.h"
#include "net/http/flood.h"
#include "net/conn/conn.h"
#include "net/conn/limit.h"
#include "net/grpc/grpc_server.h"
#include "net/grpc/grpc_stats.h"
#include "net/http/fields.h"

#define GRPC_HTTP2_HEAD_BYTES 9 /* of every frame, RFC 9113 4.1 */

/* The request's headers that are kept. */
enum { META_TOKEN, META_AUTHORIZATION, META_HASLEADER, META_CLIENT_VERSION, META_GATEWAY, META_ACTS_FOR, META_FAULT, META_COUNT };
/* What may be wrong with them, in the order in which it is judged. */
enum head_fault { FAULT_TYPE, FAULT_TIMEOUT, FAULT_METHOD, FAULT_PATH, FAULT_ENCODING, FAULT_NONE };

/* What a plain HTTP/2 request needs of its headers, in addition to enum http_header. */
enum { HEAD_METHOD = HTTP_HEADER_COUNT, HEAD_PATH, HEAD_COUNT };

TAILQ_HEAD(call_list, grpc_call);

struct server_conn {
    struct grpc_server *server;
    struct conn conn;
    struct principal principal;
    struct conn_source *place;
    nghttp2_session *session;
    struct buf *fill;          /* where frames go while nghttp2 is asked for them */
    size_t input_bytes;        /* of requests that no handler has yet */
    size_t output_bytes;       /* of answers that are not in frames yet */
    size_t unary_bytes;        /* the part of them that belongs to unary calls */
    size_t memory_bytes;       /* own_bytes, and the charged_bytes of its calls */
    size_t own_bytes;
    size_t uncharged_bytes;    /* the sum of the positive measured_bytes of its calls */
    int64_t light_at_ns;       /* when memory_bytes was last small */
    int64_t paced_at_ns;       /* when the client last kept up with output_bytes */
    uint64_t paced_bytes;      /* conn.sent at that time */
    bool is_evicted;           /* it is about to be closed for its memory, which no longer counts */
    struct flood_guard flood;
    unsigned heard;            /* first bytes that both protocols may begin with */
    bool chosen;               /* the protocol */
    struct http1_conn *http1;  /* NULL: HTTP/2 */
    nghttp2_rcbuf *head[HEAD_COUNT]; /* of the header block that is arriving; a connection has one at a time */
    bool head_repeats;         /* that block has one of them twice */
    bool settled;              /* the preface and SETTINGS */
    bool refused;              /* it is one too many, and will be told so */
    bool noticed;              /* the first goodbye */
    bool is_leaving;           /* its client has said one */
    int32_t newest_stream;     /* that its client has opened */
    int32_t last_stream;       /* that is served; INT32_MAX until the last goodbye names it */
    const char *verdict;       /* why it is shown out: nothing is heard any more. NULL: it is not */
    int64_t finished_at_ns;    /* all is in frames */
    struct loop_timer patience;
    struct loop_timer silence; /* for clients who said hello */
    int64_t heard_at_ns;       /* the last byte */
    int64_t reported_at_ns;    /* the last GRPC_PROGRESS_PING */
    bool is_asked;             /* whether it is there, and it has not said anything since */
    struct call_list calls;    /* all, in the order they came */
    unsigned call_count;
    struct call_list held;     /* unary, waiting for the end of the turn, or for unary_bytes to fall: with their request, or their handlers to answer */
    int64_t taken_at_ns;       /* the last part of an answer, if those have not begun to wait for it since */
    struct call_list writable; /* their handlers are to be told */
    struct loop_task resume;   /* for the two lists above */
    TAILQ_ENTRY(server_conn) link;
    bool rejects_grpc;
    bool is_retiring; /* the CA of its client was replaced, so it drains */
    struct loop_timer retirement;
    struct tls_context *optional_tls; /* used if the client starts a handshake */
    bool shaking;              /* TLS is not agreed on yet */
    TAILQ_ENTRY(server_conn) shaking_link;
    LIST_ENTRY(server_conn) evicted_link;
};

/* Of a call whose user is known: most have none, and there may be a million calls. */
struct call_user {
    struct principal principal; /* the connection's, with the user */
    uint8_t name[];
};

/* There may be a hundred thousand on a connection: no room is left between the small ones. */
struct grpc_call {
    struct grpc_server *server;
    struct server_conn *sc; /* NULL: the stream is gone */
    const struct grpc_method *method; /* NULL: unknown */
    struct http_call *http;           /* NULL: gRPC */
    int32_t stream;
    enum head_fault fault;
    enum status status;
    bool is_grpc;                     /* by its headers */
    bool packs;                       /* with gzip, if it likes */
    bool headers_done, half_closed;
    bool with_handler;
    bool started;      /* a handler has got a message */
    bool responded;    /* headers are submitted */
    bool deferred;     /* nghttp2 asked for data when there was none */
    bool finished;     /* status and text stand; nothing may be added */
    bool canceled;     /* its handler knows that nobody waits */
    bool is_start_counted, is_end_counted; /* in server->stats */
    bool is_frugal;    /* grpc_call_be_frugal */
    bool was_full;     /* streaming: nothing is taken in until on_writable */
    uint8_t throttled; /* enum throttled; while it is not 0, the call is in server->throttled */
    size_t header_bytes, handler_bytes, charged_bytes;
    int64_t measured_bytes; /* what its handler keeps, less what it has charged for that; negative if it charges too much */
    struct http_fields fields;
    uint64_t body_bytes; /* that have come */
    struct buf in, out;
    struct call_user *user; /* NULL: nobody in particular, and the connection's principal holds */
    nghttp2_rcbuf *meta[META_COUNT];
    int64_t begun_ns; /* to arrive: the request, or the latest message of a stream */
    int64_t advanced_ns; /* when another REQUEST_STEP_BYTES of it had arrived; or 0 */
    int64_t deadline_ns;
    struct loop_timer timer;
    char *text; /* NULL: the table's */
    void *data; /* the handler's */
    TAILQ_ENTRY(grpc_call) link;
    struct call_list *also; /* held, writable, packed, put_off or paused; NULL: none of them */
    TAILQ_ENTRY(grpc_call) also_link;
    TAILQ_ENTRY(grpc_call) throttled_link;
    uint64_t put_off_number;
};

struct grpc_server {
    struct grpc_server_options options;
    TAILQ_HEAD(server_conn_list, server_conn) conns;
    unsigned conn_count, refused_count;
    struct conn_limit conn_limit;        /* where they come from */
    TAILQ_HEAD(, server_conn) shaking; /* oldest first */
    unsigned shaking_count;
    int64_t turn_ns;           /* of the loop, the last in which one of them spoke */
    unsigned speak, spoke;     /* connections in it, and in the one before */
    size_t turn_bytes;         /* of the next one to speak */
    uint64_t taken_bytes;      /* by clients, when it was asked last whether the server gets on */
    bool draining;
    size_t input_bytes;        /* of all connections, as the next */
    size_t output_bytes;
    size_t memory_bytes;
    LIST_HEAD(, server_conn) evicted; /* not freed yet */
    unsigned handlers_running; /* on_message can be nested, through grpc_server_go_on */
    int64_t stall_checked_ns;
    unsigned talkers;          /* connections with input_bytes */
    unsigned call_count;
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *option;
    struct buf unpacked;         /* the message that a handler has now */
    size_t unpacked_bytes;       /* in the turn of the loop that began at: */
    int64_t unpacked_at_ns;
    struct call_list packed;     /* calls whose next message waits until others are unpacked */
    struct loop_timer unpack_more;
    TAILQ_HEAD(, http_call) converting; /* responses with messages to convert (http_output.c) */
    size_t converted_bytes;      /* in the loop iteration that began at converted_at_ns */
    int64_t converted_at_ns;
    struct loop_task convert;
    struct loop_timer convert_more;
    struct call_list put_off;    /* calls whose next message cannot be judged yet */
    struct call_list paused;     /* grpc_call_pause */
    struct call_list throttled;  /* streams whose client is over its rate limit */
    struct loop_timer unthrottle;
    struct loop_task wipe;       /* what came in this round */
    struct call_list free_calls; /* for the next ones, with their buffers */
    unsigned free_count;
    struct grpc_stats stats;
};

/* ---- grpc_call.c ---- */

struct grpc_call *call_new(struct server_conn *sc, int32_t stream);
void call_pool_free(struct grpc_server *s);
/* The server answers instead of a handler, or before it; a handler that has the call is told. text NULL: the table's. */
void call_refuse(struct grpc_call *call, enum status st, const char *text);
/* The same of one who has too much under way: that is misuse. */
void call_refuse_excess(struct grpc_call *call, const char *text);
/* It breaks HTTP's own rules: its stream ends without an answer. */
void call_break(struct grpc_call *call);
/* With a status of HTTP, too, for who knows only that. */
void call_refuse_http(struct grpc_call *call, const char *http_status, enum status st, const char *text);
/* The stream is no more. */
void call_orphan(struct grpc_call *call);
/* Put it on one of sc->held, sc->writable, server->packed, server->put_off; what goes on with them runs when there is reason to. */
void call_also(struct grpc_call *call, struct call_list *list);
/* Bytes of the request came, or were taken. */
void call_input_grow(struct grpc_call *call, const uint8_t *data, size_t len);
void call_input_drop(struct grpc_call *call, size_t len);
/* Adds bytes to the output budgets of the connection and the server, or removes them. */
void call_output_charge(struct grpc_call *call, size_t len);
void call_output_refund(struct grpc_call *call, size_t len);
/* Removes bytes from the front of the call's output, and wakes a handler that waits for space. */
void call_output_consume(struct grpc_call *call, size_t len);
/* Records a DATA frame with `len` of the call's `unsent` bytes, for the flood protection and the stall timeout. */
void call_note_frame_sent(struct grpc_call *call, size_t len, size_t unsent);
/* Returns whether a request, or a message of a stream, is incomplete. */
bool call_awaits_client(const struct grpc_call *call);
int call_send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *frame_head, size_t len,
                   nghttp2_data_source *source, void *arg);

/* Submits what the call has to send. */
void call_wake(struct grpc_call *call);
/* Makes a response with many unsent bytes share the connection with the others. */
void call_interleave_if_large(const struct grpc_call *call, size_t unsent);

/* ---- throttle.c ---- */

enum throttled { THROTTLED_INPUT = 1, THROTTLED_OUTPUT = 2 };
/* Charges the next bytes of a stream's output. Returns false if they must wait; call_wake then follows later. */
bool throttle_admit_output(struct grpc_call *call, size_t len);
void throttle_forget(struct grpc_call *call);
/* The callback of server->unthrottle. */
void throttle_retry(void *server);

/* ---- grpc_memory.c ---- */

size_t server_memory_max(const struct grpc_server *s);
/* Sets *charged, a part of the connection's memory. Growth may evict any connection. */
void server_conn_charge(struct server_conn *sc, size_t *charged, size_t bytes);
/* Charge what the connection itself, or the call, holds now. input_bytes: received, and not yet part of a call. */
void server_conn_account(struct server_conn *sc, size_t input_bytes);
void call_account(struct grpc_call *call);
/* Returns the net allocations of the thread less the call's charges. Only the difference of two results has a meaning. */
uint64_t call_heap_mark(const struct grpc_call *call);
/* Attributes to the call what its handler has allocated or freed since the mark, and not charged. */
void call_measure(struct grpc_call *call, uint64_t mark);
/* Forgets those measurements, when the handler or the connection lets go of the call. */
void call_unmeasure(struct grpc_call *call);
/* Returns whether the pages of the call's output go back to the kernel as they are sent. */
bool call_returns_pages(const struct grpc_call *call);

/* ---- headers.c ---- */

void headers_set_callbacks(nghttp2_session_callbacks *callbacks);
/* Releases sc->head. */
void headers_release(struct server_conn *sc);
/* Returns NULL for an unknown path. */
const struct grpc_method *headers_find_method(const struct grpc_server *s, struct slice path);
/* Ends the call and returns true if it exceeds a limit on open streams. */
bool headers_reject_excess_stream(struct grpc_call *call);
/* Starts the deadline of a call whose method is known, or ends the call if the server is draining. */
void headers_start_call(struct grpc_call *call);
/* All headers of a request are there: is it a call of ours? Or all of its trailers, behind which nothing may come. */
void headers_end(struct grpc_call *call, const nghttp2_frame *frame);

/* ---- grpc_requests.c ---- */

void requests_set_callbacks(nghttp2_session_callbacks *callbacks);
/* Takes a part of the request's body, and its end. */
void requests_take_data(struct grpc_call *call, struct slice data);
void requests_end(struct grpc_call *call);
/* Delivers the messages of a stream that had to wait. */
void requests_continue_stream(struct grpc_call *call);
/* Until there is room for its answer. */
void requests_hold(struct grpc_call *call);
/* loop_task's: answers have gone out, or requests have come. */
void requests_resume(void *arg);
/* loop_timer's: the next turn. */
void requests_unpack_more(void *arg);

/* ---- grpc_server.c ---- */

/* Frees the evicted connections except `current`, before the loop iteration ends. No callback of those connections may be running. */
void server_free_evicted(struct grpc_server *s, const struct server_conn *current);
/* Who does this has lost count of its own streams, or never had it: the connection ends, with this word. */
void server_conn_broken(struct server_conn *sc, const char *what);

#define RESTRICTED_TEXT "permission denied: an invitation or an expired certificate can only request a new certificate"
/* Too much of what a good client does not do, or not often: the same. NULL: not yet. */
void server_conn_judge(struct server_conn *sc, const char *what);
/* For misuse_fn. */
void server_conn_tell_misuse(struct server_conn *sc, const char *what);
/* A request has begun: it may take its time, but not for ever. */
void server_conn_watch_patience(struct server_conn *sc);
/* Records that len bytes of the call's request have arrived, which body_bytes already includes. */
void call_note_arrival(struct grpc_call *call, size_t len);
/* Returns when the call's incomplete request times out. */
int64_t call_arrival_deadline_ns(const struct grpc_call *call);
/* All is said. The client closes when it has it; one that does not is left when its kernel has it. */
void server_conn_finish(struct server_conn *sc);
void server_conn_settled(struct server_conn *sc);
/* The first goodbye was heard, and so was all that the client had sent before: now it is told which request was the last. */
void server_conn_last_word(struct server_conn *sc);

static inline const struct principal *call_principal(const struct grpc_call *call)
{
    INVARIANT(call->sc != NULL);
    return call->user ? &call->user->principal : &call->sc->principal;
}

#endif
