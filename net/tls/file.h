/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The content of one TLS file: certificates, a private key and revocation lists in PEM, in any order. Revocation lists may also be in DER.
 * Reading never prompts for a passphrase. A file has at most TLS_FILE_BYTES_MAX bytes.
 */
#ifndef NET_TLS_FILE_H
#define NET_TLS_FILE_H

#include <openssl/x509.h>
#include <stdbool.h>

#include "common/buf.h"
#include "common/error.h"

#define TLS_FILE_BYTES_MAX (256u << 20)

/* A zeroed struct is an empty file. */
struct tls_file {
    STACK_OF(X509) * certificates;
    STACK_OF(X509_CRL) * lists;
    EVP_PKEY *key;           /* the first one; NULL: none */
    struct buf removed_keys; /* see deny_list.h */
    bool has_encrypted_key;
    bool may_hide_list; /* data was skipped that may be a revocation list in an unsupported form */
    unsigned damaged;   /* number of blocks that are cut short or cannot be decoded */
    const char *defect; /* NULL, or the likely reason why a block is missing, with the remedy */
};

/* ST_IO: the file cannot be read, and a later attempt may succeed. Without may_block, only a regular file is read, and no pipe. */
enum status tls_file_read(const char *path, bool may_block, struct tls_file *ret_file, struct error *ret_error) MUST_CHECK;
void tls_file_parse(struct slice content, struct tls_file *ret_file);
/* Frees the content and leaves an empty file. */
void tls_file_fini(struct tls_file *file);

#endif
