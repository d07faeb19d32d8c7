/* SPDX-License-Identifier: Apache-2.0 */
#include "common/slice.h"

/* Returns the number of bytes that follow the first byte of a character, or 4 if no character starts with it. */
static unsigned count_continuation_bytes(uint8_t first)
{
    if (first < 0x80)
        return 0;
    if (first < 0xc0 || first >= 0xf8)
        return 4;
    return 1 + (first >= 0xe0) + (first >= 0xf0);
}

/* RFC 3629: rejects overlong encodings, surrogates and code points above U+10FFFF. */
bool slice_is_utf8(struct slice s)
{
    static const uint32_t min_point[] = {0, 0x80, 0x800, 0x10000};

    for (size_t i = 0; i < s.len;) {
        uint8_t c = s.data[i++];
        unsigned more = count_continuation_bytes(c);
        uint32_t point = more ? c & (0x3fu >> more) : c;
        if (more == 4 || more > s.len - i)
            return false;
        for (unsigned k = 0; k < more; k++, i++) {
            if ((s.data[i] & 0xc0) != 0x80)
                return false;
            point = point << 6 | (s.data[i] & 0x3fu);
        }
        if (point < min_point[more] || (point >= 0xd800 && point < 0xe000) || point > 0x10ffff)
            return false;
    }
    return true;
}
