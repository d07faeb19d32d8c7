/* SPDX-License-Identifier: Apache-2.0 */
#include "common/escape.h"

#include <stdio.h>

#define OCTAL_BYTES 4u /* \ooo */

static bool is_control(uint32_t point)
{
    return point < 0x20 || (point >= 0x7f && point < 0xa0) || (point >= 0x2028 && point <= 0x202e) || (point >= 0x2066 && point <= 0x2069);
}

enum char_class escape_classify(struct slice text, size_t *ret_len)
{
    uint32_t point = text.data[0];
    size_t len = 1 + (point >= 0xc0) + (point >= 0xe0) + (point >= 0xf0);

    *ret_len = 1;
    if (point >= 0x80 && (len > text.len || !slice_is_utf8(slice_of(text.data, len))))
        return is_control(point) ? CHAR_CONTROL : CHAR_INVALID;
    if (len > 1)
        point &= 0x7fu >> len;
    for (size_t i = 1; i < len; i++)
        point = point << 6 | (text.data[i] & 0x3fu);
    *ret_len = len;
    return is_control(point) ? CHAR_CONTROL : CHAR_PRINTABLE;
}

/* `special` lists the printable ASCII characters that are escaped as well. */
static void append_octal_escaped(struct slice text, const char *special, struct buf *out)
{
    for (size_t len; text.len; text = slice_behind(text, len))
        if (escape_classify(text, &len) == CHAR_PRINTABLE && !strchr(special, text.data[0]))
            buf_append(out, text.data, len);
        else
            for (size_t i = 0; i < len; i++)
                buf_printf(out, "\\%03o", text.data[i]);
}

void escape_name(struct slice text, struct buf *out)
{
    append_octal_escaped(text, "\\", out);
}

size_t escape_message(const char *text, char *ret_text, size_t size)
{
    struct slice rest = slice_of_text(text);
    size_t at = 0;

    for (size_t len; rest.len; rest = slice_behind(rest, len)) {
        bool is_printable = escape_classify(rest, &len) == CHAR_PRINTABLE;
        if ((is_printable ? len : OCTAL_BYTES * len) >= size - at)
            break;
        for (size_t i = 0; i < len; i++)
            if (is_printable)
                ret_text[at++] = (char)rest.data[i];
            else
                at += (size_t)snprintf(ret_text + at, size - at, "\\%03o", rest.data[i]);
    }
    ret_text[at] = 0;
    return at;
}

static bool is_shell_safe(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || (c && strchr("/._-+,:@%", c));
}

void escape_single_quoted(struct slice text, struct buf *out)
{
    buf_append_byte(out, '\'');
    for (size_t i = 0; i < text.len; i++)
        if (text.data[i] == '\'')
            buf_append_text(out, "'\\''");
        else
            buf_append_byte(out, text.data[i]);
    buf_append_byte(out, '\'');
}

void escape_shell_word(struct slice text, struct buf *out)
{
    bool is_safe = text.len > 0, is_printable = true;

    for (size_t i = 0, len; i < text.len; i += len) {
        is_printable &= escape_classify(slice_behind(text, i), &len) == CHAR_PRINTABLE;
        is_safe &= is_shell_safe(text.data[i]);
    }
    if (is_safe) {
        buf_append_slice(out, text);
    } else if (is_printable) {
        escape_single_quoted(text, out);
    } else {
        /* A quote is written in octal: in a shell without $'...', such as dash, \' would end the quoting. */
        buf_append_text(out, "$'");
        append_octal_escaped(text, "\\'", out);
        buf_append_byte(out, '\'');
    }
}

void escape_hex(struct slice bytes, struct buf *out)
{
    for (size_t i = 0; i < bytes.len; i++)
        buf_printf(out, "%02x", bytes.data[i]);
}
