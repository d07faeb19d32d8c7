/* SPDX-License-Identifier: Apache-2.0 */
/* Decompression of gzip, which any gRPC client may use for its messages. */
#ifndef NET_HTTP_GUNZIP_H
#define NET_HTTP_GUNZIP_H

#include "common/buf.h"
#include "common/status.h"

/*
 * Decompresses one or more gzip members and appends the result. Returns ST_MESSAGE_TOO_LARGE, and stops early, if the result exceeds
 * `max` bytes. Returns ST_BAD_MESSAGE if the input is corrupt, truncated or not gzip.
 */
enum status gunzip(struct slice compressed, size_t max, struct buf *out) MUST_CHECK;

#endif
