/* SPDX-License-Identifier: Apache-2.0 */
/* Input from an unauthenticated peer: names in certificates, bytes that are not TLS, and TLS that is modified in transit. */
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/mem.h"
#include "common/principal.h"
#include "net/tls/filter.h"
#include "net/tls/ciphers.h"
#include "net/tls/file.h"
#include "net/tls/names.h"
#include "net/tls/revoked.h"
#include "net/tls/issue.h"
#include "tests/fuzz/fuzz.h"

#define HOST "127.0.0.1"
#define ROUNDS_MAX 20u

static char *draw_text(struct reader *in)
{
    struct slice s = draw_bytes(in, draw_u8(in));
    char *text = mem_zero(s.len + 1);

    if (s.len)
        memcpy(text, s.data, s.len);
    return text;
}

static void try_names(struct reader *in)
{
    char *list = draw_text(in);
    struct slice rest = draw_bytes(in, reader_left(in));
    const unsigned char *at = rest.data;
    struct buf name = {0};
    X509 *x = rest.len ? d2i_X509(NULL, &at, (long)rest.len) : NULL;

    if (x && !tls_common_name(x, &name)) {
        INVARIANT(buf_len(&name) <= PRINCIPAL_NAME_BYTES_MAX && slice_is_utf8(buf_slice(&name)));
        INVARIANT(!buf_len(&name) || !memchr(name.data + name.start, 0, buf_len(&name)));
        (void)tls_has_name(x, list);
        (void)tls_has_host(x, list);
        if (buf_len(&name) && !memchr(buf_text(&name), ',', buf_len(&name)) && slice_trim(buf_slice(&name)).len == buf_len(&name))
            INVARIANT(tls_has_name(x, buf_text(&name)));
    }
    X509_free(x);
    buf_fini(&name);
    free(list);
}

static void try_file(struct reader *in)
{
    struct tls_revoked *revoked;
    struct tls_file file;

    tls_file_parse(draw_bytes(in, reader_left(in)), &file);
    revoked = tls_revoked_new(file.lists, NULL, file.certificates);
    for (int i = 0; i < sk_X509_CRL_num(file.lists); i++)
        (void)tls_revoked_find_flaw(revoked, sk_X509_CRL_value(file.lists, i));
    INVARIANT(tls_revoked_has_lists(revoked) || !tls_revoked_has_any(revoked, file.certificates));
    tls_revoked_unref(revoked);
    tls_file_fini(&file);
}

static void try_words(struct reader *in)
{
    char *text = draw_text(in);
    struct buf list = {0}, weak = {0};
    struct error error;
    int version;

    if (tls_parse_ciphers(text, &list, &weak, &error) == ST_OK && *text)
        INVARIANT(strlen(text) >= 10);
    (void)!tls_parse_version(text, &version, &error);
    buf_fini(&list);
    buf_fini(&weak);
    free(text);
}

/* ---- two endpoints and an unreliable link ---- */

static struct tls_context *contexts[2]; /* created once; both endpoints use the same certificate and require one from the peer */

static void write_pem(char *path, const struct buf *pem)
{
    int fd = mkstemp(path);

    INVARIANT(fd >= 0 && write(fd, pem->data, buf_len(pem)) == (ssize_t)buf_len(pem));
    close(fd);
}

static void make_contexts(void)
{
    static char cert[] = "/tmp/fuzz-cert.XXXXXX", key[] = "/tmp/fuzz-key.XXXXXX";
    const char *host = HOST;
    struct buf c = {0}, k = {0};
    struct error error;

    tls_make_self_signed(&host, 1, 1, &c, &k);
    write_pem(cert, &c);
    write_pem(key, &k);
    for (unsigned i = 0; i < 2; i++) {
        struct tls_options o = {.is_server = i == 0, .cert_file = cert, .key_file = key, .ca_file = cert};
        o.requires_certificate = o.extracts_common_name = true;
        o.protocols[0] = "h2";
        INVARIANT(tls_context_new(&o, &contexts[i], &error) == ST_OK);
    }
    unlink(cert);
    unlink(key);
    buf_fini(&c);
    buf_fini(&k);
}

/* Forwards data in one direction, in fragments, and occasionally changes a byte. */
static enum status forward(struct reader *in, struct tls *from, struct tls *to)
{
    static uint8_t plain[1 << 20];
    struct buf *wire = tls_output(from);
    enum status st = ST_OK;
    size_t len;

    while (buf_len(wire) && st == ST_OK) {
        struct slice bytes = buf_slice(wire);
        size_t piece = 1 + draw_below(in, 8192);
        bytes.len = reader_left(in) && piece < bytes.len ? piece : bytes.len;
        if (draw_u8(in) > 200)
            wire->data[wire->start + draw_below(in, bytes.len)] ^= draw_u8(in);
        st = tls_receive(to, bytes, plain, sizeof plain, &len);
        buf_consume(wire, bytes.len);
    }
    return st;
}

static void send_data(struct tls *t, struct reader *in)
{
    struct buf plain = {0};
    size_t len = draw_below(in, 40000);

    memset(buf_reserve(&plain, len), 'x', len);
    buf_commit(&plain, len);
    (void)!tls_encrypt(t, &plain, draw_u8(in) > 200);
    buf_fini(&plain);
}

static void try_session(struct reader *in)
{
    struct tls *server = tls_new(contexts[0], NULL), *client = tls_new(contexts[1], HOST);
    enum status st = ST_OK;

    tls_start_handshake(client);
    for (unsigned i = 0; i < ROUNDS_MAX && st == ST_OK; i++) {
        st = forward(in, client, server);
        if (st == ST_OK)
            st = forward(in, server, client);
        if (reader_left(in))
            send_data(i % 2 ? client : server, in);
    }
    INVARIANT(st == ST_OK || *tls_error_text(server) || *tls_error_text(client));
    (void)forward(in, server, client); /* delivers the server's alert, if there is one */
    tls_free(server);
    tls_free(client);
}

static void try_bytes(struct reader *in, bool to_client)
{
    struct tls *t = tls_new(contexts[to_client], to_client ? HOST : NULL);
    static uint8_t plain[1 << 20];
    enum status st = ST_OK;
    size_t len;

    if (to_client)
        tls_start_handshake(t);
    while (reader_left(in) && st == ST_OK) {
        st = tls_receive(t, draw_bytes(in, 1 + draw_below(in, 4096)), plain, sizeof plain, &len);
        INVARIANT(len == 0 && !tls_is_open(t));
    }
    tls_free(t);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader in = reader_of(slice_of(data, size));

    if (!contexts[0])
        make_contexts();
    switch (draw_u8(&in) % 8) {
    case 0:
        try_words(&in);
        break;
    case 1:
        try_session(&in);
        break;
    case 2:
    case 3:
        try_bytes(&in, data[0] % 8 == 3);
        break;
    case 7:
        try_file(&in);
        break;
    default:
        try_names(&in);
        break;
    }
    return 0;
}
