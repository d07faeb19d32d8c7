/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/runner.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/escape.h"
#include "common/mem.h"
#include "ctl/config/mount_warning.h"
#include "fskeys/ns.h"

#define LINE_BYTES_MAX 8192

static const struct option_row shared_rows[] = {
    ADMIN_SWITCH("help", help, "Print this help."), /* must be first: a local command takes only this one */
    CLIENT_OPTIONS(struct admin_args, client),
};

static enum status parse(const struct admin_command *command, int argc, char **argv, struct admin_args *a, struct error *ret_error)
{
    struct option_table table = CLIENT_OPTION_TABLE(struct admin_args, shared_rows, command->word_count_min);
    struct option_row *rows = mem_alloc(command->row_count * sizeof *rows + sizeof shared_rows);
    enum status st;

    for (size_t i = 0; i < command->row_count; i++)
        rows[i] = command->rows[i];
    memcpy(rows + command->row_count, shared_rows, sizeof shared_rows);
    table.rows = rows;
    table.row_count = command->row_count + (command->is_local ? 1 : COUNT_OF(shared_rows));
    if (command->is_local) {
        table.env_prefix = NULL;
        st = options_parse(&table, a, argc, argv, NULL, NULL, ret_error) == ST_OK ? ST_OK : ST_NOT_UNDERSTOOD;
    } else {
        st = client_parse(&table, a, argc, argv, ret_error);
    }
    if (st == ST_OK && a->help) {
        printf("usage: raftctl %s [OPTIONS]\n%s\n\n", command->usage, command->description);
        options_print_help(&table);
    }
    free(rows);
    return st;
}

enum status admin_run(const struct admin_command *command, int argc, char **argv, struct error *ret_error)
{
    struct admin_args a = {0};
    struct client client = {0};
    enum status st = parse(command, argc, argv, &a, ret_error);

    if (st != ST_OK || a.help)
        return st;
    if (a.words[command->word_count_max])
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "too many arguments: raftctl %s", command->usage);
    if (command->word_count_min && !a.words[command->word_count_min - 1])
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "too few arguments: raftctl %s", command->usage);
    if (command->path_position)
        warn_if_in_mount(a.words[command->path_position - 1]);
    if (!command->is_local)
        st = client_open(&client, &a.client, ret_error);
    if (st == ST_OK)
        st = command->run_fn(&a, command->is_local ? NULL : &client, ret_error);
    if (st == ST_PERMISSION_DENIED && command->path_position && !a.words[0])
        error_set(ret_error, st, "permission denied: the default PATH is /; give a directory that this user may read: raftctl %s",
                  command->usage);
    client_close(&client);
    if ((fflush(stdout) != 0 || ferror(stdout)) && st == ST_OK && errno != EPIPE) /* EPIPE: a reader such as head(1) has enough */
        return error_set(ret_error, ST_IO, "cannot write to standard output: %s", strerror(errno));
    return st;
}

void admin_print(const char *format, ...)
{
    char line[LINE_BYTES_MAX], escaped[LINE_BYTES_MAX];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    escape_message(line, escaped, sizeof escaped);
    puts(escaped);
}

void admin_add_text(struct table *t, struct slice text)
{
    if (text.len)
        table_add_text(t, text);
    else
        table_add_unknown(t);
}

void admin_add_time(struct table *t, int64_t unix_ns)
{
    if (unix_ns)
        table_add_time(t, unix_ns / NS_PER_S);
    else
        table_add_unknown(t);
}

void admin_add_path(struct table *t, struct slice key)
{
    struct buf path = {0};

    if (!key.len || key.data[0] != '/') {
        admin_add_text(t, key);
        return;
    }
    buf_append_byte(&path, '/');
    ns_path_of(key, slice_of_text("/"), &path);
    if (key.data[key.len - 1] == '/') /* a directory, not its file %empty */
        path.end -= strlen("%empty");
    table_add_text(t, buf_slice(&path));
    buf_fini(&path);
}
