/* SPDX-License-Identifier: Apache-2.0 */
/* A pattern is split into one glob per name, for fnmatch(3). Only the glob ** spans several names. */
#include "ctl/tree/exclude.h"

#include <fnmatch.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/text_file.h"

struct exclude_pattern {
    struct buf globs; /* each is followed by a NUL */
    bool is_negated, is_for_directories;
};

/* Returns the length of the character, escape or bracket expression at the start of s, or 0 if it is incomplete. */
static size_t element_len(struct slice s)
{
    size_t at = 1;

    if (s.data[0] == '\\')
        return s.len > 1 ? 2 : 0;
    if (s.data[0] != '[')
        return 1;
    at += at < s.len && (s.data[at] == '!' || s.data[at] == '^');
    for (size_t first = at; at < s.len; at++) {
        const uint8_t *class_end = slice_has_prefix(slice_behind(s, at), slice_of_text("[:")) ? memchr(s.data + at, ']', s.len - at) : NULL;

        if (s.data[at] == ']' && at > first)
            return at + 1;
        if (class_end && class_end > s.data + at + 2 && class_end[-1] == ':')
            at = (size_t)(class_end - s.data);
        else
            at += s.data[at] == '\\';
    }
    return 0;
}

static bool is_any_depth(const char *glob)
{
    return strlen(glob) >= 2 && !glob[strspn(glob, "*")];
}

/* Returns false if the pattern is malformed. */
static bool append_globs(struct slice pattern, struct buf *out)
{
    size_t last = buf_len(out);

    for (size_t len; pattern.len; pattern = slice_behind(pattern, len)) {
        len = element_len(pattern);
        if (!len)
            return false;
        if (pattern.data[len - 1] == '/') {
            buf_append_byte(out, 0);
            last = buf_len(out);
        } else {
            buf_append(out, pattern.data, len);
        }
    }
    if (is_any_depth(buf_text(out) + last)) /* at the end, it needs at least one name */
        buf_append(out, "\0*", 2);
    buf_append_byte(out, 0);
    return true;
}

void exclude_add(struct exclude_list *x, struct slice pattern)
{
    struct exclude_pattern p = {.is_negated = slice_strip_prefix(&pattern, slice_of_text("!"))};

    p.is_for_directories = slice_ends_with_slash(pattern);
    pattern.len -= p.is_for_directories;
    if (!pattern.len)
        return;
    if (!memchr(pattern.data, '/', pattern.len))
        buf_append(&p.globs, "**", sizeof "**");
    slice_strip_prefix(&pattern, slice_of_text("/"));
    if (!append_globs(pattern, &p.globs)) {
        buf_fini(&p.globs);
        return;
    }
    x->list = mem_grow(x->list, &x->cap, x->count + 1, sizeof *x->list);
    x->list[x->count++] = p;
}

/* Removes a carriage return, and the trailing spaces that no backslash escapes. */
static struct slice trim_line(struct slice line)
{
    size_t kept = 0;

    line.len -= line.len && line.data[line.len - 1] == '\r';
    for (size_t at = 0; at < line.len; at++)
        if (line.data[at] != ' ') {
            at += line.data[at] == '\\' && at + 1 < line.len;
            kept = at + 1;
        }
    return slice_of(line.data, kept);
}

bool exclude_add_lines(struct exclude_list *x, struct slice text)
{
    if (text.len && memchr(text.data, 0, text.len))
        return false;
    text = text_without_bom(text);
    while (text.len) {
        struct slice line = trim_line(slice_cut_at(&text, '\n'));

        if (line.len && line.data[0] != '#')
            exclude_add(x, line);
    }
    return true;
}

void exclude_fini(struct exclude_list *x)
{
    for (size_t i = 0; i < x->count; i++)
        buf_fini(&x->list[i].globs);
    free(x->list);
}

static const char *next(const char *text)
{
    return text + strlen(text) + 1;
}

/* After a mismatch, only the latest ** takes one more name. The earlier ones never need to. */
static bool globs_match(struct slice globs, const char *name, const char *names_end)
{
    const char *glob = (const char *)globs.data, *globs_end = glob + globs.len, *retry_glob = NULL, *retry_name = NULL;

    while (name < names_end)
        if (glob < globs_end && is_any_depth(glob)) {
            retry_glob = glob = next(glob);
            retry_name = name;
        } else if (glob < globs_end && fnmatch(glob, name, 0) == 0) {
            glob = next(glob);
            name = next(name);
        } else if (retry_glob) {
            glob = retry_glob;
            retry_name = name = next(retry_name);
        } else {
            return false;
        }
    return glob == globs_end;
}

enum exclude_verdict exclude_match(const struct exclude_list *x, const char *path, bool is_dir)
{
    CLEANUP(free_cleanup) char *names = mem_text(path);
    const char *end = names + strlen(names) + 1;

    for (char *slash = strchr(names, '/'); slash; slash = strchr(slash + 1, '/'))
        *slash = 0;
    for (size_t i = x->count; i-- > 0;)
        if ((is_dir || !x->list[i].is_for_directories) && globs_match(buf_slice(&x->list[i].globs), names, end))
            return x->list[i].is_negated ? EXCLUDE_NEGATED : EXCLUDE_MATCHED;
    return EXCLUDE_NO_MATCH;
}

struct exclude_list *exclude_scopes_add(struct exclude_scopes *s, struct slice base)
{
    s->list = mem_grow(s->list, &s->cap, s->count + 1, sizeof *s->list);
    s->list[s->count] = (struct exclude_scope){0};
    buf_append_slice(&s->list[s->count].base, base);
    return &s->list[s->count++].patterns;
}

void exclude_scopes_fini(struct exclude_scopes *s)
{
    for (size_t i = 0; i < s->count; i++) {
        buf_fini(&s->list[i].base);
        exclude_fini(&s->list[i].patterns);
    }
    free(s->list);
}

bool exclude_scopes_match(const struct exclude_scopes *s, const char *path, bool is_dir)
{
    size_t deepest = 0;
    bool is_matched = false;

    for (size_t i = 0; i < s->count; i++) {
        struct slice base = buf_slice(&s->list[i].base);
        enum exclude_verdict verdict = EXCLUDE_NO_MATCH;

        if (s->list[i].patterns.count && base.len >= deepest && slice_has_prefix(slice_of_text(path), base))
            verdict = exclude_match(&s->list[i].patterns, path + base.len, is_dir);
        if (verdict != EXCLUDE_NO_MATCH) {
            deepest = base.len;
            is_matched = verdict == EXCLUDE_MATCHED;
        }
    }
    return is_matched;
}
