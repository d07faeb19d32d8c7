/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls/self_signed.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#define SERIAL_BITS 127 /* random, so that serial numbers are unique */

static void set_serial(X509 *x)
{
    BIGNUM *number = BN_new();

    INVARIANT(number && BN_rand(number, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1);
    INVARIANT(BN_to_ASN1_INTEGER(number, X509_get_serialNumber(x)) != NULL);
    BN_free(number);
}

static void add_extension(X509 *x, int kind, const char *value)
{
    X509_EXTENSION *e = X509V3_EXT_conf_nid(NULL, NULL, kind, value);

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

void tls_make_self_signed(const char *const *hosts, unsigned count, int days, struct buf *ret_certificate, struct buf *ret_key)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    BIO *certificate_text = BIO_new(BIO_s_mem()), *key_text = BIO_new(BIO_s_secmem());
    X509 *x = X509_new();

    INVARIANT(key && certificate_text && key_text && x);
    INVARIANT(X509_set_version(x, X509_VERSION_3) == 1 && X509_set_pubkey(x, key) == 1);
    set_serial(x);
    INVARIANT(X509_gmtime_adj(X509_getm_notBefore(x), 0) && X509_time_adj_ex(X509_getm_notAfter(x), days, 0, NULL));
    INVARIANT(X509_NAME_add_entry_by_txt(X509_get_subject_name(x), "O", MBSTRING_ASC, (const unsigned char *)"raftfs", -1, -1, 0) == 1);
    INVARIANT(X509_set_issuer_name(x, X509_get_subject_name(x)) == 1);
    add_extension(x, NID_basic_constraints, "critical,CA:TRUE"); /* so that a client can use it as its CA */
    add_extension(x, NID_key_usage, "critical,digitalSignature,keyCertSign");
    add_extension(x, NID_ext_key_usage, "serverAuth,clientAuth");
    add_hosts(x, hosts, count);
    INVARIANT(X509_sign(x, key, EVP_sha256()) > 0);
    INVARIANT(PEM_write_bio_X509(certificate_text, x) == 1);
    INVARIANT(PEM_write_bio_PrivateKey(key_text, key, NULL, NULL, 0, NULL, NULL) == 1);
    drain_bio(certificate_text, ret_certificate);
    drain_bio(key_text, ret_key);
    X509_free(x);
    EVP_PKEY_free(key);
}
