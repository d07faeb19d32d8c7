/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/views/watch_path.h"

#include "common/array.h"
#include "common/codec.h"
#include "common/decimal.h"

static const struct {
    const char *name;
    enum watch_path_kind kind;
} reserved_names[] = {{"events", WATCH_PATH_EVENTS}, {"since", WATCH_PATH_SINCE}};

/* ---- inode keys: the store's key, if necessary after NUL, kind and revision. No key in a mount starts with NUL ---- */

struct watch_path watch_path_decode(struct slice ino_key)
{
    struct reader r = reader_of(ino_key);
    struct watch_path w = {.kind = WATCH_PATH_NAME, .since = SINCE_NOW, .key = ino_key};

    if (!ino_key.len || ino_key.data[0])
        return w;
    (void)read_u8(&r);
    w.kind = (enum watch_path_kind)read_u8(&r);
    w.since = (int64_t)read_le64(&r);
    w.key = read_slice(&r, reader_left(&r));
    return w;
}

void watch_path_encode(const struct watch_path *w, struct buf *ret_ino_key)
{
    buf_clear(ret_ino_key);
    if (w->kind != WATCH_PATH_NAME || w->since != SINCE_NOW) {
        buf_append_byte(ret_ino_key, 0);
        buf_append_byte(ret_ino_key, (uint8_t)w->kind);
        put_le64(buf_reserve(ret_ino_key, 8), (uint64_t)w->since);
        buf_commit(ret_ino_key, 8);
    }
    buf_append_slice(ret_ino_key, w->key);
}

/* ---- names ---- */

/* Returns which reserved name this is, ignoring any "25" after the '%'. *ret_is_escaped says whether there was one. */
static enum watch_path_kind classify(struct slice name, bool *ret_is_escaped)
{
    static const uint8_t escape[] = {'2', '5'};
    struct slice mark = slice_of(escape, sizeof escape), rest;

    if (!name.len || name.data[0] != '%')
        return WATCH_PATH_NAME;
    rest = slice_of(name.data + 1, name.len - 1);
    *ret_is_escaped = slice_has_prefix(rest, mark);
    while (slice_has_prefix(rest, mark))
        rest = slice_of(rest.data + mark.len, rest.len - mark.len);
    for (size_t i = 0; i < COUNT_OF(reserved_names); i++)
        if (slice_equal(rest, slice_of_text(reserved_names[i].name)))
            return reserved_names[i].kind;
    return WATCH_PATH_NAME;
}

enum watch_path_kind watch_path_parse_name(struct slice name, struct buf *ret_name)
{
    bool is_escaped = false;
    enum watch_path_kind kind = classify(name, &is_escaped);

    buf_clear(ret_name);
    if (kind == WATCH_PATH_NAME || !is_escaped) {
        buf_append_slice(ret_name, name);
        return kind;
    }
    buf_append_byte(ret_name, '%');
    buf_append(ret_name, name.data + 3, name.len - 3);
    return WATCH_PATH_NAME;
}

void watch_path_escape_name(struct slice name, struct buf *out)
{
    bool is_escaped;

    if (classify(name, &is_escaped) == WATCH_PATH_NAME) {
        buf_append_slice(out, name);
        return;
    }
    buf_append_text(out, "%25");
    buf_append(out, name.data + 1, name.len - 1);
}

bool watch_path_parse_revision(struct slice name, int64_t *ret_rev)
{
    uint64_t rev;

    if (!decimal_parse(name, INT64_MAX - 8, &rev)) /* later revisions can be computed without overflow */
        return false;
    if (name.len > 1 && name.data[0] == '0') /* no leading zeros, so that each revision has one name */
        return false;
    *ret_rev = (int64_t)rev;
    return true;
}
