/* SPDX-License-Identifier: Apache-2.0 */
/* One connection's TLS, by OpenSSL, which reads from a slice and writes to a buffer. */
#include "net/tls/filter.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/mem.h"
#include "net/tls/chain.h"
#include "net/tls/names.h"
#include "net/tls/revoked.h"

#define SEAL_BYTES (8u * TLS_RECORD_BYTES_MAX) /* that one call moves */
#define SEAL_EXTRA_BYTES 512u                  /* that this makes of it more */
#define WIRE_BYTES_MAX (2 * SEAL_BYTES)        /* that are not sent: answers of TLS itself to who asks for them and does not read them */

/* A handshake beside the loop: its thread has the whole filter but for the wire, which goes on being sent. */
struct shaking {
    struct worker_job job;
    struct tls *tls; /* NULL: the loop has it again */
    struct buf came, said;
};

struct tls {
    struct tls_context *context;
    SSL *ssl;        /* made when there is something to do: silent connections take no memory */
    char *host;      /* NULL: a server */
    struct slice in; /* that came and is not taken */
    struct buf wire;
    struct buf name;
    bool shaken, open, over, failed, said_goodbye;
    struct tls_revoked *revoked; /* a reference for the handshake, which may run on a thread; NULL once that has succeeded */
    struct tls_subscriber guest;
    struct shaking *shaking; /* NULL: none */
    const struct principal *client;
    void (*shaken_fn)(void *arg);
    void *arg;
    char why[200];
};

/* ---- what OpenSSL takes for a socket ---- */

static int wire_read(BIO *bio, char *data, int len)
{
    struct tls *t = BIO_get_data(bio);
    size_t n = t->in.len < (size_t)len ? t->in.len : (size_t)len;

    BIO_clear_retry_flags(bio);
    if (!n) {
        BIO_set_retry_read(bio);
        return -1;
    }
    memcpy(data, t->in.data, n);
    t->in = slice_of(t->in.data + n, t->in.len - n);
    return (int)n;
}

static int wire_write(BIO *bio, const char *data, int len)
{
    struct tls *t = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    buf_append(t->shaking ? &t->shaking->said : &t->wire, data, (size_t)len);
    return len;
}

static long wire_control(BIO *bio, int command, long number, void *arg)
{
    (void)bio;
    (void)number;
    (void)arg;
    return command == BIO_CTRL_FLUSH;
}

static BIO *wire_new(struct tls *t)
{
    static BIO_METHOD *method; /* one for the process, which has it until it ends */
    BIO *bio;

    if (!method) {
        method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "wire");
        INVARIANT(method != NULL);
        BIO_meth_set_read(method, wire_read);
        BIO_meth_set_write(method, wire_write);
        BIO_meth_set_ctrl(method, wire_control);
    }
    bio = BIO_new(method);
    INVARIANT(bio != NULL);
    BIO_set_data(bio, t);
    BIO_set_init(bio, 1);
    return bio;
}

/* ---- why it ends ---- */

/* OpenSSL's words are for programmers. */
static const struct {
    int reason;
    const char *text;
} reasons[] = {
    {SSL_R_HTTP_REQUEST, "that is HTTP without it"},
    {SSL_R_WRONG_VERSION_NUMBER, "that is none"},
    {SSL_R_PACKET_LENGTH_TOO_LONG, "that is none"},
    {SSL_R_UNSUPPORTED_PROTOCOL, "it speaks only older versions of TLS, or newer ones, than are let in"},
    {SSL_R_NO_SHARED_CIPHER, "it knows no cipher that is let in"},
    {SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE, "it shows no certificate"},
    {SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED, "it wants a certificate of ours"},
    {SSL_R_TLSV1_ALERT_UNKNOWN_CA, "it does not trust the CA of our certificate"},
    {SSL_R_SSLV3_ALERT_BAD_CERTIFICATE, "it refuses our certificate"},
    {SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN, "it refuses our certificate"},
    {SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED, "our certificate has expired, it says"},
    {SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED, "our certificate is revoked, it says"},
    {SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE, "our certificate is not meant for this, it says"},
    {SSL_R_TLSV1_ALERT_PROTOCOL_VERSION, "it takes no version of TLS that we speak"},
    {SSL_R_TLSV1_ALERT_NO_APPLICATION_PROTOCOL, "it does not speak our protocol"},
    {SSL_R_NO_APPLICATION_PROTOCOL, "it speaks none of our protocols"},
    {SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE, "it refuses us, perhaps for want of a certificate or a common cipher"},
};

static enum status fail(struct tls *t)
{
    unsigned long code = ERR_peek_error();
    const char *text = ERR_reason_error_string(code);

    for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++)
        if (ERR_GET_LIB(code) == ERR_LIB_SSL && ERR_GET_REASON(code) == reasons[i].reason)
            text = reasons[i].text;
    if (!*t->why)
        snprintf(t->why, sizeof t->why, "TLS: %s", text ? text : "it broke off");
    ERR_clear_error();
    t->failed = true;
    return ST_IO;
}

/* ---- whose certificate it is ---- */

static const char *judge_holder(const struct tls_options *o, X509 *certificate)
{
    if (o->allowed_names && *o->allowed_names && !tls_has_name(certificate, o->allowed_names))
        return "its common name is none of those that are allowed";
    if (o->allowed_hosts && *o->allowed_hosts && !tls_has_host(certificate, o->allowed_hosts))
        return "it is for none of the hosts that are allowed";
    return NULL;
}

/* Returns X509_V_OK or an X509_V_ERR_ code. */
static int verify_chain(const struct tls *t, X509_STORE_CTX *store)
{
    X509 *leaf = X509_STORE_CTX_get0_cert(store);
    int error;

    /* As in etcd, every certificate that was presented counts, also one that the verified path does not need. */
    if (tls_revoked_has(t->revoked, leaf) || tls_revoked_has_any(t->revoked, X509_STORE_CTX_get0_untrusted(store)))
        return X509_V_ERR_CERT_REVOKED;
    if (tls_context_options(t->context)->skips_peer_verify)
        return X509_V_OK;
    error = tls_chain_verify(store, t->host != NULL, t->revoked, clock_wall_ns() / NS_PER_S);
    if (error != X509_V_OK || !t->host || tls_is_for_host(leaf, t->host))
        return error;
    return tls_is_address(t->host) ? X509_V_ERR_IP_ADDRESS_MISMATCH : X509_V_ERR_HOSTNAME_MISMATCH;
}

int tls_verify_peer(X509_STORE_CTX *store, void *unused)
{
    struct tls *t = SSL_get_app_data(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()));
    int error = verify_chain(t, store);
    const char *why = error != X509_V_OK ? X509_verify_cert_error_string(error)
                                         : judge_holder(tls_context_options(t->context), X509_STORE_CTX_get0_cert(store));

    (void)unused;
    X509_STORE_CTX_set_error(store, why && error == X509_V_OK ? X509_V_ERR_CERT_REJECTED : error); /* selects the alert */
    if (why)
        snprintf(t->why, sizeof t->why, "TLS: its certificate is refused: %s", why);
    else
        tls_limit_resumption(t->ssl, X509_STORE_CTX_get0_chain(store));
    return !why;
}

const char *tls_host_of(const SSL *session)
{
    const struct tls *t = SSL_get_app_data(session);

    return t->host;
}

/* ---- the filter ---- */

struct tls *tls_new(struct tls_context *context, const char *host)
{
    struct tls *t = mem_zero(sizeof *t);

    t->context = context;
    t->host = host ? mem_text(host) : NULL;
    return t;
}

static void filter_free(struct tls *t)
{
    tls_context_unsubscribe(t->context, &t->guest);
    if (t->ssl && !t->failed) /* who was cut off may come back with a ticket all the same */
        SSL_set_shutdown(t->ssl, SSL_SENT_SHUTDOWN | SSL_RECEIVED_SHUTDOWN);
    SSL_free(t->ssl);
    tls_revoked_unref(t->revoked);
    buf_fini(&t->wire);
    buf_fini(&t->name);
    free(t->host);
    free(t);
}

void tls_free(struct tls *t)
{
    if (t && t->shaking)
        workers_cancel(tls_context_workers(t->context), &t->shaking->job); /* frees it, when the thread is done with it */
    else if (t)
        filter_free(t);
}

/* The server name indication holds a host name without a final dot, and never an address (RFC 6066, section 3). */
static void set_server_name(struct tls *t)
{
    char *name = mem_text(t->host);
    size_t len = strlen(name);

    INVARIANT(len > 0);
    if (name[len - 1] == '.')
        name[len - 1] = 0;
    if (!tls_is_address(name))
        (void)SSL_set_tlsext_host_name(t->ssl, name);
    free(name);
}

static void session_start(struct tls *t)
{
    BIO *bio = wire_new(t);

    t->ssl = tls_context_session(t->context, t->host);
    t->revoked = tls_revoked_ref(tls_context_revoked(t->context));
    SSL_set_app_data(t->ssl, t);
    SSL_set_bio(t->ssl, bio, bio);
    if (!t->host) {
        SSL_set_accept_state(t->ssl);
        return;
    }
    SSL_set_connect_state(t->ssl);
    set_server_name(t);
}

struct buf *tls_output(struct tls *t)
{
    return &t->wire;
}

void tls_on_revoked(struct tls *t, void (*revoked_fn)(void *arg, const char *why), void *arg)
{
    t->guest.revoked_fn = revoked_fn;
    t->guest.arg = arg;
}

void tls_start_handshake(struct tls *t)
{
    session_start(t);
    ERR_clear_error();
    (void)SSL_do_handshake(t->ssl); /* there is nothing yet that could be wrong */
}

/* As far as it goes with what came. On any thread. */
static void shake_hands(struct tls *t)
{
    int done;

    ERR_clear_error();
    done = SSL_do_handshake(t->ssl);
    t->shaken = done == 1;
    if (!t->shaken && SSL_get_error(t->ssl, done) != SSL_ERROR_WANT_READ)
        (void)fail(t);
}

static enum status let_in(struct tls *t)
{
    const X509 *certificate = SSL_get0_peer_certificate(t->ssl);
    const char *why = tls_context_check_revocation(t->context, t->ssl); /* the lists may have changed during the handshake */

    tls_revoked_unref(t->revoked);
    t->revoked = NULL;
    if (why) {
        snprintf(t->why, sizeof t->why, "%s", why);
        return fail(t);
    }
    if (certificate && tls_context_options(t->context)->extracts_common_name)
        (void)tls_common_name(certificate, &t->name);
    t->open = true;
    if (certificate && t->guest.revoked_fn) {
        t->guest.ssl = t->ssl;
        tls_context_subscribe(t->context, &t->guest);
    }
    return ST_OK;
}

/* All that is there. */
static enum status read_plain(struct tls *t, uint8_t *ret_plain, size_t room, size_t *ret_len)
{
    size_t len = 0, n = 0;
    int error;

    ERR_clear_error();
    while (SSL_read_ex(t->ssl, ret_plain + len, room - len, &n) == 1)
        len += n;
    *ret_len = len;
    error = SSL_get_error(t->ssl, 0);
    t->over = error == SSL_ERROR_ZERO_RETURN;
    return t->over || error == SSL_ERROR_WANT_READ ? ST_OK : fail(t);
}

enum status tls_finish_receive(struct tls *t, uint8_t *ret_plain, size_t room, size_t *ret_len)
{
    enum status st = t->failed ? ST_IO : ST_OK;

    INVARIANT(room >= t->in.len + TLS_RECORD_BYTES_MAX);
    *ret_len = 0;
    if (st == ST_OK && t->shaken && !t->open)
        st = let_in(t);
    if (st == ST_OK && t->open)
        st = read_plain(t, ret_plain, room, ret_len);
    t->in = (struct slice){0};
    return st;
}

/* ---- beside the loop ---- */

static void shaking_run(struct worker_job *job)
{
    shake_hands(((struct shaking *)job)->tls);
}

static void shaking_done(struct worker_job *job)
{
    struct shaking *s = (struct shaking *)job;
    struct tls *t = s->tls;

    s->tls = NULL;
    t->shaking = NULL;
    buf_append(&t->wire, s->said.data, buf_len(&s->said));
    t->shaken_fn(t->arg); /* who may free it */
}

static void shaking_free(struct worker_job *job)
{
    struct shaking *s = (struct shaking *)job;

    if (s->tls)
        filter_free(s->tls);
    buf_fini(&s->came);
    buf_fini(&s->said);
    free(s);
}

static void shake_later(struct tls *t, struct slice bytes)
{
    static const struct principal member;
    struct shaking *s = mem_zero(sizeof *s);

    s->job = (struct worker_job){.run_fn = shaking_run, .done_fn = shaking_done, .free_fn = shaking_free};
    s->tls = t;
    buf_append(&s->came, bytes.data, bytes.len);
    t->in = buf_slice(&s->came);
    t->shaking = s;
    INVARIANT(workers_submit(tls_context_workers(t->context), t->client ? t->client : &member, &s->job) == ST_OK);
}

void tls_on_worker_done(struct tls *t, void (*shaken_fn)(void *arg), void *arg)
{
    t->shaken_fn = shaken_fn;
    t->arg = arg;
}

void tls_set_client(struct tls *t, const struct principal *client)
{
    t->client = client;
}

bool tls_is_on_worker(const struct tls *t)
{
    return t->shaking != NULL;
}

/* ---- both ways ---- */

enum status tls_receive(struct tls *t, struct slice bytes, uint8_t *ret_plain, size_t room, size_t *ret_len)
{
    INVARIANT(!t->shaking);
    *ret_len = 0;
    if (t->failed || buf_len(&t->wire) > WIRE_BYTES_MAX)
        return fail(t);
    if (!t->ssl)
        session_start(t);
    if (!t->open && tls_context_workers(t->context)) {
        shake_later(t, bytes);
        return ST_OK;
    }
    t->in = bytes;
    if (!t->open)
        shake_hands(t);
    return tls_finish_receive(t, ret_plain, room, ret_len);
}

enum status tls_encrypt(struct tls *t, struct buf *plain, bool is_last)
{
    size_t moved = 0, n = 0;

    if (!tls_is_open(t))
        return ST_OK;
    ERR_clear_error();
    if (buf_len(plain)) /* at once: growing would copy it again */
        (void)buf_reserve(&t->wire, (buf_len(plain) < SEAL_BYTES ? buf_len(plain) : SEAL_BYTES + TLS_RECORD_BYTES_MAX) + SEAL_EXTRA_BYTES);
    while (moved < SEAL_BYTES && buf_len(plain)) {
        struct slice bytes = buf_slice(plain);
        if (SSL_write_ex(t->ssl, bytes.data, bytes.len, &n) != 1)
            return fail(t);
        buf_consume(plain, n);
        moved += n;
    }
    if (is_last && !buf_len(plain) && !t->said_goodbye) {
        (void)SSL_shutdown(t->ssl);
        t->said_goodbye = true;
    }
    return ST_OK;
}

bool tls_is_open(const struct tls *t)
{
    return t->open && !t->failed;
}

bool tls_is_eof(const struct tls *t)
{
    return t->over;
}

const char *tls_error_text(const struct tls *t)
{
    return t->why;
}

struct slice tls_name(const struct tls *t)
{
    return buf_slice(&t->name);
}

bool tls_is_server(const struct tls *t)
{
    return !t->host;
}

struct tls_context *tls_context_of(const struct tls *t)
{
    return t->context;
}
