/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl: finds the command in the arguments and runs it. */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/array.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/suggest.h"
#include "ctl/admin/commands.h"
#include "ctl/config/commands.h"
#include "ctl/data/export.h"
#include "ctl/data/local_commands.h"
#include "ctl/data/save.h"
#include "ctl/run/commands.h"
#include "ctl/status/status.h"
#include "ctl/sync/commands/commands.h"
#include "ctl/setup/commands/commands.h"
#include "ctl/ui/commands.h"

#define EXIT_NOT_UNDERSTOOD 2
#define EXIT_DAMAGED 3

static const struct {
    const struct command *command;
    const char *heading; /* precedes the command in the help */
} commands[] = {
    {&init_command, "Set up machines"},
    {&invite_command, NULL},
    {&join_command, NULL},
    {&invitations_command, NULL},
    {&invitations_revoke_command, NULL},
    {&renew_command, NULL},
    {&certificate_command, NULL},
    {&renew_certificate_command, NULL},
    {&rotate_ca_command, NULL},
    {&signer_command, NULL},
    {&endpoints_command, NULL},
    {&run_command, NULL},
    {&service_command, NULL},
    {&status_command, "Monitor the cluster"},
    {&ui_command, NULL},
    {&du_command, NULL},
    {&member_list_command, "Manage members and users"},
    {&member_remove_command, NULL},
    {&member_replace_command, NULL},
    {&member_move_command, NULL},
    {&member_rejoin_command, NULL},
    {&member_transfer_command, NULL},
    {&user_add_command, NULL},
    {&user_grant_command, NULL},
    {&user_revoke_command, NULL},
    {&user_list_command, NULL},
    {&user_passwd_command, NULL},
    {&user_remove_command, NULL},
    {&user_prune_command, NULL},
    {&user_clean_command, NULL},
    {&get_command, "Read and write files without a mount"},
    {&put_command, NULL},
    {&ls_command, NULL},
    {&rm_command, NULL},
    {&publish_command, "Publish and distribute configuration"},
    {&undo_command, NULL},
    {&confirm_command, NULL},
    {&diff_command, NULL},
    {&log_command, NULL},
    {&revert_command, NULL},
    {&verify_command, NULL},
    {&sync_command, NULL},
    {&sync_unit_command, NULL},
    {&rollout_command, NULL},
    {&locks_command, "Inspect locks and leases"},
    {&locks_break_command, NULL},
    {&leases_command, NULL},
    {&leases_revoke_command, NULL},
    {&save_command, "Back up, restore and check data"},
    {&describe_command, NULL},
    {&restore_command, NULL},
    {&export_command, NULL},
    {&salvage_command, NULL},
    {&check_command, NULL},
    {&embedded_status_command, "Manage the private store"},
    {&embedded_stop_command, NULL},
};
#define COMMAND_COUNT COUNT_OF(commands)

static const char help[] = "\n"
                           "PATH is a key or key prefix such as /app, not a path in a mount.\n"
                           "Commands that connect to a cluster take etcdctl's options and variables: see raftctl help connection.\n"
                           "raftctl help COMMAND shows a command's arguments and options.\n"
                           "raftctl(8), raftctl-publish(8) and raftctl-sync(8) are the full reference.\n";

/* Returns the rest of a command's name after `group`, or NULL if the command is not in that group. NULL is the group of all commands. */
static const char *name_in_group(const struct command *c, const char *group)
{
    size_t len = group ? strlen(group) : 0;

    if (!group)
        return c->name;
    return strncmp(c->name, group, len) == 0 && c->name[len] == ' ' ? c->name + len + 1 : NULL;
}

/* Lists the commands of a group, or all commands if `group` is NULL. The shell completion parses the rows. */
static void print_usage(FILE *out, const char *group)
{
    const char *lead = "usage:";

    for (size_t i = 0; group && i < COMMAND_COUNT; i++)
        if (name_in_group(commands[i].command, group)) {
            fprintf(out, "%6s ", lead);
            command_print_usage(commands[i].command, out);
            lead = "";
        }
    fputs(group ? "\nCommands:\n" : "usage: raftctl COMMAND [ARGUMENTS] [OPTIONS]\n", out);
    for (size_t i = 0; i < COMMAND_COUNT; i++) {
        const struct command *c = commands[i].command;

        if (!group && commands[i].heading)
            fprintf(out, "\n%s:\n", commands[i].heading);
        if (name_in_group(c, group))
            fprintf(out, "  %-18s %s\n", c->name, c->summary);
    }
    fputs(help, out);
}

/* ---- finding the command ---- */

struct invocation {
    const struct command *command; /* NULL: none was named */
    const char *group;             /* the first of two words, while the second has not been found */
    bool wants_help, wants_version;
    const char *unknown; /* a word in the place of the command */
};

/* A word can be both a command and a group, as in "locks" and "locks break". */
static bool take_command_word(struct invocation *v, const char *word)
{
    const struct command *named = NULL;
    bool is_group = false;

    for (size_t i = 0; i < COMMAND_COUNT; i++) {
        const struct command *c = commands[i].command;
        const char *name = name_in_group(c, v->group);

        if (name && strcmp(name, word) == 0)
            named = c;
        is_group |= !v->group && name_in_group(c, word);
    }
    if (named || is_group) {
        v->command = named;
        v->group = is_group ? word : NULL;
    } else if (!v->group && strcmp(word, "version") == 0) {
        v->wants_version = true;
    } else if (!v->command && strcmp(word, "help") == 0) {
        v->wants_help = true;
    } else {
        return false;
    }
    return true;
}

/*
 * Finds the command and removes its words from argv. As with etcdctl, options may precede it. A word after an option that only the
 * command knows, as in "--limit 5 log", is left for the command to parse.
 */
static struct invocation find_command(int *argc, char **argv)
{
    struct invocation v = {0};
    struct option_scanner s;
    struct option_argument a;
    bool may_be_value = false;

    option_scanner_init(&s, &client_connection_options, *argc, argv);
    while ((!v.command || v.group) && !v.unknown && option_scanner_next(&s, &a)) {
        if (a.name.data) {
            v.wants_help |= slice_is(a.name, "help");
            v.wants_version |= slice_is(a.name, "version");
        } else if (take_command_word(&v, argv[a.first])) {
            --*argc;
            memmove(&argv[a.first], &argv[a.first + 1], (size_t)(*argc - a.first) * sizeof *argv);
            s.argc--;
            s.next--;
        } else if (!may_be_value) {
            v.unknown = argv[a.first];
        }
        may_be_value = a.name.data && !a.row && !a.value;
    }
    return v;
}

/* A wrapper or an alias passes the connection options to every command. */
static void drop_connection_options(const struct command *c, int *argc, char **argv)
{
    static char **dropped; /* holds the copies of secrets for the life of the process */
    int count;

    dropped = mem_zero((size_t)*argc * sizeof *dropped);
    count = options_pick(&client_connection_options, argc, argv, dropped);
    client_hide_secrets(&client_connection_options, count, dropped);
    if (count > 1)
        fprintf(stderr, "raftctl: %s works on local files; ignoring the connection options\n", c->name);
}

/* Returns what to use in place of a command that other tools have, or NULL. */
static const char *find_hint(struct slice word)
{
    static const struct {
        const char *word, *hint;
    } hints[] = {
        {"cat", "to print a file, use raftctl get PATH"},
        {"history", "use raftctl log PATH for the changes, or raftctl rollout PATH --history for the publications"},
        {"rollback", "use raftctl undo PATH for a publication, or raftctl revert --to REVISION PATH for an edit"},
        {"backup", "use raftctl snapshot save FILE"},
    };

    for (size_t i = 0; i < COUNT_OF(hints); i++)
        if (slice_is(word, hints[i].word))
            return hints[i].hint;
    return NULL;
}

static enum status reject_command(const struct invocation *v, struct error *ret_error)
{
    static char names[COMMAND_COUNT][32];
    struct suggestion s = {.typed = slice_of_text(v->unknown ? v->unknown : "")};
    const char *group = v->group ? v->group : "", *space = v->group ? " " : "";
    const char *hint = v->group ? NULL : find_hint(s.typed);

    if (!v->unknown) {
        print_usage(stderr, v->group);
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "a command is missing");
    }
    if (hint)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "unknown command \"%s\"; %s", v->unknown, hint);
    for (size_t i = 0; i < COMMAND_COUNT; i++) {
        const char *name = name_in_group(commands[i].command, v->group);

        if (!name)
            continue;
        snprintf(names[i], sizeof *names, "%.*s", (int)strcspn(name, " "), name);
        suggestion_consider(&s, names[i]);
    }
    for (size_t i = 0; i < COMMAND_COUNT && !v->group && !s.name; i++) /* "save" for "snapshot save" */
        suggestion_consider(&s, commands[i].command->name);
    if (!v->group) {
        suggestion_consider(&s, "version");
        suggestion_consider(&s, "help");
    }
    if (strcmp(group, "member") == 0 && (slice_is(s.typed, "add") || slice_is(s.typed, "promote"))) /* etcdctl's way to add a member */
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "unknown command \"member %s\"; use raftctl invite and raftctl join, or etcdctl if the cluster was set up by hand",
                         v->unknown);
    if (s.name)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "unknown command \"%s%s%s\"; did you mean \"%s%s%s\"?", group, space, v->unknown,
                         group, space, s.name);
    return error_set(ret_error, ST_NOT_UNDERSTOOD,
                     "unknown command \"%s%s%s\"; for anything that is not listed by raftctl help%s%s, use etcdctl", group, space,
                     v->unknown, space, group);
}

static enum status run(int argc, char **argv, int *ret_exit_status, struct error *ret_error)
{
    struct invocation v = find_command(&argc, argv);

    if (v.wants_version) {
        printf("raftctl %s\n", PACKAGE_VERSION);
    } else if (v.wants_help && !v.group && v.unknown && strcmp(v.unknown, "connection") == 0) {
        puts("The commands that connect to a cluster take these options, or variables such as ETCDCTL_ENDPOINTS.\n"
             "Without endpoints, they take those and the TLS files from " CLIENT_DEFAULTS_FILE " if it exists.");
        options_print_help(&client_options);
    } else if (!v.command && v.wants_help) {
        print_usage(stdout, v.group);
    } else if (!v.command) {
        return reject_command(&v, ret_error);
    } else if (v.wants_help) {
        return command_run(v.command, 2, (char *[]){argv[0], (char[]){"--help"}, NULL}, ret_exit_status, ret_error);
    } else {
        if (v.command->kind >= COMMAND_LOCAL)
            drop_connection_options(v.command, &argc, argv);
        return command_run(v.command, argc, argv, ret_exit_status, ret_error);
    }
    return ST_OK;
}

/* A pipe without a reader is not an error: a reader such as head(1) has read enough. */
static enum status check_output(struct error *ret_error)
{
    const char *reason = fflush(stdout) != 0 ? strerror(errno) : "a write failed";
    struct pollfd out = {.fd = STDOUT_FILENO};

    if (!ferror(stdout) || (poll(&out, 1, 0) == 1 && out.revents == POLLERR))
        return ST_OK;
    return error_set(ret_error, ST_IO, "cannot write to standard output: %s; any change that the command made is in effect", reason);
}

static int report_failure(enum status st, const struct error *error)
{
    fprintf(stderr, "raftctl: %s\n", error->text);
    if (st == ST_NOT_UNDERSTOOD)
        return EXIT_NOT_UNDERSTOOD;
    return st == ST_CORRUPT ? EXIT_DAMAGED : EXIT_FAILURE;
}

int main(int argc, char **argv)
{
    struct error error = {0};
    int exit_status = EXIT_SUCCESS;
    enum status st;

    log_init("raftctl");
    signal(SIGCHLD, SIG_DFL); /* an inherited SIG_IGN would discard the exit status of every child */
    st = run(argc, argv, &exit_status, &error);
    if (st == ST_OK)
        st = check_output(&error);
    return st == ST_OK ? exit_status : report_failure(st, &error);
}
