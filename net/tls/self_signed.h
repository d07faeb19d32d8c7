/* SPDX-License-Identifier: Apache-2.0 */
/* Self-signed certificates, which give encryption without authentication. */
#ifndef NET_TLS_SELF_SIGNED_H
#define NET_TLS_SELF_SIGNED_H

#include "common/buf.h"

/* Creates a certificate and its key in PEM, valid for these host names or addresses from now for `days` days. */
void tls_make_self_signed(const char *const *hosts, unsigned count, int days, struct buf *ret_certificate, struct buf *ret_key);

#endif
