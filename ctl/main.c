/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl: finds the command in the arguments and runs it. */
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/escape.h"
#include "common/mem.h"
#include "common/options.h"
#include "common/suggest.h"
#include "ctl/admin/commands.h"
#include "ctl/data/check.h"
#include "ctl/config/commands.h"
#include "ctl/client/client.h"
#include "ctl/data/export.h"
#include "ctl/data/restore.h"
#include "ctl/data/save.h"
#include "ctl/status/status.h"
#include "ctl/sync/commands.h"
#include "ctl/setup/commands.h"
#include "ctl/ui/commands.h"

#define BUMP_MAX 1000000000000000 /* leaves more revisions than a cluster can ever use */

#define EXIT_NOT_UNDERSTOOD 2
#define EXIT_DAMAGED 3

extern char **environ;

/* argv is the program's, without the words that name the command. */
typedef enum status (*command_fn)(int argc, char **argv, struct error *ret_error);

struct command {
    const char *words;     /* one or two */
    const char *arguments; /* as the usage shows them */
    command_fn run_fn;
    bool is_local; /* does not connect to a cluster */
    const char *summary;
};

static enum status check(int argc, char **argv, struct error *ret_error);
static enum status snapshot_status(int argc, char **argv, struct error *ret_error);
static enum status snapshot_restore(int argc, char **argv, struct error *ret_error);

static const struct command commands[] = {
    {"init", INIT_ARGUMENTS, init_command, true, "Create a cluster on this machine, and mount it."},
    {"invite", INVITE_ARGUMENTS, invite_command, true, "Print an invitation for another machine."},
    {"join", JOIN_ARGUMENTS, join_command, true, "Set up this machine from an invitation."},
    {"renew", RENEW_ARGUMENTS, renew_command, true, "Renew the certificates of this member."},
    {"certificate", CERTIFICATE_ARGUMENTS, certificate_command, true, "Issue a client certificate."},
    {"status", "[OPTIONS]", status_command, false, "Show whether the cluster is healthy, and if not, why."},
    {"ui", "[OPTIONS]", ui_command, false, "Serve the web page on this machine, with raftctl's credentials."},
    {"du", "[PATH] [OPTIONS]", du_command, false, "Show the space that live keys and their history take."},
    {"member list", "[OPTIONS]", member_list_command, false, "List the members."},
    {"member remove", "MEMBER [OPTIONS]", member_remove_command, false, "Remove a member, by name or ID."},
    {"member replace", REPLACE_ARGUMENTS, member_replace_command, true, "Remove a lost member, and invite its successor."},
    {"member transfer", "MEMBER [OPTIONS]", member_transfer_command, false, "Make a member the leader."},
    {"user add", "NAME [PATH] [OPTIONS]", user_add_command, false, "Create a user with rights on a directory."},
    {"user list", "[OPTIONS]", user_list_command, false, "List the users and their rights."},
    {"user passwd", "NAME [OPTIONS]", user_passwd_command, false, "Change a user's password."},
    {"user remove", "NAME [OPTIONS]", user_remove_command, false, "Remove a user."},
    {"get", "PATH [OPTIONS]", get_command, false, "Print a file."},
    {"put", "PATH [VALUE] [OPTIONS]", put_command, false, "Write VALUE or standard input to a file."},
    {"ls", "[PATH] [OPTIONS]", ls_command, false, "List a directory."},
    {"rm", "PATH [OPTIONS]", rm_command, false, "Remove a file or a directory."},
    {"publish", "DIR PATH [OPTIONS]", publish_command, false, "Replace the keys below PATH with the files in DIR, in one revision."},
    {"confirm", "[PATH] [OPTIONS]", confirm_command, false, "Keep a publication that was made with --confirm."},
    {"diff", "[OLD] NEW PATH [OPTIONS]", diff_command, false, "Compare a local directory or a revision with another revision."},
    {"log", "PATH [OPTIONS]", log_command, false, "List the changes at or below PATH."},
    {"revert", "REVISION [PATH] [OPTIONS]", revert_command, false, "Undo the changes of a revision."},
    {"sync", "PATH DIR [OPTIONS]", sync_command, false, "Keep the local directory DIR equal to PATH, and reload a service."},
    {"rollout", "PATH [OPTIONS]", rollout_command, false, "List the hosts that sync PATH, and the revisions that they run."},
    {"locks", "[PATH] [OPTIONS]", locks_command, false, "List the holders and waiters of file locks."},
    {"locks break", "PATH [OPTIONS]", locks_break_command, false, "Take a lock from its holder, and fence the holder's writes."},
    {"leases", "[OPTIONS]", leases_command, false, "List the leases with their files and holders."},
    {"leases revoke", "LEASE [OPTIONS]", leases_revoke_command, false, "End a lease, and delete its files."},
    {"snapshot save", "FILE [OPTIONS]", save_command, false, "Save a backup of a running cluster."},
    {"snapshot status", "FILE", snapshot_status, true, "Verify and describe a backup or an etcd snapshot."},
    {"snapshot restore", "FILE [--bump-revision N --mark-compacted] [--skip-hash-check] [OPTIONS OF RAFTD]", snapshot_restore, true,
     "Create a data directory for a new cluster from a backup or an etcd snapshot."},
    {"snapshot export", "BACKUP FILE", export_command, true, "Convert a backup to an etcd snapshot."},
    {"check", "DIR", check, true, "Check the data directory of a stopped member for corruption."},
    {"embedded status", "[--json]", embedded_status_command, true, "Show the private store of raftfs."},
    {"embedded stop", "", embedded_stop_command, true, "Stop the private store of raftfs."},
};
#define COMMAND_COUNT (sizeof commands / sizeof *commands)

/* In the help, each heading precedes its first command. */
static const struct {
    command_fn first_fn;
    const char *text;
} headings[] = {
    {init_command, "Set up machines"},
    {status_command, "Monitor the cluster"},
    {member_list_command, "Manage members and users"},
    {get_command, "Read and write files without a mount"},
    {publish_command, "Publish and distribute configuration"},
    {locks_command, "Inspect locks and leases"},
    {save_command, "Back up, restore and check data"},
    {embedded_status_command, "Manage the private store"},
};

static const char help[] = "\n"
                           "PATH is a key or key prefix such as /app, not a path in a mount.\n"
                           "Commands that connect to a cluster take etcdctl's options, such as --endpoints, and its ETCDCTL_* variables.\n"
                           "raftctl help COMMAND shows a command's arguments and options. raftctl(8) is the full reference.\n";

/* Returns the rest of a command's name after `group`, or NULL if the command is not in that group. NULL is the group of all commands. */
static const char *name_in_group(const struct command *c, const char *group)
{
    size_t len = group ? strlen(group) : 0;

    if (!group)
        return c->words;
    return strncmp(c->words, group, len) == 0 && c->words[len] == ' ' ? c->words + len + 1 : NULL;
}

/* The shell completion parses these rows. */
static void print_summary(FILE *out, const struct command *c)
{
    fprintf(out, "  %-18s %s\n", c->words, c->summary);
}

static void print_all_commands(FILE *out)
{
    fputs("usage: raftctl COMMAND [ARGUMENTS] [OPTIONS]\n", out);
    for (const struct command *c = commands; c < commands + COMMAND_COUNT; c++) {
        for (size_t i = 0; i < sizeof headings / sizeof *headings; i++)
            if (headings[i].first_fn == c->run_fn)
                fprintf(out, "\n%s:\n", headings[i].text);
        print_summary(out, c);
    }
}

static void print_group(FILE *out, const char *group)
{
    const char *lead = "usage:";

    for (const struct command *c = commands; c < commands + COMMAND_COUNT; c++)
        if (name_in_group(c, group)) {
            fprintf(out, "%6s raftctl %s %s\n", lead, c->words, c->arguments);
            lead = "";
        }
    fputs("\nCommands:\n", out);
    for (const struct command *c = commands; c < commands + COMMAND_COUNT; c++)
        if (name_in_group(c, group))
            print_summary(out, c);
}

/* Lists the commands of a group, or all commands if `group` is NULL. */
static void print_usage(FILE *out, const char *group)
{
    if (group)
        print_group(out, group);
    else
        print_all_commands(out);
    fputs(help, out);
}

/* ---- local commands: each takes one path ---- */

struct arguments {
    struct conf_flags raftd; /* must be first, for the offsets in raftd's rows; only restore uses more than `help` */
    const char *words[2];    /* the path, and a slot to detect an extra argument */
    int64_t bump_revision;
    bool mark_compacted, skip_hash_check;
};

static const struct option_row help_row = {"help", OPTION_BOOL, offsetof(struct arguments, raftd.help), "false", 0, 0, "Print this help."};

static const struct option_row restore_rows[] = {
    {"bump-revision", OPTION_NUMBER, offsetof(struct arguments, bump_revision), "0", 0, BUMP_MAX,
     "Start the new cluster this many revisions after the backup's revision."},
    {"mark-compacted", OPTION_BOOL, offsetof(struct arguments, mark_compacted), "false", 0, 0, "Mark all earlier revisions as compacted."},
    {"skip-hash-check", OPTION_BOOL, offsetof(struct arguments, skip_hash_check), "false", 0, 0,
     "Accept an etcd snapshot whose SHA-256 checksum is missing or wrong."},
};
#define RESTORE_ROW_COUNT (sizeof restore_rows / sizeof *restore_rows)

static const struct command *command_of(command_fn run_fn)
{
    const struct command *c = commands;

    while (c->run_fn != run_fn)
        c++;
    return c;
}

/* Accepts options before and after the path. With --help it prints the usage and needs no path. */
static enum status parse_arguments(command_fn run_fn, struct option_table table, int argc, char **argv, struct arguments *a,
                                   struct error *ret_error)
{
    const struct command *c = command_of(run_fn);

    table.words_offset = offsetof(struct arguments, words);
    table.word_count_max = 2;
    table.word_count_min = 1;
    if (options_parse(&table, a, argc, argv, NULL, NULL, ret_error) != ST_OK)
        return ST_NOT_UNDERSTOOD;
    if (a->raftd.help)
        printf("usage: raftctl %s %s\n%s\n", c->words, c->arguments, c->summary);
    else if (!a->words[0] || a->words[1])
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "too %s arguments: raftctl %s %s", a->words[0] ? "many" : "few", c->words,
                         c->arguments);
    return ST_OK;
}

static enum status check(int argc, char **argv, struct error *ret_error)
{
    struct arguments a = {0};
    enum status st = parse_arguments(check, (struct option_table){.rows = &help_row, .row_count = 1}, argc, argv, &a, ret_error);

    return st != ST_OK || a.raftd.help ? st : check_data(a.words[0], ret_error);
}

static enum status snapshot_status(int argc, char **argv, struct error *ret_error)
{
    struct arguments a = {0};
    enum status st = parse_arguments(snapshot_status, (struct option_table){.rows = &help_row, .row_count = 1}, argc, argv, &a, ret_error);

    return st != ST_OK || a.raftd.help ? st : backup_describe(a.words[0], ret_error);
}

/*
 * Parses with one table of restore's and raftd's options. Only the full table can tell the file from an option's value, or suggest a
 * correction for a misspelled option.
 */
static enum status parse_restore(int argc, char **argv, struct arguments *a, struct error *ret_error)
{
    struct option_table table = conf_options;
    struct option_row *rows = mem_alloc(table.row_count * sizeof *rows + sizeof restore_rows);
    enum status st;

    memcpy(mempcpy(rows, table.rows, table.row_count * sizeof *rows), restore_rows, sizeof restore_rows);
    table.rows = rows;
    table.row_count += RESTORE_ROW_COUNT;
    st = parse_arguments(snapshot_restore, table, argc, argv, a, ret_error);
    free(rows);
    return st;
}

/* As in etcdutl, each of the two options requires the other. */
static enum status check_bump(const struct arguments *a, struct error *ret_error)
{
    if (a->bump_revision && !a->mark_compacted)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--bump-revision needs --mark-compacted: the skipped revisions have no history, so add that option");
    if (!a->bump_revision && a->mark_compacted)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--mark-compacted needs --bump-revision N, with N above the number of writes since the backup");
    return ST_OK;
}

static void remove_argument(int *argc, char **argv, int index)
{
    memmove(&argv[index], &argv[index + 1], (size_t)(--*argc - index) * sizeof *argv);
}

/* Parses argv as raftd's command line. */
static enum status parse_member(struct conf *conf, int argc, char **argv, struct error *ret_error)
{
    if (conf_parse(conf, argc, argv, environ, ret_error) != ST_OK)
        return ST_NOT_UNDERSTOOD;
    if (conf->flags.help || conf->flags.version) /* conf_parse stops early for these */
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--%s is not an option for a restored member; remove it",
                         conf->flags.help ? "help" : "version");
    return conf_check_self(conf, ret_error) == ST_OK ? ST_OK : ST_NOT_UNDERSTOOD;
}

static enum status snapshot_restore(int argc, char **argv, struct error *ret_error)
{
    static struct conf conf;
    struct arguments a = {0};
    struct buf shown = {0};
    char **raftd_argv;
    enum status st = parse_restore(argc, argv, &a, ret_error);

    if (st != ST_OK || a.raftd.help)
        return st;
    raftd_argv = mem_zero(((size_t)argc + 1) * sizeof *raftd_argv);
    for (int i = 1; i < argc; i++)
        if (argv[i] == a.words[0]) /* raftd's table would take a file named 0 for the value of a switch */
            remove_argument(&argc, argv, i);
    st = check_bump(&a, ret_error);
    if (st == ST_OK)
        st = parse_member(&conf, options_pick(&conf_options, &argc, argv, raftd_argv), raftd_argv, ret_error);
    if (st == ST_OK)
        st = backup_restore(&(struct restore_options){a.words[0], &conf, a.bump_revision, a.skip_hash_check}, ret_error);
    if (st == ST_OK) {
        escape_name(slice_of_text(conf.data_dir), &shown);
        printf("%s: restored; start raftd with the same options\n", buf_text(&shown));
    }
    buf_fini(&shown);
    conf_fini(&conf);
    free(raftd_argv);
    return st;
}

/* ---- finding the command ---- */

struct global_conf {
    struct client_conf client;
};
static const struct option_row connection_rows[] = {CLIENT_CONNECTION_OPTIONS(struct global_conf, client)};
static const struct option_table connection_options = {.rows = connection_rows,
                                                       .row_count = sizeof connection_rows / sizeof *connection_rows};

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

    for (const struct command *c = commands; c < commands + COMMAND_COUNT; c++) {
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

    option_scanner_init(&s, &connection_options, *argc, argv);
    while ((!v.command || v.group) && !v.unknown && option_scanner_next(&s, &a)) {
        if (a.name.data) {
            v.wants_help |= slice_is(a.name, "help");
            v.wants_version |= slice_is(a.name, "version");
        } else if (take_command_word(&v, argv[a.first])) {
            remove_argument(argc, argv, a.first);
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
    count = options_pick(&connection_options, argc, argv, dropped);
    client_hide_secrets(&connection_options, count, dropped);
    if (count > 1)
        fprintf(stderr, "raftctl: %s works on local files; ignoring the connection options\n", c->words);
}

static enum status reject_command(const struct invocation *v, struct error *ret_error)
{
    static char names[COMMAND_COUNT][32];
    struct suggestion s = {.typed = slice_of_text(v->unknown ? v->unknown : "")};
    const char *group = v->group ? v->group : "", *space = v->group ? " " : "";

    for (size_t i = 0; i < COMMAND_COUNT; i++) {
        const char *name = name_in_group(&commands[i], v->group);

        if (!name)
            continue;
        snprintf(names[i], sizeof *names, "%.*s", (int)strcspn(name, " "), name);
        suggestion_consider(&s, names[i]);
    }
    for (size_t i = 0; i < COMMAND_COUNT && !v->group && !s.name; i++) /* "save" for "snapshot save" */
        suggestion_consider(&s, commands[i].words);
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
    print_usage(stderr, v->group);
    if (!v->unknown)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "a command is missing");
    return error_set(ret_error, ST_NOT_UNDERSTOOD, "unknown command \"%s%s%s\"; for anything that is not listed above, use etcdctl", group,
                     space, v->unknown);
}

static enum status run(int argc, char **argv, struct error *ret_error)
{
    struct invocation v = find_command(&argc, argv);

    if (v.wants_version) {
        printf("raftctl %s\n", PACKAGE_VERSION);
        return ST_OK;
    }
    if (!v.command && v.wants_help) {
        print_usage(stdout, v.group);
        return ST_OK;
    }
    if (!v.command)
        return reject_command(&v, ret_error);
    if (v.wants_help)
        return v.command->run_fn(2, (char *[]){argv[0], (char[]){"--help"}, NULL}, ret_error);
    if (v.command->is_local)
        drop_connection_options(v.command, &argc, argv);
    return v.command->run_fn(argc, argv, ret_error);
}

int main(int argc, char **argv)
{
    struct error error = {0};
    enum status st = run(argc, argv, &error);

    if (st != ST_OK)
        fprintf(stderr, "raftctl: %s\n", error.text);
    if (st == ST_NOT_UNDERSTOOD)
        return EXIT_NOT_UNDERSTOOD;
    return st == ST_CORRUPT ? EXIT_DAMAGED : st != ST_OK;
}
