/* SPDX-License-Identifier: Apache-2.0 */
/* Names of ciphers and versions, as etcd's flags have them. */
#ifndef NET_TLS_CIPHERS_H
#define NET_TLS_CIPHERS_H

#include "common/buf.h"
#include "common/error.h"

/*
 * Converts a list with commas to OpenSSL's form, for TLS 1.2; the suites of TLS 1.3 are always on. Weak suites come last and are named in
 * ret_weak. RC4 and 3DES are left out of ret_list. ST_BAD_ARGUMENT: a name is unknown.
 */
enum status tls_parse_ciphers(const char *names, struct buf *ret_list, struct buf *ret_weak, struct error *ret_error) MUST_CHECK;

/* TLS1.2 or TLS1.3 as OpenSSL's number; 0 for an empty text. */
enum status tls_parse_version(const char *name, int *ret_version, struct error *ret_error) MUST_CHECK;

#endif
