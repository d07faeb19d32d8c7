/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls/issue.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/codec.h"
#include "net/tls/chain.h"
#include "net/tls/digest.h"
#include "net/tls/file.h"
#include "net/tls/names.h"

#define SECONDS_PER_DAY 86400LL
#define SERIAL_BITS 127 /* random, so that serial numbers are unique */
#define RSA_BITS_MIN 2048
#define RSA_BITS_MAX 4096

static void set_serial(X509 *x)
{
    BIGNUM *number = BN_new();

    INVARIANT(number && BN_rand(number, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1);
    INVARIANT(BN_to_ASN1_INTEGER(number, X509_get_serialNumber(x)) != NULL);
    BN_free(number);
}

static void add_extension(X509 *x, X509 *issuer, int kind, const char *value)
{
    X509V3_CTX context;
    X509_EXTENSION *e;

    X509V3_set_ctx(&context, issuer, x, NULL, NULL, 0);
    e = X509V3_EXT_conf_nid(NULL, &context, kind, value);
    INVARIANT(e && X509_add_ext(x, e, -1) == 1);
    X509_EXTENSION_free(e);
}

/* Adds subject alternative names. Avoids OpenSSL's configuration syntax, in which a host name could contain special characters. */
static void add_hosts(X509 *x, const char *const *hosts, unsigned count)
{
    GENERAL_NAMES *names = GENERAL_NAMES_new();

    INVARIANT(names != NULL);
    for (unsigned i = 0; i < count; i++) {
        GENERAL_NAME *name = GENERAL_NAME_new();
        ASN1_OCTET_STRING *address = a2i_IPADDRESS(hosts[i]);
        ASN1_IA5STRING *host = ASN1_IA5STRING_new();
        INVARIANT(name && host && ASN1_STRING_set(host, hosts[i], -1) == 1);
        if (address) {
            GENERAL_NAME_set0_value(name, GEN_IPADD, address);
            ASN1_IA5STRING_free(host);
        } else {
            GENERAL_NAME_set0_value(name, GEN_DNS, host);
        }
        INVARIANT(sk_GENERAL_NAME_push(names, name) > 0);
    }
    if (count)
        INVARIANT(X509_add1_ext_i2d(x, NID_subject_alt_name, names, 0, 0) == 1);
    GENERAL_NAMES_free(names);
}

static void drain_bio(BIO *from, struct buf *to)
{
    char *data = NULL;
    long len = BIO_get_mem_data(from, &data);

    buf_append(to, data, (size_t)len);
    BIO_free(from);
}

static void append_key(EVP_PKEY *key, struct buf *out)
{
    BIO *text = BIO_new(BIO_s_secmem());

    INVARIANT(key && text && PEM_write_bio_PrivateKey(text, key, NULL, NULL, 0, NULL, NULL) == 1);
    drain_bio(text, out);
}

static void set_time(ASN1_TIME *field, time_t now, int64_t offset_s)
{
    INVARIANT(X509_time_adj_ex(field, (int)(offset_s / SECONDS_PER_DAY), (long)(offset_s % SECONDS_PER_DAY), &now) != NULL);
}

static X509 *new_certificate(EVP_PKEY *key, int64_t backdate_s, int64_t lifetime_s)
{
    time_t now = (time_t)(clock_wall_ns() / NS_PER_S);
    X509 *x = X509_new();

    INVARIANT(x && key && X509_set_version(x, X509_VERSION_3) == 1 && X509_set_pubkey(x, key) == 1);
    set_serial(x);
    set_time(X509_getm_notBefore(x), now, -backdate_s);
    set_time(X509_getm_notAfter(x), now, lifetime_s);
    return x;
}

static bool add_name(X509 *x, const char *field, const char *value)
{
    return X509_NAME_add_entry_by_txt(X509_get_subject_name(x), field, MBSTRING_UTF8, (const unsigned char *)value, -1, -1, 0) == 1;
}

static bool sign(X509 *x, const X509 *issuer, EVP_PKEY *issuer_key, struct buf *out)
{
    BIO *text;

    INVARIANT(X509_set_issuer_name(x, X509_get_subject_name(issuer)) == 1);
    if (X509_sign(x, issuer_key, EVP_sha256()) <= 0)
        return false;
    text = BIO_new(BIO_s_mem());
    INVARIANT(text && PEM_write_bio_X509(text, x) == 1);
    drain_bio(text, out);
    return true;
}

void tls_make_self_signed(const char *const *hosts, unsigned count, int days, struct buf *ret_certificate, struct buf *ret_key)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *x = new_certificate(key, 0, days * SECONDS_PER_DAY);

    INVARIANT(add_name(x, "O", "raftfs"));
    add_extension(x, x, NID_basic_constraints, "critical,CA:TRUE"); /* so that a client can use it as its CA */
    add_extension(x, x, NID_key_usage, "critical,digitalSignature,keyCertSign");
    add_extension(x, x, NID_ext_key_usage, "serverAuth,clientAuth");
    add_hosts(x, hosts, count);
    INVARIANT(sign(x, x, key, ret_certificate));
    append_key(key, ret_key);
    X509_free(x);
    EVP_PKEY_free(key);
}

void tls_make_key(struct buf *ret_key)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");

    append_key(key, ret_key);
    EVP_PKEY_free(key);
}

static EVP_PKEY *public_key_of(const struct tls_file *file)
{
    const X509 *certificate = sk_X509_value(file->certificates, 0);

    return certificate ? X509_get0_pubkey(certificate) : file->key;
}

static bool format_key_id(const EVP_PKEY *key, char ret_id[TLS_KEY_ID_BYTES])
{
    uint8_t digest[DIGEST_SHA256_BYTES], *der = NULL;
    int len = key ? i2d_PUBKEY(key, &der) : 0;

    if (len > 0) {
        digest_sha256(slice_of(der, (size_t)len), digest);
        snprintf(ret_id, TLS_KEY_ID_BYTES, "%016" PRIx64, get_be64(digest));
    }
    OPENSSL_free(der);
    return len > 0;
}

bool tls_get_key_id(struct slice pem, char ret_id[TLS_KEY_ID_BYTES])
{
    struct tls_file file = {0};
    bool ok;

    tls_file_parse(pem, &file);
    ok = format_key_id(public_key_of(&file), ret_id);
    tls_file_fini(&file);
    ERR_clear_error();
    return ok;
}

/* Without an issuer, the certificate is a CA's own. */
static bool issue(const struct tls_subject *subject, X509 *issuer, EVP_PKEY *issuer_key, struct buf *out)
{
    struct tls_file own = {0};
    bool is_issued = false;
    EVP_PKEY *key;
    X509 *x;

    tls_file_parse(subject->key, &own);
    key = issuer ? public_key_of(&own) : own.key;
    x = key ? new_certificate(key, TLS_BACKDATE_S, subject->lifetime_s) : NULL;
    if (x && (!subject->unit || add_name(x, "OU", subject->unit)) && (!subject->title || add_name(x, "title", subject->title)) &&
        add_name(x, "CN", subject->common_name)) {
        add_extension(x, x, NID_subject_key_identifier, "hash");
        add_extension(x, x, NID_basic_constraints, issuer ? "critical,CA:FALSE" : "critical,CA:TRUE");
        add_extension(x, x, NID_key_usage, issuer ? "critical,digitalSignature" : "critical,keyCertSign,cRLSign");
        if (issuer) {
            add_extension(x, issuer, NID_authority_key_identifier, "keyid,issuer");
            add_extension(x, issuer, NID_ext_key_usage, subject->host_count ? "serverAuth,clientAuth" : "clientAuth");
        } else { /* no renewal would correct the date from a clock that is ahead */
            set_time(X509_getm_notBefore(x), 0, 0);
        }
        add_hosts(x, subject->hosts, subject->host_count);
        is_issued = sign(x, issuer ? issuer : x, issuer ? issuer_key : own.key, out);
    }
    X509_free(x);
    tls_file_fini(&own);
    ERR_clear_error();
    return is_issued;
}

bool tls_issue_ca(const struct tls_subject *subject, struct buf *ret_certificate)
{
    return issue(subject, NULL, NULL, ret_certificate);
}

bool tls_issue(const struct tls_subject *subject, struct slice cas, struct slice ca_key, struct buf *ret_certificate)
{
    struct tls_file issuers = {0}, keys = {0};
    bool is_issued = false;

    tls_file_parse(cas, &issuers);
    tls_file_parse(ca_key, &keys);
    for (int i = 0; keys.key && !is_issued && i < sk_X509_num(issuers.certificates); i++) {
        X509 *issuer = sk_X509_value(issuers.certificates, i);
        is_issued = X509_check_private_key(issuer, keys.key) == 1 && issue(subject, issuer, keys.key, ret_certificate);
    }
    tls_file_fini(&issuers);
    tls_file_fini(&keys);
    ERR_clear_error();
    return is_issued;
}

static void read_name(const X509 *x, int kind, char ret_text[TLS_NAME_BYTES])
{
    const X509_NAME *name = X509_get_subject_name(x);
    int index = X509_NAME_get_index_by_NID(name, kind, -1);
    unsigned char *text = NULL;
    int len = index < 0 ? 0 : ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, index)));

    memset(ret_text, 0, TLS_NAME_BYTES);
    if (len > 0 && len < TLS_NAME_BYTES && !memchr(text, 0, (size_t)len))
        memcpy(ret_text, text, (size_t)len);
    OPENSSL_free(text);
}

bool tls_describe(struct slice pem, struct tls_description *ret_description)
{
    struct tls_file file = {0};
    struct tls_description d;
    const X509 *x;
    bool ok;

    tls_file_parse(pem, &file);
    x = sk_X509_value(file.certificates, 0);
    ok = x && format_key_id(X509_get0_pubkey(x), d.key_id);
    if (ok) {
        read_name(x, NID_commonName, d.common_name);
        read_name(x, NID_organizationalUnitName, d.unit);
        read_name(x, NID_title, d.title);
        d.begin_s = tls_time_s(X509_get0_notBefore(x));
        d.end_s = tls_time_s(X509_get0_notAfter(x));
        ok = d.begin_s != INT64_MAX && d.end_s != INT64_MAX;
    }
    if (ok)
        *ret_description = d;
    tls_file_fini(&file);
    ERR_clear_error();
    return ok;
}

static bool is_usual_key(const EVP_PKEY *key)
{
    char curve[TLS_NAME_BYTES];
    size_t exponent = 0;

    if (EVP_PKEY_is_a(key, "RSA"))
        return EVP_PKEY_get_bits(key) >= RSA_BITS_MIN && EVP_PKEY_get_bits(key) <= RSA_BITS_MAX &&
               EVP_PKEY_get_size_t_param(key, OSSL_PKEY_PARAM_RSA_E, &exponent) == 1 && exponent <= UINT32_MAX;
    return EVP_PKEY_is_a(key, "EC") && EVP_PKEY_get_group_name(key, curve, sizeof curve, NULL) == 1 &&
           (strcmp(curve, SN_X9_62_prime256v1) == 0 || strcmp(curve, SN_secp384r1) == 0 || strcmp(curve, SN_secp521r1) == 0);
}

bool tls_has_usual_key(struct slice pem)
{
    struct tls_file file = {0};
    const EVP_PKEY *key;
    bool is_usual;

    tls_file_parse(pem, &file);
    key = X509_get0_pubkey(sk_X509_value(file.certificates, 0));
    is_usual = key && is_usual_key(key);
    tls_file_fini(&file);
    ERR_clear_error();
    return is_usual;
}

static void append_host(const GENERAL_NAME *name, struct buf *out)
{
    int type = 0;
    const ASN1_STRING *value = GENERAL_NAME_get0_value(name, &type);
    struct slice bytes = {0};
    char text[INET6_ADDRSTRLEN];

    if (type == GEN_DNS || type == GEN_IPADD)
        bytes = slice_of(ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value));
    if (type == GEN_IPADD && bytes.len != sizeof(struct in_addr) && bytes.len != sizeof(struct in6_addr))
        return;
    if (type == GEN_IPADD)
        bytes = slice_of_text(inet_ntop(bytes.len == sizeof(struct in_addr) ? AF_INET : AF_INET6, bytes.data, text, sizeof text));
    if (bytes.len && !memchr(bytes.data, 0, bytes.len)) {
        buf_append_slice(out, bytes);
        buf_append_byte(out, 0);
    }
}

void tls_list_hosts(struct slice pem, struct buf *out)
{
    struct tls_file file = {0};
    GENERAL_NAMES *names = NULL;

    tls_file_parse(pem, &file);
    if (sk_X509_num(file.certificates) > 0)
        names = X509_get_ext_d2i(sk_X509_value(file.certificates, 0), NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++)
        append_host(sk_GENERAL_NAME_value(names, i), out);
    GENERAL_NAMES_free(names);
    tls_file_fini(&file);
    ERR_clear_error();
}

bool tls_covers_host(struct slice pem, const char *host)
{
    struct tls_file file = {0};
    bool covers;

    tls_file_parse(pem, &file);
    covers = sk_X509_num(file.certificates) > 0 && tls_is_for_host(sk_X509_value(file.certificates, 0), host);
    tls_file_fini(&file);
    ERR_clear_error();
    return covers;
}

bool tls_has_issuer(struct slice pem, struct slice cas)
{
    struct tls_file file = {0}, issuers = {0};
    bool found = false;

    tls_file_parse(pem, &file);
    tls_file_parse(cas, &issuers);
    for (int i = 0; !found && sk_X509_num(file.certificates) > 0 && i < sk_X509_num(issuers.certificates); i++)
        found = tls_is_issued_by(sk_X509_value(file.certificates, 0), sk_X509_value(issuers.certificates, i));
    tls_file_fini(&file);
    tls_file_fini(&issuers);
    ERR_clear_error();
    return found;
}
