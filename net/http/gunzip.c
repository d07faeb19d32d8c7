/* SPDX-License-Identifier: Apache-2.0 */
#include "net/http/gunzip.h"

#include <zlib.h>

#include "common/invariant.h"

#define STEP_BYTES (64u * 1024u)
#define GZIP_ONLY (15 + 16) /* zlib's windowBits: the largest window, and gzip format only */

/* Appends up to STEP_BYTES of output. Returns Z_BUF_ERROR if the input is truncated. */
static int inflate_step(z_stream *z, struct buf *out)
{
    int result;

    z->next_out = buf_reserve(out, STEP_BYTES);
    z->avail_out = STEP_BYTES;
    result = inflate(z, Z_NO_FLUSH);
    buf_commit(out, STEP_BYTES - z->avail_out);
    return result;
}

enum status gunzip(struct slice compressed, size_t max, struct buf *out)
{
    union {
        const uint8_t *in;
        uint8_t *out;
    } from = {.in = compressed.data}; /* zlib does not modify its input, but does not declare it const */
    z_stream z = {.next_in = from.out, .avail_in = (uInt)compressed.len};
    size_t begin = buf_len(out);
    int result;

    INVARIANT(compressed.len <= UINT32_MAX && inflateInit2(&z, GZIP_ONLY) == Z_OK);
    do {
        result = inflate_step(&z, out);
        if (result == Z_STREAM_END && z.avail_in)
            result = inflateReset(&z);
    } while (result == Z_OK && buf_len(out) - begin <= max);
    (void)inflateEnd(&z);
    if (buf_len(out) - begin > max)
        return ST_MESSAGE_TOO_LARGE;
    return result == Z_STREAM_END ? ST_OK : ST_BAD_MESSAGE;
}
