/* SPDX-License-Identifier: Apache-2.0 */
/* What gzip has packed, as any client of gRPC may send it. */
#ifndef NET_HTTP_GUNZIP_H
#define NET_HTTP_GUNZIP_H

#include "common/buf.h"
#include "common/status.h"

/*
 * Appends what `packed` holds, one gzip member or several. ST_MESSAGE_TOO_LARGE: it is more than max bytes, and no more than that was made of
 * it; ST_BAD_MESSAGE: it is damaged, cut short, or something else.
 */
enum status gunzip(struct slice packed, size_t max, struct buf *out) MUST_CHECK;

#endif
