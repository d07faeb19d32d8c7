/* SPDX-License-Identifier: Apache-2.0 */
#include "common/suggest.h"

#define NAME_BYTES_MIN 3
#define NAME_BYTES_MAX 96

static uint8_t fold(uint8_t c)
{
    if (c >= 'A' && c <= 'Z')
        return (uint8_t)(c - 'A' + 'a');
    return c == '_' ? '-' : c;
}

static bool is_same(uint8_t a, uint8_t b)
{
    return fold(a) == fold(b);
}

static unsigned smaller(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

/* Returns how many characters must be inserted, deleted, replaced or swapped with their neighbor to turn a into b. */
static unsigned edit_distance(struct slice a, struct slice b)
{
    unsigned rows[3][NAME_BYTES_MAX + 1] = {0}, *above = rows[0], *here = rows[1], *two_above = rows[2];

    for (unsigned k = 0; k <= b.len; k++)
        above[k] = k;
    for (unsigned i = 1; i <= a.len; i++) {
        unsigned *next = two_above;
        here[0] = i;
        for (unsigned k = 1; k <= b.len; k++) {
            here[k] = smaller(above[k - 1] + !is_same(a.data[i - 1], b.data[k - 1]), smaller(above[k], here[k - 1]) + 1);
            if (i > 1 && k > 1 && is_same(a.data[i - 1], b.data[k - 2]) && is_same(a.data[i - 2], b.data[k - 1]))
                here[k] = smaller(here[k], two_above[k - 2] + 1);
        }
        two_above = above;
        above = here;
        here = next;
    }
    return above[b.len];
}

static bool starts_a_word(struct slice typed, struct slice known)
{
    for (size_t at = 0; at + typed.len <= known.len; at++) {
        size_t i = 0;
        if (at && fold(known.data[at - 1]) != '-' && known.data[at - 1] != ' ')
            continue;
        while (i < typed.len && is_same(typed.data[i], known.data[at + i]))
            i++;
        if (i == typed.len)
            return true;
    }
    return false;
}

bool suggestion_consider(struct suggestion *s, const char *known)
{
    struct slice name = slice_of_text(known);
    unsigned distance, typos_max = 1u + (s->typed.len >= 6) + (s->typed.len >= 12);

    if (s->typed.len < NAME_BYTES_MIN || s->typed.len > NAME_BYTES_MAX || name.len < NAME_BYTES_MIN || name.len > NAME_BYTES_MAX)
        return false;
    distance = edit_distance(s->typed, name);
    if ((s->name && distance >= s->distance) || (distance > typos_max && !starts_a_word(s->typed, name)))
        return false;
    s->name = known;
    s->distance = distance;
    return true;
}
