/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/data/local_commands.h"

#include <stdlib.h>
#include <unistd.h>

#include "common/backup_mount.h"
#include "common/cleanup.h"
#include "common/escape.h"
#include "common/mem.h"
#include "ctl/data/check.h"
#include "ctl/data/restore.h"
#include "ctl/data/salvage.h"

struct path_conf {
    const char *words[1];
};

struct restore_conf {
    struct conf_flags raftd;
    const char *words[1];
    int64_t bump_revision;
    bool mark_compacted, skip_hash_check;
};

static const struct option_row restore_rows[] = {
    {"bump-revision", OPTION_NUMBER, offsetof(struct restore_conf, bump_revision), "0", 0, RESTORE_BUMP_MAX,
     "Start the new cluster this many revisions after the backup's revision."},
    {"mark-compacted", OPTION_BOOL, offsetof(struct restore_conf, mark_compacted), "false", 0, 0,
     "Mark all earlier revisions as compacted."},
    {"skip-hash-check", OPTION_BOOL, offsetof(struct restore_conf, skip_hash_check), "false", 0, 0,
     "Accept an etcd snapshot whose SHA-256 checksum is missing or wrong."},
};

struct salvage_conf {
    const char *words[2];
    int64_t index, term;
};

static const struct option_row salvage_rows[] = {
    {"index", OPTION_NUMBER, offsetof(struct salvage_conf, index), NULL, 1, INT64_MAX,
     "The index of the entry on which the member crashed. Required."},
    {"term", OPTION_NUMBER, offsetof(struct salvage_conf, term), NULL, 1, INT64_MAX, "The term of that entry. Required."},
};

static enum status run_check(struct command_call *call, struct error *ret_error)
{
    return check_data(((const struct path_conf *)call->conf)->words[0], ret_error);
}

static enum status run_describe(struct command_call *call, struct error *ret_error)
{
    return backup_describe(((const struct path_conf *)call->conf)->words[0], ret_error);
}

/* As in etcdutl, each of the two options requires the other. */
static enum status check_bump(const struct restore_conf *a, struct error *ret_error)
{
    if (a->bump_revision && !a->mark_compacted)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--bump-revision needs --mark-compacted: the skipped revisions have no history, so add that option");
    if (!a->bump_revision && a->mark_compacted)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--mark-compacted needs --bump-revision N, with N above the number of writes since the backup");
    return ST_OK;
}

/* Parses argv as raftd's command line. */
static enum status parse_member(struct conf *conf, int argc, char **argv, struct error *ret_error)
{
    if (conf_parse(conf, argc, argv, environ, ret_error) != ST_OK)
        return ST_NOT_UNDERSTOOD;
    fputs(buf_text(&conf->file.warnings), stderr); /* a misspelled key could restore another member than intended */
    if (conf->flags.help || conf->flags.version)   /* conf_parse stops early for these */
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--%s is not an option for a restored member; remove it",
                         conf->flags.help ? "help" : "version");
    return conf_check_self(conf, ret_error) == ST_OK ? ST_OK : ST_NOT_UNDERSTOOD;
}

static enum status restore_member(const struct restore_conf *a, struct conf *conf, int argc, char **argv, struct error *ret_error)
{
    const struct restore_options options = {.path = a->words[0],
                                            .conf = conf,
                                            .bump_revision = a->bump_revision,
                                            .skip_hash_check = a->skip_hash_check,
                                            .omits_users = backup_mount_is_caller()};
    CLEANUP(buf_fini) struct buf shown = {0};

    RETURN_IF_ERROR(parse_member(conf, argc, argv, ret_error));
    RETURN_IF_ERROR(backup_restore(&options, ret_error));
    escape_name(slice_of_text(conf->data_dir), &shown);
    printf("%s: restored; start raftd with the same options\n", buf_text(&shown));
    return ST_OK;
}

static enum status run_restore(struct command_call *call, struct error *ret_error)
{
    static struct conf conf;
    const struct restore_conf *a = call->conf;
    CLEANUP(free_cleanup) char **raftd_argv = mem_zero(((size_t)call->argc + 1) * sizeof *raftd_argv);
    char **argv = call->argv;
    int argc = 0, raftd_argc;
    enum status st;

    RETURN_IF_ERROR(check_bump(a, ret_error));
    for (int i = 0; i < call->argc; i++)
        if (argv[i] != a->words[0]) /* raftd's table would take a file named 0 for the value of a switch */
            argv[argc++] = argv[i];
    raftd_argc = options_pick(&conf_options, &argc, argv, raftd_argv);
    st = restore_member(a, &conf, raftd_argc, raftd_argv, ret_error);
    conf_fini(&conf);
    return st;
}

static enum status run_salvage(struct command_call *call, struct error *ret_error)
{
    const struct salvage_conf *a = call->conf;

    if (!a->index || !a->term)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "give --index and --term; the member's log has them in the line with event=server.apply_crashed");
    return backup_salvage(a->words[0], (uint64_t)a->index, (uint64_t)a->term, a->words[1], ret_error);
}

const struct command check_command = {
    .name = "check",
    .arguments = "DIR",
    .summary = "Check the data directory of a stopped member for corruption.",
    .example = "raftctl check /var/lib/raftd",
    .kind = COMMAND_LOCAL,
    COMMAND_CONF(struct path_conf),
    .run_fn = run_check,
};

const struct command describe_command = {
    .name = "snapshot status",
    .arguments = "FILE",
    .summary = "Verify and describe a backup or an etcd snapshot.",
    .example = "raftctl snapshot status backup.db",
    .kind = COMMAND_LOCAL,
    COMMAND_CONF(struct path_conf),
    .run_fn = run_describe,
};

const struct command restore_command = {
    .name = "snapshot restore",
    .arguments = "FILE",
    .summary = "Create a data directory for a new cluster from a backup or an etcd snapshot.",
    .example = "raftctl snapshot restore backup.db --data-dir /var/lib/raftd",
    .kind = COMMAND_LOCAL,
    COMMAND_CONF(struct restore_conf),
    COMMAND_ROWS(restore_rows),
    .raftd_options = &conf_options,
    .run_fn = run_restore,
};

const struct command salvage_command = {
    .name = "snapshot salvage",
    .arguments = "DIR FILE",
    .summary = "Make a backup from a member that crashes on a log entry.",
    .details = "It has every write before the entry that the member's last log line names. Stop raftd first. DIR is not changed.",
    .example = "raftctl snapshot salvage --index 1042 --term 3 /var/lib/raftd backup.db",
    .kind = COMMAND_LOCAL,
    COMMAND_CONF(struct salvage_conf),
    COMMAND_ROWS(salvage_rows),
    .run_fn = run_salvage,
};
