/* SPDX-License-Identifier: Apache-2.0 */
/* Builds an SSL_CTX from the options and files, and rebuilds it when the files change. */
#include "net/tls/context.h"
#include "net/tls/names.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "net/tls/filter.h"
#include "net/tls/chain.h"
#include "net/tls/ciphers.h"
#include "net/tls/deny_list.h"
#include "net/tls/material.h"
#include "net/tls/revoked.h"

#define SECURITY_LEVEL 2             /* OpenSSL's: no SHA-1 in a handshake; see check_security for certificates */
#define OWN_KEY_SECURITY_BITS_MIN 80 /* RSA with 1024 bits */
#define SESSION_SECONDS 300          /* lifetime of a session ticket */
/* etcd's defaults. The CBC suites come last, so only a client that has no other suite gets one. */
#define DEFAULT_CIPHERS "ECDHE+AESGCM:ECDHE+CHACHA20:ECDHE+AES+SHA1"
#define TLS13_CIPHERS "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
/* Key exchange groups, fastest first: a handshake with X25519 takes a third of the time of one with P-384. */
#define GROUPS "X25519:P-256:X448:P-384:P-521"
#define PROTOCOLS_BYTES_MAX 32u
#define TICKETS_MAX 16u               /* servers for which a client caches a ticket */
#define TEST_HANDSHAKE_ROUNDS_MAX 32u /* each moves up to 17 KB in both directions */

struct tls_context {
    struct tls_options options;
    struct tls_material material;
    SSL_CTX *current;   /* built from the current material */
    struct buf ciphers; /* empty: DEFAULT_CIPHERS */
    int (*default_security_fn)(const SSL *ssl, const SSL_CTX *ctx, int operation, int bits, int nid, void *other, void *arg);
    int min_version, max_version;
    uint8_t protocols[PROTOCOLS_BYTES_MAX];
    unsigned protocols_len;
    struct ticket {
        char host[256];
        SSL_SESSION *session; /* NULL: free */
    } tickets[TICKETS_MAX];   /* used by clients only */
    unsigned next_ticket;
    struct workers *workers;
    TAILQ_HEAD(, tls_subscriber) subscribers;
};

/* ---- session resumption ---- */

void tls_limit_resumption(SSL *ssl, const STACK_OF(X509) * chain)
{
    int64_t now_s = clock_wall_ns() / NS_PER_S, end_s = INT64_MAX;

    for (int i = 0; i < sk_X509_num(chain); i++) {
        const X509 *certificate = sk_X509_value(chain, i);
        int64_t own_end_s = tls_is_valid_at(certificate, now_s) ? tls_time_s(X509_get0_notAfter(certificate)) : INT64_MIN;
        end_s = own_end_s < end_s ? own_end_s : end_s;
    }
    INVARIANT(SSL_SESSION_set1_ticket_appdata(SSL_get_session(ssl), &end_s, sizeof end_s) == 1);
}

/* Each resumption yields a new ticket, so the lifetime of a ticket does not limit how long ago the chain was verified. */
static bool has_expired_chain(SSL_SESSION *session)
{
    int64_t end_s = INT64_MAX;
    void *data = NULL;
    size_t len = 0;

    if (SSL_SESSION_get0_ticket_appdata(session, &data, &len) == 1 && len == sizeof end_s)
        memcpy(&end_s, data, len);
    return clock_wall_ns() / NS_PER_S > end_s;
}

/* Only a full handshake sends the alert from which a machine learns that it was removed. */
static bool has_denied_key(const SSL *ssl, SSL_SESSION *session)
{
    const struct tls_context *c = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
    const X509 *leaf = SSL_SESSION_get0_peer(session);

    return leaf && tls_deny_list_has(c->options.deny_list, leaf);
}

/* Ignoring a ticket leads to a full handshake, in which the client can present a renewed certificate. May run on any thread. */
static SSL_TICKET_RETURN check_ticket(SSL *ssl, SSL_SESSION *session, const unsigned char *key_name, size_t key_name_len,
                                      SSL_TICKET_STATUS status, void *arg)
{
    (void)key_name;
    (void)key_name_len;
    (void)arg;
    if ((status != SSL_TICKET_SUCCESS && status != SSL_TICKET_SUCCESS_RENEW) || has_expired_chain(session) || has_denied_key(ssl, session))
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW;
}

static struct ticket *find_ticket(struct tls_context *c, const char *host)
{
    for (unsigned i = 0; i < TICKETS_MAX; i++)
        if (c->tickets[i].session && strcmp(c->tickets[i].host, host) == 0)
            return &c->tickets[i];
    return NULL;
}

static void drop_tickets(struct tls_context *c)
{
    for (unsigned i = 0; i < TICKETS_MAX; i++) {
        SSL_SESSION_free(c->tickets[i].session);
        c->tickets[i].session = NULL;
    }
}

/* Caches a ticket that a server has sent. Returns 1 to tell OpenSSL that it took the reference. */
static int store_ticket(SSL *ssl, SSL_SESSION *session)
{
    struct tls_context *c = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
    const char *host = tls_host_of(ssl);
    struct ticket *t = find_ticket(c, host);

    if (strlen(host) >= sizeof t->host || SSL_get_SSL_CTX(ssl) != c->current)
        return 0;
    if (!t)
        t = &c->tickets[c->next_ticket++ % TICKETS_MAX];
    SSL_SESSION_free(t->session);
    t->session = session;
    memcpy(t->host, host, strlen(host) + 1);
    return 1;
}

/* Resumes with the host's ticket, if any. A ticket is used once, so that an eavesdropper cannot track the client by it. */
static void use_ticket(struct tls_context *c, SSL *ssl, const char *host)
{
    struct ticket *t = find_ticket(c, host);

    if (!t)
        return;
    if (!has_expired_chain(t->session))
        (void)SSL_set_session(ssl, t->session);
    SSL_SESSION_free(t->session);
    t->session = NULL;
}

/* ---- options ---- */

static const char *const exception_protocols[] = {[TLS_EXCEPT_EXPIRED] = "raftfs-renewal", [TLS_EXCEPT_DENIED] = "raftd-removable"};

bool tls_has_exception(const SSL *ssl, enum tls_exception exception)
{
    const unsigned char *name = NULL;
    unsigned len = 0;

    SSL_get0_alpn_selected(ssl, &name, &len);
    return SSL_is_server(ssl) && slice_is(slice_of(name, len), exception_protocols[exception]);
}

static void add_protocol(struct tls_context *c, struct slice name)
{
    INVARIANT(c->protocols_len + 1 + name.len <= PROTOCOLS_BYTES_MAX);
    c->protocols[c->protocols_len++] = (uint8_t)name.len;
    memcpy(c->protocols + c->protocols_len, name.data, name.len);
    c->protocols_len += (unsigned)name.len;
}

static int choose_protocol(SSL *ssl, const unsigned char **ret_chosen, unsigned char *ret_len, const unsigned char *offered,
                           unsigned offered_len, void *arg)
{
    const struct tls_context *c = arg;
    unsigned char *chosen = NULL;

    (void)ssl;
    if (SSL_select_next_proto(&chosen, ret_len, c->protocols, c->protocols_len, offered, offered_len) != OPENSSL_NPN_NEGOTIATED)
        return SSL_TLSEXT_ERR_ALERT_FATAL;
    *ret_chosen = chosen;
    return SSL_TLSEXT_ERR_OK;
}

/* The other side verifies this side's chain, so the chain needs no more than a key that etcd would use. */
static int check_security(const SSL *ssl, const SSL_CTX *ctx, int operation, int bits, int nid, void *other, void *arg)
{
    const struct tls_context *c = arg;

    if (operation == SSL_SECOP_EE_KEY)
        return bits >= OWN_KEY_SECURITY_BITS_MIN;
    if (operation == SSL_SECOP_CA_KEY || operation == SSL_SECOP_CA_MD)
        return 1;
    return c->default_security_fn(ssl, ctx, operation, bits, nid, other, arg);
}

/* Returns an SSL_CTX with the versions and ciphers of the context. */
static SSL_CTX *new_ssl(struct tls_context *c, const SSL_METHOD *method)
{
    SSL_CTX *ssl = SSL_CTX_new(method);

    INVARIANT(ssl != NULL);
    if (!c->default_security_fn)
        c->default_security_fn = SSL_CTX_get_security_callback(ssl);
    SSL_CTX_set_security_level(ssl, SECURITY_LEVEL);
    SSL_CTX_set0_security_ex_data(ssl, c);
    SSL_CTX_set_security_callback(ssl, check_security);
    SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_mode(ssl, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS |
                              SSL_MODE_NO_AUTO_CHAIN);
    INVARIANT(SSL_CTX_set_min_proto_version(ssl, c->min_version) == 1 && SSL_CTX_set_max_proto_version(ssl, c->max_version) == 1);
    INVARIANT(SSL_CTX_set_cipher_list(ssl, buf_len(&c->ciphers) ? buf_text(&c->ciphers) : DEFAULT_CIPHERS) == 1);
    INVARIANT(SSL_CTX_set_ciphersuites(ssl, TLS13_CIPHERS) == 1);
    INVARIANT(SSL_CTX_set1_groups_list(ssl, (uintptr_t)GROUPS) == 1);
    return ssl;
}

static void set_resumption(struct tls_context *c, SSL_CTX *ssl)
{
    bool is_server = c->options.is_server;

    /* A resumed session has no chain, in which a CA could be found revoked later. */
    if (tls_revoked_has_lists(c->material.revoked)) {
        SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
        SSL_CTX_set_options(ssl, SSL_OP_NO_TICKET);
        SSL_CTX_set_num_tickets(ssl, 0);
        return;
    }
    /* Only the SSL_CTX that issued a ticket can decrypt it, so every peer is verified again after the files change. */
    SSL_CTX_set_session_cache_mode(ssl, is_server ? SSL_SESS_CACHE_OFF : SSL_SESS_CACHE_CLIENT | SSL_SESS_CACHE_NO_INTERNAL);
    SSL_CTX_sess_set_new_cb(ssl, is_server ? NULL : store_ticket);
    INVARIANT(SSL_CTX_set_session_ticket_cb(ssl, NULL, check_ticket, NULL) == 1);
    SSL_CTX_set_timeout(ssl, SESSION_SECONDS);
    SSL_CTX_set_num_tickets(ssl, 1);
}

static void apply_options(struct tls_context *c, SSL_CTX *ssl)
{
    const struct tls_options *o = &c->options;
    int verify = o->is_server && !o->requires_certificate ? SSL_VERIFY_NONE : SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;

    SSL_CTX_set_verify(ssl, verify, NULL);
    SSL_CTX_set_cert_verify_callback(ssl, tls_verify_peer, NULL);
    SSL_CTX_set_app_data(ssl, c);
    set_resumption(c, ssl);
    INVARIANT(SSL_CTX_set_session_id_context(ssl, (const unsigned char *)"raftfs", 6) == 1);
    if (o->is_server && c->protocols_len)
        SSL_CTX_set_alpn_select_cb(ssl, choose_protocol, c);
    else if (c->protocols_len)
        INVARIANT(SSL_CTX_set_alpn_protos(ssl, c->protocols, c->protocols_len) == 0);
}

/* ---- the material ---- */

static bool use_pair(SSL_CTX *ssl, const struct tls_file *pair)
{
    bool is_used = SSL_CTX_use_cert_and_key(ssl, sk_X509_value(pair->certificates, 0), pair->key, NULL, 1) == 1;

    for (int i = 1; is_used && i < sk_X509_num(pair->certificates); i++)
        is_used = SSL_CTX_add1_chain_cert(ssl, sk_X509_value(pair->certificates, i)) == 1;
    return is_used;
}

static void use_cas(const struct tls_context *c, SSL_CTX *ssl)
{
    const STACK_OF(X509) *cas = c->material.parts[TLS_CAS].certificates;
    const struct tls_options *o = &c->options;

    if (!cas && !o->skips_peer_verify && (!o->is_server || o->requires_certificate))
        (void)SSL_CTX_set_default_verify_paths(ssl);
    for (int i = 0; i < sk_X509_num(cas); i++) {
        INVARIANT(X509_STORE_add_cert(SSL_CTX_get_cert_store(ssl), sk_X509_value(cas, i)) == 1);
        /* A client with several certificates chooses by a server's list. A client's own list serves only has_retired_ca. */
        INVARIANT(SSL_CTX_add_client_CA(ssl, sk_X509_value(cas, i)) == 1);
    }
}

static bool handshake_in_memory(SSL_CTX *server_ssl, SSL_CTX *client_ssl)
{
    SSL *server = SSL_new(server_ssl), *client = SSL_new(client_ssl);
    BIO *server_end = NULL, *client_end = NULL;
    bool is_done = false;

    INVARIANT(server && client && BIO_new_bio_pair(&server_end, 0, &client_end, 0) == 1);
    SSL_set_bio(server, server_end, server_end);
    SSL_set_bio(client, client_end, client_end);
    for (unsigned i = 0; !is_done && i < TEST_HANDSHAKE_ROUNDS_MAX; i++) {
        is_done = SSL_connect(client) == 1;
        is_done &= SSL_accept(server) == 1;
    }
    SSL_free(server);
    SSL_free(client);
    return is_done;
}

/* OpenSSL also loads pairs that no handshake can use, such as one on a curve that is not offered. */
static bool can_handshake(void *arg, const struct tls_file *pair)
{
    struct tls_context *c = arg;
    SSL_CTX *server = new_ssl(c, TLS_server_method()), *client = new_ssl(c, TLS_client_method());
    bool works;

    if (!c->options.is_server) /* cipher suites restrict the key of a server only */
        INVARIANT(SSL_CTX_set_cipher_list(server, DEFAULT_CIPHERS) == 1 && SSL_CTX_set_cipher_list(client, DEFAULT_CIPHERS) == 1);
    works = use_pair(server, pair) && handshake_in_memory(server, client);
    SSL_CTX_free(server);
    SSL_CTX_free(client);
    return works;
}

/* ---- the context ---- */

/* Replaces the SSL_CTX with one made of the current material. False: OpenSSL rejects the pair. */
static bool rebuild_ssl(struct tls_context *c)
{
    const struct tls_file *pair = &c->material.parts[TLS_PAIR];
    SSL_CTX *ssl = new_ssl(c, c->options.is_server ? TLS_server_method() : TLS_client_method());
    bool is_usable = !pair->key || use_pair(ssl, pair);

    apply_options(c, ssl);
    use_cas(c, ssl);
    ERR_clear_error();
    drop_tickets(c);
    SSL_CTX_free(c->current);
    c->current = ssl;
    return is_usable;
}

static void report(struct tls_context *c, const char *text)
{
    if (c->options.problem_fn)
        c->options.problem_fn(c->options.arg, text);
}

static enum status parse_options(struct tls_context *c, struct error *ret_error)
{
    const struct tls_options *o = &c->options;
    CLEANUP(buf_fini) struct buf weak = {0};

    RETURN_IF_ERROR(tls_parse_version(o->min_version ? o->min_version : "", &c->min_version, ret_error));
    RETURN_IF_ERROR(tls_parse_version(o->max_version ? o->max_version : "", &c->max_version, ret_error));
    if (c->max_version && c->min_version > c->max_version)
        return error_set(ret_error, ST_BAD_ARGUMENT, "min version (%s) is greater than max version (%s)", o->min_version, o->max_version);
    if (o->ciphers && *o->ciphers && c->min_version == TLS1_3_VERSION)
        return error_set(ret_error, ST_BAD_ARGUMENT, "cipher suites cannot be configured when only TLS1.3 is enabled");
    if (o->ciphers)
        RETURN_IF_ERROR(tls_parse_ciphers(o->ciphers, &c->ciphers, &weak, ret_error));
    if (o->ciphers && *o->ciphers && !buf_len(&c->ciphers) && c->max_version == TLS1_2_VERSION)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: no supported TLS 1.2 cipher suite; add one with ECDHE and GCM", o->ciphers);
    if (buf_len(&weak)) {
        struct error error;
        error_set(&error, ST_BAD_ARGUMENT, "weak cipher suites (RC4 and 3DES are never used): remove %s if no client needs them",
                  buf_text(&weak));
        report(c, error.text);
    }
    if (!c->min_version)
        c->min_version = TLS1_2_VERSION;
    if (o->ciphers && *o->ciphers && !buf_len(&c->ciphers))
        c->min_version = TLS1_3_VERSION; /* no suite of TLS 1.2 is left */
    if (o->exception)
        add_protocol(c, slice_of_text(exception_protocols[o->exception]));
    for (unsigned i = 0; i < 2 && o->protocols[i]; i++)
        add_protocol(c, slice_of_text(o->protocols[i]));
    return ST_OK;
}

DEFINE_POINTER_CLEANUP(struct tls_context *, tls_context_free)

enum status tls_context_new(const struct tls_options *options, struct tls_context **ret_context, struct error *ret_error)
{
    CLEANUP(tls_context_free_cleanup) struct tls_context *c = mem_zero(sizeof *c);

    c->options = *options;
    TAILQ_INIT(&c->subscribers);
    c->material = (struct tls_material){.options = &c->options, .can_handshake_fn = can_handshake, .arg = c};
    RETURN_IF_ERROR(parse_options(c, ret_error));
    RETURN_IF_ERROR(tls_material_load(&c->material, ret_error));
    if (!rebuild_ssl(c))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s: unusable certificate: its key is too small or of an unsupported type; use RSA, ECDSA or Ed25519",
                         options->cert_file);
    *ret_context = TAKE(c);
    return ST_OK;
}

void tls_context_free(struct tls_context *c)
{
    if (!c)
        return;
    drop_tickets(c);
    SSL_CTX_free(c->current);
    tls_material_fini(&c->material);
    buf_fini(&c->ciphers);
    free(c);
}

void tls_context_use_workers(struct tls_context *c, struct workers *workers)
{
    INVARIANT(c->options.is_server); /* a client's ticket cache is not thread-safe */
    c->workers = workers;
}

struct workers *tls_context_workers(const struct tls_context *c)
{
    return c->workers;
}

void tls_context_get_name(const struct tls_context *c, struct buf *ret_name)
{
    const X509 *own = SSL_CTX_get0_certificate(c->current);

    if (own)
        (void)tls_common_name(own, ret_name);
}

void tls_context_get_expiry(const struct tls_context *c, int64_t *ret_own_s, int64_t *ret_ca_s)
{
    const X509 *own = SSL_CTX_get0_certificate(c->current);
    const STACK_OF(X509) *cas = c->material.parts[TLS_CAS].certificates;

    *ret_own_s = own ? tls_time_s(X509_get0_notAfter(own)) : 0;
    *ret_ca_s = 0;
    for (int i = 0; i < sk_X509_num(cas); i++) {
        int64_t end_s = tls_time_s(X509_get0_notAfter(sk_X509_value(cas, i)));
        *ret_ca_s = end_s > *ret_ca_s ? end_s : *ret_ca_s;
    }
}

void tls_context_refresh(struct tls_context *c)
{
    if (!tls_material_refresh(&c->material))
        return;
    INVARIANT(rebuild_ssl(c)); /* the pair is the one in use, or has passed can_handshake */
    tls_context_check_connections(c);
}

bool tls_context_follow_cas(struct tls_context *c)
{
    const STACK_OF(X509) *cas = c->material.parts[TLS_CAS].certificates;
    bool has_cluster_ca = false;

    for (int i = 0; !c->options.is_server && !has_cluster_ca && i < sk_X509_num(cas); i++)
        has_cluster_ca = tls_is_cluster_ca(X509_get_subject_name(sk_X509_value(cas, i)));
    if (has_cluster_ca && tls_material_refresh_cas(&c->material)) {
        INVARIANT(rebuild_ssl(c));
        tls_context_check_connections(c);
    }
    return has_cluster_ca;
}

/* Returns whether a CA of the cluster has left the CA file since `old` was built. */
static bool has_retired_ca(const struct tls_context *c, const SSL_CTX *old)
{
    const STACK_OF(X509_NAME) *before = SSL_CTX_get_client_CA_list(old), *now = SSL_CTX_get_client_CA_list(c->current);
    bool is_retired = false;

    for (int i = 0; !is_retired && i < sk_X509_NAME_num(before); i++) {
        is_retired = tls_is_cluster_ca(sk_X509_NAME_value(before, i));
        for (int k = 0; is_retired && k < sk_X509_NAME_num(now); k++)
            is_retired = X509_NAME_cmp(sk_X509_NAME_value(before, i), sk_X509_NAME_value(now, k)) != 0;
    }
    return is_retired;
}

/* A holder of the old CA's key can forge any issuer name, so only the signature shows that a connection may outlast the rotation. */
static bool has_current_issuer(const struct tls_context *c, X509 *certificate)
{
    const STACK_OF(X509) *cas = c->material.parts[TLS_CAS].certificates;
    bool is_found = false;

    for (int i = 0; !is_found && i < sk_X509_num(cas); i++)
        is_found = tls_is_issued_by(certificate, sk_X509_value(cas, i));
    ERR_clear_error();
    return is_found;
}

/* A server also checks the certificate that it has presented, because the client would end that connection less gracefully. */
bool tls_context_is_retired(const struct tls_context *c, const SSL *ssl)
{
    return has_retired_ca(c, SSL_get_SSL_CTX(ssl)) && (!has_current_issuer(c, SSL_get0_peer_certificate(ssl)) ||
                                                       (c->options.is_server && !has_current_issuer(c, SSL_get_certificate(ssl))));
}

void tls_context_check_connections(struct tls_context *c)
{
    struct tls_subscriber *subscriber;

    TAILQ_FOREACH (subscriber, &c->subscribers, link) {
        const X509 *leaf = SSL_get0_peer_certificate(subscriber->ssl);
        const char *why = tls_context_check_revocation(c, subscriber->ssl);
        if (tls_deny_list_has(c->options.deny_list, leaf))
            why = TLS_DENIED_TEXT;
        if (why)
            subscriber->revoked_fn(subscriber->arg, why);
        else if (!c->options.is_server || !tls_context_is_retired(c, subscriber->ssl)) /* filter.c checks a client */
            continue;
        else if (subscriber->retired_fn)
            subscriber->retired_fn(subscriber->retired_arg);
        else
            subscriber->revoked_fn(subscriber->arg, TLS_RETIRED_TEXT);
    }
}

const char *tls_context_check_revocation(const struct tls_context *c, const SSL *ssl)
{
    const struct tls_revoked *r = c->material.revoked;
    X509 *leaf = SSL_get0_peer_certificate(ssl);

    if (leaf && tls_material_awaits_lists(&c->material))
        return "TLS: all certificates are rejected until the revocation file can be read";
    /* A member has the deny list itself, which is never older than the file. */
    if (leaf && !c->options.deny_list && tls_removed_keys_have(buf_slice(&c->material.parts[TLS_CAS].removed_keys), leaf))
        return TLS_DENIED_TEXT;
    if (!leaf || !tls_revoked_has_lists(r))
        return NULL;
    if (tls_revoked_has(r, leaf) || tls_revoked_has_any(r, SSL_get_peer_cert_chain(ssl)) ||
        tls_revoked_has_any(r, SSL_get0_verified_chain(ssl)))
        return "TLS: the remote certificate has been revoked";
    /* The session was resumed before the first list appeared in the CA file. */
    return SSL_session_reused(ssl) ? "TLS: a resumed session cannot be checked against the new revocation lists" : NULL;
}

struct tls_revoked *tls_context_revoked(const struct tls_context *c)
{
    return c->material.revoked;
}

void tls_context_subscribe(struct tls_context *c, struct tls_subscriber *subscriber)
{
    TAILQ_INSERT_TAIL(&c->subscribers, subscriber, link);
}

void tls_context_unsubscribe(struct tls_context *c, struct tls_subscriber *subscriber)
{
    if (subscriber->ssl)
        TAILQ_REMOVE(&c->subscribers, subscriber, link);
    subscriber->ssl = NULL;
}

SSL *tls_context_session(struct tls_context *c, const char *host)
{
    SSL *ssl;

    tls_context_refresh(c);
    ssl = SSL_new(c->current);
    INVARIANT(ssl != NULL);
    if (host)
        use_ticket(c, ssl, host);
    return ssl;
}

const struct tls_options *tls_context_options(const struct tls_context *c)
{
    return &c->options;
}
