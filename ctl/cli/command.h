/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A command of raftctl. Its description gives the parsing, the usage errors and --help, which the shell completion reads.
 * To add a command, define one beside its code and list it in ctl/main.c. To add an option, add a field and a row.
 */
#ifndef CTL_CLI_COMMAND_H
#define CTL_CLI_COMMAND_H

#include <stdio.h>

#include "common/array.h"
#include "ctl/client/client.h"

enum command_kind {
    COMMAND_CONNECTED,       /* run_fn gets an open client */
    COMMAND_CONNECTS_ITSELF, /* run_fn opens the client, for example after it has checked its arguments */
    COMMAND_LOCAL,           /* takes no connection options */
    COMMAND_SETUP,           /* local, and only for root */
};

struct command_call {
    void *conf;            /* the parsed options and arguments */
    struct client *client; /* closed after run_fn returns */
    int exit_status;       /* run_fn may set it; it applies if the command succeeds */
    const struct option_table *table;
    const struct option_texts *texts;
    int argc; /* without the command's name */
    char **argv;
};

struct command {
    const char *name;        /* one or two words */
    const char *arguments;   /* such as "NAME [PATH]"; gives their number, and PATH is a key. NULL: none */
    const char *summary;     /* one sentence, for the list of commands */
    const char *details;     /* follow the summary in --help; may be NULL */
    const char *example;     /* a shell command */
    const char *lone_option; /* with this option, the command takes no arguments; may be NULL */
    enum command_kind kind;
    /* The conf struct starts with a struct client_conf or, in a local command, with what raftd_options fill. */
    size_t conf_size, words_offset;
    const struct option_row *rows; /* without --help and the connection options */
    size_t row_count;
    const struct option_table *raftd_options; /* accepted, but not listed in --help; may be NULL */
    enum status (*run_fn)(struct command_call *call, struct error *ret_error);
};

/* The array `words` of the struct receives the arguments. */
#define COMMAND_CONF(type) .conf_size = sizeof(type), .words_offset = offsetof(type, words)
#define COMMAND_ROWS(list) .rows = (list), .row_count = COUNT_OF(list)

/* Parses argv, and prints the help or runs the command. A wrong command line is ST_NOT_UNDERSTOOD. */
enum status command_run(const struct command *c, int argc, char **argv, int *ret_exit_status, struct error *ret_error) MUST_CHECK;
/* Prints "raftctl NAME ARGUMENTS [OPTIONS]" and a newline. */
void command_print_usage(const struct command *c, FILE *out);
/* Prints each line as a warning on standard error. */
void command_print_warnings(struct slice lines);
/* Returns whether the command line has this option. */
bool command_has_option(const struct command_call *call, const char *name);

#endif
