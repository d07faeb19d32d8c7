/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Blocking client for a running cluster. It takes etcdctl's options, as flags or ETCDCTL_* variables, and waits for each response.
 * Error messages name the endpoint and never contain a password. Passwords on the command line are hidden from ps.
 */
#ifndef CTL_CLIENT_CLIENT_H
#define CTL_CLIENT_CLIENT_H

#include "ctl/client/methods.h"
#include "ctl/client/options.h"
#include "fskeys/advice.h"
#include "fskeys/failover.h"
#include "fskeys/machine_endpoints.h"
#include "fskeys/quorum_check.h"
#include "net/grpc/grpc_client.h"
#include "proto/arena.h"

struct client {
    const struct client_conf *conf;
    struct loop *loop;
    struct tls_context *tls;
    struct grpc_channel *channel;
    struct failover *failover;
    struct url endpoints[MACHINE_ENDPOINTS_MAX];
    unsigned endpoint_count;
    unsigned connected;          /* index in endpoints */
    uint64_t connection_count;   /* connections established so far */
    struct slice scope;          /* the key or prefix that the command reads, for error messages; may be empty */
    struct slice user, password; /* to renew the token; empty if no password was given */
    uint64_t cluster_id;         /* of the last read; 0: there was none */
    int64_t read_rev;            /* the highest revision that a linearizable read has shown */
    int64_t deadline_ns;         /* if not 0, no request lasts beyond it, and no quorum check explains a timeout */
    bool is_pinned;              /* set by a command that keeps revisions between its requests: after a restore, they all fail */
    bool has_lost_history;       /* that has happened */
    enum quorum_state quorum;    /* what client_explain found for the last request */
};

/* Connects and authenticates. Call client_close even after a failure. */
enum status client_open(struct client *c, const struct client_conf *conf, struct error *ret_error) MUST_CHECK;
void client_close(struct client *c);
/* Makes an open client forget the revisions that it has read, and authenticates again. It keeps its endpoint. */
enum status client_restart(struct client *c, struct error *ret_error) MUST_CHECK;
/* Returns whether a connection is made in time. Unlike a request, it gives up as soon as the endpoints refuse it. */
bool client_await_connection(struct client *c, int64_t timeout_ns);
/* Makes a long-lived client follow changes of this machine's endpoints, unless the user has given others. */
void client_follow_members(struct client *c);
/* Returns whether the client has no connection, and a member has refused this machine's own certificate as that of a removed machine. */
bool client_is_withdrawn(const struct client *c);
/* Appends the name of the client's user. Appends nothing if that is unknown, as with --token, which raftctl does not decode. */
void client_append_user(const struct client *c, struct buf *out);

/* Returns the timeout of a request or a wait that starts at start_ns. */
struct grpc_timeout client_timeout(const struct client *c, int64_t start_ns);
/* Returns whether that timeout has expired. */
bool client_has_timed_out(const struct client *c, int64_t start_ns);

/*
 * Sends a unary request and waits. The response replaces the contents of ret_response. The next endpoint gets the request if a member
 * rejects it as a learner or for lack of a leader. It also gets a read or a login if a member falls silent, disconnects or cannot serve.
 */
enum status client_call(struct client *c, const char *path, struct slice request, struct buf *ret_response,
                        struct error *ret_error) MUST_CHECK;
/* Works like client_call, but discards the response, renews no token, and spends no time on explaining a failure. */
enum status client_try_call(struct client *c, const char *path, struct slice request) MUST_CHECK;
/*
 * Records the header of a read, and fails with ST_STALE if a pinned client has reached another history: the cluster has another ID, or its
 * revision has gone back. `rev` is 0 unless the read was linearizable and of the current revision.
 */
enum status client_note_read(struct client *c, uint64_t cluster_id, int64_t rev, struct error *ret_error) MUST_CHECK;
/* Sets the message for has_lost_history. Returns ST_STALE. */
enum status client_explain_lost_history(struct error *ret_error);
/* Authenticates again if st is the rejection of a token. Returns true if the request should be repeated. *renewals starts at 0. */
bool client_renew_token(struct client *c, enum status st, unsigned *renewals);
/* Parses a watch's cancel reason, such as "rpc error: code = PermissionDenied desc = etcdserver: permission denied". */
enum status client_status_of_cancel_reason(const char *reason);
/* Sets the message for a denied request on `key`. Returns ST_PERMISSION_DENIED. */
enum status client_explain_denial(const struct client *c, enum advice_permission permission, struct slice key, struct error *ret_error);
/*
 * Sets the error message for st from the server's text or, without a connection, from the connection failures. Returns st. After a timeout
 * it runs the loop for a quorum check (fskeys/quorum_check.h), so cancel the request and its timers first.
 */
enum status client_explain(struct client *c, enum status st, struct slice text, struct error *ret_error);

#endif
