/* SPDX-License-Identifier: Apache-2.0 */
/* Running another program: its streams, its exit status and its time limit. */
#include <errno.h>
#include <signal.h>
#include <sys/wait.h>

#include "common/subprocess.h"
#include "tests/unit/check.h"

#define SHELL(command) ((const char *const[]){"sh", "-c", command, NULL})
#define ALL_CAPTURED                                                                                                                       \
    {                                                                                                                                      \
        SUBPROCESS_CAPTURE, SUBPROCESS_CAPTURE, SUBPROCESS_CAPTURE                                                                         \
    }
#define BEYOND_A_PIPE_BYTES (1u << 20)

static void assert_no_child(void)
{
    assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
    assert_int_equal(errno, ECHILD);
}

static void streams_larger_than_a_pipe_do_not_block(void **state)
{
    static uint8_t input[BEYOND_A_PIPE_BYTES];
    struct subprocess p = {.argv = SHELL("head -c 100000 /dev/zero | tr '\\0' e >&2; cat; exit 3"),
                           .streams = ALL_CAPTURED,
                           .input = slice_of(input, sizeof input),
                           .limit_s = SUBPROCESS_BRIEF_S};
    struct buf out = {0};
    struct error error;

    (void)state;
    memset(input, 'i', sizeof input);
    assert_int_equal(subprocess_run(&p, &out, &error), ST_OK);
    assert_true(slice_equal(buf_slice(&out), p.input));
    assert_int_equal(strspn(p.complaint, "e"), sizeof p.complaint - 1);
    assert_int_equal(WEXITSTATUS(p.status), 3);
    buf_fini(&out);
}

static void a_hung_program_is_killed_and_named(void **state)
{
    static const enum subprocess_stream outputs[] = {SUBPROCESS_CAPTURE, SUBPROCESS_DISCARD};

    (void)state;
    for (size_t i = 0; i < sizeof outputs / sizeof *outputs; i++) {
        struct subprocess p = {.argv = SHELL("exec sleep 9999"), .streams = {[STDOUT_FILENO] = outputs[i]}, .limit_s = 1};
        struct buf out = {0};
        struct error error;

        assert_int_equal(subprocess_run(&p, &out, &error), ST_IO);
        assert_non_null(strstr(error.text, "\"sh -c exec sleep 9999\" hung for 1 s"));
        assert_true(p.has_hung);
        assert_no_child();
        buf_fini(&out);
    }
}

static void a_missing_program_gets_the_advice(void **state)
{
    struct subprocess p = {.argv = (const char *const[]){"/no/program", NULL}, .streams = ALL_CAPTURED, .advice = "install it"};
    struct error error;

    (void)state;
    assert_int_equal(subprocess_start(&p, &error), ST_IO);
    assert_int_equal(subprocess_stop(&p, &error), ST_OK);
    assert_string_equal(error.text, "cannot run /no/program: No such file or directory; install it");
    assert_int_equal(p.status, -1);
}

static void the_exit_status_survives_an_ignored_sigchld(void **state)
{
    (void)state;
    signal(SIGCHLD, SIG_IGN);
    assert_true(subprocess_run_quietly(SHELL("exit 0")));
    assert_false(subprocess_run_quietly(SHELL("exit 1")));
    assert_true(signal(SIGCHLD, SIG_DFL) == SIG_IGN);
}

static void a_program_stops_although_its_parent_blocks_sigterm(void **state)
{
    struct subprocess p = {.argv = (const char *const[]){"sleep", "9999", NULL}, .limit_s = SUBPROCESS_BRIEF_S};
    struct error error;
    sigset_t term, old;

    (void)state;
    sigemptyset(&term);
    sigaddset(&term, SIGTERM);
    sigprocmask(SIG_BLOCK, &term, &old);
    assert_int_equal(subprocess_start(&p, &error), ST_OK);
    sigprocmask(SIG_SETMASK, &old, NULL);
    assert_false(subprocess_has_ended(&p));
    assert_int_equal(subprocess_stop(&p, &error), ST_OK);
    assert_int_equal(WTERMSIG(p.status), SIGTERM);
    assert_no_child();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(streams_larger_than_a_pipe_do_not_block),
        cmocka_unit_test(a_hung_program_is_killed_and_named),
        cmocka_unit_test(a_missing_program_gets_the_advice),
        cmocka_unit_test(the_exit_status_survives_an_ignored_sigchld),
        cmocka_unit_test(a_program_stops_although_its_parent_blocks_sigterm),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
