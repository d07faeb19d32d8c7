/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A gRPC server (gRPC over HTTP/2, prior knowledge) on a loop: connections, streams, messages in and out. It knows
 * no service: a table of methods says what exists, whatever has no row is answered UNIMPLEMENTED. Whoever begins with HTTP/1.1 is
 * served that on the same port (net/grpc/http_call.h).
 *
 * A call is made when its first message is complete and lives until it is finished AND its handler has let go: the
 * handler that got a call must end it with exactly one grpc_call_finish, also after on_cancel told it that the client has gone
 * (finishing then only frees). Replies and finishes may come later, from any callback on the loop.
 *
 * Everything a client can grow is bounded by limits.h: streams, header bytes, message bytes, unsent output (reading
 * pauses), protocol offences (GOAWAY), time to complete a preface or a request. Whoever is shown out is told why, and which of its
 * requests were served: it may repeat all others. What was answered arrives, if the client takes it in time.
 */
#ifndef NET_GRPC_GRPC_SERVER_H
#define NET_GRPC_GRPC_SERVER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/slice.h"
#include "common/status.h"
#include "net/grpc/http_call.h"
#include "net/event/loop.h"
#include "net/socket/socket.h"
#include "net/tls/context.h"

struct grpc_server;
struct grpc_call;

struct grpc_method {
    const char *path;       /* "/etcdserverpb.KV/Range" */
    bool client_streams;    /* more than one request message: on_message is called for each, on_half_close at the end */
    bool server_streams;    /* one request, more than one answer; a method whose client streams may answer as often, too */
    bool allows_restricted; /* it is also served on a restricted connection (net/tls/filter.h) */
    /* The (first) message. For a unary method: the request; the handler must finish the call now or later. */
    void (*on_message)(struct grpc_call *call, struct slice message, void *service_arg);
    void (*on_half_close)(struct grpc_call *call, void *service_arg); /* streaming methods; may be NULL */
    /* The client has gone or reset the stream: nothing more can be sent. May be NULL for handlers that never wait. */
    void (*on_cancel)(struct grpc_call *call, void *service_arg);
    /* A streaming call whose unsent output fell below half its bound after grpc_call_is_full was true, or a unary one that was
     * held and whose connection takes answers again. May be NULL. */
    void (*on_writable)(struct grpc_call *call, void *service_arg);
};

/* A request whose turn comes soon. */
struct grpc_next {
    const struct grpc_method *method;
    struct slice message;
};
#define GRPC_NEXT_MAX 16u
#define CONN_MEMORY_BYTES (32u << 10) /* of an idle connection, and as much again for TLS */

/* The allocator's running totals for the thread of the loop. They change with every malloc(3) and free(3). */
struct heap_counters {
    const volatile uint64_t *allocated_bytes, *freed_bytes;
};

struct grpc_server_options {
    struct loop *loop;
    const struct grpc_method *methods;
    unsigned method_count;
    /* Several are next, in this order as a rule: what they look at may be brought near for all together. GRPC_NEXT_MAX at most. May be NULL. */
    void (*expect_fn)(void *service_arg, const struct grpc_next *list, unsigned count);
    /*
     * Charges bytes that a call is about to send. If it returns false, a stream keeps them as if its client did not read, and tries again
     * later. The response of a unary call is sent anyway. May be NULL.
     */
    bool (*charge_fn)(void *service_arg, const struct grpc_call *call, size_t bytes);
    const struct http_service *http; /* NULL: of HTTP/1.1 nothing is found */
    void *service_arg;
    size_t message_bytes_max; /* REQUEST_BYTES_MAX + REQUEST_OVERHEAD_BYTES_MAX */
    /* Returns the memory for all connections, which may change. Above it, the one that holds the most is closed. NULL: no limit. */
    size_t (*memory_max_fn)(void *service_arg);
    /* Measures what handlers keep without charging it, to find the connections that hold the most. Zeros: only charges count. */
    struct heap_counters heap;
    void (*grown_fn)(void *arg); /* A connection may hold more memory than before. It may call grpc_server_shed. May be NULL. */
    unsigned conns_max;          /* others are told that there are too many */
    /* Of a connection: 0 is CONN_STREAMS_MAX, and one more is refused in words; or fewer, and clients are told to wait for a place. */
    uint32_t streams_max;
    int64_t ping_interval_ns; /* the least that clients leave between pings; 0: as they like */
    /* A client that says nothing for so long is asked whether it is there, and has so long to say anything. 0, of either: it may be silent. */
    int64_t silence_ns, reply_ns;
    void (*full_fn)(void *arg); /* one was. May be NULL. */
    /* The TLS handshake with a client failed, or the client used the wrong port or URL scheme. May be NULL. */
    void (*handshake_failed_fn)(void *arg, const struct principal *who, const char *why);
    /* A client was refused something, or loses its connection, for how it behaves, why in words. May be as often as it likes. May be NULL. */
    void (*misuse_fn)(void *arg, const struct principal *who, const char *why);
    /* Reports a unary call that took longer than slow_ns, from its headers to its result. 0: calls are not timed. */
    int64_t slow_ns;
    void (*slow_fn)(void *arg, const struct principal *who, const char *path, enum grpc_code code, int64_t took_ns);
    /* After grpc_server_drain: the last connection has gone, in a callback of the loop. May be NULL. */
    void (*drained_fn)(void *arg);
    void *arg;
};

struct grpc_server *grpc_server_new(const struct grpc_server_options *options);
/* Take over an accepted descriptor. tls: what is shown and demanded there, as long as the server lives; NULL: there is no TLS. */
void grpc_server_accept(struct grpc_server *s, int fd, struct tls_context *tls);
/* What a listening port serves. */
struct grpc_port {
    struct tls_context *tls; /* NULL: no TLS */
    bool allows_plaintext;   /* beside TLS; the client's first byte decides */
    bool rejects_grpc;       /* it serves only the HTTP service */
};
/* Like grpc_server_accept, with the rules of a port. */
void grpc_server_accept_on(struct grpc_server *s, int fd, const struct grpc_port *port);
/*
 * Refuse new connections, end streams whose client streams with ST_STOPPED, let the others end. Clients are told twice (GOAWAY): first
 * to ask no more here, and when what they had sent by then has come, which request was the last that is served. A connection goes when
 * its client has its last answer. grpc_server_free ends what is left.
 */
void grpc_server_drain(struct grpc_server *s);
/* Sends GRPC_PROGRESS_PING to the clients that wait for a response without a deadline. Each gets at most two a second. */
void grpc_server_report_progress(struct grpc_server *s);
/* While it drains: did clients take something since this was asked last? */
bool grpc_server_gets_on(struct grpc_server *s);
void grpc_server_free(struct grpc_server *s);
unsigned grpc_server_conns(const struct grpc_server *s);
/* Of answers that clients have not taken yet. */
size_t grpc_server_unsent_bytes(const struct grpc_server *s);
/* Returns what counts against memory_max_fn. */
size_t grpc_server_memory_bytes(const struct grpc_server *s);
/* Closes connections until the rest fit. The server does that whenever one grows; call it if memory_max_fn may have fallen. */
void grpc_server_limit_memory(struct grpc_server *s);

/* What connections hold, whether charged or measured. */
struct grpc_holdings {
    size_t open_bytes;    /* without the first CONN_MEMORY_BYTES that each open connection has in addition to an idle one */
    size_t closing_bytes; /* is freed before the next request is handled */
};
/* Visits every connection. */
struct grpc_holdings grpc_server_holdings(const struct grpc_server *s);
/* Closes the connections that hold the most until open_bytes is at most kept_bytes. Returns how many. */
unsigned grpc_server_shed(struct grpc_server *s, size_t kept_bytes);
/*
 * Of the connections that have hardly made progress with their responses for seconds, closes the largest until the others have at most
 * kept_bytes unsent. Call it while other calls wait for that memory.
 */
void grpc_server_evict_stalled(struct grpc_server *s, size_t kept_bytes);

/* ---- a call, for its handler ---- */

const struct grpc_method *grpc_call_method(const struct grpc_call *call);

/* Whose request it is. Only while nobody has told the handler that the client has gone. */
const struct principal *grpc_call_principal(const struct grpc_call *call);
/* Who the client has proved to be, and the auth revision that this was seen at: for the principal, until it is set again. The name is copied. */
void grpc_call_set_user(struct grpc_call *call, struct slice user, uint64_t auth_revision);

/* Do these bytes stay until the handler finishes the call? The request of a unary call does, unless it came compressed; others go when on_message returns. */
bool grpc_call_holds(const struct grpc_call *call, struct slice bytes);
/* The request had a secret: nothing of it stays in memory that is the server's. The message is gone. */
void grpc_call_wipe(struct grpc_call *call, struct slice message);

/* Sets how much memory the handler holds for the call. Until then, that is the size of a unary request. */
void grpc_call_charge(struct grpc_call *call, size_t bytes);
/* Returns whether the connection would still hold at most half of the memory for all. */
bool grpc_call_can_hold(const struct grpc_call *call, size_t more_bytes);
/* Closes the call's connection by the end of this loop iteration, and sends nothing more on it. `why` is a static text for the log. */
void grpc_call_evict(struct grpc_call *call, const char *why);

/* The handler's own pointer. */
void grpc_call_set_data(struct grpc_call *call, void *data);
void *grpc_call_data(const struct grpc_call *call);

/* A request metadata value by its lower-case name ("token", "hasleader"); empty if absent. Valid while the call lives. */
struct slice grpc_call_metadata(const struct grpc_call *call, const char *name);

/* grpc-timeout as an instant of loop_now_ns; INT64_MAX without one. */
int64_t grpc_call_deadline_ns(const struct grpc_call *call);

/*
 * Room for one message of exactly len bytes in the call's output: write all of it before returning to the loop. It is sent
 * at the end of the round, with everything else of its connection.
 */
uint8_t *grpc_call_message(struct grpc_call *call, size_t len);
/*
 * The same for a message that was built elsewhere and may be large: message holds GRPC_FRAME_BYTES of any content
 * (net/grpc/grpc_text.h), then the message, and is taken: it is empty after.
 */
void grpc_call_take_message(struct grpc_call *call, struct buf *message);
/*
 * The stream's unsent output is over WATCH_QUEUE_BYTES_MAX, or its connection's over CONN_OUTPUT_BYTES_MAX: a streaming handler
 * should stop until on_writable; no message of the stream is given to it before. A unary handler that waited before its
 * answer should hold it. For a unary call only the output of unary calls counts, because a stream may have a backlog for a long time.
 */
bool grpc_call_is_full(struct grpc_call *call);
/* Of a stream that loses nothing by waiting: while the server has STREAMS_UNSENT_BYTES unsent and the client does not read, it is full much sooner. */
void grpc_call_be_frugal(struct grpc_call *call);
/* Holds a full unary call and returns true; on_writable is called when the connection has room. A stream paces itself instead. */
bool grpc_call_hold_if_full(struct grpc_call *call) MUST_CHECK;

/*
 * Within on_message, for who cannot judge the message yet: it, and what comes behind it, is given anew by grpc_server_go_on with that number, which is not 0.
 * If it is the first, the handler does not have the call until then. It cannot be put off with the same number again.
 */
struct grpc_server *grpc_call_put_off(struct grpc_call *call, uint64_t number);
bool grpc_call_is_put_off(const struct grpc_call *call);
uint64_t grpc_call_was_put_off(const struct grpc_call *call); /* 0: never */
void grpc_server_go_on(struct grpc_server *s, uint64_t number);

/*
 * Pauses a call from within on_message for its first message, as if that had not arrived yet. The request stays in the server's input
 * buffers and counts against their limits. If the call is canceled or times out meanwhile, its handler is not called. grpc_server_drain
 * ends it with ST_STOPPED. Returns false, and does nothing, if the server is already draining.
 */
bool grpc_call_pause(struct grpc_call *call) MUST_CHECK;
bool grpc_call_is_paused(const struct grpc_call *call);
/* Delivers the messages of all paused calls again, oldest first. The handler may pause them again. */
void grpc_server_resume(struct grpc_server *s);
/*
 * From within on_message of a method whose client streams: the message counts as not delivered, and is delivered again a little later.
 * Returns false, and does nothing, for the first message of a plain HTTP request, whose client expects an error instead.
 */
bool grpc_call_throttle(struct grpc_call *call) MUST_CHECK;
/* Returns whether the handler has accepted a message of the call. Within on_message: an earlier one. */
bool grpc_call_is_started(const struct grpc_call *call);
/* Ends the started gRPC calls that match_fn selects. Their handlers get on_cancel. */
void grpc_server_end_calls(struct grpc_server *s, bool (*match_fn)(const struct grpc_call *call), enum status st);

/* End the call with a status: trailers with code and text. text NULL: the table's. Frees the call. */
void grpc_call_finish(struct grpc_call *call, enum status st, const char *text);

#endif
