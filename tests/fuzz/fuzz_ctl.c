/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes raftctl's commands against a store that sends arbitrary responses (store.h). Each command must succeed or fail with a
 * message. As in fuzz_mount.c, the functions below replace the network and the clock, so each input is deterministic.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/options.h"
#include "common/mem.h"
#include "ctl/client/client.h"
#include "ctl/config/commands.h"
#include "ctl/data/save.h"
#include "tests/fuzz/outside.h"
#include "tests/unit/temp_dir.h"

#define IDLE_NS (20 * NS_PER_MS)
#define WORDS_MAX 10
#define TURNS 3                 /* a request, the store's response, and ours */
#define END_NS (600 * NS_PER_S) /* limit for any command: there are few responses, of one second each */

/* Keeps the caller's ETCDCTL_* variables from affecting the run. */
char **__wrap_options_environment(const struct option_table *table, char **envp);
char **__wrap_options_environment(const struct option_table *table, char **envp)
{
    (void)table;
    (void)envp;
    return mem_zero(sizeof(char *));
}

void __real_loop_run_once(struct loop *l, int max_wait_ms);

/* Runs wherever the command would block. */
void __wrap_loop_run_once(struct loop *l, int max_wait_ms);
void __wrap_loop_run_once(struct loop *l, int max_wait_ms)
{
    if (max_wait_ms == 0) {
        __real_loop_run_once(l, 0);
        return;
    }
    outside.now_ns += IDLE_NS;
    INVARIANT(outside.now_ns < END_NS);
    if (draw_u8(&outside.in) >= 230)
        fuzz_store_change(outside.store);
    for (int i = 0; i < TURNS; i++) {
        __real_loop_run_once(l, 0);
        fuzz_store_run(outside.store);
    }
}

static void make_tree(const char *dir)
{
    int dir_fd, fd;

    INVARIANT(mkdir(dir, 0755) == 0);
    dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    INVARIANT(dir_fd >= 0 && mkdirat(dir_fd, "a", 0700) == 0 && symlinkat("a", dir_fd, "c") == 0);
    fd = openat(dir_fd, "b", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    INVARIANT(fd >= 0 && write(fd, "b", 1) == 1);
    close(fd);
    close(dir_fd);
}

static void run(const char *tree, unsigned which, bool has_user)
{
    static const struct {
        const struct command *command;
        const char *words[4]; /* NULL: the tree; "": a file in it */
        int count;
    } commands[] = {
        {&log_command, {"/"}, 1},
        {&log_command, {"/a", "--limit=2"}, 2},
        {&revert_command, {"3"}, 1},
        {&revert_command, {"2", "/a"}, 2},
        {&revert_command, {"4", "/", "--force"}, 3},
        {&publish_command, {NULL, "/a"}, 2},
        {&confirm_command, {"/a"}, 1},
        {&publish_command, {NULL, "/", "--confirm=5m"}, 3},
        {&save_command, {""}, 1},
    };
    char user[] = "--user=a:b"; /* raftctl overwrites it and puts a copy into argv */
    const char *words[WORDS_MAX] = {"raftctl", user, "--endpoints=http://127.0.0.1:1", "--command-timeout=1s", "--dial-timeout=1s"};
    char *argv[WORDS_MAX], file[140];
    struct error error = {0};
    int count = 5, exit_status;

    which %= sizeof commands / sizeof *commands;
    if (!has_user)
        words[1] = "--insecure-transport";
    snprintf(file, sizeof file, "%s/b", tree);
    for (int i = 0; i < commands[which].count; i++) {
        const char *word = commands[which].words[i];
        words[count++] = !word ? tree : *word ? word : file;
    }
    memcpy(argv, words, sizeof argv);
    INVARIANT(command_run(commands[which].command, count, argv, &exit_status, &error) == ST_OK || error.text[0]);
    if (argv[1] != words[1])
        free(argv[1]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char dir[100], tree[120];
    unsigned which;
    bool has_user;

    INVARIANT(freopen("/dev/null", "w", stdout)); /* discards the commands' output */
    INVARIANT(temp_dir_make(dir, sizeof dir, "fuzz"));
    snprintf(tree, sizeof tree, "%s/tree", dir);
    make_tree(tree);
    outside.in = reader_of(slice_of(data, size));
    outside.now_ns = NS_PER_S;
    which = draw_u8(&outside.in);
    has_user = draw_below(&outside.in, 4) == 1;
    outside.store = fuzz_store_new(dir, "/", &outside.in);
    for (uint64_t n = draw_below(&outside.in, 16); n; n--)
        fuzz_store_change(outside.store);
    run(tree, which, has_user);
    fuzz_store_free(outside.store);
    temp_dir_remove(dir);
    return 0;
}
