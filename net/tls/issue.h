/* SPDX-License-Identifier: Apache-2.0 */
/* Creates keys (ECDSA, P-256) and certificates. All of them are PEM text, which is appended to the out parameters. */
#ifndef NET_TLS_ISSUE_H
#define NET_TLS_ISSUE_H

#include "common/buf.h"

#define TLS_KEY_ID_BYTES 17 /* 16 hexadecimal digits and a NUL */
#define TLS_NAME_BYTES 257  /* 64 characters of UTF-8 and a NUL */
/* Validity begins this long before the time of issue, because the issuer's clock may be ahead, or another machine's behind. */
#define TLS_BACKDATE_S (365 * 86400LL)

/* Creates a certificate and its key, valid for these host names or addresses from now for `days` days. */
void tls_make_self_signed(const char *const *hosts, unsigned count, int days, struct buf *ret_certificate, struct buf *ret_key);

void tls_make_key(struct buf *ret_key);
/* Computes a fingerprint of the public key of the first certificate, or else of the private key. Returns false if there is neither. */
bool tls_get_key_id(struct slice pem, char ret_id[TLS_KEY_ID_BYTES]) MUST_CHECK;

struct tls_subject {
    const char *common_name;  /* UTF-8, 1 to 64 characters */
    const char *unit, *title; /* further parts of the name; may be NULL */
    const char *const *hosts; /* with hosts, the certificate is for a server too; without, only for a client */
    unsigned host_count;
    struct slice key;   /* the subject's private key or, for tls_issue, a certificate with its public key */
    int64_t lifetime_s; /* from now */
};

/* Creates the self-signed certificate of a CA, which is valid from 1970 on. Returns false if the key or the name is invalid. */
bool tls_issue_ca(const struct tls_subject *subject, struct buf *ret_certificate) MUST_CHECK;
/* Creates a certificate that the CA signs. Returns false if an input is invalid, or if no certificate in `cas` matches the key. */
bool tls_issue(const struct tls_subject *subject, struct slice cas, struct slice ca_key, struct buf *ret_certificate) MUST_CHECK;

/* These read the first certificate in `pem`, and return false if there is none. */
struct tls_description {
    char key_id[TLS_KEY_ID_BYTES];
    char common_name[TLS_NAME_BYTES], unit[TLS_NAME_BYTES], title[TLS_NAME_BYTES]; /* empty if missing or invalid */
    int64_t begin_s, end_s;                                                        /* Unix times */
};
bool tls_describe(struct slice pem, struct tls_description *ret_description) MUST_CHECK;
/* Returns whether the key is cheap to use: on the curve P-256, P-384 or P-521, or RSA with 2,048 to 4,096 bits and a 32-bit exponent. */
bool tls_has_usual_key(struct slice pem);
/* Appends the DNS names and IP addresses among the subject alternative names, each followed by a NUL. */
void tls_list_hosts(struct slice pem, struct buf *out);
bool tls_covers_host(struct slice pem, const char *host);
/* Returns whether one of `cas` has signed it. Ignores the dates. */
bool tls_has_issuer(struct slice pem, struct slice cas);

#endif
