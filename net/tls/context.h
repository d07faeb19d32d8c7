/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a listener or a client brings to each TLS handshake: its own certificate and key, whom it trusts, and what it demands of the other
 * side. TLS 1.2 and 1.3, with etcd's cipher suites except RC4 and 3DES.
 *
 * The files are checked before each handshake and read again when they have changed (material.h). A renewed certificate, CA or
 * revocation list applies to the next connection; open connections stay, unless their certificate is revoked. A file that cannot be used
 * is reported to problem_fn once, and its previous version stays in use.
 */
#ifndef NET_TLS_CONTEXT_H
#define NET_TLS_CONTEXT_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/buf.h"
#include "common/error.h"
#include "common/workers.h"

struct tls_context;

struct tls_options {
    bool is_server;
    /* Texts stay the caller's, as long as the context lives; NULL or empty: none. */
    const char *cert_file, *key_file; /* both or none; a server has them. The certificate comes first, then those that lead to its CA */
    const char *ca_file;              /* who may issue the other side's certificate. A client without one trusts the system's CAs */
    const char *crl_file;             /* revoked certificates, of one or more of these CAs */
    bool requires_certificate;         /* of a client */
    bool extracts_common_name;                  /* the common name in it is who the client is, if it can be a name (names.h) */
    bool skips_peer_verify;              /* encryption alone: the other side's certificate proves nothing */
    bool needs_valid_dates;           /* tls_context_new fails if cert_file is expired or not valid yet; otherwise it reports that */
    const char *allowed_names;        /* with commas: the certificate's common name must be one of them */
    const char *allowed_hosts;        /* with commas: it must be good for one of these host names or addresses */
    const char *min_version, *max_version; /* TLS1.2, TLS1.3 */
    const char *ciphers;                   /* of TLS 1.2, with commas, by the names that IANA gives them */
    const char *protocols[2];              /* that are spoken here, the best first (ALPN): a client that names others only is refused */
    void (*problem_fn)(void *arg, const char *text); /* changed files cannot be used, or a key is open to others; may be NULL */
    void *arg;
};

/* ST_BAD_ARGUMENT names the file or value, and what is wrong with it. */
enum status tls_context_new(const struct tls_options *options, struct tls_context **ret_context, struct error *ret_error) MUST_CHECK;
void tls_context_free(struct tls_context *c); /* NULL is fine; connections do not outlive it */

/* The common name in its own certificate, for whoever wants to know who he is to others; nothing is added if it has none that is good. */
void tls_context_get_name(const struct tls_context *c, struct buf *ret_name);

/* Of a server, from now on: they calculate its handshakes (filter.h). They are stopped after all connections and before the context is freed. */
void tls_context_use_workers(struct tls_context *c, struct workers *workers);

/* Have the files changed? For whoever does not want to wait for the next handshake to hear who is revoked. */
void tls_context_refresh(struct tls_context *c);

/* ---- for filter.c ---- */

struct ssl_st;
struct stack_st_X509;
struct tls_revoked;
/* An open connection that ends when its certificate is revoked. */
struct tls_subscriber {
    TAILQ_ENTRY(tls_subscriber) link;
    struct ssl_st *ssl;                             /* NULL: not in a list */
    void (*revoked_fn)(void *arg, const char *why); /* frees nothing at once; why is static */
    void *arg;
};

/* Checks a finished handshake against the current revocation lists. Returns NULL, or why the connection must end. */
const char *tls_context_check_revocation(const struct tls_context *c, const struct ssl_st *ssl);
/* Prevents the resumption of the session once a certificate of its verified chain has expired. May run on any thread. */
void tls_limit_resumption(struct ssl_st *ssl, const struct stack_st_X509 *chain);
/* The current set. A caller that keeps it takes a reference. */
struct tls_revoked *tls_context_revoked(const struct tls_context *c);
/* From now on he hears when his certificate is revoked. */
void tls_context_subscribe(struct tls_context *c, struct tls_subscriber *guest);
void tls_context_unsubscribe(struct tls_context *c, struct tls_subscriber *guest); /* one who was not let in is fine */
/* A session by the newest files. host: a client's, who may go on where the last one with that host ended; NULL: a server's. */
struct ssl_st *tls_context_session(struct tls_context *c, const char *host);
const struct tls_options *tls_context_options(const struct tls_context *c);
struct workers *tls_context_workers(const struct tls_context *c); /* NULL: none */

#endif
