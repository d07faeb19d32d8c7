/* SPDX-License-Identifier: Apache-2.0 */
#include "common/strict_json.h"

#include <json.h>
#include <limits.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/limits.h"

#define OBJECT_WEIGHT 4u /* json-c allocates a hash table for each object, so an object counts as this many values */
#define ESCAPE_BYTES 6u
#define DIGITS "0123456789"
#define BLANKS " \t\r\n"

static size_t values_max = JSON_VALUES_MAX;

void strict_json_set_values_max(size_t count)
{
    values_max = count;
}

/* Returns the code unit of the \u escape with which the text starts, or 0. */
static unsigned long escaped_unit(struct slice text)
{
    char hex[5] = {0};

    if (text.len >= ESCAPE_BYTES && slice_strip_prefix(&text, slice_of_text("\\u")))
        memcpy(hex, text.data, 4);
    return strspn(hex, "0123456789abcdefABCDEF") == 4 ? strtoul(hex, NULL, 16) : 0;
}

/*
 * Returns the length of the escape or surrogate pair with which the text starts, or 0 if json-c 0.16 would decode it wrongly. It cuts a
 * member name at \u0000, so that "exp\u0000x" would replace "exp". It turns lone surrogates, and the pairs of U+xD800 to U+xDFFF, into
 * U+FFFD, which would name another user.
 */
static size_t escape_len(struct slice text)
{
    unsigned long unit = escaped_unit(text);

    if (!slice_has_prefix(text, slice_of_text("\\u")))
        return 2;
    if ((unit & 0xf800) != 0xd800)
        return unit ? ESCAPE_BYTES : 0;
    if (unit >= 0xdc00 || (unit & 0xfc3e) == 0xd836)
        return 0;
    return (escaped_unit(slice_behind(text, ESCAPE_BYTES)) & 0xfc00) == 0xdc00 ? 2 * ESCAPE_BYTES : 0;
}

static bool is_one_of(struct slice text, size_t at, const char *characters)
{
    return at < text.len && text.data[at] && strchr(characters, text.data[at]);
}

/* Advances *at past digits. Returns false if there are none. */
static bool skip_digits(struct slice text, size_t *at)
{
    size_t from = *at;

    while (is_one_of(text, *at, DIGITS))
        ++*at;
    return *at > from;
}

/* Returns the length of the number with which the text starts, or 0 if it is malformed, such as 1. or -01 */
static size_t number_len(struct slice text)
{
    size_t at = is_one_of(text, 0, "-");
    bool is_valid = !(is_one_of(text, at, "0") && is_one_of(text, at + 1, DIGITS)) && skip_digits(text, &at);

    if (is_one_of(text, at, ".")) {
        at++;
        is_valid &= skip_digits(text, &at);
    }
    if (is_one_of(text, at, "eE")) {
        at += 1u + is_one_of(text, at + 1, "+-");
        is_valid &= skip_digits(text, &at);
    }
    return is_valid ? at : 0;
}

/* Returns the length of the literal, punctuation or blank at `at`, or 0 if there is none, or if it is a trailing comma. */
static size_t token_len(struct slice text, size_t at)
{
    static const char *const literals[] = {"true", "false", "null"};
    size_t next = at + 1;

    if (is_one_of(text, at, "\":{}[]" BLANKS))
        return 1;
    if (text.data[at] == ',') {
        while (is_one_of(text, next, BLANKS))
            next++;
        return !is_one_of(text, next, "]}");
    }
    for (size_t i = 0; i < COUNT_OF(literals); i++)
        if (slice_has_prefix(slice_behind(text, at), slice_of_text(literals[i])))
            return strlen(literals[i]);
    return 0;
}

/*
 * Rejects invalid UTF-8, unsafe escapes, and json-c's extensions, such as comments and single quotes. Its strict mode is not used, because
 * it differs between releases: that of 0.18 rejects every byte above 127.
 */
static enum status check_text(struct slice text, struct error *ret_error)
{
    bool in_string = false;
    size_t values = 0;

    for (size_t i = 0, len; i < text.len; i += len) {
        uint8_t c = text.data[i];
        const char *problem = "unexpected character";
        if (in_string && c == '\\') {
            len = escape_len(slice_behind(text, i));
            problem = "unsupported \\u escape";
        } else if (in_string) {
            len = c >= ' ';
        } else if (is_one_of(text, i, "-" DIGITS)) {
            len = number_len(slice_behind(text, i));
            problem = "malformed number";
        } else {
            len = token_len(text, i);
            values += c == '{' ? OBJECT_WEIGHT : c == ',' || c == '[';
        }
        if (!len)
            return error_set(ret_error, ST_BAD_ARGUMENT, "invalid JSON at byte %zu: %s", i, problem);
        in_string ^= c == '"';
    }
    if (values > values_max || text.len > INT_MAX)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the JSON text has too many values; split the request");
    return slice_is_utf8(text) ? ST_OK : error_set(ret_error, ST_BAD_ARGUMENT, "invalid JSON: the text is not UTF-8");
}

struct json_object *strict_json_parse(struct slice text, int depth_max, struct error *ret_error)
{
    struct json_tokener *tokener;
    struct json_object *object;

    if (!slice_has_prefix(slice_trim(text), slice_of_text("{"))) {
        error_set(ret_error, ST_BAD_ARGUMENT, "invalid JSON: expected an object, which starts with '{'");
        return NULL;
    }
    if (check_text(text, ret_error) != ST_OK)
        return NULL;
    tokener = json_tokener_new_ex(depth_max);
    INVARIANT(tokener);
    object = json_tokener_parse_ex(tokener, (const char *)text.data, (int)text.len);
    if (!object) {
        enum json_tokener_error why = json_tokener_get_error(tokener);
        error_set(ret_error, ST_BAD_ARGUMENT, "invalid JSON at byte %zu: %s", json_tokener_get_parse_end(tokener),
                  json_tokener_error_desc(why == json_tokener_continue ? json_tokener_error_parse_eof : why));
    } else if (json_tokener_get_parse_end(tokener) < text.len) {
        error_set(ret_error, ST_BAD_ARGUMENT, "invalid JSON at byte %zu: unexpected character", json_tokener_get_parse_end(tokener));
        json_object_put(object);
        object = NULL;
    }
    json_tokener_free(tokener);
    return object;
}

size_t strict_json_split(struct strict_json_splitter *s, struct slice text)
{
    if (!text.len || text.data[0] != '{')
        return text.len;
    while (s->scanned < text.len) {
        uint8_t c = text.data[s->scanned++];
        if (s->is_escaped) {
            s->is_escaped = false;
        } else if (s->in_string || c == '"') {
            s->is_escaped = c == '\\';
            s->in_string ^= c == '"';
        } else if (c == '{') {
            s->depth++;
        } else if (c == '}' && --s->depth == 0) {
            size_t len = s->scanned;
            s->scanned = 0;
            return len;
        }
    }
    return 0;
}
