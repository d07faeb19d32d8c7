/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/ns.h"

#include <string.h>

#include "common/limits.h"
#include "fskeys/view.h"
#include "net/tls/digest.h"

#define DIGEST_BYTES 16

static bool is_text(struct slice s, const char *text)
{
    return slice_equal(s, slice_of_text(text));
}

/* ---- escapes: a component that looks like one gets another "25" after its '%' ---- */

/* Skips any number of leading "25". */
static struct slice skip_25(struct slice s)
{
    while (s.len >= 2 && s.data[0] == '2' && s.data[1] == '5')
        s = slice_of(s.data + 2, s.len - 2);
    return s;
}

static bool is_digest(struct slice s)
{
    for (size_t i = 0; i < s.len; i++)
        if (!(s.data[i] >= '0' && s.data[i] <= '9') && !(s.data[i] >= 'a' && s.data[i] <= 'f'))
            return false;
    return s.len == 2 * DIGEST_BYTES;
}

/* Returns whether s, which starts with '%', starts like the escape of NUL. That escape may occur anywhere in a name. */
static bool looks_like_nul_escape(struct slice s)
{
    return slice_has_prefix(skip_25(slice_of(s.data + 1, s.len - 1)), slice_of_text("00"));
}

/* Returns whether s looks like an escape that makes up a whole name: of an empty, reserved or overlong component. */
static bool looks_like_escape(struct slice s, bool top)
{
    struct slice rest;

    if (!s.len || s.data[0] != '%')
        return false;
    rest = skip_25(slice_of(s.data + 1, s.len - 1));
    if (is_text(rest, "empty") || is_text(rest, "value") || is_text(rest, "2E") || is_text(rest, "2E%2E"))
        return true;
    if (slice_has_prefix(rest, slice_of_text("long-")))
        return is_digest(slice_of(rest.data + 5, rest.len - 5));
    return top && slice_has_prefix(rest, slice_of_text("2E")) && view_by_bare_name(slice_of(rest.data + 2, rest.len - 2));
}

/* ---- from component to name ---- */

static void append_digest(struct buf *out, struct slice component)
{
    uint8_t digest[32];

    digest_sha256(component, digest);
    buf_append_text(out, NS_LONG_PREFIX);
    for (int i = 0; i < DIGEST_BYTES; i++)
        buf_printf(out, "%02x", digest[i]);
}

void ns_name_of(struct slice component, bool top, struct buf *ret_name)
{
    size_t start = buf_len(ret_name);
    bool dots = is_text(component, ".") || is_text(component, "..") || (top && view_named(component));
    bool is_escape = looks_like_escape(component, top);
    size_t plain_len = 0;

    if (!component.len)
        buf_append_text(ret_name, "%empty");
    while (!dots && plain_len < component.len && component.data[plain_len] && component.data[plain_len] != '%')
        plain_len++;
    buf_append(ret_name, component.data, plain_len);
    for (size_t i = plain_len; i < component.len; i++) {
        struct slice rest = slice_of(component.data + i, component.len - i);
        uint8_t b = *rest.data;
        if (b == 0)
            buf_append_text(ret_name, "%00");
        else if (b == '.' && dots)
            buf_append_text(ret_name, "%2E");
        else if (b == '%' && ((is_escape && i == 0) || looks_like_nul_escape(rest)))
            buf_append_text(ret_name, "%25");
        else
            buf_append_byte(ret_name, b);
    }
    if (buf_len(ret_name) - start > NAME_BYTES_MAX) {
        ret_name->end = ret_name->start + start;
        append_digest(ret_name, component);
    }
}

/* ---- from name to component ---- */

/* Removes one "25" after the '%', or else decodes the escape. */
static enum ns_kind decode_escape(struct slice name, struct buf *ret_component)
{
    struct slice rest = slice_of(name.data + 1, name.len - 1);

    if (slice_has_prefix(rest, slice_of_text("25"))) {
        buf_append_byte(ret_component, '%');
        buf_append(ret_component, rest.data + 2, rest.len - 2);
        return NS_COMPONENT;
    }
    if (is_text(rest, "value"))
        return NS_VALUE;
    if (slice_has_prefix(name, slice_of_text(NS_LONG_PREFIX)))
        return NS_LONG;
    for (; slice_has_prefix(name, slice_of_text("%2E")); name = slice_of(name.data + 3, name.len - 3))
        buf_append_byte(ret_component, '.');
    if (!is_text(name, "%empty"))
        buf_append_slice(ret_component, name);
    return NS_COMPONENT;
}

enum status ns_parse(struct slice name, bool top, enum ns_kind *ret_kind, struct buf *ret_component)
{
    buf_clear(ret_component);
    *ret_kind = NS_COMPONENT;
    if (name.len > NAME_BYTES_MAX)
        return ST_NAME_TOO_LONG;
    if (top && view_named(name)) {
        *ret_kind = NS_VIEW;
        return ST_OK;
    }
    if (looks_like_escape(name, top)) {
        *ret_kind = decode_escape(name, ret_component);
        return ST_OK;
    }
    if (name.len && !memchr(name.data, '%', name.len)) {
        buf_append_slice(ret_component, name);
        return ST_OK;
    }
    while (name.len) {
        size_t used = name.data[0] == '%' && looks_like_nul_escape(name) ? 3 : 1;
        buf_append_byte(ret_component, used == 3 && name.data[1] == '0' ? 0 : name.data[0]);
        name = slice_of(name.data + used, name.len - used);
    }
    return ST_OK;
}

void ns_path_of(struct slice key, struct slice root, struct buf *ret_path)
{
    struct slice rest = slice_of(key.data + root.len, key.len - root.len);
    const uint8_t *slash;

    for (bool top = true; rest.len && (slash = memchr(rest.data, '/', rest.len)); top = false) {
        size_t len = (size_t)(slash - rest.data);
        ns_name_of(slice_of(rest.data, len), top, ret_path);
        buf_append_byte(ret_path, '/');
        rest = slice_of(slash + 1, rest.len - len - 1);
    }
    ns_name_of(rest, rest.data == key.data + root.len, ret_path);
}

void ns_prefix_end(struct slice prefix, struct buf *ret_end)
{
    size_t len = prefix.len;

    buf_clear(ret_end);
    while (len && prefix.data[len - 1] == 0xff)
        len--;
    if (!len) {
        buf_append_byte(ret_end, 0);
        return;
    }
    buf_append(ret_end, prefix.data, len);
    ret_end->data[ret_end->end - 1]++;
}

struct slice ns_parent(struct slice key, struct slice root)
{
    size_t len = key.len ? key.len - 1 : 0;

    while (len > root.len && key.data[len - 1] != '/')
        len--;
    return slice_of(key.data, len > root.len ? len : root.len);
}

struct slice ns_find_heavy(struct slice key, uint64_t weight_max)
{
    uint64_t slashes = 0;

    if ((uint64_t)key.len * key.len <= weight_max)
        return slice_of(NULL, 0);
    for (size_t len = 1; len <= key.len; len++)
        if (key.data[len - 1] == '/' && ++slashes * len > weight_max)
            return slice_of(key.data, len);
    return slice_of(NULL, 0);
}

bool ns_is_too_deep(struct slice prefix)
{
    return ns_find_heavy(prefix, NS_WEIGHT_MAX).len != 0;
}
