/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A source of choices: the bytes of a fuzzer's input, or a seeded random generator. Each choice takes one byte, so both sources have the
 * same distribution. After the last byte of an input, every choice is 0.
 *
 * Make at most one choice in the arguments of a call. C does not define their order, and a seed must mean the same with every compiler.
 */
#ifndef TESTS_GENERATOR_CHOICES_H
#define TESTS_GENERATOR_CHOICES_H

#include "common/array.h"
#include "common/invariant.h"
#include "common/rng.h"
#include "common/slice.h"

struct choices {
    struct rng *rng; /* NULL: the choices are `bytes` */
    struct slice bytes;
};

static inline bool choices_are_used_up(const struct choices *c)
{
    return !c->rng && !c->bytes.len;
}

static inline uint8_t choose_byte(struct choices *c)
{
    uint8_t byte = c->bytes.len ? c->bytes.data[0] : 0;

    c->bytes = slice_behind(c->bytes, c->bytes.len > 0);
    return c->rng ? (uint8_t)rng_next(c->rng) : byte;
}

/* Returns a number below `bound`, which is not 0. */
static inline size_t choose_below(struct choices *c, size_t bound)
{
    size_t number = choose_byte(c);

    INVARIANT(bound > 0);
    return (bound > 64 ? number << 8 | choose_byte(c) : number) % bound;
}

/* Returns false for the byte 0, unless `percent` is 100. */
static inline bool choose_chance(struct choices *c, unsigned percent)
{
    return choose_byte(c) * 100u / 256 >= 100 - percent;
}

#define CHOOSE(choices, array) ((array)[choose_below(choices, COUNT_OF(array))])

#endif
