/* SPDX-License-Identifier: Apache-2.0 */
/*
 * TLS as a filter: bytes of the wire in, plain bytes out, and back. It knows no socket and no clock but the one that certificates are
 * measured by; net/conn/conn.c puts it between a socket and a protocol.
 *
 * A handshake takes a processor milliseconds, and anybody can ask for one. A server's are calculated by threads, if its context has some
 * (tls_context_use_workers): then tls_receive says nothing of them, and shaken_fn calls tls_finish_receive.
 */
#ifndef NET_TLS_FILTER_H
#define NET_TLS_FILTER_H

#include "common/buf.h"
#include "common/principal.h"
#include "net/tls/context.h"

struct tls;

/* A client says whom it means to reach: a host name or an address, which the server's certificate must be good for. */
struct tls *tls_new(struct tls_context *context, const char *host);
void tls_free(struct tls *t); /* NULL is fine */

/* What is to be sent, in this order: begin (a client), answers to what came, what was sealed. The caller consumes it. */
struct buf *tls_output(struct tls *t);
/* Once it is open: the other side's certificate is revoked. revoked_fn frees nothing at once. */
void tls_on_revoked(struct tls *t, void (*revoked_fn)(void *arg, const char *why), void *arg);
/* Only for a server: hands were shaken, or not, beside the loop. Each client has its turn; those without one here, members, share a turn. */
void tls_on_worker_done(struct tls *t, void (*shaken_fn)(void *arg), void *arg);
void tls_set_client(struct tls *t, const struct principal *client); /* who stays the caller's, until the filter is freed */
/* A client speaks first. */
void tls_start_handshake(struct tls *t);

/*
 * Bytes that came; all are taken. ret_plain has room for TLS_RECORD_BYTES_MAX more than that. The connection is no more if it is not
 * ST_OK: tls_error_text says why, and the wire holds what to tell the other side.
 */
#define TLS_RECORD_BYTES_MAX 16384u
enum status tls_receive(struct tls *t, struct slice bytes, uint8_t *ret_plain, size_t room, size_t *ret_len) MUST_CHECK;
/* What tls_receive would have said of the bytes that a thread has taken. */
enum status tls_finish_receive(struct tls *t, uint8_t *ret_plain, size_t room, size_t *ret_len) MUST_CHECK;
/* Until shaken_fn is called nothing more can be taken. */
bool tls_is_on_worker(const struct tls *t);
/* Move a part of what is to be said to the wire, once it is open: some records. is_last: with the last one say that nothing follows. */
enum status tls_encrypt(struct tls *t, struct buf *plain, bool is_last) MUST_CHECK;

bool tls_is_open(const struct tls *t); /* both sides have shaken hands */
bool tls_is_eof(const struct tls *t); /* the other side says nothing more */
const char *tls_error_text(const struct tls *t);
/* Whose certificate the other side has shown, if names are taken; empty: nobody's. Valid as long as the filter. */
struct slice tls_name(const struct tls *t);
bool tls_is_server(const struct tls *t);
struct tls_context *tls_context_of(const struct tls *t);

/* ---- for context.c ---- */

/* OpenSSL's callback that verifies the other side's chain. Returns 1 to accept it. */
struct x509_store_ctx_st;
int tls_verify_peer(struct x509_store_ctx_st *store, void *unused);
/* Whom a session is with; NULL: a client. */
const char *tls_host_of(const struct ssl_st *session);

#endif
