/* SPDX-License-Identifier: Apache-2.0 */
#include "common/env_file.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"

struct parser {
    struct text_lines *lines;
    enum env_dialect dialect;
    struct slice rest; /* of the current line */
    struct env_line *line;
};

static uint8_t take(struct slice *s)
{
    uint8_t c = s->data[0];

    *s = slice_behind(*s, 1);
    return c;
}

/* Returns false at the end of the line, or true after the closing quote. */
static bool read_quoted_line(struct parser *p, uint8_t quote)
{
    while (p->rest.len) {
        uint8_t c = take(&p->rest);
        if (c == quote)
            return true;
        if (c == '\\' && (quote == '"' || p->dialect == ENV_SYSTEMD_239)) {
            if (!p->rest.len)
                return false;
            c = take(&p->rest);
            if (p->dialect != ENV_SYSTEMD_239 && !strchr(p->dialect == ENV_SYSTEMD_241 ? "\"" : "\"\\`$", c))
                buf_append_byte(&p->line->value, '\\');
        }
        buf_append_byte(&p->line->value, c);
    }
    buf_append_byte(&p->line->value, '\n');
    return false;
}

static void read_quoted(struct parser *p)
{
    uint8_t quote = take(&p->rest);

    while (!read_quoted_line(p, quote))
        if (!text_next_raw_line(p->lines, &p->rest)) {
            p->line->problem = "a quote is not closed; add the closing one";
            return;
        }
}

/* Quotes are ordinary characters here. */
static void read_unquoted(struct parser *p, bool is_after_blank)
{
    struct env_line *l = p->line;
    size_t kept = buf_len(&l->value);

    while (p->rest.len) {
        uint8_t c = take(&p->rest);
        bool is_escaped = c == '\\';
        if (is_escaped && !slice_trim(p->rest).len) {
            l->is_extended |= p->rest.len > 0;
            if (!text_next_raw_line(p->lines, &p->rest))
                break;
            continue;
        }
        if (c == '#' && is_after_blank && kept < l->bare_len)
            l->bare_len = kept;
        buf_append_byte(&l->value, is_escaped ? take(&p->rest) : c);
        is_after_blank = isblank(c);
        if (!is_after_blank)
            kept = buf_len(&l->value);
    }
    l->value.end = l->value.start + kept;
}

static void read_value(struct parser *p)
{
    for (bool is_first = true; p->rest.len; is_first = false) {
        bool has_blank = isblank(p->rest.data[0]);
        while (p->rest.len && isblank(p->rest.data[0]))
            take(&p->rest);
        if (!p->rest.len)
            return;
        if (!is_first && has_blank && p->rest.data[0] == '#') {
            p->line->is_extended = true;
            return;
        }
        if (!is_first && has_blank)
            p->line->problem = "the blank after a closing quote is dropped; put one pair of quotes around the whole value";
        if (p->rest.data[0] != '"' && p->rest.data[0] != '\'') {
            read_unquoted(p, has_blank);
            return;
        }
        read_quoted(p);
    }
}

static bool ends_with_escape(struct slice line)
{
    size_t count = 0;

    while (count < line.len && line.data[line.len - 1 - count] == '\\')
        count++;
    return count % 2;
}

/* Skips blank lines and comments. Returns false at the end of the text. */
static bool find_assignment(struct parser *p, struct slice *ret_raw, struct slice *ret_text)
{
    bool is_continued = false;

    while (text_next_raw_line(p->lines, ret_raw)) {
        if (!is_continued && text_next_line(&(struct text_lines){.rest = *ret_raw}, ret_text))
            return true;
        is_continued = p->dialect != ENV_CURRENT && ends_with_escape(*ret_raw);
    }
    return false;
}

bool env_line_next(struct text_lines *lines, enum env_dialect dialect, struct env_line *l)
{
    struct parser p = {.lines = lines, .dialect = dialect, .line = l};
    struct slice raw, text;

    if (!find_assignment(&p, &raw, &text))
        return false;
    buf_clear(&l->value);
    *l = (struct env_line){.number = lines->number, .name = slice_of(text.data, 0), .value = l->value, .bare_len = SIZE_MAX};
    l->is_valid = text_setting(raw, &l->name, &p.rest);
    if (l->is_valid) {
        l->is_extended = l->name.data != text.data;
        read_value(&p);
    } else {
        l->problem = "expected NAME=VALUE; correct the line, or start it with #";
        while (l->name.len < text.len && (isalnum(text.data[l->name.len]) || text.data[l->name.len] == '_'))
            l->name.len++;
    }
    if (l->bare_len > buf_len(&l->value))
        l->bare_len = buf_len(&l->value);
    return true;
}

void env_file_add(struct env_file *f, struct slice name, struct slice value)
{
    buf_append_slice(&f->settings, name);
    buf_append_byte(&f->settings, 0);
    buf_append_slice(&f->settings, value);
    buf_append_byte(&f->settings, 0);
}

static enum status add_settings(struct env_file *f, const char *path, struct slice text, struct error *ret_error)
{
    struct text_lines lines = {.rest = text};
    struct env_line l = {0};

    while (env_line_next(&lines, ENV_CURRENT, &l) && !l.problem)
        env_file_add(f, l.name, slice_of(buf_text(&l.value), l.bare_len));
    buf_fini(&l.value);
    return l.problem ? error_set(ret_error, ST_BAD_ARGUMENT, "%s:%u: %s", path, l.number, l.problem) : ST_OK;
}

enum status env_file_read(struct env_file *f, const char *path, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf bytes = {0}, text = {0};
    CLEANUP(close_cleanup) int fd = open(path, O_RDONLY | O_CLOEXEC);

    *f = (struct env_file){0};
    if (fd < 0 && (errno == ENOENT || errno == ENOTDIR))
        return ST_OK;
    if (fd < 0 || !file_read_all(fd, ENV_FILE_BYTES_MAX, &bytes))
        return error_set(ret_error, ST_IO, "%s: cannot read the file: %s", path, strerror(errno));
    RETURN_IF_ERROR(text_decode(path, buf_slice(&bytes), &text, ret_error));
    return add_settings(f, path, buf_slice(&text), ret_error);
}

const char *env_file_find(const struct env_file *f, const char *name)
{
    const char *found = NULL;

    for (struct slice rest = buf_slice(&f->settings); rest.len;) {
        struct slice variable = slice_cut_at(&rest, 0), value = slice_cut_at(&rest, 0);
        if (slice_is(variable, name))
            found = value.len ? (const char *)value.data : "";
    }
    return found;
}

const char *env_file_get(const struct env_file *f, const char *name)
{
    const char *value = env_file_find(f, name);

    return value && *value ? value : NULL;
}

void env_file_fini(struct env_file *f)
{
    buf_fini(&f->settings);
}
