/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parses unsigned decimal numbers: ASCII digits only, with no sign and no white space. Leading zeros are accepted. For signs, fractions
 * and units, see units.h.
 */
#ifndef COMMON_DECIMAL_H
#define COMMON_DECIMAL_H

#include "common/slice.h"

/* Removes the digits with which the text starts, and returns them. */
static inline struct slice decimal_cut_digits(struct slice *text)
{
    struct slice digits = slice_of(text->data, 0);

    while (digits.len < text->len && (unsigned)text->data[digits.len] - '0' <= 9)
        digits.len++;
    *text = slice_behind(*text, digits.len);
    return digits;
}

/* Appends a character from '0' to '9' to the number. Returns false on overflow, which leaves the number meaningless. */
static inline bool decimal_append_digit(uint64_t *number, uint8_t digit)
{
    return !__builtin_mul_overflow(*number, 10, number) && !__builtin_add_overflow(*number, digit - '0', number);
}

/* Returns false unless the whole text is a number from 0 to max. An empty text is not a number. */
static inline bool decimal_parse(struct slice text, uint64_t max, uint64_t *ret_number)
{
    struct slice digits = decimal_cut_digits(&text);
    uint64_t number = 0;

    if (!digits.len || text.len)
        return false;
    for (size_t i = 0; i < digits.len; i++)
        if (!decimal_append_digit(&number, digits.data[i]))
            return false;
    if (number > max)
        return false;
    *ret_number = number;
    return true;
}

#endif
