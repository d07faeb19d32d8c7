/* SPDX-License-Identifier: Apache-2.0 */
/* Signs and encrypts small messages with the keys of certificates. Keys and certificates are PEM text. Results are appended to `out`. */
#ifndef NET_TLS_MESSAGE_H
#define NET_TLS_MESSAGE_H

#include "common/buf.h"

/* A signature is valid only for its `purpose`. All functions return false for an invalid input. */
bool tls_message_sign(struct slice key, const char *purpose, struct slice message, struct buf *out) MUST_CHECK;
bool tls_message_verify(struct slice certificate, const char *purpose, struct slice message, struct slice signature) MUST_CHECK;

/* The ciphertext is CMS AuthEnvelopedData (RFC 5083) with AES-256-GCM, in DER. */
bool tls_message_encrypt(struct slice certificate, struct slice message, struct buf *out) MUST_CHECK;
bool tls_message_decrypt(struct slice key, struct slice ciphertext, struct buf *out) MUST_CHECK;

#endif
