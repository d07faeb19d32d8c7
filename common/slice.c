/* SPDX-License-Identifier: Apache-2.0 */
#include "common/slice.h"

/* RFC 3629: rejects overlong encodings, surrogates and code points above U+10FFFF. */
bool slice_is_utf8(struct slice s)
{
    static const uint32_t min_point[] = {0, 0x80, 0x800, 0x10000};

    for (size_t i = 0; i < s.len;) {
        uint8_t c = s.data[i++];
        unsigned more = c < 0x80 ? 0 : c < 0xc0 ? 4 : c < 0xe0 ? 1 : c < 0xf0 ? 2 : c < 0xf8 ? 3 : 4;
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
