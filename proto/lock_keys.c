/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/lock_keys.h"

#include "common/decimal.h"
#include "proto/attributes.h"

bool lock_key_parse(struct slice key, int64_t *ret_session)
{
    static const char digits[] = "0123456789abcdef";
    const uint8_t *name;
    uint64_t session = 0;

    if (key.len < LOCK_KEY_BEGIN_BYTES + 2 + LOCK_NAME_BYTES || !slice_has_prefix(key, slice_of(LOCK_KEY_BEGIN, LOCK_KEY_BEGIN_BYTES)))
        return false;
    name = key.data + key.len - LOCK_NAME_BYTES;
    if (name[-2] != 0 || (name[-1] != 'f' && name[-1] != 'p'))
        return false;
    for (unsigned i = 0; i < LOCK_NAME_BYTES; i++) {
        const char *digit = memchr(digits, name[i], sizeof digits - 1);
        if (!digit)
            return false;
        if (i < LOCK_NUMBER_DIGITS)
            session = session << 4 | (uint64_t)(digit - digits);
    }
    *ret_session = (int64_t)session;
    return true;
}

static bool skip(struct slice *text, const char *word)
{
    return slice_strip_prefix(text, slice_of_text(word));
}

static bool read_offset(struct slice *text, int64_t *ret_offset)
{
    struct slice rest = *text;
    uint64_t offset;

    if (!decimal_parse(decimal_cut_digits(&rest), INT64_MAX, &offset))
        return false;
    *text = rest;
    *ret_offset = (int64_t)offset;
    return true;
}

bool lock_value_is_shared(struct slice value)
{
    int64_t from, to, previous = -1;

    skip(&value, LOCK_VALUE_HELD);
    do {
        if (!skip(&value, "s") || !read_offset(&value, &from) || !skip(&value, "-") || !read_offset(&value, &to))
            return false;
        if (from <= previous || to < from)
            return false;
        previous = to;
    } while (skip(&value, " "));
    return !value.len;
}
