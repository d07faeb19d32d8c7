/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/settings.h"

#include <ctype.h>
#include <strings.h>

#include "common/suggest.h"
#include "common/text_file.h"

#define PREFIX "SYNC_"
#define TYPOS_MAX 2

enum setting_kind { SETTING_COMMAND, SETTING_TEXT, SETTING_BOOL, SETTING_WORDS, SETTING_ARGUMENT };

/* In the order of the command line. */
static const struct setting {
    const char *name, *option;
    enum setting_kind kind;
} settings[] = {
    {"SYNC_RENDER", "--render", SETTING_COMMAND},  {"SYNC_CHECK", "--check", SETTING_COMMAND},
    {"SYNC_RELOAD", "--reload", SETTING_COMMAND},  {"SYNC_OWNER", "--owner", SETTING_TEXT},
    {"SYNC_IN_PLACE", "--in-place", SETTING_BOOL}, {"SYNC_REPAIR", "--repair", SETTING_BOOL},
    {"SYNC_HEALTH", "--health", SETTING_COMMAND},  {"SYNC_OPTIONS", NULL, SETTING_WORDS},
    {"SYNC_PATH", NULL, SETTING_ARGUMENT},         {"SYNC_DIR", NULL, SETTING_ARGUMENT},
};
#define SETTING_COUNT (sizeof settings / sizeof *settings)

static const struct setting *find_setting(struct slice name)
{
    for (size_t i = 0; i < SETTING_COUNT; i++)
        if (slice_is(name, settings[i].name))
            return &settings[i];
    return NULL;
}

/* Returns the setting that a name resembles, or NULL. */
static const char *find_similar(struct slice name)
{
    struct suggestion s = {.typed = name};

    for (size_t i = 0; i < SETTING_COUNT; i++)
        suggestion_consider(&s, settings[i].name);
    return s.name;
}

/* ---- values ---- */

struct parser {
    const char *path;
    struct text_lines lines;
    struct slice rest; /* of the current line */
    struct buf value;
    const char *problem; /* with the value */
};

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t';
}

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
        if (c == '\\' && quote == '"' && !p->rest.len)
            return false;
        if (c == '\\' && quote == '"' && strchr("\"\\`$", p->rest.data[0]))
            c = take(&p->rest);
        buf_append_byte(&p->value, c);
    }
    buf_append_byte(&p->value, '\n');
    return false;
}

static void read_quoted(struct parser *p)
{
    uint8_t quote = take(&p->rest);

    while (!p->problem && !read_quoted_line(p, quote))
        if (!text_next_raw_line(&p->lines, &p->rest))
            p->problem = "has a quote that is not closed; add the closing one";
}

/* Quotes are ordinary characters here. */
static void read_unquoted(struct parser *p, bool ends_at_comment)
{
    size_t kept = buf_len(&p->value);

    while (p->rest.len) {
        uint8_t c = take(&p->rest);
        bool is_escaped = c == '\\';
        if (is_escaped && !slice_trim(p->rest).len) {
            if (!text_next_raw_line(&p->lines, &p->rest))
                break;
            continue;
        }
        if (c == '#' && ends_at_comment && kept < buf_len(&p->value))
            break;
        buf_append_byte(&p->value, is_escaped ? take(&p->rest) : c);
        if (is_escaped || !is_blank(c))
            kept = buf_len(&p->value);
    }
    p->value.end = p->value.start + kept;
}

/* The shell skips the comments in a command itself, and other programs' variables may contain " #". */
static void read_value(struct parser *p, const struct setting *s)
{
    bool ends_at_comment = s && s->kind != SETTING_COMMAND;

    buf_clear(&p->value);
    for (bool is_first = true; !p->problem; is_first = false) {
        bool has_blank = p->rest.len && is_blank(p->rest.data[0]);
        while (p->rest.len && is_blank(p->rest.data[0]))
            take(&p->rest);
        if (!p->rest.len || (has_blank && p->rest.data[0] == '#' && (s || !is_first)))
            return;
        if (has_blank && !is_first) {
            p->problem = "has more text after its closing quote; put one pair of quotes around the whole value";
        } else if (p->rest.data[0] == '"' || p->rest.data[0] == '\'') {
            read_quoted(p);
        } else {
            read_unquoted(p, ends_at_comment);
            return;
        }
    }
}

/* Finds a setting that has become part of a value, by a missing line break or quote or by a stray backslash. */
static bool has_swallowed_setting(struct buf *value)
{
    const char *text = buf_text(value);

    for (size_t i = 0; i < SETTING_COUNT; i++)
        for (const char *at = text; (at = strstr(at, settings[i].name)); at++)
            if (at[strlen(settings[i].name)] == '=' && (at == text || !isupper((unsigned char)at[-1])))
                return true;
    return false;
}

/* ---- lines ---- */

static enum status check_name(struct parser *p, struct slice name, struct error *ret_error)
{
    const char *text = (const char *)name.data, *similar = find_similar(name);
    bool has_prefix =
        name.len >= strlen(PREFIX) && strncasecmp(text, PREFIX, strlen(PREFIX) - 1) == 0 && strchr("_-", text[strlen(PREFIX) - 1]);

    if (find_setting(name) || (!has_prefix && !memchr(text, '-', name.len)))
        return ST_OK;
    if (similar)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s:%u: unknown setting %.*s; did you mean %s?", p->path, p->lines.number,
                         (int)name.len, text, similar);
    return error_set(ret_error, ST_NOT_UNDERSTOOD,
                     "%s:%u: unknown setting %.*s; raftctl(8) lists them, and other options go into SYNC_OPTIONS", p->path, p->lines.number,
                     (int)name.len, text);
}

static enum status parse_line(struct parser *p, struct slice line, struct env_file *f, struct error *ret_error)
{
    unsigned number = p->lines.number;
    const struct setting *s;
    const char *earlier;
    struct slice name;
    enum status st;

    if (!text_setting(line, &name, &p->rest)) {
        for (name = slice_of(slice_trim(line).data, 0);
             name.len < slice_trim(line).len && (isupper(name.data[name.len]) || name.data[name.len] == '_');)
            name.len++;
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s:%u: expected %s=VALUE; correct the line, or start it with #", p->path, number,
                         find_setting(name) ? find_setting(name)->name : "NAME");
    }
    st = check_name(p, name, ret_error);
    if (st != ST_OK)
        return st;
    s = find_setting(name);
    read_value(p, s);
    earlier = s ? env_file_get(f, s->name) : NULL;
    if (!p->problem && has_swallowed_setting(&p->value))
        p->problem = "contains another setting; give each its own line, and check the quotes and backslashes";
    if (!p->problem && earlier && !slice_is(buf_slice(&p->value), earlier))
        p->problem = "is set twice; remove one of the lines";
    if (p->problem)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s:%u: %.*s %s", p->path, number, (int)name.len, (const char *)name.data,
                         p->problem);
    buf_append_slice(&f->settings, name);
    buf_append_byte(&f->settings, 0);
    buf_append_slice(&f->settings, buf_slice(&p->value));
    buf_append_byte(&f->settings, 0);
    return ST_OK;
}

/* Returns whether a value contains $NAME or ${NAME. */
static bool is_referenced(const struct env_file *f, const char *name)
{
    for (struct slice rest = buf_slice(&f->settings); rest.len;)
        for (const char *at = (const char *)slice_cut_at(&rest, 0).data; (at = strchr(at, '$'));) {
            at += at[1] == '{' ? 2 : 1;
            if (strncmp(at, name, strlen(name)) == 0 && !isalnum((unsigned char)at[strlen(name)]) && at[strlen(name)] != '_')
                return true;
        }
    return false;
}

/* Other variables are for the commands. One that is a typo away from a missing setting, or lacks only its prefix, was meant as that. */
static enum status refuse_near_misses(const char *path, const struct env_file *f, struct error *ret_error)
{
    for (struct slice rest = buf_slice(&f->settings); rest.len; slice_cut_at(&rest, 0)) {
        struct slice name = slice_cut_at(&rest, 0);
        for (size_t i = 0; i < SETTING_COUNT && !find_setting(name); i++) {
            const char *text = (const char *)name.data, *known = settings[i].name;
            struct suggestion s = {.typed = name};
            bool is_typo = name.len + TYPOS_MAX >= strlen(known) && suggestion_consider(&s, known) && s.distance <= TYPOS_MAX;
            bool lacks_prefix = settings[i].kind != SETTING_ARGUMENT && strcasecmp(text, known + strlen(PREFIX)) == 0;
            if ((is_typo || lacks_prefix) && !env_file_get(f, known) && !is_referenced(f, text))
                return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s: unknown setting %s; did you mean %s? If not, rename the variable", path,
                                 text, known);
        }
    }
    return ST_OK;
}

enum status settings_parse(const char *path, struct slice bytes, struct env_file *ret_file, struct error *ret_error)
{
    struct buf text = {0};
    enum status st = text_decode(path, bytes, &text, ret_error);
    struct parser p = {.path = path, .lines = {.rest = buf_slice(&text)}};
    struct slice line;

    while (st == ST_OK && text_next_raw_line(&p.lines, &line)) {
        struct slice trimmed = slice_trim(line);
        if (trimmed.len && trimmed.data[0] != '#' && trimmed.data[0] != ';')
            st = parse_line(&p, line, ret_file, ret_error);
    }
    buf_fini(&p.value);
    buf_fini(&text);
    return st == ST_OK ? refuse_near_misses(path, ret_file, ret_error) : ST_NOT_UNDERSTOOD;
}

/* ---- the command line ---- */

/* Splits at blanks, as systemd does for $NAME. Returns false if a quote is not closed. */
static bool append_words(struct slice text, struct buf *out)
{
    bool is_in_word = false;
    uint8_t quote = 0;

    while (text.len) {
        uint8_t c = take(&text);
        bool is_separator = !quote && isspace(c);
        if (is_separator && is_in_word)
            buf_append_byte(out, 0);
        is_in_word = !is_separator;
        if (c == '\\' && text.len)
            buf_append_byte(out, take(&text));
        else if (quote ? c == quote : c == '"' || c == '\'')
            quote = quote ? 0 : c;
        else if (!is_separator)
            buf_append_byte(out, c);
    }
    if (is_in_word)
        buf_append_byte(out, 0);
    return !quote;
}

static bool parse_bool(const char *text, bool *ret_value)
{
    static const char *const words[] = {"no", "yes", "false", "true", "off", "on", "0", "1"};

    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (strcasecmp(text, words[i]) == 0) {
            *ret_value = i % 2;
            return true;
        }
    return false;
}

enum status settings_arguments(const char *path, const char *(*get_fn)(const char *name), struct buf *out, struct error *ret_error)
{
    for (const struct setting *s = settings; s < settings + SETTING_COUNT; s++) {
        const char *value = get_fn(s->name) ? get_fn(s->name) : "";
        bool is_on = false;
        if (s->kind == SETTING_ARGUMENT && !*value)
            return error_set(ret_error, ST_NOT_UNDERSTOOD,
                             "%s: %s is missing; sync needs a key prefix in SYNC_PATH and a local path in SYNC_DIR", path, s->name);
        if (s->kind == SETTING_BOOL && *value && !parse_bool(value, &is_on))
            return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s: %s must be yes or no", path, s->name);
        if (s->kind == SETTING_WORDS && !append_words(slice_of_text(value), out))
            return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s: %s has a quote that is not closed; add the closing one", path, s->name);
        if (s->kind == SETTING_WORDS)
            buf_append_text(out, "--");
        else if (s->kind == SETTING_ARGUMENT)
            buf_append_text(out, value);
        else if (*value)
            buf_printf(out, "%s=%s", s->option, s->kind != SETTING_BOOL ? value : is_on ? "true" : "false");
        else
            continue;
        buf_append_byte(out, 0);
    }
    return ST_OK;
}
