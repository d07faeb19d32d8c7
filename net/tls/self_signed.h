/* SPDX-License-Identifier: Apache-2.0 */
/* A certificate that nobody else has issued: encryption without proof of who is there. */
#ifndef NET_TLS_SELF_SIGNED_H
#define NET_TLS_SELF_SIGNED_H

#include "common/buf.h"

/* For these host names or addresses, from now on for so many days; as PEM. */
void tls_make_self_signed(const char *const *hosts, unsigned count, int days, struct buf *ret_certificate, struct buf *ret_key);

#endif
