/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl sync-unit: reads a settings file, and becomes the raftctl sync that it describes. */
#include "ctl/sync/commands/unit_command.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "common/file.h"
#include "common/mem.h"
#include "ctl/sync/commands/commands.h"
#include "ctl/sync/commands/unit_settings.h"

struct unit_conf {
    const char *words[1]; /* FILE */
    bool is_dry_run;
};

static const struct option_row rows[] = {
    {"dry-run", OPTION_BOOL, offsetof(struct unit_conf, is_dry_run), "false", 0, 0, "Check FILE, and print the command that would run."},
};

static const char *get_variable(const char *name)
{
    return getenv(name);
}

static void unset_explained(const struct settings *s, const struct env_file *names)
{
    for (struct slice rest = buf_slice(&names->settings); rest.len; slice_cut_at(&rest, 0)) {
        const char *name = (const char *)slice_cut_at(&rest, 0).data, *value = getenv(name);
        if (value && settings_explain_value(s, name, value))
            unsetenv(name);
    }
}

/* In the unit, systemd has read the file before, perhaps differently. A value that the file cannot explain is a drop-in's, and stays. */
static enum status export_variables(const char *path, const struct settings *s, struct error *ret_error)
{
    const char *pid = getenv("SYSTEMD_EXEC_PID"); /* since systemd 248 */
    bool is_unit = pid ? strtol(pid, NULL, 10) == getpid() : getenv("INVOCATION_ID") && getppid() == 1;

    command_print_warnings(buf_slice(&s->warnings));
    unset_explained(s, &s->variables);
    for (enum env_dialect d = 0; is_unit && d < ENV_CURRENT; d++) /* they may find assignments inside a quoted value */
        unset_explained(s, &s->by_older[d]);
    for (struct slice rest = buf_slice(&s->variables.settings); rest.len; slice_cut_at(&rest, 0)) {
        const char *name = (const char *)slice_cut_at(&rest, 0).data, *value = env_file_get(&s->variables, name);
        if (setenv(name, value ? value : "", !is_unit) < 0)
            return error_set(ret_error, ST_IO, "%s: cannot set %s: %s", path, name, strerror(errno));
    }
    return ST_OK;
}

/* A drop-in may name another file, or a User= that cannot read this one. systemd has then put the settings into the environment. */
static enum status export_settings(const char *path, struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = open(path, O_RDONLY | O_CLOEXEC);
    CLEANUP(settings_fini) struct settings settings = {0};
    CLEANUP(buf_fini) struct buf bytes = {0};

    if (fd < 0 && errno == EACCES && getenv("SYNC_PATH"))
        fprintf(stderr, "raftctl: warning: this user cannot read %s, so its mistakes go unnoticed; make it readable\n", path);
    else if (fd < 0 && errno == ENOENT && getenv("SYNC_PATH"))
        fprintf(stderr, "raftctl: warning: %s does not exist, so the settings come from the environment unchecked\n", path);
    else if (fd < 0 || !file_read_all(fd, ENV_FILE_BYTES_MAX, &bytes))
        return error_set(ret_error, ST_IO, "%s: cannot read the file: %s", path, strerror(errno));
    else if (buf_len(&bytes) >= ENV_FILE_BYTES_MAX)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s: the file has %u bytes or more; name a settings file", path, ENV_FILE_BYTES_MAX);
    else
        RETURN_IF_ERROR(settings_parse(&settings, path, buf_slice(&bytes), ret_error));
    return export_variables(path, &settings, ret_error);
}

static void print_command(struct slice arguments)
{
    CLEANUP(buf_fini) struct buf line = {0};

    while (arguments.len) {
        buf_append_byte(&line, ' ');
        escape_shell_word(slice_cut_at(&arguments, 0), &line);
    }
    printf("raftctl sync%s\n", buf_text(&line));
}

/* Leaves the first *count places empty, and adds the arguments to *count. The caller frees the result. */
static char **make_argv(struct buf *arguments, int *count)
{
    char **argv = mem_zero((buf_len(arguments) + (size_t)*count + 1) * sizeof *argv);

    for (size_t at = arguments->start; at < arguments->end; at += strlen((char *)arguments->data + at) + 1)
        argv[(*count)++] = (char *)arguments->data + at;
    return argv;
}

static enum status read_arguments(const char *path, struct buf *arguments, struct error *ret_error)
{
    RETURN_IF_ERROR(export_settings(path, ret_error));
    return settings_arguments(path, get_variable, arguments, ret_error);
}

enum status unit_command_run(const struct command *c, const char *path, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf arguments = {0};
    CLEANUP(free_cleanup) char **argv = NULL;
    int argc = 1, exit_status;
    char verb[] = "sync";

    RETURN_IF_ERROR(read_arguments(path, &arguments, ret_error));
    argv = make_argv(&arguments, &argc);
    argv[0] = verb;
    if (chdir("/") < 0) /* where the unit runs */
        return error_set(ret_error, ST_IO, "cannot change to the directory /: %s", strerror(errno));
    return command_run(c, argc, argv, &exit_status, ret_error);
}

/* A new process image parses the options and the environment like any other, and shows them in ps. */
static enum status exec_sync(struct buf *arguments, struct error *ret_error)
{
    char program[PATH_MAX] = "", verb[] = "sync", **argv = make_argv(arguments, &(int){2});

    argv[0] = program;
    argv[1] = verb;
    if (readlink("/proc/self/exe", program, sizeof program - 1) > 0)
        execv(program, argv);
    free(argv);
    return error_set(ret_error, ST_IO, "cannot start raftctl sync through /proc/self/exe: %s", strerror(errno));
}

static enum status run_unit(struct command_call *call, struct error *ret_error)
{
    const struct unit_conf *conf = call->conf;
    CLEANUP(buf_fini) struct buf arguments = {0};

    RETURN_IF_ERROR(read_arguments(conf->words[0], &arguments, ret_error));
    if (!conf->is_dry_run)
        return exec_sync(&arguments, ret_error);
    print_command(buf_slice(&arguments));
    return ST_OK;
}

const struct command sync_unit_command = {
    .name = "sync-unit",
    .arguments = "FILE",
    .summary = "Run sync with the settings in FILE, as the unit raftfs-sync@ does.",
    .example = "raftctl sync-unit /etc/raftfs/sync/app.env --dry-run",
    .kind = COMMAND_LOCAL,
    COMMAND_CONF(struct unit_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_unit,
};
