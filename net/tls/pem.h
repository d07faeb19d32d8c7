/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Splits text into PEM blocks (RFC 7468).
 *
 * OpenSSL's reader is not used, for two reasons. It rejects files that etcd accepts, such as one with blank lines in a block. And it
 * silently skips a block that is indented or follows a byte order mark in the middle of a file, which would drop a revocation list.
 */
#ifndef NET_TLS_PEM_H
#define NET_TLS_PEM_H

#include <stdbool.h>

#include "common/buf.h"

#define TLS_PEM_CERTIFICATE "CERTIFICATE"

struct tls_pem_block {
    struct slice text;  /* from BEGIN to END, without the last line end; empty if there is no END */
    struct slice label; /* such as CERTIFICATE; points into the text */
    bool is_encrypted;  /* according to its label or its headers */
    bool is_damaged;    /* it has no matching END line, or is not base64; der is empty */
    struct buf der;
};

/* Reads the next block and advances *text past it. Skips all other text, and blocks that are commented out. False: no block is left. */
bool tls_pem_next(struct slice *text, struct tls_pem_block *ret_block);
/* Erases the content, which may be a private key, and frees it. */
void tls_pem_block_fini(struct tls_pem_block *block);

#endif
