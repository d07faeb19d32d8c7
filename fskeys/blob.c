/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/blob.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"

struct blob *blob_new(struct slice bytes)
{
    struct blob *b = mem_alloc(sizeof *b + bytes.len);

    *b = (struct blob){.refs = 1, .len = (uint32_t)bytes.len};
    if (bytes.len)
        memcpy(b->data, bytes.data, bytes.len);
    return b;
}

struct blob *blob_ref(struct blob *b)
{
    if (b)
        b->refs++;
    return b;
}

void blob_unref(struct blob *b)
{
    if (b && --b->refs == 0)
        free(b);
}

struct slice blob_slice(const struct blob *b)
{
    return b ? slice_of(b->data, b->len) : slice_of(NULL, 0);
}
