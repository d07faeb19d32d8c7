/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A slice is bytes that somebody else owns. Values cross rooms as slices; unless the callee's comment
 * says otherwise they are valid until the next call into the room they came from. An empty slice may
 * have a NULL pointer.
 */
#ifndef COMMON_SLICE_H
#define COMMON_SLICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct slice {
    const uint8_t *data; /* not terminated; may hold any byte */
    size_t len;          /* bytes */
};

static inline struct slice slice_of(const void *data, size_t len)
{
    return (struct slice){.data = data, .len = len};
}

static inline struct slice slice_of_text(const char *text)
{
    return slice_of(text, strlen(text));
}

/* Byte order, a prefix before what it is a prefix of: the order of keys in the store. */
static inline int slice_compare(struct slice a, struct slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    int c = n ? memcmp(a.data, b.data, n) : 0;
    return c ? c : (a.len > b.len) - (a.len < b.len);
}

static inline bool slice_equal(struct slice a, struct slice b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

/* With a literal the compiler knows the length, and compares words. */
static inline bool slice_is(struct slice s, const char *text)
{
    return slice_equal(slice_of_text(text), s); /* in this order: slice_equal compares as many bytes as the first has */
}

/* What follows its first bytes: so many are there. */
static inline struct slice slice_behind(struct slice s, size_t len)
{
    return len ? slice_of(s.data + len, s.len - len) : s;
}

/* Without the blanks and line ends at both ends. */
static inline struct slice slice_trim(struct slice s)
{
    static const char blanks[] = " \t\r\n";

    for (; s.len && memchr(blanks, s.data[0], sizeof blanks - 1); s.len--)
        s.data++;
    while (s.len && memchr(blanks, s.data[s.len - 1], sizeof blanks - 1))
        s.len--;
    return s;
}

static inline bool slice_has_prefix(struct slice s, struct slice prefix)
{
    return s.len >= prefix.len && (prefix.len == 0 || memcmp(s.data, prefix.data, prefix.len) == 0);
}

/* Returns whether the last byte is '/', as in a key prefix or a directory's marker. An empty slice has none. */
static inline bool slice_ends_with_slash(struct slice s)
{
    return s.len && s.data[s.len - 1] == '/';
}

/* Returns the number of leading bytes that are equal in both. */
static inline size_t slice_common_prefix_len(struct slice a, struct slice b)
{
    size_t len = 0;

    while (len < a.len && len < b.len && a.data[len] == b.data[len])
        len++;
    return len;
}

/* Removes the prefix, and returns whether it was there. */
static inline bool slice_strip_prefix(struct slice *s, struct slice prefix)
{
    if (!slice_has_prefix(*s, prefix))
        return false;
    *s = slice_behind(*s, prefix.len);
    return true;
}

/* Removes and returns the bytes before the first separator, or all bytes if there is none. Removes the separator too. */
static inline struct slice slice_cut_at(struct slice *rest, char separator)
{
    const uint8_t *end = rest->len ? memchr(rest->data, separator, rest->len) : NULL;
    struct slice head = slice_of(rest->data, end ? (size_t)(end - rest->data) : rest->len);

    *rest = slice_behind(*rest, head.len + (end != NULL));
    return head;
}

/* What protobuf takes for a text: one that is not breaks whoever decodes it. */
bool slice_is_utf8(struct slice s);

#endif
