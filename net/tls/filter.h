/* SPDX-License-Identifier: Apache-2.0 */
/*
 * TLS for one connection, as a filter between ciphertext and plaintext. It does no I/O, and reads the clock only to check
 * certificates. net/conn/conn.c places it between a socket and a protocol.
 *
 * A handshake costs milliseconds of CPU, and any client can start one. A server therefore runs handshakes on worker threads if its
 * context has them (tls_context_use_workers). tls_receive then returns no data, and worker_done_fn calls tls_finish_receive to get the
 * result.
 */
#ifndef NET_TLS_FILTER_H
#define NET_TLS_FILTER_H

#include "common/buf.h"
#include "common/principal.h"
#include "net/tls/context.h"

#define TLS_ERROR_BYTES 320 /* of tls_error_text, with the NUL */

/* Why a connection has failed, for callers that act on it. tls_error_text has the details. */
enum tls_failure {
    TLS_FAILURE_NONE,
    TLS_FAILURE_OTHER,
    TLS_FAILURE_LOCAL_REVOKED, /* the peer reports that the local certificate is revoked */
    TLS_FAILURE_WRONG_HOST,    /* the server's certificate is for other hosts */
    TLS_FAILURE_UNTRUSTED,     /* no trusted CA has signed the peer's certificate */
};

struct tls;

/* Creates a filter. A client passes the host name or address that the server's certificate must match; a server passes NULL. */
struct tls *tls_new(struct tls_context *context, const char *host);
void tls_free(struct tls *t); /* accepts NULL */

/* Returns the bytes to send: handshake messages, alerts and encrypted data. The caller consumes them. */
struct buf *tls_output(struct tls *t);
/* Sets the callback for when the peer's certificate is revoked after the handshake. It must not free the filter synchronously. */
void tls_on_revoked(struct tls *t, void (*revoked_fn)(void *arg, const char *why), void *arg);
/* Sets a callback that ends the connection gracefully when the CA of its client is replaced (context.h). It may be called repeatedly. */
void tls_on_retired(struct tls *t, void (*retired_fn)(void *arg), void *arg);
/* Sets the callback for when a worker has finished a handshake step, successfully or not. For servers only. */
void tls_on_worker_done(struct tls *t, void (*worker_done_fn)(void *arg), void *arg);
/* Selects the client's queue in the worker pool. `client` must outlive the filter. Filters without one, as of members, share a queue. */
void tls_set_client(struct tls *t, const struct principal *client);
/* Starts the handshake of a client. */
void tls_start_handshake(struct tls *t);

/*
 * Processes all received bytes and returns the plaintext. `capacity` must be at least bytes.len + TLS_RECORD_BYTES_MAX. After an error
 * the connection is unusable: tls_error_text has the reason, and tls_output has the alert to send.
 */
#define TLS_RECORD_BYTES_MAX 16384u
enum status tls_receive(struct tls *t, struct slice bytes, uint8_t *ret_plain, size_t capacity, size_t *ret_len) MUST_CHECK;
/* Returns the result of a tls_receive that was passed to a worker. */
enum status tls_finish_receive(struct tls *t, uint8_t *ret_plain, size_t capacity, size_t *ret_len) MUST_CHECK;
/* Returns whether a worker has the filter. If so, tls_receive must not be called before worker_done_fn. */
bool tls_is_on_worker(const struct tls *t);
/* Encrypts up to a few records from `plain` to tls_output, if the filter is open. is_last: send close_notify once `plain` is empty. */
enum status tls_encrypt(struct tls *t, struct buf *plain, bool is_last) MUST_CHECK;

bool tls_is_open(const struct tls *t); /* the handshake is complete and nothing has failed */
bool tls_is_eof(const struct tls *t);  /* the peer has sent close_notify */
const char *tls_error_text(const struct tls *t);
enum tls_failure tls_failure_kind(const struct tls *t);
/* Returns the common name of the peer's certificate if extracts_common_name is set, else an empty slice. The filter owns it. */
struct slice tls_name(const struct tls *t);
/* Returns whether the client of an open connection must not be served as usual (see tls_exception and restricted_name). Accepts NULL. */
bool tls_is_restricted(const struct tls *t);
bool tls_is_server(const struct tls *t);

/* ---- for context.c ---- */

/* OpenSSL's callback that verifies the other side's chain. Returns 1 to accept it. */
struct x509_store_ctx_st;
int tls_verify_peer(struct x509_store_ctx_st *store, void *unused);
/* Returns the host that a client session connects to, or NULL on a server. */
const char *tls_host_of(const struct ssl_st *session);

#endif
