/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/text_diff.h"

#include <errno.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/escape.h"

enum { OLD, NEW, OUTPUT, FILES };

/* Returns a memory file that child processes inherit, or NULL with errno set. */
static FILE *memory_file(struct slice content)
{
    int fd = memfd_create("raftctl-diff", 0);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "w+");

    if (!file && fd >= 0)
        close(fd);
    if (file && content.len && (fwrite(content.data, 1, content.len, file) != content.len || fflush(file))) {
        fclose(file);
        return NULL;
    }
    return file;
}

static enum status run_diff(const char *old_label, const char *new_label, FILE *const *files, struct error *ret_error)
{
    char old_path[40], new_path[40], *argv[9];
    const char *words[9] = {"diff", "-u", "--label", old_label, "--label", new_label, old_path, new_path};
    posix_spawn_file_actions_t actions;
    pid_t pid;
    int error, status = 0;

    snprintf(old_path, sizeof old_path, "/proc/self/fd/%d", fileno(files[OLD]));
    snprintf(new_path, sizeof new_path, "/proc/self/fd/%d", fileno(files[NEW]));
    memcpy(argv, words, sizeof argv);
    posix_spawn_file_actions_init(&actions);
    error = posix_spawn_file_actions_adddup2(&actions, fileno(files[OUTPUT]), STDOUT_FILENO);
    if (!error)
        error = posix_spawnp(&pid, argv[0], &actions, NULL, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    if (error)
        return error_set(ret_error, ST_IO, "cannot run diff: %s; install diffutils, or use --brief", strerror(error));
    if (waitpid(pid, &status, 0) < 0 || !WIFEXITED(status) || WEXITSTATUS(status) > 1)
        return error_set(ret_error, ST_IO, "%s: diff failed; use --brief to list only the names", new_label);
    return ST_OK;
}

static void print_escaped(struct slice text)
{
    struct buf out = {0};

    for (size_t len; text.len; text = slice_behind(text, len))
        if (escape_classify(text, &len) == CHAR_PRINTABLE || text.data[0] == '\t' || text.data[0] == '\n')
            buf_append(&out, text.data, len);
        else
            escape_name(slice_of(text.data, len), &out);
    fputs(buf_text(&out), stdout);
    buf_fini(&out);
}

static void print_output(FILE *file)
{
    bool is_terminal = isatty(STDOUT_FILENO);
    char *line = NULL;
    size_t cap = 0;
    ssize_t len;

    rewind(file);
    while ((len = getline(&line, &cap, file)) > 0)
        if (is_terminal)
            print_escaped(slice_of(line, (size_t)len));
        else
            fwrite(line, 1, (size_t)len, stdout);
    free(line);
}

enum status text_diff_print(const char *old_label, struct slice old, const char *new_label, struct slice new, struct error *ret_error)
{
    const struct slice contents[FILES] = {[OLD] = old, [NEW] = new};
    FILE *files[FILES] = {0};
    enum status st = ST_OK;
    int count = 0;

    while (count < FILES && (files[count] = memory_file(contents[count])))
        count++;
    if (count < FILES)
        st = error_set(ret_error, ST_IO, "cannot create a memory file for diff: %s; use --brief", strerror(errno));
    else if ((st = run_diff(old_label, new_label, files, ret_error)) == ST_OK)
        print_output(files[OUTPUT]);
    while (count--)
        fclose(files[count]);
    return st;
}
