/* SPDX-License-Identifier: Apache-2.0 */
/* Base64 (RFC 4648). Pure. */
#ifndef COMMON_BASE64_H
#define COMMON_BASE64_H

#include "common/buf.h"

/* Appends the padded encoding in the standard alphabet. */
void base64_encode(struct slice bytes, struct buf *out);
/* Appends the decoded bytes. Accepts the standard and the URL alphabet and optional padding, and skips line ends. */
bool base64_decode(struct slice text, struct buf *out) MUST_CHECK;

#endif
