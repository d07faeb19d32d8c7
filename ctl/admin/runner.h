/* SPDX-License-Identifier: Apache-2.0 */
/* What the commands of this folder share: their arguments, and printing results and table cells. */
#ifndef CTL_ADMIN_RUNNER_H
#define CTL_ADMIN_RUNNER_H

#include "common/array.h"
#include "ctl/cli/command.h"
#include "ctl/client/table.h"

/* The arguments of any command. Each command has option rows for the fields that it uses. */
struct admin_args {
    struct client_conf client;
    const char *words[2];
    bool is_json, is_forced, is_recursive, is_link, is_live_only;
    bool is_read_only, is_read_write, is_group, is_admin, has_no_password;
    const char *password_file, *mode;
    int64_t depth, id;
};

/* clang-format off */
#define ADMIN_SWITCH(name, field, help) {name, OPTION_BOOL, offsetof(struct admin_args, field), "false", 0, 0, help}
/* clang-format on */
#define ADMIN_JSON_OPTION ADMIN_SWITCH("json", is_json, "Print JSON instead of a table.")
#define ADMIN_GROUP_OPTION ADMIN_SWITCH("group", is_group, "NAME is a machine group, from raftctl invite --uses.")
extern const struct option_row admin_json_rows[1];

/* Prints a line in which control characters are escaped, because it contains names from the store or the command line. */
void admin_print(const char *format, ...) PRINTF_LIKE(1, 2);

/* Add a cell that is unknown if the text is empty, or the number or time is 0. */
void admin_add_text(struct table *t, struct slice text);
void admin_add_number(struct table *t, int64_t number);
void admin_add_time(struct table *t, int64_t unix_ns);
/* Adds the path of a key, as a mount of the prefix / shows it. Any other key is shown as it is. */
void admin_add_path(struct table *t, struct slice key);

#endif
