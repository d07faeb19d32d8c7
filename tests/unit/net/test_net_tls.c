/* SPDX-License-Identifier: Apache-2.0 */
/* TLS without a network: the output of each filter is the input of the other. */
#include "tests/unit/check.h"

#include <limits.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/principal.h"
#include "net/tls/filter.h"
#include "net/tls/ciphers.h"
#include "net/tls/file.h"
#include "net/tls/names.h"
#include "net/tls/issue.h"

#define TRANSFER_BYTES (4u << 20)
#define HOST "127.0.0.1"

struct fixture {
    char dir[32], cert[64], key[64], other_key[64], unreadable[64];
    struct tls_options server, client;
    unsigned problems;
    char problem[1000];
};

static void write_file(const char *path, const void *data, size_t len)
{
    char made[80];
    FILE *f;

    snprintf(made, sizeof made, "%s.new", path);
    f = fopen(made, "w");
    assert_non_null(f);
    assert_int_equal(fwrite(data, 1, len, f), len);
    fclose(f);
    assert_int_equal(chmod(made, 0600), 0);
    assert_int_equal(rename(made, path), 0);
}

static void make_pair(const char *cert, const char *key, const char *host, int days)
{
    struct buf c = {0}, k = {0};

    tls_make_self_signed(&host, 1, days, &c, &k);
    write_file(cert, c.data, buf_len(&c));
    write_file(key, k.data, buf_len(&k));
    buf_fini(&c);
    buf_fini(&k);
}

static void on_problem(void *arg, const char *text)
{
    struct fixture *f = arg;

    f->problems++;
    snprintf(f->problem, sizeof f->problem, "%s", text);
}

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    snprintf(f->dir, sizeof f->dir, "/tmp/raftfs-tls.XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    snprintf(f->cert, sizeof f->cert, "%s/cert.pem", f->dir);
    snprintf(f->key, sizeof f->key, "%s/key.pem", f->dir);
    snprintf(f->other_key, sizeof f->other_key, "%s/other.pem", f->dir);
    make_pair(f->cert, f->other_key, HOST, 1);
    make_pair(f->cert, f->key, HOST, 1);
    f->server = (struct tls_options){
        .is_server = true, .cert_file = f->cert, .key_file = f->key, .protocols = {"h2"}, .problem_fn = on_problem, .arg = f};
    f->client = (struct tls_options){.ca_file = f->cert, .protocols = {"h2"}, .problem_fn = on_problem, .arg = f};
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;

    unlink(f->cert);
    unlink(f->key);
    unlink(f->other_key);
    assert_int_equal(rmdir(f->dir), 0);
    free(f);
    return 0;
}

/* ---- a client and a server ---- */

struct side {
    struct tls *tls;
    struct buf received;
    enum status status;
};

struct link {
    struct tls_context *contexts[2];
    struct side server, client;
    size_t piece; /* bytes delivered at a time */
};

static void deliver(struct side *to, struct side *from, size_t piece)
{
    static uint8_t plain[(2u << 20) + TLS_RECORD_BYTES_MAX];
    struct buf *wire = tls_output(from->tls);

    while (buf_len(wire)) {
        struct slice bytes = buf_slice(wire);
        size_t len = 0;
        bytes.len = bytes.len < piece ? bytes.len : piece;
        if (to->status == ST_OK)
            to->status = tls_receive(to->tls, bytes, plain, sizeof plain, &len);
        buf_append(&to->received, plain, len);
        buf_consume(wire, bytes.len);
    }
}

static void deliver_all(struct link *t)
{
    while (buf_len(tls_output(t->server.tls)) || buf_len(tls_output(t->client.tls))) {
        deliver(&t->server, &t->client, t->piece);
        deliver(&t->client, &t->server, t->piece);
    }
}

static void handshake(struct link *t, const char *host)
{
    t->server = (struct side){.tls = tls_new(t->contexts[0], NULL)};
    t->client = (struct side){.tls = tls_new(t->contexts[1], host)};
    tls_start_handshake(t->client.tls);
    deliver_all(t);
}

static void disconnect(struct link *t)
{
    tls_free(t->server.tls);
    tls_free(t->client.tls);
    buf_fini(&t->server.received);
    buf_fini(&t->client.received);
}

static void link_open(struct link *t, struct fixture *f)
{
    struct error error = {0};

    *t = (struct link){.piece = 1u << 20};
    assert_int_equal(tls_context_new(&f->server, &t->contexts[0], &error), ST_OK);
    assert_int_equal(tls_context_new(&f->client, &t->contexts[1], &error), ST_OK);
}

static void link_close(struct link *t)
{
    tls_context_free(t->contexts[0]);
    tls_context_free(t->contexts[1]);
}

static void send_bytes(struct link *t, struct side *from, size_t len, bool is_last)
{
    struct buf plain = {0};

    memset(buf_reserve(&plain, len), 'x', len);
    buf_commit(&plain, len);
    do {
        assert_int_equal(tls_encrypt(from->tls, &plain, is_last), ST_OK);
        deliver_all(t);
    } while (buf_len(&plain));
    buf_fini(&plain);
}

/* ---- tests ---- */

static void data_arrives_in_any_fragmentation(void **state)
{
    static const size_t pieces[] = {1, 7, 1000, 1u << 20};
    struct link t;

    link_open(&t, *state);
    for (unsigned i = 0; i < sizeof pieces / sizeof *pieces; i++) {
        t.piece = pieces[i];
        handshake(&t, HOST);
        assert_true(tls_is_open(t.server.tls) && tls_is_open(t.client.tls));
        send_bytes(&t, &t.client, 100000, false);
        send_bytes(&t, &t.server, TRANSFER_BYTES / (i < 2 ? 64 : 1), true);
        assert_int_equal(buf_len(&t.server.received), 100000);
        assert_int_equal(buf_len(&t.client.received), TRANSFER_BYTES / (i < 2 ? 64 : 1));
        assert_true(tls_is_eof(t.client.tls) && !tls_is_eof(t.server.tls));
        disconnect(&t);
    }
    link_close(&t);
}

static void the_client_verifies_the_host(void **state)
{
    static const char *const hosts[] = {"127.0.0.2", "localhost", "::1", "127.0.0.1.", "*"};
    struct link t;

    link_open(&t, *state);
    for (unsigned i = 0; i < sizeof hosts / sizeof *hosts; i++) {
        handshake(&t, hosts[i]);
        assert_int_equal(t.client.status, ST_IO);
        assert_non_null(strstr(tls_error_text(t.client.tls), "mismatch"));
        assert_int_equal(tls_failure_kind(t.client.tls), TLS_FAILURE_WRONG_HOST);
        assert_int_equal(t.server.status, ST_IO);
        assert_false(tls_is_open(t.client.tls));
        disconnect(&t);
    }
    link_close(&t);
}

static void renewed_files_apply_to_new_connections_only(void **state)
{
    struct fixture *f = *state;
    struct link before, after;

    link_open(&before, f);
    after = before;
    handshake(&before, HOST);
    make_pair(f->cert, f->key, "localhost", 1);
    handshake(&after, "localhost");
    assert_true(tls_is_open(after.client.tls) && tls_is_open(after.server.tls));
    send_bytes(&before, &before.server, 1000, false);
    assert_int_equal(buf_len(&before.client.received), 1000);
    disconnect(&before);
    disconnect(&after);
    assert_int_equal(f->problems, 0);
    link_close(&before);
}

static void a_bad_renewal_is_reported_once_and_ignored(void **state)
{
    struct fixture *f = *state;
    struct link t;

    link_open(&t, f);
    write_file(f->key, "nonsense", 8);
    for (unsigned i = 0; i < 3; i++) {
        handshake(&t, HOST);
        assert_true(tls_is_open(t.client.tls) && tls_is_open(t.server.tls));
        disconnect(&t);
        assert_int_equal(f->problems, 1);
        assert_non_null(strstr(f->problem, f->key));
    }
    make_pair(f->cert, f->key, "localhost", 1);
    handshake(&t, "localhost");
    assert_true(tls_is_open(t.client.tls));
    disconnect(&t);
    link_close(&t);
}

static void sessions_are_resumed(void **state)
{
    struct fixture *f = *state;
    struct link t;

    f->server.requires_certificate = f->server.extracts_common_name = true;
    f->server.ca_file = f->client.cert_file = f->cert;
    f->client.key_file = f->key;
    link_open(&t, f);
    handshake(&t, HOST);
    disconnect(&t);
    t.server = (struct side){.tls = tls_new(t.contexts[0], NULL)};
    t.client = (struct side){.tls = tls_new(t.contexts[1], HOST)};
    tls_start_handshake(t.client.tls);
    deliver(&t.server, &t.client, t.piece);
    assert_in_range(buf_len(tls_output(t.server.tls)), 100, 400); /* too short to contain a certificate */
    deliver_all(&t);
    assert_true(tls_is_open(t.client.tls) && tls_is_open(t.server.tls));
    disconnect(&t);
    /* After the files have changed, the ticket is useless and a full handshake succeeds. */
    make_pair(f->cert, f->key, HOST, 1);
    handshake(&t, HOST);
    assert_true(tls_is_open(t.client.tls) && tls_is_open(t.server.tls));
    disconnect(&t);
    link_close(&t);
}

/* ---- worker threads ---- */

static void on_wake(void *arg)
{
    assert_int_equal(sem_post(arg), 0);
}

static void on_worker_done(void *arg)
{
    static uint8_t plain[2 * TLS_RECORD_BYTES_MAX];
    struct side *s = arg;
    size_t len;

    s->status = tls_finish_receive(s->tls, plain, sizeof plain, &len);
    buf_append(&s->received, plain, len);
}

static void server_handshakes_run_on_workers(void **state)
{
    struct buf pending = {0};
    struct workers *w;
    struct link t;
    sem_t woken;

    link_open(&t, *state);
    assert_int_equal(sem_init(&woken, 0, 0), 0);
    w = workers_start(1, UINT_MAX, on_wake, &woken);
    tls_context_use_workers(t.contexts[0], w);
    t.server = (struct side){.tls = tls_new(t.contexts[0], NULL)};
    t.client = (struct side){.tls = tls_new(t.contexts[1], HOST)};
    tls_on_worker_done(t.server.tls, on_worker_done, &t.server);
    tls_start_handshake(t.client.tls);
    buf_append_text(&pending, "at once");
    while (!tls_is_open(t.server.tls)) {
        deliver(&t.server, &t.client, t.piece);
        assert_true(tls_is_on_worker(t.server.tls) && !buf_len(tls_output(t.server.tls)));
        assert_int_equal(sem_wait(&woken), 0);
        workers_collect(w);
        assert_int_equal(t.server.status, ST_OK);
        deliver(&t.client, &t.server, t.piece);
        assert_int_equal(tls_encrypt(t.client.tls, &pending, false), ST_OK);
    }
    assert_int_equal(buf_len(&t.server.received), 7); /* data that arrived with the end of the handshake */
    disconnect(&t);
    t.server = (struct side){.tls = tls_new(t.contexts[0], NULL)};
    t.client = (struct side){.tls = tls_new(t.contexts[1], HOST)};
    tls_start_handshake(t.client.tls);
    deliver(&t.server, &t.client, t.piece);
    disconnect(&t); /* while the worker has the filter */
    for (unsigned seconds = 1; !workers_stop(w); seconds++)
        assert_true(seconds < 60);
    buf_fini(&pending);
    sem_destroy(&woken);
    link_close(&t);
}

/* ---- names ---- */

struct names_case {
    const char *names[3];
    size_t len; /* of the first name; 0: it is NUL-terminated */
    int kind;
    const char *why; /* NULL: the name is valid */
};

static X509 *certificate_of(const struct names_case *c)
{
    X509 *x = X509_new();

    assert_non_null(x);
    for (unsigned i = 0; i < 3 && c->names[i]; i++) {
        size_t len = i == 0 && c->len ? c->len : strlen(c->names[i]);
        X509_NAME_ENTRY *e = X509_NAME_ENTRY_create_by_NID(NULL, NID_commonName, c->kind, (const unsigned char *)"", 0);
        assert_non_null(e);
        assert_int_equal(ASN1_STRING_set(X509_NAME_ENTRY_get_data(e), c->names[i], (int)len), 1);
        assert_int_equal(X509_NAME_add_entry(X509_get_subject_name(x), e, -1, 0), 1);
        X509_NAME_ENTRY_free(e);
    }
    return x;
}

static void invalid_common_names_are_rejected(void **state)
{
    static char longest[PRINCIPAL_NAME_BYTES_MAX + 2];
    const struct names_case cases[] = {
        {{"alice"}, 0, V_ASN1_UTF8STRING, NULL},
        {{"alice"}, 0, V_ASN1_PRINTABLESTRING, NULL},
        {{"J\xc3\xbcrgen"}, 0, V_ASN1_UTF8STRING, NULL},
        {{NULL}, 0, 0, NULL},
        {{""}, 0, V_ASN1_UTF8STRING, NULL},
        {{longest}, PRINCIPAL_NAME_BYTES_MAX, V_ASN1_UTF8STRING, NULL},
        {{longest}, PRINCIPAL_NAME_BYTES_MAX + 1, V_ASN1_UTF8STRING, "too long"},
        {{"alice", "root"}, 0, V_ASN1_UTF8STRING, NULL},
        {{"root\0.example.org"}, 17, V_ASN1_UTF8STRING, "control character"},
        {{"root\0"}, 5, V_ASN1_PRINTABLESTRING, "control character"},
        {{"root\nuser=a"}, 0, V_ASN1_UTF8STRING, "control character"},
        {{"\xff\xfe"}, 0, V_ASN1_UTF8STRING, "not valid UTF-8"},
        {{"\xed\xa0\x80"}, 0, V_ASN1_UTF8STRING, "not valid UTF-8"},
    };

    (void)state;
    memset(longest, 'a', sizeof longest - 1);
    for (unsigned i = 0; i < sizeof cases / sizeof *cases; i++) {
        X509 *x = certificate_of(&cases[i]);
        struct buf name = {0};
        const char *why = tls_common_name(x, &name);
        if (cases[i].why) {
            assert_non_null(why);
            assert_non_null(strstr(why, cases[i].why));
            assert_int_equal(buf_len(&name), 0);
        } else {
            assert_null(why);
        }
        buf_fini(&name);
        X509_free(x);
    }
}

static void names_are_matched_against_the_allowed_list(void **state)
{
    const struct names_case alice = {{"alice"}, 0, V_ASN1_UTF8STRING, NULL}, nobody = {{NULL}, 0, 0, NULL};
    X509 *x = certificate_of(&alice), *empty = certificate_of(&nobody);

    (void)state;
    assert_true(tls_has_name(x, "alice"));
    assert_true(tls_has_name(x, "bob, alice"));
    assert_false(tls_has_name(x, "bob"));
    assert_false(tls_has_name(x, "alice2,lice,Alice,"));
    assert_false(tls_has_name(empty, ",, "));
    X509_free(x);
    X509_free(empty);
}

static void host_names_match_as_in_go(void **state)
{
    static const struct {
        const char *name, *host;
        bool matches;
    } cases[] = {
        {"a.example", "A.Example", true},
        {"a.example", "a.example.", true},
        {"a.example.", "a.example.", true},
        {"a.example.", "a.example", false},
        {"a.example", "a.example..", false},
        {"a.example", ".example", false},
        {"*.local", "a.local", true},
        {"*.local", "a.local.", true},
        {"*.local", "local", false},
        {"*.local", ".local", false},
        {"*.local", "a.b.local", false},
        {"*.my_zone.example", "my_host.my_zone.example", true},
        {"*", "a", false},
        {"*.", "a.", false},
        {"a*.b.example", "ab.b.example", false},
        {"a.*.example", "a.b.example", false},
        {"*.0.0.1", "127.0.0.1", false},
        {"127.0.0.1", "::ffff:127.0.0.1", true},
        {"::ffff:127.0.0.1", "127.0.0.1", true},
        {"127.0.0.1", "::127.0.0.1", false},
        {"::1", "0:0::1", true},
    };

    (void)state;
    for (unsigned i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct buf certificate = {0}, key = {0};
        struct tls_file file;
        tls_make_self_signed(&cases[i].name, 1, 1, &certificate, &key);
        tls_file_parse(buf_slice(&certificate), &file);
        if (tls_is_for_host(sk_X509_value(file.certificates, 0), cases[i].host) != cases[i].matches)
            fail_msg("name %s, host %s", cases[i].name, cases[i].host);
        tls_file_fini(&file);
        buf_fini(&certificate);
        buf_fini(&key);
    }
}

/* ---- invalid files ---- */

static void a_truncated_pem_block_is_damaged(void **state)
{
    const char *host = HOST;
    struct buf certificate = {0}, key = {0};

    (void)state;
    tls_make_self_signed(&host, 1, 1, &certificate, &key);
    for (size_t len = strlen("-----BEGIN "); len <= buf_len(&certificate); len++) {
        bool is_whole = len >= buf_len(&certificate) - strlen("\n");
        struct tls_file file;
        tls_file_parse(slice_of(certificate.data, len), &file);
        assert_int_equal(sk_X509_num(file.certificates), is_whole);
        assert_int_equal(file.damaged, !is_whole);
        tls_file_fini(&file);
    }
    buf_fini(&certificate);
    buf_fini(&key);
}

static void expect_refused(const struct tls_options *options, const char *words)
{
    struct tls_context *c = NULL;
    struct error error = {0};

    assert_int_equal(tls_context_new(options, &c, &error), ST_BAD_ARGUMENT);
    if (!strstr(error.text, words))
        fail_msg("\"%s\" does not say \"%s\"", error.text, words);
}

static void errors_name_the_bad_file_or_value(void **state)
{
    struct fixture *f = *state;
    struct tls_options o = f->server;

    o.key_file = f->other_key;
    expect_refused(&o, "does not match the certificate in");
    o.key_file = "/nowhere/key.pem";
    expect_refused(&o, "/nowhere/key.pem: No such file");
    o.key_file = f->cert;
    expect_refused(&o, "no usable private key");
    o.key_file = "";
    expect_refused(&o, "must both be present");
    o = f->server;
    o.cert_file = f->dir;
    expect_refused(&o, f->dir);
    o.cert_file = f->key;
    expect_refused(&o, "no usable certificate");
    o = f->server;
    o.ca_file = f->key;
    expect_refused(&o, "no usable CA certificate");
    o.ca_file = f->cert;
    o.crl_files = (const char *[]){f->cert};
    o.crl_file_count = 1;
    o.requires_certificate = true;
    expect_refused(&o, "no revocation list");
    o = f->server;
    o.min_version = "TLS1.1";
    expect_refused(&o, "unexpected TLS version \"TLS1.1\" (must be one of: TLS1.2, TLS1.3)");
    o.min_version = "TLS1.3";
    o.max_version = "TLS1.2";
    expect_refused(&o, "min version (TLS1.3) is greater than max version (TLS1.2)");
    o.max_version = "";
    o.ciphers = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
    expect_refused(&o, "cipher suites cannot be configured when only TLS1.3 is enabled");
    o.min_version = "";
    o.ciphers = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,FROB";
    expect_refused(&o, "unexpected TLS cipher suite \"FROB\"");
    o.ciphers = "TLS_RSA_WITH_RC4_128_SHA";
    o.max_version = "TLS1.2";
    expect_refused(&o, "no supported TLS 1.2 cipher suite");
    make_pair(f->cert, f->key, HOST, -1);
    f->server.needs_valid_dates = true;
    expect_refused(&f->server, "expired on");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(data_arrives_in_any_fragmentation, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_client_verifies_the_host, set_up, tear_down),
        cmocka_unit_test_setup_teardown(renewed_files_apply_to_new_connections_only, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_bad_renewal_is_reported_once_and_ignored, set_up, tear_down),
        cmocka_unit_test_setup_teardown(sessions_are_resumed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(server_handshakes_run_on_workers, set_up, tear_down),
        cmocka_unit_test(invalid_common_names_are_rejected),
        cmocka_unit_test(host_names_match_as_in_go),
        cmocka_unit_test(a_truncated_pem_block_is_damaged),
        cmocka_unit_test(names_are_matched_against_the_allowed_list),
        cmocka_unit_test_setup_teardown(errors_name_the_bad_file_or_value, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
