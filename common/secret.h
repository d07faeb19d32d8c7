/* SPDX-License-Identifier: Apache-2.0 */
/* Frees a buffer that may hold a password or a private key. */
#ifndef COMMON_SECRET_H
#define COMMON_SECRET_H

#include <string.h>

#include "common/buf.h"

/* Overwrites the buffer's memory, and frees it. A copy that the buffer left behind when it grew is not overwritten. */
static inline void secret_fini(struct buf *secret)
{
    if (secret->data)
        explicit_bzero(secret->data, secret->cap);
    buf_fini(secret);
}

#endif
