/* SPDX-License-Identifier: Apache-2.0 */
#include "common/text_file.h"

#include <ctype.h>
#include <inttypes.h>

#include "common/cleanup.h"
#include "common/decimal.h"

#define BOM_UTF16_LE "\xff\xfe"
#define BOM_UTF16_BE "\xfe\xff"
#define EXPORT "export"

/* ---- encodings ---- */

static void append_utf8(struct buf *out, uint32_t code)
{
    static const uint8_t lead[] = {0x00, 0xc0, 0xe0, 0xf0};
    unsigned more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);

    buf_append_byte(out, (uint8_t)(lead[more] | code >> 6 * more));
    while (more--)
        buf_append_byte(out, (uint8_t)(0x80 | (code >> 6 * more & 0x3f)));
}

static uint32_t utf16_unit(const uint8_t *p, bool is_big_endian)
{
    return (uint32_t)(p[!is_big_endian] << 8 | p[is_big_endian]);
}

/* iconv(3) would load its UTF-16 converter from a module, which raftd's sandbox and minimal containers do not provide. */
static bool append_utf16(struct buf *out, struct slice bytes, bool is_big_endian)
{
    for (; bytes.len >= 2; bytes = slice_behind(bytes, 2)) {
        uint32_t code = utf16_unit(bytes.data, is_big_endian);
        uint32_t next = bytes.len >= 4 ? utf16_unit(bytes.data + 2, is_big_endian) : 0;
        if ((code & 0xfc00) == 0xd800 && (next & 0xfc00) == 0xdc00) {
            code = 0x10000 + ((code & 0x3ff) << 10 | (next & 0x3ff));
            bytes = slice_behind(bytes, 2);
        } else if (!code || (code & 0xf800) == 0xd800) {
            return false;
        }
        append_utf8(out, code);
    }
    return !bytes.len;
}

static bool append_bytes(struct buf *out, struct slice bytes)
{
    size_t len = bytes.len ? strnlen((const char *)bytes.data, bytes.len) : 0;

    buf_append(out, bytes.data, len);
    return len == bytes.len;
}

/* Returns the number of the line that the next character after this text would be in. */
static unsigned line_after(struct slice text)
{
    struct text_lines lines = {.rest = text};
    struct slice line;

    while (text_next_raw_line(&lines, &line))
        continue;
    return lines.number + (!text.len || text.data[text.len - 1] == '\n' || text.data[text.len - 1] == '\r');
}

struct slice text_without_bom(struct slice bytes)
{
    slice_strip_prefix(&bytes, slice_of_text(TEXT_BOM_UTF8));
    return bytes;
}

enum status text_decode(const char *name, struct slice bytes, struct buf *ret_text, struct error *ret_error)
{
    bool is_big_endian = slice_has_prefix(bytes, slice_of_text(BOM_UTF16_BE)), is_text;

    buf_reserve(ret_text, bytes.len + bytes.len / 2 + 1); /* a buffer that grows would leave copies of a secret behind */
    if (is_big_endian || slice_has_prefix(bytes, slice_of_text(BOM_UTF16_LE)))
        is_text = append_utf16(ret_text, slice_behind(bytes, strlen(BOM_UTF16_BE)), is_big_endian);
    else
        is_text = append_bytes(ret_text, text_without_bom(bytes));
    if (is_text)
        return ST_OK;
    return error_set(ret_error, ST_BAD_ARGUMENT, "%s:%u: the file is neither UTF-8 nor UTF-16 with a byte order mark; save it as UTF-8",
                     name, line_after(buf_slice(ret_text)));
}

/* ---- lines ---- */

bool text_next_raw_line(struct text_lines *lines, struct slice *ret_line)
{
    struct slice rest = lines->rest;
    size_t len = 0;

    if (!rest.len)
        return false;
    while (len < rest.len && rest.data[len] != '\n' && rest.data[len] != '\r')
        len++;
    *ret_line = slice_of(rest.data, len);
    rest = slice_behind(rest, len);
    lines->rest = slice_behind(rest, slice_has_prefix(rest, slice_of_text("\r\n")) ? 2 : rest.len > 0);
    lines->number++;
    return true;
}

bool text_next_line(struct text_lines *lines, struct slice *ret_line)
{
    struct slice line;

    while (text_next_raw_line(lines, &line)) {
        line = slice_trim(line);
        if (line.len && line.data[0] != '#' && line.data[0] != ';') {
            *ret_line = line;
            return true;
        }
    }
    return false;
}

enum text_content text_classify(struct slice bytes)
{
    CLEANUP(buf_fini) struct buf text = {0};
    enum status st = text_decode("", bytes, &text, NULL);
    struct text_lines lines = {.rest = buf_slice(&text)};
    struct slice line;
    enum text_content content = slice_trim(lines.rest).len ? TEXT_COMMENTS : TEXT_BLANK;

    if (st != ST_OK || text_next_line(&lines, &line))
        content = TEXT_OTHER;
    return content;
}

/* ---- values ---- */

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t';
}

bool text_value(struct slice text, struct slice *ret_value)
{
    struct slice value = slice_trim(text), after;
    const uint8_t *closing;
    size_t len = 0;

    if (!value.len || (value.data[0] != '"' && value.data[0] != '\'')) {
        while (len < text.len && !(len && text.data[len] == '#' && is_blank(text.data[len - 1])))
            len++;
        *ret_value = slice_trim(slice_of(text.data, len));
        return true;
    }
    closing = memchr(value.data + 1, value.data[0], value.len - 1);
    if (!closing)
        return false;
    len = (size_t)(closing - value.data);
    after = slice_trim(slice_behind(value, len + 1));
    if (after.len && after.data[0] != '#')
        return false;
    *ret_value = slice_of(value.data + 1, len - 1);
    return true;
}

bool text_setting(struct slice line, struct slice *ret_name, struct slice *ret_value)
{
    const uint8_t *equals = line.len ? memchr(line.data, '=', line.len) : NULL;
    struct slice name;

    if (!equals)
        return false;
    name = slice_trim(slice_of(line.data, (size_t)(equals - line.data)));
    if (name.len > strlen(EXPORT) && slice_has_prefix(name, slice_of_text(EXPORT)) && is_blank(name.data[strlen(EXPORT)]))
        name = slice_trim(slice_behind(name, strlen(EXPORT)));
    for (size_t i = 0; i < name.len; i++)
        if (!isalnum(name.data[i]) && name.data[i] != '_' && name.data[i] != '-')
            return false;
    if (!name.len)
        return false;
    *ret_name = name;
    *ret_value = slice_behind(line, (size_t)(equals + 1 - line.data));
    return true;
}

/* Returns 0 unless the line holds a number from 1 to max. */
static int64_t number_of(struct slice line, int64_t max)
{
    struct slice digits;
    uint64_t n;

    if (!text_value(line, &digits))
        return 0;
    if (!decimal_parse(slice_trim(digits), INT64_MAX, &n))
        return 0;
    return (int64_t)n <= max ? (int64_t)n : 0;
}

enum status text_parse_number(const char *name, struct slice bytes, int64_t max, int64_t *ret_number, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0};
    struct text_lines lines = {0};
    struct slice line;
    int64_t n;

    RETURN_IF_ERROR(text_decode(name, bytes, &text, ret_error));
    lines.rest = buf_slice(&text);
    n = text_next_line(&lines, &line) ? number_of(line, max) : 0;
    if (!n || text_next_line(&lines, &line))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s:%u: expected a single whole number from 1 to %" PRId64, name,
                         lines.number ? lines.number : 1, max);
    *ret_number = n;
    return ST_OK;
}
