/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers shared by the load generators. */
#ifndef TESTS_BENCH_LOAD_H
#define TESTS_BENCH_LOAD_H

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include <protobuf-c/protobuf-c.h>

#include "common/buf.h"

/* Exits without printing results, which would be meaningless after an error. */
static inline _Noreturn void fail(const char *what, struct slice text)
{
    fprintf(stderr, "%s: %s: %.*s\n", program_invocation_short_name, what, (int)text.len, (const char *)text.data);
    exit(1);
}

static inline void pack(const ProtobufCMessage *m, struct buf *out)
{
    buf_commit(out, protobuf_c_message_pack(m, buf_reserve(out, protobuf_c_message_get_packed_size(m))));
}

static inline struct buf packed(const ProtobufCMessage *m)
{
    struct buf b = {0};

    pack(m, &b);
    return b;
}

#endif
