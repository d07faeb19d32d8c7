/* SPDX-License-Identifier: Apache-2.0 */
/* See Aumasson and Bernstein, "SipHash: a fast short-input PRF", 2012. One round per word, and three to finalize. */
#include "common/keyed_hash.h"

#include "common/codec.h"

struct sip {
    uint64_t a, b, c, d;
};

static uint64_t rotate_left(uint64_t x, unsigned bits)
{
    return x << bits | x >> (64 - bits);
}

static inline void sip_round(struct sip *s)
{
    s->a += s->b;
    s->c += s->d;
    s->b = rotate_left(s->b, 13) ^ s->a;
    s->d = rotate_left(s->d, 16) ^ s->c;
    s->a = rotate_left(s->a, 32);
    s->c += s->b;
    s->a += s->d;
    s->b = rotate_left(s->b, 17) ^ s->c;
    s->d = rotate_left(s->d, 21) ^ s->a;
    s->c = rotate_left(s->c, 32);
}

static inline void compress(struct sip *s, uint64_t word)
{
    s->d ^= word;
    sip_round(s);
    s->a ^= word;
}

uint64_t keyed_hash(const struct hash_secret *secret, struct slice bytes)
{
    uint64_t x = secret->words[0], y = secret->words[1], last = (uint64_t)bytes.len << 56;
    struct sip s = {x ^ 0x736f6d6570736575u, y ^ 0x646f72616e646f6du, x ^ 0x6c7967656e657261u, y ^ 0x7465646279746573u};
    size_t at = 0;

    for (; at + 8 <= bytes.len; at += 8)
        compress(&s, get_le64(bytes.data + at));
    for (size_t i = at; i < bytes.len; i++)
        last |= (uint64_t)bytes.data[i] << 8 * (i - at);
    compress(&s, last);
    s.c ^= 0xff;
    for (int i = 0; i < 3; i++)
        sip_round(&s);
    return s.a ^ s.b ^ s.c ^ s.d;
}
