/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A reference-counted byte string, which is immutable while it is shared. Every function accepts NULL, which stands for the empty string.
 * Not thread-safe.
 */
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

/* Replaces *b by an unshared blob with its content, cut or extended with zeros to len bytes. The caller may then change the data. */
static inline void blob_resize(struct blob **b, size_t len)
{
    struct blob *own = *b;

    if (!own || own->refs > 1) {
        own = blob_new(blob_slice(*b));
        blob_unref(*b);
    }
    own = mem_resize(own, sizeof *own + len);
    if (len > own->len)
        memset(own->data + own->len, 0, len - own->len);
    own->len = (uint32_t)len;
    *b = own;
}

#endif
