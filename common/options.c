/* SPDX-License-Identifier: Apache-2.0 */
/* Options from a table: defaults, environment, arguments. */
#include "common/options.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/escape.h"
#include "common/mem.h"
#include "common/suggest.h"
#include "common/units.h"

#define NAME_BYTES 96
#define HELP_COLUMNS 100
#define HELP_INDENT 6

bool options_parse_bool(struct slice text, bool *ret_value)
{
    static const struct {
        const char *text;
        bool value;
    } words[] = {{"1", true}, {"t", true}, {"T", true}, {"true", true}, {"True", true}, {"TRUE", true},
                 {"0", false}, {"f", false}, {"F", false}, {"false", false}, {"False", false}, {"FALSE", false}};

    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (slice_equal(text, slice_of_text(words[i].text))) {
            *ret_value = words[i].value;
            return true;
        }
    return false;
}

bool options_parse_duration(const char *text, int64_t *ret_ns)
{
    return units_parse_duration(text, ret_ns);
}

/* Parses a plain number of units, or a duration that is a whole number of them. */
static bool parse_time_in(const char *text, int64_t unit_ns, int64_t *ret_number)
{
    int64_t ns;

    if (units_parse_integer(text, ret_number))
        return true;
    if (!units_parse_duration(text, &ns) || ns % unit_ns)
        return false;
    *ret_number = ns / unit_ns;
    return true;
}

static enum status set_number(const struct option_row *row, int64_t *field, const char *as, const char *value, struct error *ret_error)
{
    const char *expected = "a whole number", *unit = "";
    int64_t number = 0;
    bool is_valid;

    if (row->kind == OPTION_SIZE) {
        is_valid = units_parse_size(value, &number);
        expected = "a size; write a number of bytes, or use a unit as in 512MiB or 8GB";
        unit = " bytes";
    } else if (row->kind == OPTION_MILLISECONDS) {
        is_valid = parse_time_in(value, NS_PER_MS, &number);
        expected = "a time in whole milliseconds, such as 500 or 2s";
        unit = " milliseconds";
    } else if (row->kind == OPTION_SECONDS) {
        is_valid = parse_time_in(value, NS_PER_S, &number);
        expected = "a time in whole seconds, such as 300 or 5m";
        unit = " seconds";
    } else {
        is_valid = units_parse_integer(value, &number);
    }
    if (!is_valid)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s--%s: \"%s\" is not %s", as, row->name, value, expected);
    if (number < row->min || number > row->max)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s--%s: %s is out of range; use %" PRId64 " to %" PRId64 "%s", as, row->name, value,
                         row->min, row->max, unit);
    *field = number;
    return ST_OK;
}

static enum status set_duration(const struct option_row *row, int64_t *field, const char *as, const char *value, struct error *ret_error)
{
    if (!units_parse_duration(value, field))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s--%s: \"%s\" is not a duration; use a unit, as in 90s, 1h30m or 7d", as, row->name,
                         value);
    if (*field < row->min)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s--%s: %s is too short; the minimum is %gs", as, row->name, value,
                         (double)row->min / NS_PER_S);
    if (*field > row->max)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s--%s: %s is too long; the maximum is %lldh", as, row->name, value,
                         (long long)(row->max / (3600 * NS_PER_S)));
    return ST_OK;
}

static enum status set_bool(const struct option_row *row, bool *field, const char *as, const char *value, struct error *ret_error)
{
    if (options_parse_bool(slice_of_text(value), field))
        return ST_OK;
    return error_set(ret_error, ST_BAD_ARGUMENT, "%s--%s: \"%s\" is not valid; use true or false", as, row->name, value);
}

/* as: "" for a flag, "ETCD_NAME as " for a variable. */
static enum status option_set(const struct option_row *row, void *conf, const char *as, const char *value, struct error *ret_error)
{
    void *field = (char *)conf + row->offset;

    switch (row->kind) {
    case OPTION_TEXT:
    case OPTION_FILE:
    case OPTION_LIST:
    case OPTION_FALLBACKS:
        memcpy(field, &value, sizeof value);
        return ST_OK;
    case OPTION_FILES:
        memcpy(field, (const char *[OPTION_FILES_MAX]){value}, OPTION_FILES_MAX * sizeof value);
        return ST_OK;
    case OPTION_VALUES:
        *(struct slice *)field = slice_of(value, strlen(value) + 1);
        return ST_OK;
    case OPTION_BOOL:
        return set_bool(row, field, as, value, ret_error);
    case OPTION_NUMBER:
    case OPTION_SIZE:
    case OPTION_MILLISECONDS:
    case OPTION_SECONDS:
        return set_number(row, field, as, value, ret_error);
    case OPTION_DURATION:
        return set_duration(row, field, as, value, ret_error);
    default:
        return ST_OK;
    }
}

/* ---- finding rows ---- */

static const struct option_row *find_exactly(const struct option_table *table, const char *name, size_t len)
{
    for (size_t i = 0; len && i < table->row_count; i++)
        if (strlen(table->rows[i].name) == len && memcmp(table->rows[i].name, name, len) == 0)
            return &table->rows[i];
    return NULL;
}

static const struct option_row *option_find(const struct option_table *table, const char *name, size_t len)
{
    const struct option_row *row = find_exactly(table, name, len);
    size_t old = table->old_prefix ? strlen(table->old_prefix) : 0;

    if (!row && old && len > old && memcmp(name, table->old_prefix, old) == 0)
        row = find_exactly(table, name + old, len - old);
    return row;
}

const struct option_row *options_suggest(const struct option_table *table, struct slice name)
{
    struct suggestion s = {.typed = name};
    const struct option_row *nearest = NULL;

    for (size_t i = 0; i < table->row_count; i++)
        if (suggestion_consider(&s, table->rows[i].name))
            nearest = &table->rows[i];
    return nearest;
}

static enum status refuse_word(const struct option_table *table, const char *word, const char *name, size_t len, struct error *ret_error)
{
    const struct option_row *nearest = name ? options_suggest(table, slice_of(name, len)) : NULL;
    const char *dashes = len == 1 ? "-" : "--";

    if (!name && table->word_count_max)
        return error_set(ret_error, ST_BAD_ARGUMENT, "too many arguments: \"%s\" is unexpected; --help shows the usage", word);
    if (!name)
        return error_set(ret_error, ST_BAD_ARGUMENT, "unexpected argument \"%s\"; options start with -- (--help lists them)", word);
    if (!nearest) /* without its value, which may be a password */
        return error_set(ret_error, ST_BAD_ARGUMENT, "unknown option %s%.*s (--help lists the options)", dashes, (int)len, name);
    return error_set(ret_error, ST_BAD_ARGUMENT, "unknown option --%.*s; did you mean --%s? (--help lists the options)", (int)len, name,
                     nearest->name);
}

/* The name behind the dashes of an argument, its length, and the value after '='; NULL if it is no option. */
static const char *option_word(const char *word, size_t *ret_len, const char **ret_value)
{
    const char *name = word, *equals;

    if (strcmp(word, "-h") == 0)
        name = "--help";
    if (*name != '-')
        return NULL;
    name += name[1] == '-' ? 2 : 1;
    if (!*name)
        return NULL;
    equals = strchr(name, '=');
    *ret_len = equals ? (size_t)(equals - name) : strlen(name);
    *ret_value = equals ? equals + 1 : NULL;
    return name;
}

static bool may_stand_alone(const struct option_row *row)
{
    return row->kind == OPTION_BOOL || row->kind == OPTION_IDLE_BOOL || row->kind == OPTION_REFUSED_BOOL;
}

static bool takes_next(const struct option_scanner *s, const struct option_row *row)
{
    bool value;

    if (s->next >= s->argc)
        return false;
    return !may_stand_alone(row) || (s->bools_take_values && options_parse_bool(slice_of_text(s->argv[s->next]), &value));
}

bool option_scanner_next(struct option_scanner *s, struct option_argument *ret_argument)
{
    struct option_argument a = {0};
    const char *name = NULL;
    size_t len = 0;

    if (s->next < s->argc && !s->options_ended && strcmp(s->argv[s->next], "--") == 0) {
        s->options_ended = true;
        s->next++;
    }
    if (s->next >= s->argc)
        return false;
    a.first = s->next++;
    if (!s->options_ended)
        name = option_word(s->argv[a.first], &len, &a.value);
    if (name) {
        a.name = slice_of(name, len);
        a.row = option_find(s->table, name, len);
    }
    if (a.row && !a.value && takes_next(s, a.row))
        a.value = s->argv[s->next++];
    a.count = s->next - a.first;
    *ret_argument = a;
    return true;
}

void option_scanner_init(struct option_scanner *s, const struct option_table *table, int argc, char **argv)
{
    struct option_scanner trial = {.table = table, .argc = argc, .argv = argv, .next = 1, .bools_take_values = true};
    struct option_argument a;
    unsigned word_count = 0;

    *s = trial;
    while (option_scanner_next(&trial, &a))
        word_count += !a.name.data;
    s->bools_take_values = word_count >= table->word_count_min; /* "publish --dry-run 1 /app" publishes the directory 1 */
}

static bool is_flag_given(const struct option_table *table, int argc, char **argv, const struct option_row *row)
{
    struct option_scanner s;
    struct option_argument a;

    option_scanner_init(&s, table, argc, argv);
    while (option_scanner_next(&s, &a))
        if (a.name.data && a.row == row)
            return true;
    return false;
}

void options_name_variable(const struct option_table *table, const struct option_row *row, char ret_name[OPTION_VARIABLE_BYTES])
{
    snprintf(ret_name, OPTION_VARIABLE_BYTES, "%s_%s", table->env_prefix, row->name);
    for (char *p = ret_name; *p; p++)
        *p = *p == '-' ? '_' : (char)toupper((unsigned char)*p);
}

bool options_given(const struct option_table *table, int argc, char **argv, char **envp, const char *name)
{
    const struct option_row *row = find_exactly(table, name, strlen(name));
    bool is_given = is_flag_given(table, argc, argv, row);
    char variable[OPTION_VARIABLE_BYTES];

    if (table->env_prefix)
        options_name_variable(table, row, variable);
    for (; table->env_prefix && envp && *envp && !is_given; envp++)
        is_given = strncmp(*envp, variable, strlen(variable)) == 0 && (*envp)[strlen(variable)] == '=';
    return is_given;
}

/* ---- environment ---- */

static bool has_prefix(const struct option_table *table, const char *variable)
{
    size_t len = strlen(table->env_prefix);

    return strncmp(variable, table->env_prefix, len) == 0 && variable[len] == '_';
}

char **options_environment(const struct option_table *table, char **envp)
{
    size_t count = 0, bytes = 0, n = 0;
    char **copy, *p;

    for (; envp[count]; count++)
        bytes += strlen(envp[count]) + 1;
    copy = mem_alloc((count + 1) * sizeof *copy + bytes);
    p = (char *)(copy + count + 1);
    for (; *envp; envp++) {
        const char *equals = strchr(*envp, '=');
        struct slice value = equals ? slice_trim(slice_of_text(equals + 1)) : (struct slice){0};
        if (!value.len || !has_prefix(table, *envp))
            continue;
        copy[n++] = p;
        p = mempcpy(p, *envp, (size_t)(equals + 1 - *envp));
        p = mempcpy(p, value.data, value.len);
        *p++ = 0;
    }
    copy[n] = NULL;
    return copy;
}

/* ---- parsing ---- */

struct parsing {
    const struct option_table *table;
    void *conf;
    struct buf *warnings;
    struct option_texts *texts;
    const char **earlier_values; /* of the arguments, by row */
    /* Refused rows are collected, so that all with one reason are named at once. */
    const struct option_row *refused;
    struct buf refusal;
    bool has_more;
};

static void refuse_row(struct parsing *p, const struct option_row *row, const char *as)
{
    if (!p->refused) {
        p->refused = row;
        buf_printf(&p->refusal, "%s%s%s: %s", as, row->name[1] ? "--" : "-", row->name, row->help);
    } else if (p->refused != row && strcmp(p->refused->help, row->help) == 0) {
        buf_printf(&p->refusal, "%s--%s", p->has_more ? ", " : ". This also applies to ", row->name);
        p->has_more = true;
    }
}

static enum status option_take(struct parsing *p, const struct option_row *row, const char *as, const char *value, struct error *ret_error)
{
    bool is_switch = row->kind == OPTION_IDLE_BOOL || row->kind == OPTION_REFUSED_BOOL;
    bool is_refused = row->kind == OPTION_REFUSED || row->kind == OPTION_REFUSED_BOOL, is_on = false, is_default = false;
    const char *harmless = row->default_text ? row->default_text : is_switch ? "false" : "";

    if (row->kind < OPTION_IDLE)
        return option_set(row, p->conf, as, value, ret_error);
    if (is_switch && set_bool(row, &is_on, as, value, ret_error) != ST_OK)
        return ST_BAD_ARGUMENT;
    is_default = is_switch ? is_on == (*harmless == 't') : !*value || strcmp(value, harmless) == 0;
    if (is_refused && !is_default)
        refuse_row(p, row, as);
    else if (!is_refused && p->warnings)
        buf_printf(p->warnings, "%s--%s is ignored: %s\n", as, row->name, row->help);
    return ST_OK;
}

/* A variable with the prefix that is no option is somebody else's, or misspelled. */
static void warn_of_variable(const struct parsing *p, const char *variable, size_t len, const char *name, size_t name_len)
{
    const struct option_row *nearest = name_len < NAME_BYTES ? options_suggest(p->table, slice_of(name, name_len)) : NULL;
    char meant[OPTION_VARIABLE_BYTES] = "";

    if (!p->warnings)
        return;
    if (nearest)
        options_name_variable(p->table, nearest, meant);
    escape_name(slice_of(variable, len), p->warnings);
    buf_printf(p->warnings, " in the environment is not an option and is ignored%s%s%s\n", nearest ? "; did you mean " : "", meant,
               nearest ? "?" : "");
}

/* A shell takes them away; who reads the same file without one does not. */
static void warn_of_quotes(const struct parsing *p, const char *variable, size_t len)
{
    const char *value = variable + len + 1;
    size_t value_len = strlen(value);

    if (p->warnings && value_len > 1 && (*value == '"' || *value == '\'') && value[value_len - 1] == *value)
        buf_printf(p->warnings, "%.*s: the quotes around the value are part of the value; remove them (docker --env-file keeps them)\n",
                   (int)len, variable);
}

/* A shell ignores a comment after a value; systemd's EnvironmentFile= and docker --env-file do not. */
static void warn_of_comment(const struct parsing *p, const char *variable, size_t len)
{
    if (p->warnings && (strstr(variable + len, " #") || strstr(variable + len, "\t#")))
        buf_printf(p->warnings, "%.*s: the # and the text after it are part of the value; put a comment on a line of its own\n", (int)len,
                   variable);
}

static bool adds_up(const struct option_row *row)
{
    return row->kind == OPTION_FILES || row->kind == OPTION_LIST || row->kind == OPTION_FALLBACKS || row->kind == OPTION_VALUES;
}

static void record_value(struct option_texts *t, const struct option_row *row, const char *value)
{
    if (!t || row->kind >= OPTION_IDLE)
        return;
    for (size_t i = 0; !adds_up(row) && i < t->given_count; i++)
        if (t->given[i].row == row) {
            t->given[i].text = value;
            return;
        }
    t->given = mem_grow(t->given, &t->given_cap, t->given_count + 1, sizeof *t->given);
    t->given[t->given_count++] = (struct option_value){row, value};
}

static enum status take_variable(struct parsing *p, int argc, char **argv, const char *variable, struct error *ret_error)
{
    size_t prefix = strlen(p->table->env_prefix), len = strcspn(variable, "="), name_len;
    char name[NAME_BYTES], as[OPTION_VARIABLE_BYTES + 8];
    const struct option_row *row;

    if (!variable[len] || !has_prefix(p->table, variable))
        return ST_OK;
    name_len = len - prefix - 1;
    for (size_t i = 0; i < name_len && i < sizeof name; i++)
        name[i] = variable[prefix + 1 + i] == '_' ? '-' : (char)tolower((unsigned char)variable[prefix + 1 + i]);
    row = name_len < sizeof name ? option_find(p->table, name, name_len) : NULL;
    if (!row) {
        warn_of_variable(p, variable, len, name, name_len);
        return ST_OK;
    }
    if (is_flag_given(p->table, argc, argv, row))
        return error_set(ret_error, ST_BAD_ARGUMENT, "--%s is set both as a flag and in the environment (%.*s); remove one of them", row->name,
                         (int)len, variable);
    warn_of_quotes(p, variable, len);
    warn_of_comment(p, variable, len);
    snprintf(as, sizeof as, "%.*s as ", (int)len, variable);
    record_value(p->texts, row, variable + len + 1);
    return option_take(p, row, as, variable + len + 1, ret_error);
}

void option_texts_fini(struct option_texts *t)
{
    for (size_t i = 0; i < t->row_count; i++)
        buf_fini(&t->by_row[i]);
    free(t->by_row);
    free(t->given);
    *t = (struct option_texts){0};
}

/* Joins a further value with the first one, and with those between them. */
static void add_value(struct parsing *p, const struct option_row *row, const char *first, const char *value)
{
    void *field = (char *)p->conf + row->offset;
    struct buf *text, earlier;

    if (!p->texts->by_row) {
        p->texts->by_row = mem_zero(p->table->row_count * sizeof(struct buf));
        p->texts->row_count = p->table->row_count;
    }
    text = &p->texts->by_row[row - p->table->rows];
    if (!buf_len(text))
        buf_append(text, first, strlen(first) + (row->kind == OPTION_VALUES));
    if (row->kind == OPTION_VALUES) {
        buf_append(text, value, strlen(value) + 1);
        *(struct slice *)field = buf_slice(text);
        return;
    }
    if (row->kind == OPTION_FALLBACKS) {
        earlier = *text;
        *text = (struct buf){0};
        buf_printf(text, "%s,%s", value, buf_text(&earlier));
        buf_fini(&earlier);
    } else {
        buf_printf(text, ",%s", value);
    }
    *(const char **)field = buf_text(text);
}

static enum status add_file(const struct option_row *row, void *conf, const char *path, struct error *ret_error)
{
    const char **paths = (void *)((char *)conf + row->offset);

    for (size_t i = 0; i < OPTION_FILES_MAX; i++)
        if (!paths[i] || strcmp(paths[i], path) == 0) {
            paths[i] = path;
            return ST_OK;
        }
    return error_set(ret_error, ST_BAD_ARGUMENT, "--%s takes at most %d files; put their contents into one", row->name, OPTION_FILES_MAX);
}

/* The warning quotes no value, which may be a password. */
static enum status take_flag(struct parsing *p, const struct option_row *row, const char *value, struct error *ret_error)
{
    const char **earlier = &p->earlier_values[row - p->table->rows];

    record_value(p->texts, row, value);
    if (adds_up(row) && *earlier && (**earlier || row->kind == OPTION_VALUES)) {
        if (*value && row->kind == OPTION_FILES)
            return add_file(row, p->conf, value, ret_error);
        if (*value || row->kind == OPTION_VALUES)
            add_value(p, row, *earlier, value);
        return ST_OK;
    }
    if (!adds_up(row) && *earlier && strcmp(*earlier, value) != 0 && row->kind < OPTION_IDLE && p->warnings)
        buf_printf(p->warnings, "--%s is given more than once, and only its last value is used; remove the others\n", row->name);
    *earlier = value;
    return option_take(p, row, "", value, ret_error);
}

static enum status take_arguments(struct parsing *p, int argc, char **argv, struct error *ret_error)
{
    struct option_scanner s;
    struct option_argument a;
    enum status st = ST_OK;
    unsigned word_count = 0;

    option_scanner_init(&s, p->table, argc, argv);
    while (st == ST_OK && option_scanner_next(&s, &a)) {
        const char *word = argv[a.first];
        if (!a.name.data && word_count < p->table->word_count_max) {
            memcpy((char *)p->conf + p->table->words_offset + word_count++ * sizeof word, &word, sizeof word);
            continue;
        }
        if (!a.row)
            return refuse_word(p->table, word, (const char *)a.name.data, a.name.len, ret_error);
        if (!a.value && !may_stand_alone(a.row))
            return error_set(ret_error, ST_BAD_ARGUMENT, "--%s needs a value", a.row->name);
        st = take_flag(p, a.row, a.value ? a.value : "true", ret_error);
    }
    return st;
}

enum status options_parse(const struct option_table *table, void *conf, int argc, char **argv, char **envp, struct option_texts *texts,
                          struct buf *ret_warnings, struct error *ret_error)
{
    struct parsing p = {.table = table, .conf = conf, .warnings = ret_warnings, .texts = texts};
    enum status st = ST_OK;

    for (size_t i = 0; st == ST_OK && i < table->row_count; i++)
        if (table->rows[i].default_text)
            st = option_set(&table->rows[i], conf, "default ", table->rows[i].default_text, ret_error);
    for (; st == ST_OK && table->env_prefix && envp && *envp; envp++)
        st = take_variable(&p, argc, argv, *envp, ret_error);
    p.earlier_values = mem_zero(table->row_count * sizeof *p.earlier_values);
    if (st == ST_OK)
        st = take_arguments(&p, argc, argv, ret_error);
    free(p.earlier_values);
    if (st == ST_OK && p.refused)
        st = error_set(ret_error, ST_BAD_ARGUMENT, "%s", buf_text(&p.refusal));
    buf_fini(&p.refusal);
    return st;
}

const struct option_row *options_find(const struct option_table *table, struct slice name)
{
    return option_find(table, (const char *)name.data, name.len);
}

enum status options_apply(const struct option_row *row, void *conf, const char *source, const char *value, struct buf *ret_warnings,
                          struct error *ret_error)
{
    struct parsing p = {.conf = conf, .warnings = ret_warnings};
    enum status st = option_take(&p, row, source, value, ret_error);

    if (st == ST_OK && p.refused)
        st = error_set(ret_error, ST_BAD_ARGUMENT, "%s", buf_text(&p.refusal));
    buf_fini(&p.refusal);
    return st;
}

int options_pick(const struct option_table *table, int *argc, char **argv, char **ret_picked)
{
    struct option_scanner s;
    struct option_argument a;
    int picked = 0, left = 1, i = 1;

    ret_picked[picked++] = argv[0];
    option_scanner_init(&s, table, *argc, argv);
    while (option_scanner_next(&s, &a))
        for (; i < a.first + a.count; i++)
            if (a.row && i >= a.first)
                ret_picked[picked++] = argv[i];
            else
                argv[left++] = argv[i];
    *argc = left;
    return picked;
}

/* ---- help ---- */

/* The rows without effect or with a refusal, below their reasons. */
static void print_others(const struct option_table *table, enum option_kind kind, enum option_kind kind_of_switches, const char *title)
{
    for (size_t i = 0; i < table->row_count; i++) {
        const struct option_row *first = &table->rows[i];
        bool is_listed = first->kind != kind && first->kind != kind_of_switches;
        for (size_t k = 0; k < i && !is_listed; k++)
            is_listed = strcmp(table->rows[k].help, first->help) == 0;
        if (is_listed)
            continue;
        printf("%s  %s:", title, first->help);
        title = "";
        for (size_t k = i, column = HELP_COLUMNS; k < table->row_count; k++) {
            const char *name = table->rows[k].name;
            if (strcmp(table->rows[k].help, first->help) != 0)
                continue;
            column += strlen(name) + 3;
            if (column > HELP_COLUMNS) {
                printf("\n   ");
                column = strlen(name) + 6;
            }
            printf(" --%s", name);
        }
        printf("\n");
    }
}

/* Prints words, and starts a new indented line where the next one would not fit. */
static void print_wrapped(const char *text, size_t *column)
{
    for (size_t len; (len = strcspn(text, " ")); text += len + (text[len] == ' ')) {
        if (*column + 1 + len > HELP_COLUMNS) {
            printf("\n%*s", HELP_INDENT - 1, "");
            *column = HELP_INDENT - 1;
        }
        printf(" %.*s", (int)len, text);
        *column += 1 + len;
    }
}

static void print_option(const struct option_row *row)
{
    static const char *const values[] = {[OPTION_TEXT] = " TEXT",       [OPTION_FILE] = " FILE",       [OPTION_NUMBER] = " N",
                                         [OPTION_SIZE] = " SIZE",       [OPTION_MILLISECONDS] = " MS", [OPTION_SECONDS] = " SECONDS",
                                         [OPTION_BOOL] = "",            [OPTION_DURATION] = " DURATION",
                                         [OPTION_LIST] = " LIST",       [OPTION_FALLBACKS] = " LIST",  [OPTION_VALUES] = " TEXT",
                                         [OPTION_FILES] = " FILE"};
    const char *tab = strchr(row->help, '\t'), *help = tab ? tab + 1 : row->help;
    struct buf text = {0};
    size_t column = HELP_COLUMNS;

    if (tab)
        printf("  --%s %.*s", row->name, (int)(tab - row->help), row->help);
    else
        printf("  --%s%s", row->name, values[row->kind]);
    buf_append_text(&text, help);
    if (adds_up(row))
        buf_append_text(&text, " May be repeated.");
    if (row->default_text && *row->default_text && strcmp(row->default_text, "false") != 0)
        buf_printf(&text, " Default: %s.", row->default_text);
    print_wrapped(buf_text(&text), &column);
    printf("\n");
    buf_fini(&text);
}

void options_print_help(const struct option_table *table)
{
    for (size_t i = 0; i < table->row_count; i++) {
        const struct option_row *row = &table->rows[i];
        if (row->kind == OPTION_HEADING)
            printf("\n%s:\n", row->help);
        else if (row->kind < OPTION_IDLE)
            print_option(row);
    }
    print_others(table, OPTION_REFUSED, OPTION_REFUSED_BOOL, "\nUnsupported options that are rejected, unless they have their default value:\n");
    print_others(table, OPTION_IDLE, OPTION_IDLE_BOOL, "\nUnsupported options that are ignored with a warning:\n");
}
