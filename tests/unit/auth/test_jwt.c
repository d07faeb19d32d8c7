/* SPDX-License-Identifier: Apache-2.0 */
/* JSON Web Tokens: which are accepted and which are rejected. */
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>

#include "auth/jwt.h"
#include "auth/signer.h"
#include "tests/unit/check.h"
#include "tests/unit/auth/jwt_go_vectors.h"
#include "tests/unit/temp_dir.h"

#define NOW 1700000000
#define EXPIRED_AT 4000000000

static char dir[256];

static const struct {
    const char *method, *key, *token;
} go_tokens[] = {
#define ROW(method, key, token) {method, key, token},
    GO_TOKENS(ROW)
#undef ROW
};
#define COUNT (sizeof go_tokens / sizeof *go_tokens)

static const char *path_of(const char *name)
{
    static char path[300];

    snprintf(path, sizeof path, "%s/%s", dir, name);
    return path;
}

static void write_file(const char *name, const char *text)
{
    FILE *f = fopen(path_of(name), "w");

    assert_non_null(f);
    fputs(text, f);
    assert_int_equal(fclose(f), 0);
}

/* Calls jwt_open, with each "%" replaced by the test directory. */
static enum status open_with(const char *options, struct jwt **ret_jwt, struct error *ret_error)
{
    char text[1000] = "";
    size_t n = 0;

    for (; *options && n < sizeof text - sizeof dir; options++)
        n += (size_t)(*options == '%' ? snprintf(text + n, sizeof text - n, "%s", dir)
                                      : snprintf(text + n, sizeof text - n, "%c", *options));
    return jwt_open(text, ret_jwt, ret_error);
}

static struct jwt *opened(const char *options)
{
    struct jwt *j = NULL;
    struct error error = {0};

    if (open_with(options, &j, &error) != ST_OK)
        fail_msg("%s: %s", options, error.text);
    return j;
}

/* Opens a verifier for Go's token i, with only the public key unless the method is HMAC. */
static struct jwt *go_verifier(size_t i)
{
    char options[100];

    write_file("go", go_tokens[i].key);
    snprintf(options, sizeof options, "sign-method=%s,%s=%%/go", go_tokens[i].method,
             go_tokens[i].method[0] == 'H' ? "priv-key" : "pub-key");
    return opened(options);
}

static void public_key_verifies_etcd_tokens(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT; i++) {
        struct jwt *j = go_verifier(i);
        struct slice token = slice_of_text(go_tokens[i].token);
        struct jwt_claims c;
        struct buf made = {0};
        assert_true(jwt_verify(j, token, NOW, &c));
        assert_true(slice_equal(slice_of(c.user, c.user_len), slice_of_text("alice")));
        assert_int_equal(c.revision, 7);
        assert_true(jwt_verify(j, token, EXPIRED_AT - 1, &c));
        assert_false(jwt_verify(j, token, EXPIRED_AT, &c));
        assert_int_equal(jwt_sign(j, slice_of_text("bob"), 1, NOW, &made), go_tokens[i].method[0] == 'H');
        buf_fini(&made);
        jwt_free(j);
    }
}

static void key_may_have_no_break_spaces_at_line_ends(void **state)
{
    struct buf text = {0};

    (void)state;
    for (const char *c = KEY_EC384; *c; c++) {
        if (*c == '\n')
            buf_append_text(&text, "\xc2\xa0");
        buf_append_byte(&text, (uint8_t)*c);
    }
    buf_append_byte(&text, 0);
    write_file("copied", (const char *)buf_slice(&text).data);
    jwt_free(opened("sign-method=ES384,pub-key=%/copied"));
    buf_fini(&text);
}

static void other_methods_are_rejected(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT; i++) {
        struct jwt *j = go_verifier(i);
        struct jwt_claims c;
        for (size_t k = 0; k < COUNT; k++)
            assert_int_equal(jwt_verify(j, slice_of_text(go_tokens[k].token), NOW, &c), k == i);
        jwt_free(j);
    }
}

static void write_key(const char *name, EVP_PKEY *key)
{
    FILE *f = fopen(path_of(name), "w");

    assert_non_null(key);
    assert_non_null(f);
    assert_int_equal(PEM_write_PrivateKey(f, key, NULL, NULL, 0, NULL, NULL), 1);
    assert_int_equal(fclose(f), 0);
    EVP_PKEY_free(key);
}

static void private_key_signs_tokens(void **state)
{
    static const char *const keys[][2] = {{"RS256", "rsa"}, {"RS384", "rsa"},  {"RS512", "rsa"},  {"PS256", "rsa"},  {"PS384", "rsa"},
                                          {"PS512", "rsa"}, {"ES256", "p256"}, {"ES384", "p384"}, {"ES512", "p521"}, {"EdDSA", "ed"}};
    struct slice user = slice_of_text("\"\\\n\xc3\xa9 \xf0\x9f\x98\x80");

    (void)state;
    write_key("rsa", EVP_PKEY_Q_keygen(NULL, NULL, "RSA", (size_t)2048));
    write_key("p256", EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256"));
    write_key("p384", EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-384"));
    write_key("p521", EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-521"));
    write_key("ed", EVP_PKEY_Q_keygen(NULL, NULL, "ED25519"));
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        char options[100];
        struct buf token = {0};
        struct jwt_claims c;
        struct jwt *j;
        snprintf(options, sizeof options, "priv-key=%%/%s,sign-method=%s,ttl=1m30s", keys[i][1], keys[i][0]);
        j = opened(options);
        assert_true(jwt_sign(j, user, 9000000000000000 - 1, NOW, &token));
        assert_true(jwt_verify(j, buf_slice(&token), NOW + 89, &c));
        assert_false(jwt_verify(j, buf_slice(&token), NOW + 90, &c));
        assert_true(slice_equal(slice_of(c.user, c.user_len), user));
        assert_int_equal(c.revision, 9000000000000000 - 1);
        assert_string_equal(go_tokens[i].method, keys[i][0]);
        assert_false(jwt_verify(j, slice_of_text(go_tokens[i].token), NOW, &c)); /* signed with another key */
        for (size_t at = 0; at < buf_len(&token); at += 7) {                     /* any flipped bit invalidates it */
            token.data[token.start + at] ^= 1;
            assert_false(jwt_verify(j, buf_slice(&token), NOW, &c));
            token.data[token.start + at] ^= 1;
        }
        buf_fini(&token);
        jwt_free(j);
    }
}

/* ---- crafted tokens ---- */

static void append_part(struct buf *out, const void *data, size_t len)
{
    char text[1000];
    int n = EVP_EncodeBlock((uint8_t *)text, data, (int)len);

    for (int i = 0; i < n && text[i] != '='; i++)
        buf_append_byte(out, (uint8_t)(text[i] == '+' ? '-' : text[i] == '/' ? '_' : text[i]));
}

/* Signs with HS256 and the secret in that file, regardless of the header, and returns whether the token is accepted. */
static bool is_accepted(const struct jwt *j, const char *secret, const char *header, const char *claims)
{
    struct buf token = {0}, signature = {0};
    struct error error = {0};
    struct jwt_claims c;
    struct signer *s;
    bool accepted;

    append_part(&token, header, strlen(header));
    buf_append_byte(&token, '.');
    append_part(&token, claims, strlen(claims));
    assert_int_equal(signer_open("HS256", path_of(secret), NULL, &s, &error), ST_OK);
    assert_true(signer_sign(s, buf_slice(&token), &signature));
    signer_free(s);
    buf_append_byte(&token, '.');
    append_part(&token, signature.data, buf_len(&signature));
    accepted = jwt_verify(j, buf_slice(&token), NOW, &c);
    buf_fini(&token);
    buf_fini(&signature);
    return accepted;
}

#define GOOD_CLAIMS "{\"username\":\"root\",\"revision\":1}"

static void algorithm_confusion_is_rejected(void **state)
{
    struct jwt *j = go_verifier(0); /* RS256 */
    struct jwt_claims c;

    (void)state;
    assert_false(is_accepted(j, "go", "{\"alg\":\"HS256\"}", GOOD_CLAIMS));
    assert_false(is_accepted(j, "go", "{\"alg\":\"RS256\"}", GOOD_CLAIMS));
    assert_false(is_accepted(j, "go", "{\"alg\":\"none\"}", GOOD_CLAIMS));
    /* {"alg":"none"} and {"alg":"RS256"}, with an empty signature */
    assert_false(jwt_verify(j, slice_of_text("eyJhbGciOiJub25lIn0.eyJ1c2VybmFtZSI6InJvb3QiLCJyZXZpc2lvbiI6MX0."), NOW, &c));
    assert_false(jwt_verify(j, slice_of_text("eyJhbGciOiJSUzI1NiJ9.eyJ1c2VybmFtZSI6InJvb3QiLCJyZXZpc2lvbiI6MX0."), NOW, &c));
    jwt_free(j);
}

static void claims_are_validated(void **state)
{
    static const struct {
        const char *claims;
        bool is_valid;
    } rows[] = {
        {GOOD_CLAIMS, true}, /* never expires, as in etcd */
        {" { \"a\" : [ { \"b\" : [ ] , \"c\" : { } } , null , true ] , \"username\" : \"r\\u006fot\" , \"revision\" : 1e0 } ", true},
        {"{\"username\":\"root\",\"revision\":1,\"exp\":1700000000.9}", false},
        {"{\"username\":\"root\",\"revision\":1,\"exp\":1700000001,\"nbf\":1700000000}", true},
        {"{\"username\":\"root\",\"revision\":1,\"nbf\":1700000001}", false},
        {"{\"username\":\"root\",\"revision\":1,\"exp\":\"1700000001\"}", false},
        {"{\"username\":\"root\",\"revision\":\"1\"}", false},
        {"{\"username\":\"root\",\"revision\":-1}", false},
        {"{\"username\":\"root\",\"revision\":1e300}", false},
        {"{\"username\":\"root\"}", false},
        {"{\"username\":0,\"revision\":1}", false},
        {"{\"revision\":1}", false},
        {"[]", false},
        {"{\"username\":\"root\",\"revision\":1}}", false},
        {"{\"username\":\"root\",\"revision\":1,}", false},
        {"{\"username\":\"root\",\"revision\":1,\"a\":[1,]}", false},
        {"{\"username\":\"root\",\"revision\":1,\"a\":[}]}", false},
        {"{\"username\":\"ro\xff\",\"revision\":1}", false},
        {"", false},
        {"{\"username\":\"\xc0\x80\",\"revision\":1}", false},
        {"{\"username\":\"root\",\"revision\":1,\"exp\":1,\"exp\":1700000001}", true},
        {"{\"username\":\"root\",\"revision\":1,\"exp\":1700000001,\"exp\":1}", false},
        {"{\"username\":\"root\",\"revision\":1,\"exp\":1,\"exp\\u0000\":1700000001}", false},
        {"{\"username\\u0000x\":\"root\",\"revision\":1}", false},
        {"{\"username\":\"\\ud836\\udc00\",\"revision\":1}", false},
        {"{\"username\":\"\\ud83d\\ude00\\\\u0000 'NI\\\"\",\"revision\":1}", true},
        {"{\"username\":\"root\",\"revision\":1,\"exp\":null}", false},
        {"{\"username\":\"root\",\"revision\":1,\"exp\":0}", true},
        {"{\"username\":\"root\",\"revision\":1,\"exp\":NaN}", false},
        {"{\"username\":\"root\",\"revision\":1,\"a\":Infinity}", false},
        {"{\"username\":\"root\",\"revision\":1,\"exp\":1e999}", false},
        {"{\"username\":\"root\",\"revision\":18446744073709551617}", false},
        {"{\"username\":\"root\",\"revision\":1,'a':1}", false},
        {"{\"username\":\"root\",\"revision\":1,\"a\":\"\n\"}", false},
        {"{\"username\":\"root\",\"revision\":1/**/}", false},
        {"{\"username\":\"root\",\"revision\":1} x", false},
        {"{\"username\":\"root\",\"revision\":1", false},
        {"null", false},
        {"{\"username\":\"root\",\"revision\":1,\"a\":[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]}", true},
        {"{\"username\":\"root\",\"revision\":1,\"a\":[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]}", false},
    };
    struct jwt *j;

    (void)state;
    write_file("secret", "secret");
    j = opened("priv-key=%/secret,sign-method=HS256");
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        if (is_accepted(j, "secret", "{\"alg\":\"HS256\",\"typ\":\"JWT\"}", rows[i].claims) != rows[i].is_valid)
            fail_msg("%s", rows[i].claims);
    assert_false(is_accepted(j, "secret", "{\"alg\":\"HS256\",\"crit\":[\"b64\"]}", GOOD_CLAIMS));
    assert_false(is_accepted(j, "secret", "{\"typ\":\"JWT\"}", GOOD_CLAIMS));
    jwt_free(j);
}

static void bad_options_fail_at_open(void **state)
{
    static const char *const rows[][2] = {
        {"", "must have the form NAME=VALUE"},
        {"pub-key=%/go", "sign-method is missing"},
        {"sign-method=none", "unknown sign-method \"none\""},
        {"sign-method=RS256", "RS256 needs priv-key"},
        {"sign-method=HS256,pub-key=%/go", "HS256 needs priv-key"},
        {"sign-method=RS256,pub-key=%/nothing", "/nothing: No such file"},
        {"sign-method=RS256,pub-key=%/secret", "contains no unencrypted public key"},
        {"sign-method=RS256,priv-key=%/go", "contains no unencrypted private key"},
        {"sign-method=ES256,pub-key=%/go", "wrong type for ES256"},
        {"sign-method=ES256,priv-key=%/p384", "wrong type for ES256"},
        {"sign-method=RS256,priv-key=%/rsa,pub-key=%/go", "does not match the public key"},
        {"sign-method=RS256,pub-key=%/go,ttl=0", "invalid ttl"},
        {"sign-method=RS256,pub-key=%/go,pub-key=%/go", "pub-key is given twice"},
        {"sign-method=RS256,pubkey=%/go", "unknown option \"pubkey\""},
    };

    (void)state;
    write_file("go", go_tokens[0].key);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct error error = {0};
        struct jwt *j;
        assert_int_equal(open_with(rows[i][0], &j, &error), ST_BAD_ARGUMENT);
        if (!strstr(error.text, rows[i][1]))
            fail_msg("%s: %s", rows[i][0], error.text);
    }
}

static int set_up(void **state)
{
    (void)state;
    return temp_dir_make(dir, sizeof dir, "jwt") ? 0 : -1;
}

static int tear_down(void **state)
{
    (void)state;
    temp_dir_remove(dir);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(public_key_verifies_etcd_tokens), cmocka_unit_test(key_may_have_no_break_spaces_at_line_ends),
        cmocka_unit_test(other_methods_are_rejected),      cmocka_unit_test(private_key_signs_tokens),
        cmocka_unit_test(algorithm_confusion_is_rejected), cmocka_unit_test(claims_are_validated),
        cmocka_unit_test(bad_options_fail_at_open),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
