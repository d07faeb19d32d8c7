/* SPDX-License-Identifier: Apache-2.0 */
/* What the commands of this folder share: parsing the command line, connecting, and printing help, results and table cells. */
#ifndef CTL_ADMIN_RUNNER_H
#define CTL_ADMIN_RUNNER_H

#include "ctl/client/client.h"
#include "ctl/client/table.h"

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))

/* The arguments of any command. Each command has option rows for the fields that it uses. */
struct admin_args {
    struct client_conf client;
    const char *words[3]; /* one more than any command takes, to detect an extra argument */
    bool help, is_json, is_forced, is_recursive, is_link, is_live_only;
    bool is_read_only, is_admin, has_no_password;
    const char *password_file, *mode;
    int64_t depth, id;
};

/* clang-format off */
#define ADMIN_SWITCH(name, field, help) {name, OPTION_BOOL, offsetof(struct admin_args, field), "false", 0, 0, help}
/* clang-format on */
#define ADMIN_JSON_OPTION ADMIN_SWITCH("json", is_json, "Print JSON instead of a table.")

struct admin_command {
    const char *usage; /* after "raftctl " */
    const char *description;
    const struct option_row *rows; /* besides --help and the connection options */
    size_t row_count;
    unsigned word_count_min, word_count_max;
    unsigned path_position; /* of the argument PATH, from 1; 0: there is none */
    bool is_local;          /* takes no connection options; run_fn gets no client */
    enum status (*run_fn)(const struct admin_args *a, struct client *c, struct error *ret_error);
};

/* Runs a command, and fails if its output could not be written. */
enum status admin_run(const struct admin_command *command, int argc, char **argv, struct error *ret_error) MUST_CHECK;

/* Prints a line in which control characters are escaped, because it contains names from the store or the command line. */
void admin_print(const char *format, ...) PRINTF_LIKE(1, 2);

/* Add a cell that is unknown if the text is empty, or the time is 0. */
void admin_add_text(struct table *t, struct slice text);
void admin_add_time(struct table *t, int64_t unix_ns);
/* Adds the path of a key, as a mount of the prefix / shows it. Any other key is shown as it is. */
void admin_add_path(struct table *t, struct slice key);

#endif
