/* SPDX-License-Identifier: Apache-2.0 */
/* Digests, by OpenSSL. */
#ifndef NET_TLS_DIGEST_H
#define NET_TLS_DIGEST_H

#include <stdint.h>

#include "common/slice.h"

#define DIGEST_SHA256_BYTES 32

/* SHA-256 of what comes in parts. */
struct digest;
struct digest *digest_new_sha256(void);
void digest_add(struct digest *d, struct slice data);
void digest_end(struct digest *d, uint8_t ret_digest[DIGEST_SHA256_BYTES]); /* once */
void digest_free(struct digest *d);                                         /* NULL is fine */

void digest_sha1(struct slice data, uint8_t ret_digest[20]);
void digest_sha256(struct slice data, uint8_t ret_digest[32]);

#endif
