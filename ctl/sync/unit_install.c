/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/unit_install.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/certs/identity.h"
#include "ctl/client/retry.h"
#include "ctl/rollout/fleet.h"
#include "ctl/setup/machine.h"
#include "ctl/setup/manager.h"
#include "ctl/sync/reporter.h"
#include "ctl/sync/settings.h"
#include "ctl/tree/path.h"
#include "proto/certificates.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:_.-"
#define UNIT_NAME_LEN_MAX 100
#define POLL_NS (200 * NS_PER_MS)
#define FETCH_WAIT_NS (60 * NS_PER_S)
#define COMMAND_COUNT 5 /* that can precede a final report: render, check, reload, and the health command twice */

/* ---- the settings ---- */

struct translation {
    const char *cwd; /* the unit runs in /, so relative paths become absolute */
    struct settings_writer writer;
    struct buf path;
    bool has_endpoints;
};

static const char *make_absolute(struct translation *t, const char *path)
{
    buf_clear(&t->path);
    if (*path && *path != '/')
        buf_printf(&t->path, "%s%s", t->cwd, t->cwd[1] ? "/" : "");
    buf_append_text(&t->path, path);
    return buf_text(&t->path);
}

static void add_option(struct translation *t, const struct command_call *call, const struct option_value *v)
{
    struct slice name = slice_of_text(v->row->name);
    const char *value = v->row->kind == OPTION_FILE || slice_is(name, "state-dir") ? make_absolute(t, v->text) : v->text;
    char variable[OPTION_VARIABLE_BYTES];

    if (slice_is(name, "install") || (slice_is(name, "endpoints") && t->has_endpoints))
        return;
    if (slice_is(name, "endpoints")) { /* one variable must hold all repetitions */
        value = ((const struct client_conf *)call->conf)->endpoints;
        t->has_endpoints = true;
    }
    options_name_variable(call->table, v->row, variable);
    if (options_find(&client_connection_options, name)) /* as a variable, so that ps shows no password */
        settings_write_variable(&t->writer, variable, value);
    else
        settings_write_option(&t->writer, v->row->name, value);
}

static enum status translate(const struct unit_install *i, const struct command_call *call, struct buf *text, struct error *ret_error)
{
    char cwd[PATH_MAX];
    struct translation t = {.cwd = cwd};

    if (!getcwd(cwd, sizeof cwd))
        return error_set(ret_error, ST_IO, "cannot find the working directory: %s; change to another one", strerror(errno));
    settings_write_variable(&t.writer, "SYNC_PATH", i->path);
    settings_write_variable(&t.writer, "SYNC_DIR", make_absolute(&t, i->dir));
    for (size_t n = 0; n < call->texts->given_count; n++)
        add_option(&t, call, &call->texts->given[n]);
    buf_append_text(text, "# Written by raftctl sync --install. Restart the unit after a change.\n");
    settings_writer_finish(&t.writer, text);
    buf_fini(&t.path);
    return ST_OK;
}

/* The file may hold a password. An earlier one may have been edited by hand, so it is kept. */
static enum status save(const char *path, struct slice text, struct error *ret_error)
{
    struct buf old = {0}, old_path = {0};
    enum status st = machine_read(path, &old, ret_error);

    buf_printf(&old_path, "%s.old", path);
    if (st == ST_OK && buf_len(&old) && !slice_equal(buf_slice(&old), text)) {
        st = machine_write(buf_text(&old_path), buf_slice(&old), MACHINE_ROOT, ret_error);
        if (st == ST_OK)
            printf("kept the previous settings as %s\n", buf_text(&old_path));
    }
    if (st == ST_OK)
        st = machine_make_dirs(SETTINGS_DIR, ret_error);
    if (st == ST_OK)
        st = machine_write(path, text, MACHINE_ROOT, ret_error);
    if (st == ST_OK)
        printf("wrote %s\n", path);
    buf_fini(&old);
    buf_fini(&old_path);
    return st;
}

/* ---- the first version ---- */

struct waiter {
    const struct unit_install *install;
    struct client *client;
    const char *unit;
    int64_t start_rev; /* older reports are those of another process */
    struct identity machine;
    bool has_joined;
};

/* A report has the name HOST or HOST:FILE, and ~USER after it if another machine has that name. An alias is a displaced process's. */
static bool is_own_report(const struct waiter *w, const struct host *h, struct slice file)
{
    struct slice rest = h->name;

    if (w->has_joined && slice_has_prefix(h->user, slice_of_text(CERT_USER_BEGIN)) && !slice_is(h->user, w->machine.common_name))
        return false;
    if (!slice_strip_prefix(&rest, w->install->host) || (rest.len && rest.data[0] != ':' && rest.data[0] != '~'))
        return false;
    if (slice_strip_prefix(&rest, slice_of_text(":")))
        slice_strip_prefix(&rest, file);
    return !reporter_is_alias_suffix(rest, h->user) && h->is_alive && h->report_rev > w->start_rev && h->report.seen_rev >= w->start_rev &&
           slice_equal(h->report.file, file);
}

static enum status take_report(const struct waiter *w, const struct report *r, int64_t *ret_rev, struct error *ret_error)
{
    struct slice error = r->error.len ? r->error : r->health == HEALTH_FAILING ? r->health_error : slice_of(NULL, 0);

    if (r->is_checking || (!error.len && !r->rev))
        return ST_OK;
    if (error.len)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s is enabled and keeps trying, but has no working version: %.*s", w->unit,
                         (int)error.len, (const char *)error.data);
    *ret_rev = r->rev;
    return ST_OK;
}

/* Sets *ret_rev once the host runs a version. */
static enum status read_report(const struct waiter *w, struct slice prefix, struct slice file, int64_t *ret_rev, struct error *ret_error)
{
    struct fleet f;
    enum status st = fleet_read(&f, w->client, prefix, FLEET_EXACT, ret_error);

    if (st == ST_PERMISSION_DENIED && file.len)
        st = ST_OK; /* the user has rights only on PATH, so that is a directory */
    for (size_t n = 0; st == ST_OK && !*ret_rev && n < f.count; n++)
        if (is_own_report(w, &f.hosts[n], file))
            st = take_report(w, &f.hosts[n].report, ret_rev, ret_error);
    fleet_fini(&f);
    return st;
}

/* Every step that the settings can make fail precedes the final report, so a service that is active after that report has stayed up. */
static enum status await_version(const struct waiter *w, struct error *ret_error)
{
    const struct unit_install *i = w->install;
    struct slice key = slice_of(i->prefix.data, i->prefix.len - 1), parent = key.len ? parent_prefix(key) : key;
    int64_t deadline_ns = clock_monotonic_ns() + FETCH_WAIT_NS + COMMAND_COUNT * i->exec_timeout_ns, rev = 0;
    enum status st = ST_OK;

    while (st == ST_OK && !rev) {
        retry_pause(w->client->loop, POLL_NS);
        st = read_report(w, i->prefix, slice_of(NULL, 0), &rev, ret_error);
        if (st == ST_OK && !rev && key.len)
            st = read_report(w, parent, slice_behind(key, parent.len), &rev, ret_error);
        if (st == ST_OK)
            st = manager_check_active(w->unit, ret_error);
        if (st == ST_OK && !rev && clock_monotonic_ns() > deadline_ns)
            st = error_set(ret_error, ST_TIMEOUT, "%s is running, but has reported no version; see its log", w->unit);
    }
    if (st == ST_OK)
        printf("%s is enabled, and runs revision %" PRId64 "\n", w->unit, rev);
    return st;
}

static enum status start(struct waiter *w, const char *path, struct slice text, struct error *ret_error)
{
    enum status st = save(path, text, ret_error);

    if (st == ST_OK) /* an earlier installation may be running */
        st = manager_do("stop", w->unit, ret_error);
    loop_run_once(w->client->loop, 0);
    if (st == ST_OK)
        st = read_current_revision(w->client, w->install->prefix, &w->start_rev, ret_error);
    if (st == ST_OK)
        st = manager_do("enable", w->unit, ret_error);
    return st == ST_OK ? await_version(w, ret_error) : st;
}

enum status unit_install(const struct unit_install *i, const struct command_call *call, struct error *ret_error)
{
    struct waiter w = {.install = i, .client = call->client};
    struct buf unit = {0}, path = {0}, text = {0}, certificate = {0};
    enum status st;

    if (!*i->name || i->name[strspn(i->name, NAME_CHARACTERS)] || strlen(i->name) > UNIT_NAME_LEN_MAX)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--install \"%.120s\": give a name of up to %d letters, digits and :_.-, such as app", i->name, UNIT_NAME_LEN_MAX);
    if (geteuid() != 0)
        return error_set(ret_error, ST_PERMISSION_DENIED, "--install enables a service of this machine; run it as root");
    setvbuf(stdout, NULL, _IOLBF, 0);
    buf_printf(&unit, "raftfs-sync@%s.service", i->name);
    buf_printf(&path, SETTINGS_DIR "/%s.env", i->name);
    w.unit = buf_text(&unit);
    w.has_joined = machine_read(MACHINE_MOUNT_CERT, &certificate, ret_error) == ST_OK && identity_read(buf_slice(&certificate), &w.machine);
    st = manager_check(w.unit, ret_error);
    if (st == ST_OK)
        st = translate(i, call, &text, ret_error);
    if (st == ST_OK)
        st = client_open(w.client, call->conf, ret_error);
    w.client->scope = i->prefix;
    if (st == ST_OK)
        st = read_current_revision(w.client, i->prefix, &w.start_rev, ret_error);
    if (st == ST_OK)
        st = start(&w, buf_text(&path), buf_slice(&text), ret_error);
    buf_fini(&unit);
    buf_fini(&path);
    buf_fini(&text);
    buf_fini(&certificate);
    return st;
}
