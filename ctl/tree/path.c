/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/path.h"

#include <string.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "common/limits.h"
#include "fskeys/ns.h"

#define ANCESTOR_OVERHEAD_BYTES 256 /* what an ancestor costs besides its prefix */

static bool append_components(const char *path, struct buf *key)
{
    CLEANUP(buf_fini) struct buf component = {0};

    for (const char *at = path + strspn(path, "/"); *at; at += strspn(at, "/")) {
        struct slice name = slice_of(at, strcspn(at, "/"));
        enum ns_kind kind;

        if (slice_is(name, ".") || slice_is(name, ".."))
            return false;
        if (ns_parse(name, buf_len(key) == 1, &kind, &component) != ST_OK || kind != NS_COMPONENT)
            return false;
        buf_append_slice(key, buf_slice(&component));
        at += name.len;
        if (*at)
            buf_append_byte(key, '/');
    }
    return true;
}

static bool has_long_name(const char *path)
{
    for (struct slice rest = slice_of_text(path); rest.len;)
        if (slice_cut_at(&rest, '/').len > NAME_BYTES_MAX)
            return true;
    return false;
}

enum status path_to_key(const char *path, struct buf *ret_key, struct error *ret_error)
{
    buf_clear(ret_key);
    buf_append_byte(ret_key, '/');
    if (has_long_name(path))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s: not a valid PATH; each name between slashes can have at most %u bytes", path,
                         NAME_BYTES_MAX);
    if (*path != '/' || !append_components(path, ret_key))
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "%s: not a valid PATH; give a key or key prefix such as /app/limit, without . and .. or a view", path);
    return ST_OK;
}

enum status path_to_prefix(const char *path, struct buf *ret_prefix, struct error *ret_error)
{
    RETURN_IF_ERROR(path_to_key(path, ret_prefix, ret_error));
    if (!slice_ends_with_slash(buf_slice(ret_prefix)))
        buf_append_byte(ret_prefix, '/');
    return ST_OK;
}

void key_to_prefix(struct slice key, struct buf *ret_prefix)
{
    buf_append_slice(ret_prefix, key);
    if (!slice_ends_with_slash(key))
        buf_append_byte(ret_prefix, '/');
}

struct slice parent_prefix(struct slice key)
{
    return ns_parent(key, slice_of_text("/"));
}

struct slice prefix_without_slash(struct slice prefix)
{
    return slice_of(prefix.data, prefix.len - (prefix.len > 1));
}

struct slice common_directory(struct slice directory, struct slice key)
{
    size_t len = slice_common_prefix_len(directory, key);

    return len == directory.len ? directory : parent_prefix(slice_of(directory.data, len + 1));
}

struct slice limit_depth(struct slice directory)
{
    struct slice heavy = ns_find_heavy(directory, ANCESTORS_WEIGHT_MAX);

    return heavy.len ? parent_prefix(heavy) : directory;
}

struct slice ancestor_budget_take(struct ancestor_budget *b, struct slice directory, size_t done_len)
{
    directory = limit_depth(directory);
    b->balance += ANCESTORS_PER_KEY * (int64_t)(directory.len + ANCESTOR_OVERHEAD_BYTES);
    for (size_t len = done_len + 1; len <= directory.len; len++) {
        int64_t cost = directory.data[len - 1] == '/' ? (int64_t)(len + ANCESTOR_OVERHEAD_BYTES) : 0;
        if (b->balance - cost < -(int64_t)ANCESTORS_WEIGHT_MAX)
            return parent_prefix(slice_of(directory.data, len));
        b->balance -= cost;
    }
    return directory;
}

static void append_path(struct slice key, void (*escape_fn)(struct slice text, struct buf *out), struct buf *out)
{
    CLEANUP(buf_fini) struct buf path = {0};

    buf_append_byte(&path, '/');
    if (key.len > 1)
        ns_path_of(key, slice_of(key.data, 1), &path);
    if (key.len > 1 && slice_ends_with_slash(key)) /* a directory, not its file %empty */
        path.end -= strlen("%empty");
    escape_fn(buf_slice(&path), out);
}

void key_to_path(struct slice key, struct buf *ret_path)
{
    append_path(key, escape_name, ret_path);
}

void key_to_shell_path(struct slice key, struct buf *ret_word)
{
    append_path(key, escape_shell_word, ret_word);
}
