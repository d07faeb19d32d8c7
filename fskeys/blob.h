/* SPDX-License-Identifier: Apache-2.0 */
/* An immutable, reference-counted byte string. Every function accepts NULL, which stands for the empty string. Not thread-safe. */
#ifndef FSKEYS_BLOB_H
#define FSKEYS_BLOB_H

#include <stdint.h>

#include "common/slice.h"

struct blob {
    uint32_t refs;
    uint32_t len;
    uint8_t data[];
};

/* Copies the bytes and returns the first reference. */
struct blob *blob_new(struct slice bytes);
struct blob *blob_ref(struct blob *b);
void blob_unref(struct blob *b);
struct slice blob_slice(const struct blob *b);

#endif
