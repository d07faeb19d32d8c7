/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the names of cipher suites and TLS versions that etcd's flags use. */
#ifndef NET_TLS_CIPHERS_H
#define NET_TLS_CIPHERS_H

#include "common/buf.h"
#include "common/error.h"

/*
 * Converts a comma-separated list to OpenSSL's form for TLS 1.2; the suites of TLS 1.3 are always enabled. Weak suites come last and
 * are named in ret_weak. RC4 and 3DES are left out of ret_list. Returns ST_BAD_ARGUMENT for an unknown name.
 */
enum status tls_parse_ciphers(const char *names, struct buf *ret_list, struct buf *ret_weak, struct error *ret_error) MUST_CHECK;

/* Converts TLS1.2 or TLS1.3 to OpenSSL's constant, and an empty name to 0. */
enum status tls_parse_version(const char *name, int *ret_version, struct error *ret_error) MUST_CHECK;

#endif
