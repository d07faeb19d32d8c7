/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl: one table of commands. */
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/mem.h"
#include "common/options.h"
#include "ctl/check.h"
#include "ctl/log.h"
#include "ctl/provisional.h"
#include "ctl/publish.h"
#include "ctl/restore.h"
#include "ctl/revert.h"
#include "ctl/save.h"

#define BUMP_MAX 1000000000000000 /* there is room for as many revisions behind it as anybody can write */

#define EXIT_NOT_UNDERSTOOD 2
#define EXIT_DAMAGED 3

extern char **environ;

/* argv[0] is the command's last word, as a program's would be its name. */
typedef enum status (*command_fn)(int argc, char **argv, struct error *ret_error);

struct command {
    const char *words;     /* one or two */
    const char *arguments; /* as the usage shows them */
    command_fn run_fn;
};

static enum status check(int argc, char **argv, struct error *ret_error);
static enum status snapshot_status(int argc, char **argv, struct error *ret_error);
static enum status snapshot_restore(int argc, char **argv, struct error *ret_error);

static const struct command commands[] = {
    {"publish", "DIR PATH [OPTIONS]", publish_command},
    {"log", "PATH [OPTIONS]", log_command},
    {"confirm", "[PATH] [OPTIONS]", confirm_command},
    {"revert", "REVISION [PATH] [OPTIONS]", revert_command},
    {"check", "DIR", check},
    {"snapshot save", "FILE [OPTIONS]", save_command},
    {"snapshot status", "FILE", snapshot_status},
    {"snapshot restore", "FILE [--bump-revision N --mark-compacted] [OPTIONS OF RAFTD]", snapshot_restore},
};
#define COMMAND_COUNT (sizeof commands / sizeof *commands)

static const char help[] =
    "\n"
    "publish, confirm, log, revert and snapshot save ask a running cluster; --endpoints and what else says how are etcdctl's.\n"
    "\n"
    "check reads the data directory of a member that does not run, changes nothing, and says whether it is whole.\n"
    "FILE is a backup. restore makes the data directory of a member of a new cluster that begins\n"
    "with it. Give the options that the member will be started with: --name, --data-dir, --initial-cluster and\n"
    "--initial-advertise-peer-urls; and do the same for each member, with the same file. raftctl(8) tells more.\n";

static void print_usage(FILE *out)
{
    for (size_t i = 0; i < COMMAND_COUNT; i++)
        fprintf(out, "%s raftctl %s %s\n", i ? "      " : "usage:", commands[i].words, commands[i].arguments);
    fputs(help, out);
}

/* ---- commands that ask no cluster: each takes one path ---- */

struct arguments {
    struct conf_flags raftd; /* first, for the offsets in raftd's rows. Only restore takes more of it than help */
    const char *words[2];    /* the path, and one too many */
    int64_t bump_revision;
    bool mark_compacted;
};

static const struct option_row help_row = {"help", OPTION_BOOL, offsetof(struct arguments, raftd.help), "false", 0, 0, "print this"};

static const struct option_row restore_rows[] = {
    {"bump-revision", OPTION_NUMBER, offsetof(struct arguments, bump_revision), "0", 0, BUMP_MAX,
     "how much higher the revision will be than the backup's"},
    {"mark-compacted", OPTION_BOOL, offsetof(struct arguments, mark_compacted), "false", 0, 0, "and nothing before it can be read"},
};
#define RESTORE_ROW_COUNT (sizeof restore_rows / sizeof *restore_rows)

static enum status refuse_count(command_fn run_fn, const char *too, struct error *ret_error)
{
    const struct command *c = commands;

    while (c->run_fn != run_fn)
        c++;
    return error_set(ret_error, ST_NOT_UNDERSTOOD, "too %s arguments: raftctl %s %s", too, c->words, c->arguments);
}

/* Options may stand before the path and behind it. With --help the usage is printed, and there need be no path. */
static enum status parse_arguments(command_fn run_fn, struct option_table table, int argc, char **argv, struct arguments *a,
                                   struct error *ret_error)
{
    table.words_offset = offsetof(struct arguments, words);
    table.word_count_max = 2;
    if (options_parse(&table, a, argc, argv, NULL, NULL, ret_error) != ST_OK)
        return ST_NOT_UNDERSTOOD;
    if (a->raftd.help)
        print_usage(stdout);
    else if (!a->words[0] || a->words[1])
        return refuse_count(run_fn, a->words[0] ? "many" : "few", ret_error);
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

/* By one table of its own options and raftd's: only who knows all can tell the file from a value, and what a misspelled one means. */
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

/* etcdutl: the one is nothing without the other. */
static enum status check_bump(const struct arguments *a, struct error *ret_error)
{
    if (a->bump_revision && !a->mark_compacted)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--bump-revision needs --mark-compacted: what was between the two revisions cannot be read");
    if (!a->bump_revision && a->mark_compacted)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--mark-compacted needs --bump-revision, more than the revisions that the backup lacks");
    return ST_OK;
}

/* argv: what raftd would be started with. */
static enum status parse_member(struct conf *conf, int argc, char **argv, struct error *ret_error)
{
    if (conf_parse(conf, argc, argv, environ, ret_error) != ST_OK)
        return ST_NOT_UNDERSTOOD;
    if (conf->flags.help || conf->flags.version) /* conf_parse has stopped at that */
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--%s is no option of a member: leave it out",
                         conf->flags.help ? "help" : "version");
    return conf_check_self(conf, ret_error) == ST_OK ? ST_OK : ST_NOT_UNDERSTOOD;
}

static enum status snapshot_restore(int argc, char **argv, struct error *ret_error)
{
    static struct conf conf;
    struct arguments a = {0};
    char **of_raftd;
    enum status st = parse_restore(argc, argv, &a, ret_error);

    if (st != ST_OK || a.raftd.help)
        return st;
    of_raftd = mem_zero(((size_t)argc + 1) * sizeof *of_raftd);
    st = check_bump(&a, ret_error);
    if (st == ST_OK)
        st = parse_member(&conf, options_pick(&conf_options, &argc, argv, of_raftd), of_raftd, ret_error);
    if (st == ST_OK)
        st = backup_restore(&(struct restore_order){a.words[0], &conf, a.bump_revision}, ret_error);
    if (st == ST_OK)
        printf("%s: restored; start raftd with the same options\n", conf.data_dir);
    conf_fini(&conf);
    free(of_raftd);
    return st;
}

/* ---- which command ---- */

/* How many of the arguments are the command's words; 0: it is another one. */
static int count_words(const struct command *c, int argc, char **argv)
{
    const char *second = strchr(c->words, ' ');
    size_t len = second ? (size_t)(second - c->words) : strlen(c->words);

    if (argc < 1 || strlen(argv[0]) != len || memcmp(argv[0], c->words, len) != 0)
        return 0;
    if (!second)
        return 1;
    return argc > 1 && strcmp(argv[1], second + 1) == 0 ? 2 : 0;
}

static const struct command *find_command(int *argc, char ***argv)
{
    for (size_t i = 0; i < COMMAND_COUNT; i++) {
        int words = count_words(&commands[i], *argc, *argv);
        if (!words)
            continue;
        *argc -= words - 1;
        *argv += words - 1;
        return &commands[i];
    }
    return NULL;
}

int main(int argc, char **argv)
{
    const struct command *command;
    struct error error = {0};
    enum status st;

    if (argc > 1 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0)) {
        print_usage(stdout);
        return 0;
    }
    if (argc > 1 && strcmp(argv[1], "--version") == 0) {
        printf("raftctl %s\n", PACKAGE_VERSION);
        return 0;
    }
    argc--;
    argv++;
    command = find_command(&argc, &argv);
    if (!command) {
        print_usage(stderr);
        return EXIT_NOT_UNDERSTOOD;
    }
    st = command->run_fn(argc, argv, &error);
    if (st != ST_OK)
        fprintf(stderr, "raftctl: %s\n", error.text);
    if (st == ST_NOT_UNDERSTOOD)
        return EXIT_NOT_UNDERSTOOD;
    return st == ST_CORRUPT ? EXIT_DAMAGED : st != ST_OK;
}
