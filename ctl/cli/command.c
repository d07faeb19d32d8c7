/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/cli/command.h"

#include <stdlib.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/cli/mount_warning.h"

/* What a command's `arguments` allow. */
struct syntax {
    unsigned min, max;
    unsigned path_position; /* of PATH, from 1; 0: there is none */
    bool is_path_optional;
};

/* Follows the command's conf in memory, so that one option table can fill both. */
struct parsed {
    bool wants_help;
    const char *words[];
};

static struct syntax syntax_of(const struct command *c)
{
    struct syntax s = {0};

    for (const char *word = c->arguments; word; word = strchr(word, ' ')) {
        word += *word == ' ';
        s.max++;
        s.min += *word != '[';
        if (strncmp(word + (*word == '['), "PATH", strlen("PATH")) == 0) {
            s.path_position = s.max;
            s.is_path_optional = *word == '[';
        }
    }
    return s;
}

void command_print_usage(const struct command *c, FILE *out)
{
    fprintf(out, "raftctl %s%s%s [OPTIONS]\n", c->name, c->arguments ? " " : "", c->arguments ? c->arguments : "");
}

void command_print_warnings(struct slice lines)
{
    while (lines.len) {
        struct slice line = slice_cut_at(&lines, '\n');
        fprintf(stderr, "raftctl: warning: %.*s\n", (int)line.len, (const char *)line.data);
    }
}

static void print_help(const struct command *c, struct option_table table)
{
    fputs("usage: ", stdout);
    command_print_usage(c, stdout);
    printf("%s\n%s%s\nExample:\n  %s\n\nOptions:\n", c->summary, c->details ? c->details : "", c->details ? "\n" : "", c->example);
    table.row_count = c->row_count + 1;
    options_print_help(&table);
    if (c->raftd_options)
        puts("\nThe options of raftd apply too: see raftd --help.");
    if (c->kind < COMMAND_LOCAL)
        puts("\nFor --endpoints, --user and the other connection options, see raftctl help connection.");
}

/* Joins the command's rows, --help and the shared rows. The caller frees *ret_rows. */
static struct option_table make_table(const struct command *c, size_t parsed_offset, int argc, struct option_row **ret_rows)
{
    const struct option_table *shared = c->kind < COMMAND_LOCAL ? &client_options : c->raftd_options;
    struct option_table table = shared ? *shared : (struct option_table){0};
    struct option_row *rows = mem_alloc((c->row_count + 1 + table.row_count) * sizeof *rows);

    for (size_t i = 0; i < c->row_count; i++)
        rows[i] = c->rows[i];
    rows[c->row_count] = (struct option_row){"help", OPTION_BOOL, parsed_offset, "false", 0, 0, "Print this help."};
    for (size_t i = 0; i < table.row_count; i++)
        rows[c->row_count + 1 + i] = table.rows[i];
    table.rows = rows;
    table.row_count += c->row_count + 1;
    table.words_offset = parsed_offset + offsetof(struct parsed, words);
    table.word_count_min = syntax_of(c).min;
    table.word_count_max = (unsigned)argc; /* the parser would quote an extra argument, which may be a password */
    *ret_rows = rows;
    return table;
}

static enum status connect_and_run(const struct command *c, struct command_call *call, bool has_default_path, struct error *ret_error)
{
    enum status st;

    if (c->kind != COMMAND_CONNECTED)
        return c->run_fn(call, ret_error);
    RETURN_IF_ERROR(client_open(call->client, call->conf, ret_error));
    st = c->run_fn(call, ret_error);
    if (st == ST_PERMISSION_DENIED && has_default_path)
        error_set(ret_error, st, "permission denied: the default PATH is /; give a directory that this user may read: raftctl %s %s",
                  c->name, c->arguments);
    return st;
}

static enum status run_parsed(const struct command *c, const char *const *words, struct command_call *call, struct error *ret_error)
{
    struct syntax s = syntax_of(c);
    unsigned count = 0;
    enum status st;

    while (words[count])
        count++;
    if (c->lone_option && command_has_option(call, c->lone_option)) {
        if (count)
            return error_set(ret_error, ST_NOT_UNDERSTOOD, "too many arguments: with --%s, omit %s", c->lone_option, c->arguments);
        s = (struct syntax){0};
    }
    if (count < s.min || count > s.max)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "too %s arguments: raftctl %s takes %s, for example: %s",
                         count < s.min ? "few" : "many", c->name, c->arguments ? c->arguments : "only options", c->example);
    memcpy((char *)call->conf + c->words_offset, words, count * sizeof *words);
    if (s.path_position && (count >= s.path_position || !s.is_path_optional)) /* optional arguments may precede a required PATH */
        warn_if_in_mount(words[(count < s.path_position ? count : s.path_position) - 1]);
    if (c->kind == COMMAND_SETUP && geteuid() != 0)
        return error_set(ret_error, ST_PERMISSION_DENIED, "this command uses the machine's keys and services; run it as root");
    if (c->kind == COMMAND_SETUP)
        setvbuf(stdout, NULL, _IOLBF, 0); /* so that each step appears at once, even through ssh */
    st = connect_and_run(c, call, s.path_position && !count, ret_error);
    client_close(call->client);
    return st;
}

enum status command_run(const struct command *c, int argc, char **argv, int *ret_exit_status, struct error *ret_error)
{
    size_t parsed_offset = (c->conf_size / sizeof(max_align_t) + 1) * sizeof(max_align_t);
    CLEANUP(free_cleanup) char *conf = mem_zero(parsed_offset + sizeof(struct parsed) + (size_t)argc * sizeof(char *));
    const struct parsed *parsed = (const void *)(conf + parsed_offset);
    CLEANUP(free_cleanup) struct option_row *rows = NULL;
    struct option_table table = make_table(c, parsed_offset, argc, &rows);
    CLEANUP(client_sources_fini) struct client_sources sources = {0};
    CLEANUP(option_texts_fini) struct option_texts texts = {0};
    CLEANUP(buf_fini) struct buf warnings = {0};
    struct command_call call = {.conf = conf, .client = &(struct client){0}, .table = &table, .texts = &texts, .argc = argc, .argv = argv};
    enum status st;

    if (c->kind < COMMAND_LOCAL)
        st = client_parse(&table, conf, argc, argv, &texts, &sources, &warnings, ret_error);
    else
        st = options_parse(&table, conf, argc, argv, NULL, &texts, &warnings, ret_error);
    command_print_warnings(buf_slice(&warnings));
    if (st != ST_OK)
        return ST_NOT_UNDERSTOOD;
    if (parsed->wants_help)
        print_help(c, table);
    else
        RETURN_IF_ERROR(run_parsed(c, parsed->words, &call, ret_error));
    *ret_exit_status = call.exit_status;
    return ST_OK;
}

bool command_has_option(const struct command_call *call, const char *name)
{
    return options_given(call->table, call->argc, call->argv, NULL, name);
}
