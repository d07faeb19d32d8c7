/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The TLS configuration of a listener or a client: its certificate and key, the trusted CAs, and the requirements for the peer.
 * Supports TLS 1.2 and 1.3, with etcd's cipher suites except RC4 and 3DES.
 *
 * The files are checked before each handshake and read again when they have changed (material.h). A renewed certificate, CA or
 * revocation list applies to the next connection; open connections stay, unless their certificate is revoked. A file that cannot be
 * used is reported to problem_fn once, and its previous version stays in use.
 *
 * A connection also ends when the cluster's own CA (names.h) that certified either side leaves the CA file. A client refuses the removed
 * keys of its CA file (deny_list.h), also on an open connection.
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
struct tls_deny_list;

/*
 * A fault of a client's certificate for which a server completes the handshake, and marks the connection as restricted (filter.h). Both
 * sides must choose the same one. They agree on it through ALPN, so any other client fails its handshake as usual.
 */
enum tls_exception {
    TLS_EXCEPT_NOTHING,
    TLS_EXCEPT_EXPIRED, /* or not valid yet, so that a machine can renew its certificate; only for the cluster's own CA (names.h) */
    TLS_EXCEPT_DENIED,  /* so that a member can learn of its removal */
};

#define TLS_CRL_FILES_MAX 8

struct tls_options {
    bool is_server;
    /* The strings must outlive the context. NULL or empty means unset. Lists are comma-separated. */
    const char *cert_file, *key_file;      /* both or neither; required for a server. The leaf comes first, then its chain */
    const char *ca_file;                   /* the trusted CAs; a client without this file trusts the system's CAs */
    const char *const *crl_files;          /* each has revocation lists of one or more of these CAs */
    unsigned crl_file_count;               /* up to TLS_CRL_FILES_MAX, including the unset ones */
    bool requires_certificate;             /* the server requires a client certificate */
    bool extracts_common_name;             /* a valid common name (names.h) identifies the client */
    bool skips_peer_verify;                /* encrypt only: do not verify the peer's chain */
    bool needs_valid_dates;                /* tls_context_new fails if cert_file is expired or not valid yet; otherwise it reports that */
    const char *allowed_names;             /* the peer's common name must be in this list */
    const char *allowed_hosts;             /* the peer's certificate must match one of these host names or addresses */
    const char *min_version, *max_version; /* TLS1.2, TLS1.3 */
    const char *ciphers;                   /* TLS 1.2 suites, by their IANA names */
    const char *protocols[2];              /* for ALPN, preferred first; a client that offers only others is rejected */
    enum tls_exception exception;
    const char *restricted_name;                     /* a client with this common name always gets a restricted connection */
    struct tls_deny_list *deny_list;                 /* must outlive the context; may be NULL */
    void (*problem_fn)(void *arg, const char *text); /* warnings, such as an unusable renewal or a world-readable key; may be NULL */
    void *arg;
};

/* Loads the files. Returns ST_BAD_ARGUMENT with a message that names the bad file or value. */
enum status tls_context_new(const struct tls_options *options, struct tls_context **ret_context, struct error *ret_error) MUST_CHECK;
void tls_context_free(struct tls_context *c); /* accepts NULL; free the connections first */

/* Appends the common name of the context's own certificate, if it has a valid one. */
void tls_context_get_name(const struct tls_context *c, struct buf *ret_name);
/*
 * Returns when the context's own certificate expires, and when the last certificate of its CA file does, in Unix time; 0 if there is none.
 * A CA file holds the old CA beside the new one during a rotation, so its first expiry is no cause for alarm.
 */
void tls_context_get_expiry(const struct tls_context *c, int64_t *ret_own_s, int64_t *ret_ca_s);

/* Runs a server's handshakes on these workers (filter.h). Stop them after freeing the connections and before freeing the context. */
void tls_context_use_workers(struct tls_context *c, struct workers *workers);

/* Reloads changed files and notifies revoked connections now, instead of at the next handshake. */
void tls_context_refresh(struct tls_context *c);
/* Notifies the connections whose keys have been added to the deny list. */
void tls_context_check_connections(struct tls_context *c);

/* ---- for filter.c ---- */

struct ssl_st;
struct stack_st_X509;
struct tls_revoked;

#define TLS_RETIRED_TEXT "TLS: the CA of the remote certificate has been replaced"
#define TLS_DENIED_TEXT "TLS: the remote certificate belongs to a machine that was removed from the cluster"

/* An open connection that ends when its certificate is revoked. */
struct tls_subscriber {
    TAILQ_ENTRY(tls_subscriber) link;
    struct ssl_st *ssl;                             /* NULL: not in a list */
    void (*revoked_fn)(void *arg, const char *why); /* must not free the connection synchronously; `why` is static */
    void *arg;
    void (*retired_fn)(void *arg); /* see tls_on_retired; NULL: revoked_fn is called instead */
    void *retired_arg;
};

/* Checks a finished handshake against the current revocation lists. Returns NULL, or why the connection must end. */
const char *tls_context_check_revocation(const struct tls_context *c, const struct ssl_st *ssl);
/* Returns whether the cluster's CA has been replaced since the handshake began, and the connection depends on the old one. */
bool tls_context_is_retired(const struct tls_context *c, const struct ssl_st *ssl);
/* Reloads a client's CA file if the cluster maintains it. Returns false for any other context. */
bool tls_context_follow_cas(struct tls_context *c);
/* Returns whether a server has agreed on this exception with its client. May run on any thread. */
bool tls_has_exception(const struct ssl_st *ssl, enum tls_exception exception);
/* Prevents the resumption of the session once a certificate of its verified chain is out of date. May run on any thread. */
void tls_limit_resumption(struct ssl_st *ssl, const struct stack_st_X509 *chain);
/* Returns the current set. A caller that keeps it takes a reference. */
struct tls_revoked *tls_context_revoked(const struct tls_context *c);
/* Subscribes an open connection to the revocation of its peer's certificate. */
void tls_context_subscribe(struct tls_context *c, struct tls_subscriber *subscriber);
void tls_context_unsubscribe(struct tls_context *c, struct tls_subscriber *subscriber); /* also if not subscribed */
/* Creates a session from the current files. A client passes its host, and may resume an earlier session; a server passes NULL. */
struct ssl_st *tls_context_session(struct tls_context *c, const char *host);
const struct tls_options *tls_context_options(const struct tls_context *c);
struct workers *tls_context_workers(const struct tls_context *c); /* NULL: none */

#endif
