/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A program's options as one table: parsing, environment, help and the check against the manual follow from the row.
 * Spelled as etcd's: --name value, --name=value, -name too; a bool may stand alone; -h is --help; -- ends the options. A bool
 * also takes a following true or false as its value, unless that would leave too few words. The environment variable of
 * --data-dir is PREFIX_DATA_DIR; the same option by flag and by environment is refused, as etcd does.
 *
 * The kind of a row decides what a repeated option means. Options that protect or grant have one of the kinds that add up, except for
 * trust anchors (doc/design/decisions.md). For every other kind the last value counts, with a warning if an earlier one differs.
 *
 * A row may also be there to say that there is no such thing: command lines that were written for another program go on
 * working where that is harmless, and end with the way out where it is not.
 */
#ifndef COMMON_OPTIONS_H
#define COMMON_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/error.h"
#include "common/slice.h"

#define OPTION_FILES_MAX 8
#define OPTION_VARIABLE_BYTES 128

enum option_kind {
    OPTION_TEXT,
    OPTION_FILE, /* a text that names a file: who shuts others out finds them by this */
    OPTION_FILES,     /* const char *[OPTION_FILES_MAX], of which the unused ones are NULL; repeated options add up, except empty ones */
    OPTION_LIST,      /* a text with commas between its items; repeated options add up, except empty ones */
    OPTION_FALLBACKS, /* as OPTION_LIST, but a later option's items come first, so that they override those of a wrapper script */
    OPTION_VALUES,    /* a struct slice with a NUL after each value; repeated options add up */
    OPTION_NUMBER,
    OPTION_SIZE,         /* bytes, or a size with a unit (common/units.h) */
    OPTION_MILLISECONDS, /* a number of that unit, or a duration that is a whole number of it */
    OPTION_SECONDS,
    OPTION_BOOL,
    OPTION_DURATION,
    OPTION_HEADING, /* no option: the name is empty, and help is the title of the rows that follow */
    /* Taken with a warning, and without effect; help says why. */
    OPTION_IDLE,
    OPTION_IDLE_BOOL,
    /* Refused where it asks for something: for more than the default, or "". help says why, and what to do instead. */
    OPTION_REFUSED,
    OPTION_REFUSED_BOOL,
};

struct option_row {
    const char *name;          /* without dashes */
    enum option_kind kind;
    size_t offset;             /* in the caller's struct: const char *, int64_t, bool, or int64_t of nanoseconds (Go's 1h2m3.5s) */
    const char *default_text;  /* parsed like a value; NULL: leave what is there */
    int64_t min, max;          /* for numbers, sizes and times */
    const char *help;          /* whole sentences; "URLS\t" before them names the value in --help */
};

struct option_table {
    const struct option_row *rows;
    size_t row_count;
    const char *env_prefix; /* "ETCD"; NULL: no environment */
    const char *old_prefix; /* "experimental-": --experimental-NAME is --NAME; NULL: none */
    /* What is no option stands between them, in its order: const char *[word_count_max] in the caller's struct. 0: there is none. */
    size_t words_offset;
    unsigned word_count_max;
    unsigned word_count_min; /* the number that the caller requires; the caller checks it */
};

struct option_value {
    const struct option_row *row;
    const char *text;
};

/* Owns the values of repeated options. It starts zeroed. */
struct option_texts {
    struct buf *by_row;
    size_t row_count;
    struct option_value *given; /* the variables, then the flags in their order, without overridden or unsupported ones */
    size_t given_count, given_cap;
};
void option_texts_fini(struct option_texts *t);

/* An option with its value, or a word that is not an option. */
struct option_argument {
    int first, count;             /* the elements of argv that it occupies */
    struct slice name;            /* without dashes; name.data is NULL for a word */
    const struct option_row *row; /* NULL for a word or an unknown option */
    const char *value;            /* the end of the last element, or NULL if none was given */
};

/* Splits a command line exactly as options_parse does. */
struct option_scanner {
    const struct option_table *table;
    int argc, next;
    char **argv;
    bool bools_take_values, options_ended;
};
void option_scanner_init(struct option_scanner *s, const struct option_table *table, int argc, char **argv);
/* Returns false at the end. */
bool option_scanner_next(struct option_scanner *s, struct option_argument *ret_argument);

/*
 * Fill `conf` with defaults, then the environment, then the arguments. Texts point into argv, the environment, the table or `texts`,
 * which may be NULL if there are no arguments.
 * ST_BAD_ARGUMENT says which option and why, and names the nearest one where there is none. ret_warnings gets a line, with its
 * newline, for each option or value without effect, and for each variable with the prefix that is none or has quotes around its value.
 */
enum status options_parse(const struct option_table *table, void *conf, int argc, char **argv, char **envp, struct option_texts *texts,
                          struct buf *ret_warnings, struct error *ret_error) MUST_CHECK;

/* Returns whether the row's field is a const char *, or starts with one. */
static inline bool options_is_text(const struct option_row *row)
{
    return row->kind < OPTION_VALUES;
}
/* Returns the next value of an OPTION_VALUES field, or NULL after the last. */
static inline const char *options_next_value(struct slice *rest)
{
    return rest->len ? (const char *)slice_cut_at(rest, 0).data : NULL;
}

/* Writes the name of the row's variable: --data-dir is PREFIX_DATA_DIR. */
void options_name_variable(const struct option_table *table, const struct option_row *row, char ret_name[OPTION_VARIABLE_BYTES]);
/* Returns the row with this name, which may have the table's old prefix, or NULL. */
const struct option_row *options_find(const struct option_table *table, struct slice name);
/* Sets one option from another source, as options_parse would. Messages start with `source`, such as "FILE:LINE: ". */
enum status options_apply(const struct option_row *row, void *conf, const char *source, const char *value, struct buf *ret_warnings,
                          struct error *ret_error) MUST_CHECK;

/*
 * Of arguments for two tables: those that this one knows, with their values, go from argv to ret_picked, which has room for argc of them and begins
 * with argv[0], too. Returns how many stand there.
 */
int options_pick(const struct option_table *table, int *argc, char **argv, char **ret_picked);

/* Prints each supported option with its value, help and default on standard output; then the others, grouped by reason. */
void options_print_help(const struct option_table *table);

/* Returns the row whose name is closest to a misspelled one, or NULL if none is close. */
const struct option_row *options_suggest(const struct option_table *table, struct slice name);

/* What Go takes for a bool: true, True, TRUE, t, T, 1, and false the same way. */
bool options_parse_bool(struct slice text, bool *ret_value);
/* See units_parse_duration. */
bool options_parse_duration(const char *text, int64_t *ret_ns);

/* Was the option of this name given, by flag or environment? For rules such as "A needs B". */
bool options_given(const struct option_table *table, int argc, char **argv, char **envp, const char *name);

/*
 * The variables with the table's prefix, for the calls above, without blanks and line ends around their values: files with settings have them,
 * and not everybody who reads one cuts them. A variable that says nothing is left out. One piece of memory, for free(3).
 */
char **options_environment(const struct option_table *table, char **envp);

#endif
