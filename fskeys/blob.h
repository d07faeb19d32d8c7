/* SPDX-License-Identifier: Apache-2.0 */
/* An immutable, reference-counted byte string. Every function accepts NULL, which stands for the empty string. Not thread-safe. */
#ifndef FSKEYS_BLOB_H
#define FSKEYS_BLOB_H

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/mem.h"
#include "common/slice.h"

struct blob {
    uint32_t refs;
    uint32_t len;
    uint8_t data[];
};

/* Copies the bytes and returns the first reference. */
static inline struct blob *blob_new(struct slice bytes)
{
    struct blob *b = mem_alloc(sizeof *b + bytes.len);

    *b = (struct blob){.refs = 1, .len = (uint32_t)bytes.len};
    if (bytes.len)
        memcpy(b->data, bytes.data, bytes.len);
    return b;
}

static inline struct blob *blob_ref(struct blob *b)
{
    if (b)
        b->refs++;
    return b;
}

static inline void blob_unref(struct blob *b)
{
    if (b && --b->refs == 0)
        free(b);
}

static inline struct slice blob_slice(const struct blob *b)
{
    return b ? slice_of(b->data, b->len) : slice_of(NULL, 0);
}

#endif
