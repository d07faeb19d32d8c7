/* SPDX-License-Identifier: Apache-2.0 */
/* What a certificate that was verified says of its holder. */
#ifndef NET_TLS_NAMES_H
#define NET_TLS_NAMES_H

#include <stdbool.h>

#include "common/buf.h"

struct x509_st;

/*
 * Its common name: the last one if there are several, as in etcd, and empty if there is none. Returns NULL, or why it cannot be a user's
 * name: it is longer than PRINCIPAL_NAME_BYTES_MAX, it is no text, or it holds NUL or another control character.
 */
const char *tls_common_name(const struct x509_st *certificate, struct buf *ret_name);
/* Is the common name one of a list with commas? */
bool tls_has_name(const struct x509_st *certificate, const char *names);
/* Is it good for one of these host names or addresses? The common name does not count: clients written in Go do not look there either. */
bool tls_has_host(struct x509_st *certificate, const char *hosts);
bool tls_is_for_host(struct x509_st *certificate, const char *host); /* for one host name or address */
bool tls_is_address(const char *host);

#endif
