/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/commands/unit_settings.h"

#include <ctype.h>
#include <strings.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/options.h"
#include "common/suggest.h"

#define PREFIX "SYNC_"

/* Without a SETTING_GUARD, sync seems to work but is unprotected. So it must not be empty, and any similar name gets a warning. */
enum setting_kind { SETTING_COMMAND, SETTING_TEXT, SETTING_GUARD, SETTING_BOOL, SETTING_WORDS, SETTING_ARGUMENT };

/* In the order of the command line. */
static const struct setting {
    const char *name, *option;
    enum setting_kind kind;
} settings[] = {
    {"SYNC_RENDER", "--render", SETTING_COMMAND},  {"SYNC_CHECK", "--check", SETTING_COMMAND},
    {"SYNC_RELOAD", "--reload", SETTING_COMMAND},  {"SYNC_OWNER", "--owner", SETTING_TEXT},
    {"SYNC_CHMOD", "--chmod", SETTING_TEXT},       {"SYNC_STATE_DIR", "--state-dir", SETTING_TEXT},
    {"SYNC_IN_PLACE", "--in-place", SETTING_BOOL}, {"SYNC_REPAIR", "--repair", SETTING_BOOL},
    {"SYNC_HEALTH", "--health", SETTING_COMMAND},  {"SYNC_ALLOWED_SIGNERS", "--allowed-signers", SETTING_GUARD},
    {"SYNC_OPTIONS", NULL, SETTING_WORDS},         {"SYNC_PATH", NULL, SETTING_ARGUMENT},
    {"SYNC_DIR", NULL, SETTING_ARGUMENT},
};
#define SETTING_COUNT COUNT_OF(settings)

static const struct setting *find_setting(struct slice name)
{
    for (size_t i = 0; i < SETTING_COUNT; i++)
        if (slice_is(name, settings[i].name))
            return &settings[i];
    return NULL;
}

/* ---- the file ---- */

static enum status add_line(struct settings *s, const char *path, struct env_line *l, struct error *ret_error)
{
    const struct setting *known = find_setting(l->name);
    struct suggestion similar = {.typed = l->name};
    /* The shell skips the comment in a command itself, and other programs' variables may contain " #". */
    size_t len = known && (known->kind != SETTING_COMMAND || !l->bare_len) ? l->bare_len : buf_len(&l->value);

    for (size_t i = 0; i < SETTING_COUNT; i++)
        suggestion_consider(&similar, settings[i].name);
    if (slice_has_prefix(l->name, slice_of_text(PREFIX)) && !l->is_valid)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s:%u: %s", path, l->number, l->problem);
    if (slice_has_prefix(l->name, slice_of_text(PREFIX)) && !known)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s:%u: unknown setting %.*s; %s%s%s", path, l->number, (int)l->name.len,
                         (const char *)l->name.data, similar.name ? "did you mean " : "", similar.name ? similar.name : "",
                         similar.name ? "?" : "raftctl(8) lists them, and other options go into SYNC_OPTIONS");
    if (l->problem)
        buf_printf(&s->warnings, "%s:%u: %s\n", path, l->number, l->problem);
    else if (!known && similar.name &&
             ((!similar.distance && l->name.len == strlen(similar.name)) ||
              find_setting(slice_of_text(similar.name))->kind == SETTING_GUARD))
        buf_printf(&s->warnings, "%s:%u: this line sets a variable for the commands; the setting is spelled %s\n", path, l->number,
                   similar.name);
    if (known && env_file_get(&s->variables, known->name))
        buf_printf(&s->warnings, "%s:%u: this line replaces an earlier %s; keep one of them\n", path, l->number, known->name);
    if (l->is_valid)
        env_file_add(&s->variables, l->name, slice_of(buf_text(&l->value), len));
    if (l->is_valid && (l->is_extended || len < buf_len(&l->value)))
        env_file_add(&s->extended, l->name, l->name);
    return ST_OK;
}

static void env_line_cleanup(struct env_line *l)
{
    buf_fini(&l->value);
}

static void read_as_older(struct slice text, enum env_dialect dialect, struct env_file *out)
{
    struct text_lines lines = {.rest = text};
    CLEANUP(env_line_cleanup) struct env_line l = {0};

    while (env_line_next(&lines, dialect, &l))
        if (l.is_valid)
            env_file_add(out, l.name, buf_slice(&l.value));
}

enum status settings_parse(struct settings *s, const char *path, struct slice bytes, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0};
    CLEANUP(env_line_cleanup) struct env_line l = {0};

    if (text_decode(path, bytes, &text, ret_error) != ST_OK)
        return ST_NOT_UNDERSTOOD;
    for (struct text_lines lines = {.rest = buf_slice(&text)}; env_line_next(&lines, ENV_CURRENT, &l);)
        RETURN_IF_ERROR(add_line(s, path, &l, ret_error));
    for (enum env_dialect d = 0; d < ENV_CURRENT; d++)
        read_as_older(buf_slice(&text), d, &s->by_older[d]);
    return ST_OK;
}

void settings_fini(struct settings *s)
{
    env_file_fini(&s->variables);
    env_file_fini(&s->extended);
    for (enum env_dialect d = 0; d < ENV_CURRENT; d++)
        env_file_fini(&s->by_older[d]);
    buf_fini(&s->warnings);
}

bool settings_explain_value(const struct settings *s, const char *name, const char *value)
{
    for (enum env_dialect d = 0; d < ENV_CURRENT; d++) {
        const char *found = env_file_find(&s->by_older[d], name);
        if (found ? strcmp(found, value) == 0 : env_file_find(&s->variables, name) != NULL)
            return true;
    }
    return env_file_get(&s->extended, name);
}

/* ---- the command line ---- */

/* Splits at blanks, as systemd does for $NAME. Returns false if a quote is not closed. */
static bool append_words(struct slice text, struct buf *out)
{
    bool is_in_word = false;
    uint8_t quote = 0;

    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        bool is_separator = !quote && isspace(c);
        if (is_separator && is_in_word)
            buf_append_byte(out, 0);
        is_in_word = !is_separator;
        if (c == '\\' && i + 1 < text.len)
            buf_append_byte(out, text.data[++i]);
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

    for (size_t i = 0; i < COUNT_OF(words); i++)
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
        if (s->kind == SETTING_GUARD && !*value && get_fn(s->name))
            return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s: %s is empty; give a file, or remove the setting to accept any tree", path,
                             s->name);
        if (s->kind == SETTING_BOOL && *value && !parse_bool(value, &is_on))
            return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s: %s must be yes or no", path, s->name);
        if (s->kind == SETTING_WORDS && !append_words(slice_of_text(value), out))
            return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s: %s has a quote that is not closed; add the closing one", path, s->name);
        if (s->kind == SETTING_WORDS)
            buf_append_text(out, "--");
        else if (s->kind == SETTING_ARGUMENT)
            buf_append_text(out, value);
        else if (*value && s->kind == SETTING_BOOL)
            buf_printf(out, "%s=%s", s->option, is_on ? "true" : "false");
        else if (*value)
            buf_printf(out, "%s=%s", s->option, value);
        else
            continue;
        buf_append_byte(out, 0);
    }
    return ST_OK;
}

/* ---- writing a file ---- */

static void append_escaped(const char *text, const char *special, struct buf *out)
{
    for (; *text; text++) {
        if (strchr(special, *text))
            buf_append_byte(out, '\\');
        buf_append_byte(out, (uint8_t)*text);
    }
}

void settings_write_variable(struct settings_writer *w, const char *name, const char *value)
{
    if (!strchr(value, '\'')) {
        buf_printf(&w->lines, "%s='%s'\n", name, value);
        return;
    }
    buf_printf(&w->lines, "%s=\"", name);
    append_escaped(value, "\"\\$`", &w->lines);
    buf_append_text(&w->lines, "\"\n");
}

void settings_write_option(struct settings_writer *w, const char *option, const char *value)
{
    bool is_on;

    for (unsigned i = 0; i < SETTING_COUNT; i++) {
        if (!settings[i].option || strcmp(settings[i].option + 2, option) != 0 || w->used & 1u << i)
            continue;
        w->used |= 1u << i;
        if (settings[i].kind == SETTING_BOOL && options_parse_bool(slice_of_text(value), &is_on))
            value = is_on ? "yes" : "no";
        settings_write_variable(w, settings[i].name, value);
        return;
    }
    buf_printf(&w->words, "%s--%s=", buf_len(&w->words) ? " " : "", option);
    append_escaped(value, " \t\n\v\f\r\"'\\", &w->words);
}

void settings_writer_finish(struct settings_writer *w, struct buf *out)
{
    if (buf_len(&w->words))
        settings_write_variable(w, "SYNC_OPTIONS", buf_text(&w->words));
    buf_append_slice(out, buf_slice(&w->lines));
    buf_fini(&w->lines);
    buf_fini(&w->words);
}
