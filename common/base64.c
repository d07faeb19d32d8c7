/* SPDX-License-Identifier: Apache-2.0 */
#include "common/base64.h"

void base64_encode(struct slice bytes, struct buf *out)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    size_t len = (bytes.len + 2) / 3 * 4;
    uint8_t *p = buf_reserve(out, len);

    for (size_t i = 0; i < bytes.len; i += 3, p += 4) {
        size_t left = bytes.len - i;
        uint32_t group =
            (uint32_t)bytes.data[i] << 16 | (left > 1 ? (uint32_t)bytes.data[i + 1] << 8 : 0) | (left > 2 ? bytes.data[i + 2] : 0);
        p[0] = (uint8_t)digits[group >> 18];
        p[1] = (uint8_t)digits[group >> 12 & 63];
        p[2] = left > 1 ? (uint8_t)digits[group >> 6 & 63] : '=';
        p[3] = left > 2 ? (uint8_t)digits[group & 63] : '=';
    }
    buf_commit(out, len);
}

static int digit_value(uint8_t c)
{
    if (c >= 'A' && c <= 'Z')
        return c - 'A';
    if (c >= 'a' && c <= 'z')
        return c - 'a' + 26;
    if (c >= '0' && c <= '9')
        return c - '0' + 52;
    if (c == '+' || c == '-')
        return 62;
    return c == '/' || c == '_' ? 63 : -1;
}

bool base64_decode(struct slice text, struct buf *out)
{
    uint8_t *p = buf_reserve(out, text.len / 4 * 3 + 2);
    size_t len = 0, padding = 0;
    uint32_t group = 0;
    unsigned bits = 0;

    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        int value = digit_value(c);
        if (value >= 0 && !padding) {
            group = (group << 6 | (uint32_t)value) & 0xffff;
            bits += 6;
        } else if (c == '=') {
            padding++;
        } else if (c != '\n' && c != '\r') {
            return false;
        }
        if (bits >= 8) {
            bits -= 8;
            p[len++] = (uint8_t)(group >> bits);
        }
    }
    if (bits == 6 || (padding && padding != bits / 2))
        return false;
    buf_commit(out, len);
    return true;
}
