/* SPDX-License-Identifier: Apache-2.0 */
/* Creates keys (ECDSA, P-256) and certificates. All of them are PEM text, which is appended to the out parameters. */
#ifndef NET_TLS_ISSUE_H
#define NET_TLS_ISSUE_H

#include "common/buf.h"

#define TLS_KEY_ID_BYTES 17 /* 16 hexadecimal digits and a NUL */

/* Creates a certificate and its key, valid for these host names or addresses from now for `days` days. */
void tls_make_self_signed(const char *const *hosts, unsigned count, int days, struct buf *ret_certificate, struct buf *ret_key);

void tls_make_key(struct buf *ret_key);
/* Computes a fingerprint of the public key of the first certificate, or else of the private key. Returns false if there is neither. */
bool tls_get_key_id(struct slice pem, char ret_id[TLS_KEY_ID_BYTES]) MUST_CHECK;

struct tls_subject {
    const char *common_name;  /* UTF-8, 1 to 64 characters */
    const char *const *hosts; /* with hosts, the certificate is for a server too; without, only for a client */
    unsigned host_count;
    struct slice key; /* the subject's private key */
    int days;         /* of validity from now. It begins a day earlier, for machines whose clocks are behind */
};

/* Creates the self-signed certificate of a CA. Returns false if the key or the name is invalid. */
bool tls_issue_ca(const struct tls_subject *subject, struct buf *ret_certificate) MUST_CHECK;
/* Creates a certificate that the CA signs. Returns false if an input is invalid, or if the CA's key does not match its certificate. */
bool tls_issue(const struct tls_subject *subject, struct slice ca_certificate, struct slice ca_key, struct buf *ret_certificate) MUST_CHECK;

#endif
