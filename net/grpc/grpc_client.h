/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A gRPC client on a loop: one channel to a store of one or more endpoints, any number of calls at once over one HTTP/2
 * connection. The channel connects by itself, to the first endpoint that answers (net/socket/dialer.h), and moves to the next when it fails. A call that is made while there is no connection waits for one
 * until its deadline, then fails with ST_UNREACHABLE. A call whose connection breaks after it was sent fails with ST_UNREACHABLE, too,
 * its outcome unknown; the channel never repeats a call by itself. The exception is a unary call that the server, going away,
 * says it has not begun: it waits for the next connection. Callbacks may start, send and cancel, but not free the channel.
 *
 * A learner serves almost nothing. When it rejects a call and there are other endpoints, the channel moves to the next one.
 *
 * A server that stands still is found by a small request, the probe: etcd ends connections that ping more than once in 5 s. It is sent when calls
 * wait for a server that has said nothing for a while. If that is not answered either, the next endpoint is tried.
 *
 * A busy server is silent too, and leaving it fails the calls that it is working on. So the channel stays for such calls
 * (grpc_request_set_resendable) while the server's machine acknowledges what it is sent. It leaves when a call times out or is canceled.
 *
 * A transfer is data that a slow link holds back: the channel's own link, or by the server's report (GRPC_PROGRESS_PING) one between
 * members. Its progress is a sign of life, and extends the timeouts that allow it.
 */
#ifndef NET_GRPC_GRPC_CLIENT_H
#define NET_GRPC_GRPC_CLIENT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/error.h"
#include "common/slice.h"
#include "common/status.h"
#include "net/event/loop.h"
#include "net/tls/context.h"
#include "net/socket/dialer.h"
#include "net/socket/url.h"

#define GRPC_TRANSFER_GAP_NS (4 * NS_PER_S) /* on a congested link, a lost packet stops a transfer for seconds */

struct grpc_channel;
struct grpc_request;

/* Expires at deadline_ns, but not before idle_ns have passed since a transfer last made progress. With idle_ns 0, it is a plain deadline. */
struct grpc_timeout {
    int64_t deadline_ns, idle_ns;
};

struct grpc_channel_options {
    struct loop *loop;
    const struct url *endpoints; /* copied */
    unsigned endpoint_count;
    struct tls_context *tls;     /* for those with https; NULL: there are none. Stays the caller's, as long as the channel lives */
    size_t message_bytes_max;    /* of an answer; larger ends the call with ST_MESSAGE_TOO_LARGE */
    int64_t connect_timeout_ns;  /* for a server that took the connection, until it serves */
    int64_t local_timeout_ns;    /* replaces it once, if the first of several endpoints is on this host; 0: it does not */
    const char *probe_path;      /* a unary call that every server answers at once; NULL: nobody is probed */
    struct slice probe;          /* its message; copied */
    int64_t patience_ns;         /* silence while a unary call waits, until the probe; and again until the connection is given up */
    int64_t idle_patience_ns;    /* the same until the probe while nobody but streams waits */
    bool fails_over;             /* the owner repeats calls on the next endpoint, so one that it can repeat ends the stay */
    /* The connection came up (with the endpoint's index) or was lost; may be NULL. */
    void (*on_state)(void *arg, bool connected, unsigned endpoint);
    /* A request was refused for its token, or for having none; may be NULL. One that was sent with an older token than the present one does not count. */
    void (*on_refused)(void *arg);
    void *arg;
};

struct grpc_channel *grpc_channel_new(const struct grpc_channel_options *options);
/* Ends all calls: their done_fn is called with ST_CANCELED before this returns. */
void grpc_channel_free(struct grpc_channel *c);
bool grpc_channel_is_connected(const struct grpc_channel *c);
/* Is there nobody who takes a connection? False: perhaps one is silent, or slow. */
bool grpc_channel_is_refused(const struct grpc_channel *c);
/* Returns whether the channel has no connection, and the first lookup of an endpoint's host name is still running. */
bool grpc_channel_is_resolving(const struct grpc_channel *c);
/* When the server last said something. */
int64_t grpc_channel_heard_ns(const struct grpc_channel *c);
/* Returns when the timeout expires if there is no further progress. */
int64_t grpc_channel_expiry_ns(const struct grpc_channel *c, struct grpc_timeout t);
/* Returns whether the connected server runs on this machine. */
bool grpc_channel_is_local(const struct grpc_channel *c);
/* Returns the shortest recent round trip of the connection, or 0 if there is no TCP connection. */
int64_t grpc_channel_round_trip_ns(const struct grpc_channel *c);
/* Returns whether a transfer has made progress in the last 2 s. */
bool grpc_channel_is_transferring(const struct grpc_channel *c);
/* Returns when the certificate for the next connection expires, in Unix time; 0 if the channel has none. */
int64_t grpc_channel_certificate_expiry_s(const struct grpc_channel *c);
/* Returns whether a call failed because its server cannot serve now, so that another one might. */
bool grpc_is_unserved(enum status st);
/* Totals over all connections of the channel. The bytes are those of HTTP/2, before encryption. */
struct grpc_channel_counters {
    uint64_t requests, received_bytes, sent_bytes;
    uint64_t connections;
    uint64_t unserved; /* calls that ended with a status of grpc_is_unserved */
    uint64_t no_space; /* calls that ended with ST_NO_SPACE */
};
const struct grpc_channel_counters *grpc_channel_counters(const struct grpc_channel *c);
/* Returns the channel's endpoints. *ret_current is the index of the one that is in use or being tried. */
const struct url *grpc_channel_endpoints(const struct grpc_channel *c, unsigned *ret_count, unsigned *ret_current);
/* Replaces the endpoints as soon as the channel has no connection. It then tries the first of them first. They are copied. */
void grpc_channel_set_endpoints(struct grpc_channel *c, const struct url *endpoints, unsigned count);
/* Ends the connection as after a GOAWAY: unary calls finish first, new ones wait for the next connection, and streams fail. */
void grpc_channel_reconnect(struct grpc_channel *c);
/* Replaces the endpoints of a connected channel. Its next connection goes to the chosen one, even if another would accept sooner. */
void grpc_channel_choose(struct grpc_channel *c, const struct url *endpoints, unsigned count, unsigned chosen);
/* Ends the connection and its calls now. `why` must be a constant. */
void grpc_channel_disconnect(struct grpc_channel *c, const char *why);
/* Opens a separate channel to one endpoint, with c's TLS context and current token. */
struct grpc_channel *grpc_channel_new_sibling(const struct grpc_channel *c, const struct url *endpoint);
/* Returns when the oldest unfinished unary call began, or INT64_MAX. Probes and checks do not count. */
int64_t grpc_channel_oldest_call_ns(const struct grpc_channel *c);
/* Returns whether ending the connection would fail a call that cannot be resent, or would repeat a transfer. */
bool grpc_channel_has_stake(const struct grpc_channel *c);
/* Returns whether the last failure of any endpoint is of that kind. */
bool grpc_channel_has_failure(const struct grpc_channel *c, enum dial_failure kind);
/* Returns the most specific of the endpoints' last failures. */
enum dial_failure grpc_channel_main_failure(const struct grpc_channel *c);
/* Why there is no connection: "URL: why" of each endpoint that was tried, with semicolons. */
void grpc_channel_list_failures(const struct grpc_channel *c, struct buf *out);

/* Goes with each request that is sent from now on, as metadata "token"; empty: none does. Copied, and wiped when it is replaced. */
void grpc_channel_set_token(struct grpc_channel *c, struct slice token);
/*
 * Says whether the owner is fetching a new token; may be called from on_refused. Meanwhile unary calls that the server rejects for their token
 * wait. Afterwards they are resent, at most GRPC_TOKEN_RESENDS_MAX times each. That is safe, because a rejected call has had no effect.
 */
#define GRPC_TOKEN_RESENDS_MAX 4u
void grpc_channel_await_token(struct grpc_channel *c, bool awaits);
/*
 * Closes or opens the gate, which is open at first. Calls of the kinds UNARY_ONCE and UNARY_GATED are sent only while it is open. An
 * owner that closes it from on_state, when a connection is lost, can examine the next server before these calls reach it.
 */
void grpc_channel_set_gate(struct grpc_channel *c, bool is_open);
/* Ends the calls that wait at the gate with this status. */
void grpc_channel_fail_gated(struct grpc_channel *c, enum status st);
/* For whom are the requests that are made from now on? Goes as metadata GRPC_ACTS_FOR; NULL: for nobody else. Text in ASCII, copied with each request. */
#define GRPC_ACTS_FOR "raftfs-acts-for"
void grpc_channel_act_for(struct grpc_channel *c, const char *name);

/* message: the answer (unary, empty unless ST_OK); text: the server's words, may be empty. The request is gone after. */
typedef void (*grpc_done_fn)(void *arg, enum status st, struct slice message, struct slice text);

/*
 * One request, one answer. The request's bytes are copied. deadline_ns on loop_now_ns's clock (also sent as grpc-timeout); passing
 * it gives ST_DEADLINE. done_fn is called exactly once, never from within this call.
 */
struct grpc_request *grpc_unary(struct grpc_channel *c, const char *path, struct slice message, int64_t deadline_ns,
                                grpc_done_fn done_fn, void *arg);

enum unary_kind {
    UNARY_PLAIN,
    UNARY_GATED,         /* is sent when the gate is open */
    UNARY_ONCE,          /* must not be done twice: it is gated, and sent only to a server that has responded a moment ago */
    UNARY_WITHOUT_TOKEN, /* etcd rejects even Authenticate if it carries an expired token */
    UNARY_CHECK,         /* examines the server: it carries etcd's require-leader metadata, and neither holds nor ends a connection */
};

/* The general form of grpc_unary. Only a plain deadline is sent to the server. */
struct grpc_request *grpc_unary_start(struct grpc_channel *c, enum unary_kind kind, const char *path, struct slice message,
                                      struct grpc_timeout timeout, grpc_done_fn done_fn, void *arg);

/*
 * A stream of messages both ways; message_fn for each that arrives, done_fn once at the end (message empty). No deadline. led: a member of a
 * cluster is to end it when it has no leader (etcd's metadata "hasleader").
 */
typedef void (*grpc_message_fn)(void *arg, struct slice message);
struct grpc_request *grpc_stream_open(struct grpc_channel *c, const char *path, bool led, grpc_message_fn message_fn,
                                      grpc_done_fn done_fn, void *arg);
void grpc_stream_send(struct grpc_request *r, struct slice message);
/* Nothing more is sent: what a method waits for that takes one message and answers with many. */
void grpc_stream_end(struct grpc_request *r);

/* Sets the function that returns whether the owner would resend the unary call if its connection ended now. It gets the call's arg. */
void grpc_request_set_resendable(struct grpc_request *r, bool (*can_resend_fn)(void *arg));

/* Forget the request: the stream is reset, done_fn is not called. */
void grpc_cancel(struct grpc_request *r);

#endif
