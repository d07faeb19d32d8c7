/* SPDX-License-Identifier: Apache-2.0 */
/* The restart decisions of raftctl run, and the agreement of its table with the units in etc/. */
#include "tests/unit/check.h"

#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "ctl/run/lifecycle.h"
#include "ctl/run/units.h"
#include "ctl/setup/machine/machine.h"

/* It completes the sandbox of systemd, which raftctl run does not build. */
#define SANDBOX_VARIABLE "RAFTFS_FORBID_UNIX_SOCKETS=yes"

static struct lifecycle running(void)
{
    struct lifecycle l = {0};

    lifecycle_start(&l);
    assert_int_equal(lifecycle_step(&l, true, 0), LIFECYCLE_SPAWN);
    assert_int_equal(lifecycle_get_outcome(&l, true), LIFECYCLE_PENDING);
    lifecycle_on_ready(&l);
    assert_int_equal(lifecycle_get_outcome(&l, true), LIFECYCLE_DONE);
    return l;
}

static void a_failed_service_restarts_after_the_pause_or_on_request(void **state)
{
    struct lifecycle l = running();

    (void)state;
    lifecycle_on_exit(&l, true, 7);
    assert_int_equal(lifecycle_get_outcome(&l, true), LIFECYCLE_FAILED);
    assert_int_equal(lifecycle_get_deadline_ns(&l), 7 + LIFECYCLE_PAUSE_NS);
    assert_int_equal(lifecycle_step(&l, true, 6 + LIFECYCLE_PAUSE_NS), LIFECYCLE_WAIT);
    assert_int_equal(lifecycle_step(&l, true, 7 + LIFECYCLE_PAUSE_NS), LIFECYCLE_SPAWN);
    lifecycle_on_exit(&l, true, 0);
    lifecycle_start(&l);
    assert_int_equal(lifecycle_step(&l, true, 0), LIFECYCLE_SPAWN);
}

static void a_final_exit_or_a_stop_ends_the_restarts(void **state)
{
    struct lifecycle ended = running(), stopped = running();

    (void)state;
    lifecycle_on_exit(&ended, false, 0);
    assert_int_equal(lifecycle_get_outcome(&ended, true), LIFECYCLE_FAILED);
    assert_int_equal(lifecycle_step(&ended, true, 2 * LIFECYCLE_PAUSE_NS), LIFECYCLE_WAIT);
    lifecycle_on_exit(&stopped, true, 0);
    lifecycle_stop(&stopped);
    assert_int_equal(lifecycle_get_outcome(&stopped, false), LIFECYCLE_DONE);
    assert_int_equal(lifecycle_step(&stopped, true, 2 * LIFECYCLE_PAUSE_NS), LIFECYCLE_WAIT);
}

static void a_stop_waits_for_its_turn_and_then_kills_once(void **state)
{
    struct lifecycle l = running();

    (void)state;
    lifecycle_stop(&l);
    assert_int_equal(lifecycle_step(&l, false, 0), LIFECYCLE_WAIT);
    assert_int_equal(lifecycle_step(&l, true, 1), LIFECYCLE_TERMINATE);
    lifecycle_stop(&l);
    assert_int_equal(lifecycle_step(&l, true, LIFECYCLE_STOP_NS), LIFECYCLE_WAIT);
    assert_int_equal(lifecycle_step(&l, true, 1 + LIFECYCLE_STOP_NS), LIFECYCLE_KILL);
    assert_int_equal(lifecycle_step(&l, true, 2 + LIFECYCLE_STOP_NS), LIFECYCLE_WAIT);
    assert_int_equal(lifecycle_get_outcome(&l, false), LIFECYCLE_PENDING);
    lifecycle_on_exit(&l, true, 0);
    assert_int_equal(lifecycle_get_outcome(&l, false), LIFECYCLE_DONE);
}

static void a_restart_is_done_only_when_the_new_process_is_ready(void **state)
{
    struct lifecycle l = running();

    (void)state;
    lifecycle_stop(&l);
    lifecycle_start(&l);
    assert_int_equal(lifecycle_get_outcome(&l, true), LIFECYCLE_PENDING);
    assert_int_equal(lifecycle_get_outcome(&l, false), LIFECYCLE_FAILED);
    assert_int_equal(lifecycle_step(&l, true, 0), LIFECYCLE_TERMINATE);
    lifecycle_on_ready(&l);
    assert_int_equal(lifecycle_get_outcome(&l, true), LIFECYCLE_PENDING);
    lifecycle_on_exit(&l, false, 0);
    assert_int_equal(lifecycle_step(&l, true, 0), LIFECYCLE_SPAWN);
    lifecycle_on_ready(&l);
    assert_int_equal(lifecycle_get_outcome(&l, true), LIFECYCLE_DONE);
}

static void names_are_those_of_systemctl_and_cannot_be_paths(void **state)
{
    static const char *const unknown[] = {"", ".service", "raftd@a", "raftfs-sync@", "raftfs-sync@../a", "raftfs-sync@a b", "mnt-raftfs"};
    char name[UNIT_NAME_BYTES], too_long[2 * UNIT_NAME_BYTES];
    const struct unit *u = NULL;
    struct error error;

    (void)state;
    assert_int_equal(unit_find("raftfs-sync@a.b.service", &u, name, &error), ST_OK);
    assert_string_equal(name, "raftfs-sync@a.b");
    assert_false(unit_restarts_after(u, W_EXITCODE(2, 0)));
    assert_true(unit_restarts_after(u, W_EXITCODE(0, 0)) && unit_restarts_after(u, W_EXITCODE(0, SIGINT)));
    for (size_t i = 0; i < sizeof unknown / sizeof *unknown; i++)
        assert_int_equal(unit_find(unknown[i], &u, name, &error), ST_NOT_FOUND);
    snprintf(too_long, sizeof too_long, "raftfs-sync@%0*d", UNIT_NAME_BYTES, 0);
    assert_int_equal(unit_find(too_long, &u, name, &error), ST_NOT_FOUND);
}

/* ---- the units ---- */

/* Checks the values of all lines of `key`, joined by blanks. NULL: there is no such line. */
static void assert_setting(struct slice file, const char *key, const char *expected)
{
    struct slice line, name, value;
    struct buf found = {0};

    for (struct text_lines lines = {.rest = file}; text_next_line(&lines, &line);)
        if (text_setting(line, &name, &value) && slice_is(name, key) && !slice_is(value, SANDBOX_VARIABLE))
            buf_printf(&found, "%s%.*s", buf_len(&found) ? " " : "", (int)value.len, (const char *)value.data);
    assert_string_equal(buf_text(&found), expected ? expected : "");
    buf_fini(&found);
}

static void assert_list(struct slice file, const char *key, const char *first, const char *each, const char *const list[UNIT_LIST_MAX])
{
    struct buf text = {0};

    for (size_t i = 0; i < UNIT_LIST_MAX && list[i]; i++)
        buf_printf(&text, "%s%s%s", i ? " " : first, each, list[i]);
    assert_setting(file, key, buf_text(&text));
    buf_fini(&text);
}

static void assert_service(const struct unit *u, struct buf *text)
{
    struct slice file = buf_slice(text);
    struct buf expected = {0};

    assert_list(file, "ExecStart", "@bindir@/", "", u->command);
    assert_list(file, "Environment", "", "", u->variables);
    if (strchr(u->name, '@')) { /* raftctl sync-unit reads the file itself */
        assert_setting(file, "EnvironmentFile", u->condition);
    } else {
        assert_list(file, "EnvironmentFile", "", "-", u->variable_files);
        assert_setting(file, "ConditionPathExists", u->condition);
    }
    assert_setting(file, "User", u->user);
    assert_setting(file, "StateDirectory", u->state_dir ? u->state_dir + strlen("/var/lib/") : NULL);
    assert_setting(file, "UMask", u->umask == 0022 ? NULL : u->umask == 0077 ? "0077" : "another");
    assert_setting(file, "NoNewPrivileges", u->has_no_new_privileges ? "yes" : NULL);
    assert_setting(file, "LimitCORE", u->has_no_core ? "0" : NULL);
    assert_int_equal(strstr(buf_text(text), "\nType=notify\n") != NULL, u->notifies);
    assert_int_equal(strstr(buf_text(text), "\nExecReload=") != NULL, u->reloads);
    assert_setting(file, "Restart", unit_restarts_after(u, 0) ? "always" : "on-failure");
    for (unsigned i = 0; i < u->final_status_count; i++)
        buf_printf(&expected, "%s%d", i ? " " : "", u->final_statuses[i]);
    assert_setting(file, "RestartPreventExitStatus", buf_text(&expected));
    buf_clear(&expected);
    buf_printf(&expected, "%lld", LIFECYCLE_PAUSE_NS / NS_PER_S);
    assert_setting(file, "RestartSec", buf_text(&expected));
    buf_fini(&expected);
}

static void assert_unit(const char *path)
{
    const char *base = strrchr(path, '/') + 1, *end = strstr(base, ".service.in");
    char name[UNIT_NAME_BYTES], found[UNIT_NAME_BYTES];
    const struct unit *u = NULL;
    struct buf text = {0};
    struct error error;

    assert_int_equal(machine_read(path, &text, &error), ST_OK);
    snprintf(name, sizeof name, "%.*s%s", end ? (int)(end - base) : (int)strlen(base), base, strstr(buf_text(&text), "%i") ? "@a" : "");
    assert_int_equal(unit_find(name, &u, found, &error), ST_OK);
    if (u->alias && strcmp(name, u->alias) == 0) {
        snprintf(name, sizeof name, "%s.service", u->name);
        assert_setting(buf_slice(&text), "Wants", name);
    } else if (end) {
        assert_service(u, &text);
    }
    assert_setting(buf_slice(&text), "What", u->what);
    assert_setting(buf_slice(&text), "Where", u->where);
    assert_setting(buf_slice(&text), "Options", u->options);
    if (u->where)
        assert_list(buf_slice(&text), "EnvironmentFile", "", "-", u->variable_files);
    buf_fini(&text);
}

static void the_table_agrees_with_the_units(void **state)
{
    const char *srcdir = getenv("srcdir");
    size_t count = UNIT_COUNT;
    glob_t files;

    (void)state;
    assert_int_equal(chdir(srcdir ? srcdir : "."), 0);
    assert_int_equal(glob("etc/*.{service.in,service,mount,timer,socket,path}", GLOB_BRACE, NULL, &files), 0);
    for (size_t i = 0; i < files.gl_pathc; i++)
        assert_unit(files.gl_pathv[i]);
    for (size_t i = 0; i < UNIT_COUNT; i++)
        count += units[i].alias != NULL;
    assert_int_equal(files.gl_pathc, count);
    globfree(&files);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_service_restarts_after_the_pause_or_on_request),
        cmocka_unit_test(a_final_exit_or_a_stop_ends_the_restarts),
        cmocka_unit_test(a_stop_waits_for_its_turn_and_then_kills_once),
        cmocka_unit_test(a_restart_is_done_only_when_the_new_process_is_ready),
        cmocka_unit_test(names_are_those_of_systemctl_and_cannot_be_paths),
        cmocka_unit_test(the_table_agrees_with_the_units),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
