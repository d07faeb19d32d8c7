/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and matches the names in a verified certificate. Lists are comma-separated. */
#ifndef NET_TLS_NAMES_H
#define NET_TLS_NAMES_H

#include <stdbool.h>

#include "common/buf.h"

struct x509_st;
struct X509_name_st;

/*
 * Appends the common name, if there is one; the last if there are several, as in etcd. Returns NULL, or why it cannot be a user name:
 * it is longer than PRINCIPAL_NAME_BYTES_MAX, is not UTF-8, or contains NUL or another control character.
 */
const char *tls_common_name(const struct x509_st *certificate, struct buf *ret_name);
/* Returns whether the common name is in the list. */
bool tls_has_name(const struct x509_st *certificate, const char *names);
/* Returns whether the certificate matches a host name or address in the list. The common name is ignored, as in Go. */
bool tls_has_host(struct x509_st *certificate, const char *hosts);
bool tls_is_for_host(struct x509_st *certificate, const char *host); /* for one host name or address */
/* Returns whether this is the name of a CA that raftctl has made. */
bool tls_is_cluster_ca(const struct X509_name_st *issuer);
bool tls_is_address(const char *host);

#endif
