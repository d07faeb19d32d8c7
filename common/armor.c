/* SPDX-License-Identifier: Apache-2.0 */
#include "common/armor.h"

#include <stdlib.h>

#include "common/base64.h"
#include "common/cleanup.h"

#define ALPHABET "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+/="
#define ESCAPE_BEGIN "\\u00"
#define HEX_DIGITS "0123456789abcdefABCDEF"

void armor_encode(const char *label, struct slice bytes, int columns, struct buf *out)
{
    CLEANUP(buf_fini) struct buf text = {0};

    base64_encode(bytes, &text);
    buf_printf(out, "-----BEGIN %s-----\n", label);
    for (size_t at = 0; at < buf_len(&text); at += (size_t)columns)
        buf_printf(out, "%.*s\n", columns, buf_text(&text) + at);
    buf_printf(out, "-----END %s-----\n", label);
}

/* Removes JSON's escape of one byte, if the text begins with it. */
static bool take_escape(struct slice *rest, uint8_t *ret_byte)
{
    size_t len = strlen(ESCAPE_BEGIN);
    char digits[3] = "";

    if (rest->len < len + 2 || !slice_has_prefix(*rest, slice_of_text(ESCAPE_BEGIN)))
        return false;
    memcpy(digits, rest->data + len, 2);
    if (strspn(digits, HEX_DIGITS) < 2)
        return false;
    *ret_byte = (uint8_t)strtoul(digits, NULL, 16);
    *rest = slice_behind(*rest, len + 2);
    return true;
}

/* The result has only characters of the alphabet. */
static void append_letters(struct slice rest, struct buf *out)
{
    while (rest.len) {
        uint8_t c = rest.data[0];
        if (c == '\\' && rest.len > 1 && rest.data[1] && strchr("nrt", rest.data[1]))
            rest = slice_behind(rest, 2);
        else if (!take_escape(&rest, &c))
            rest = slice_behind(rest, 1);
        if (c && strchr(ALPHABET, c))
            buf_append_byte(out, c);
    }
}

/* Returns the position of a BEGIN or END line in the letters, or NULL. *ret_len is its length there. */
static const char *find_line(const char *letters, const char *word, const char *label, size_t *ret_len)
{
    CLEANUP(buf_fini) struct buf line = {0};
    const char *found;

    buf_append_text(&line, word);
    append_letters(slice_of_text(label), &line);
    found = strstr(letters, buf_text(&line));
    *ret_len = buf_len(&line);
    return found;
}

static enum armor_result decode_letters(const char *label, const char *letters, struct buf *out)
{
    size_t len;
    const char *begin = find_line(letters, "BEGIN", label, &len), *end;

    if (!begin)
        return ARMOR_ABSENT;
    begin += len;
    end = find_line(begin, "END", label, &len);
    if (!end)
        return ARMOR_CUT_SHORT;
    return base64_decode(slice_of(begin, (size_t)(end - begin)), out) ? ARMOR_OK : ARMOR_CORRUPT;
}

enum armor_result armor_decode(const char *label, struct slice text, struct buf *out)
{
    CLEANUP(buf_fini) struct buf letters = {0}, inner = {0};
    enum armor_result result;

    append_letters(text, &letters);
    result = decode_letters(label, buf_text(&letters), out);
    if (result == ARMOR_ABSENT && base64_decode(buf_slice(&letters), &inner)) {
        buf_clear(&letters);
        append_letters(buf_slice(&inner), &letters);
        result = decode_letters(label, buf_text(&letters), out);
    }
    return result;
}
