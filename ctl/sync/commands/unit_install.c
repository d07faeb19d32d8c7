/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/commands/unit_install.h"

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "ctl/client/retry.h"
#include "ctl/rollout/hosts/fleet.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/setup/machine/manager.h"
#include "ctl/sync/commands/unit_settings.h"
#include "ctl/sync/store/trust.h"
#include "ctl/sync/commands/unit_command.h"
#include "ctl/sync/commands/unit_release.h"
#include "ctl/tree/listing.h"
#include "ctl/tree/path.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:_.-"
#define UNIT_NAME_LEN_MAX 100
#define POLL_NS (200 * NS_PER_MS)
#define FETCH_WAIT_NS (60 * NS_PER_S)
#define FETCH_BYTES_PER_S 62500 /* half of 1 Mbit/s, which allows for protocol overhead and other traffic */
#define FETCH_BYTES_PER_KEY 256 /* an estimate for its metadata */
#define COMMAND_COUNT 5         /* that can precede a final report: render, check, reload, and the health command twice */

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

struct sync_unit {
    struct buf name, path, old_path;
    struct buf found; /* the settings that it had at first */
};

/* Call unit_close even after a failure. */
static enum status unit_open(struct sync_unit *u, const char *option, const char *name, struct error *ret_error)
{
    *u = (struct sync_unit){0};
    if (!*name || name[strspn(name, NAME_CHARACTERS)] || strlen(name) > UNIT_NAME_LEN_MAX)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s \"%.120s\": give a name of up to %d letters, digits and :_.-, such as app",
                         option, name, UNIT_NAME_LEN_MAX);
    if (geteuid() != 0)
        return error_set(ret_error, ST_PERMISSION_DENIED, "%s changes a service of this machine; run it as root", option);
    setvbuf(stdout, NULL, _IOLBF, 0);
    buf_printf(&u->name, "raftfs-sync@%s.service", name);
    buf_printf(&u->path, SETTINGS_DIR "/%s.env", name);
    buf_printf(&u->old_path, "%s.old", buf_text(&u->path));
    RETURN_IF_ERROR(manager_check(buf_text(&u->name), ret_error));
    return machine_read(buf_text(&u->path), &u->found, ret_error);
}

static void unit_close(struct sync_unit *u)
{
    buf_fini(&u->name);
    buf_fini(&u->path);
    buf_fini(&u->old_path);
    buf_fini(&u->found);
}

/* The file may hold a password. An earlier one may have been edited by hand, so it is kept. */
static enum status save(struct sync_unit *u, struct slice text, struct error *ret_error)
{
    RETURN_IF_ERROR(machine_make_dirs(SETTINGS_DIR, ret_error));
    if (buf_len(&u->found) && !slice_equal(buf_slice(&u->found), text)) {
        RETURN_IF_ERROR(machine_write(buf_text(&u->old_path), buf_slice(&u->found), MACHINE_ROOT, ret_error));
        printf("kept the previous settings as %s\n", buf_text(&u->old_path));
    }
    RETURN_IF_ERROR(machine_write(buf_text(&u->path), text, MACHINE_ROOT, ret_error));
    printf("wrote %s\n", buf_text(&u->path));
    return ST_OK;
}

/* Ignores final slashes. */
static bool has_other_path(const struct settings *a, const struct settings *b, const char *name)
{
    const char *x = env_file_get(&a->variables, name), *y = env_file_get(&b->variables, name);
    size_t len = x && y ? slice_common_prefix_len(slice_of_text(x), slice_of_text(y)) : 0;

    return x && y && (x[len + strspn(x + len, "/")] || y[len + strspn(y + len, "/")]);
}

static bool has_other_target(struct sync_unit *u, struct slice text)
{
    CLEANUP(settings_fini) struct settings before = {0}, after = {0};
    struct error ignored;

    return settings_parse(&before, "", buf_slice(&u->found), &ignored) == ST_OK && settings_parse(&after, "", text, &ignored) == ST_OK &&
           (has_other_path(&before, &after, "SYNC_PATH") || has_other_path(&before, &after, "SYNC_DIR"));
}

/* Judges the settings that the unit had at first. If they have another --state-dir, the answer is unknown, and so false. */
static bool has_never_worked(const struct unit_install *i, struct sync_unit *u)
{
    CLEANUP(settings_fini) struct settings before = {0};
    CLEANUP(buf_fini) struct buf prefix = {0};
    struct mirror_options options = *i->target;
    struct error ignored;
    const char *path;

    if (settings_parse(&before, "", buf_slice(&u->found), &ignored) != ST_OK)
        return false;
    path = env_file_get(&before.variables, "SYNC_PATH");
    if (!path || path_to_prefix(path, &prefix, &ignored) != ST_OK)
        return false;
    options.prefix = buf_slice(&prefix);
    options.target = env_file_get(&before.variables, "SYNC_DIR");
    return options.target && *options.target == '/' && mirror_has_never_worked(&options);
}

/* ---- the first version ---- */

struct waiter {
    const struct unit_install *install;
    struct client *client;
    const char *unit;
    int64_t start_rev; /* older reports are those of another process */
    bool has_fallback; /* the unit was running with other settings, which may have worked */
    struct slice report_prefix;
    struct buf report_name; /* of the new process; empty until it has reported */
};

static void waiter_fini(struct waiter *w)
{
    buf_fini(&w->report_name);
}

static enum status take_report(const struct waiter *w, const struct report *r, int64_t *ret_rev, struct error *ret_error)
{
    struct slice error = !r->error.len && r->health == HEALTH_FAILING ? r->health_error : r->error;

    if (r->is_checking || (!error.len && !r->rev))
        return ST_OK;
    if (error.len)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s %s: %.*s", w->unit,
                         w->has_fallback ? "has no working version with the new settings"
                                         : "is enabled and keeps trying, but has no working version",
                         (int)error.len, (const char *)error.data);
    *ret_rev = r->rev;
    return ST_OK;
}

/* Sets *ret_rev once the host runs a version. */
static enum status read_report(struct waiter *w, struct slice prefix, struct slice file, int64_t *ret_rev, struct error *ret_error)
{
    CLEANUP(fleet_fini) struct fleet f = {0};
    enum status st = fleet_read(&f, w->client, prefix, FLEET_EXACT, ret_error);

    if (st == ST_PERMISSION_DENIED && file.len)
        return ST_OK; /* the user has rights only on PATH, so that is a directory */
    RETURN_IF_ERROR(st);
    for (size_t n = 0; !*ret_rev && n < f.count; n++) {
        const struct host *h = &f.hosts[n];
        bool has_read = h->report.candidate || h->report.seen_rev >= w->start_rev; /* a host in a wave reports no seen_rev */
        if (!h->is_alive || h->report_rev <= w->start_rev || !has_read || !unit_owns_report(h, w->install->host, file))
            continue;
        w->report_prefix = prefix;
        buf_clear(&w->report_name);
        buf_append_slice(&w->report_name, h->name);
        RETURN_IF_ERROR(take_report(w, &h->report, ret_rev, ret_error));
    }
    return ST_OK;
}

/* Lists the directory or file PATH without values. Call key_set_fini even after a failure. */
static enum status list_path(const struct waiter *w, struct key_set *keys, struct error *ret_error)
{
    struct slice prefix = w->install->prefix;

    key_set_init(keys);
    keys->is_keys_only = true;
    RETURN_IF_ERROR(listing_read_prefix(keys, w->client, prefix, ret_error));
    if (!keys->count && prefix.len > 1)
        RETURN_IF_ERROR(key_set_read(keys, w->client, prefix_without_slash(prefix), NO_END, ret_error));
    return ST_OK;
}

/* Sets the deadline to when PATH would have arrived on the slowest supported link. etcd lists no sizes, so only its keys count. */
static enum status extend_deadline(const struct waiter *w, int64_t *deadline_ns, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set keys = {0};
    enum status st = list_path(w, &keys, ret_error);
    uint64_t bytes = 0;

    for (size_t n = 0; n < keys.count; n++)
        bytes += FETCH_BYTES_PER_KEY + keys.list[n]->key.len + value_size_of(keys.list[n]);
    *deadline_ns = clock_monotonic_ns() + (int64_t)(bytes / FETCH_BYTES_PER_S) * NS_PER_S;
    return st == ST_PERMISSION_DENIED ? ST_OK : st; /* the directory is empty, and the user may not read a file of its name */
}

/* A unit that ends at its start writes no report, and only its log has the error. Repeating its first steps gives the same one. */
static enum status check_running(const struct waiter *w, struct error *ret_error)
{
    enum status st = manager_check_active(w->unit, ret_error);
    struct mirror m;
    struct error why;

    if (st == ST_OK)
        return st;
    if (mirror_open(&m, w->install->target, &why) != ST_OK ||
        trust_check_setup(&(struct trust){.allowed_signers = w->install->allowed_signers}, &why) != ST_OK)
        error_set(ret_error, st, "%s does not stay up: %s", w->unit, why.text);
    mirror_close(&m);
    return st;
}

/* Every step that the settings can make fail precedes the final report, so a service that is active after that report has stayed up. */
static enum status await_version(struct waiter *w, struct error *ret_error)
{
    const struct unit_install *i = w->install;
    struct slice key = slice_of(i->prefix.data, i->prefix.len - 1), parent = key.len ? parent_prefix(key) : key;
    int64_t deadline_ns = clock_monotonic_ns() + FETCH_WAIT_NS + COMMAND_COUNT * i->exec_timeout_ns, rev = 0;
    bool is_extended = false;

    while (!rev) {
        retry_pause(w->client->loop, POLL_NS);
        RETURN_IF_ERROR(read_report(w, i->prefix, slice_of(NULL, 0), &rev, ret_error));
        if (!rev && key.len)
            RETURN_IF_ERROR(read_report(w, parent, slice_behind(key, parent.len), &rev, ret_error));
        RETURN_IF_ERROR(check_running(w, ret_error));
        if (rev || clock_monotonic_ns() <= deadline_ns)
            continue;
        if (is_extended)
            return error_set(ret_error, ST_TIMEOUT, "%s is running, but has reported no version; see its log", w->unit);
        RETURN_IF_ERROR(extend_deadline(w, &deadline_ns, ret_error));
        is_extended = true;
    }
    printf("%s is enabled, and runs revision %" PRId64 "\n", w->unit, rev);
    return ST_OK;
}

/* ---- installing ---- */

static enum status check_published(const struct waiter *w, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set keys = {0};
    enum status st = list_path(w, &keys, ret_error);

    if ((st == ST_OK || st == ST_PERMISSION_DENIED) && !keys.count)
        st = error_set(ret_error, ST_NOT_FOUND, "%s is not in the store; check PATH, or publish it", w->install->path);
    return st;
}

/* Finds the mistakes that need no stop of the running unit. A new unit may be installed before these things exist. */
static enum status check_replacement(const struct waiter *w, struct error *ret_error)
{
    CLEANUP(free_cleanup) char *dir = mem_text(w->install->dir);

    RETURN_IF_ERROR(trust_check_setup(&(struct trust){.allowed_signers = w->install->allowed_signers}, ret_error));
    if (access(dirname(dir), F_OK) < 0)
        return error_set(ret_error, ST_IO, "cannot open the parent of %s: %s", w->install->dir, strerror(errno));
    return check_published(w, ret_error);
}

/* The unit is started even if the store fails after the stop. */
static enum status start(struct waiter *w, struct error *ret_error)
{
    enum status read_st;

    RETURN_IF_ERROR(manager_do("stop", w->unit, ret_error));
    loop_run_once(w->client->loop, 0);
    read_st = read_current_revision(w->client, w->install->prefix, &w->start_rev, ret_error);
    RETURN_IF_ERROR(manager_do("enable", w->unit, ret_error));
    RETURN_IF_ERROR(read_st);
    return await_version(w, ret_error);
}

static enum status start_previous(struct waiter *w, struct sync_unit *u, struct error *ret_error)
{
    struct error why;

    if (rename(buf_text(&u->old_path), buf_text(&u->path)) < 0) /* needs no free space */
        return error_set(ret_error, ST_IO, "%s: cannot rename the file: %s", buf_text(&u->old_path), strerror(errno));
    RETURN_IF_ERROR(machine_sync_dir(SETTINGS_DIR, ret_error));
    RETURN_IF_ERROR(manager_do("stop", w->unit, ret_error));
    loop_run_once(w->client->loop, 0);
    if (buf_len(&w->report_name) && fleet_forget(w->client, w->report_prefix, buf_slice(&w->report_name), &why) != ST_OK)
        fprintf(stderr, "raftctl: warning: the failed attempt may still be listed; see raftctl rollout: %s\n", why.text);
    return manager_do("start", w->unit, ret_error);
}

static void fall_back(struct waiter *w, struct sync_unit *u)
{
    struct error why;

    if (start_previous(w, u, &why) == ST_OK)
        fprintf(stderr, "raftctl: %s runs with its previous settings again\n", w->unit);
    else
        fprintf(stderr, "raftctl: warning: cannot return to the previous settings: %s\n", why.text);
}

static void release_previous(const struct unit_install *i, struct sync_unit *u)
{
    struct error why;

    fprintf(stderr, "raftctl: warning: %s no longer syncs the PATH and DIR in %s; to sync both, install each under its own NAME\n",
            buf_text(&u->name), buf_text(&u->old_path));
    if (unit_command_run(i->release, buf_text(&u->old_path), &why) != ST_OK)
        fprintf(stderr, "raftctl: warning: cannot clean up after the previous settings: %s\n", why.text);
}

enum status unit_install(const struct unit_install *i, const struct command_call *call, struct error *ret_error)
{
    CLEANUP(waiter_fini) struct waiter w = {.install = i, .client = call->client};
    CLEANUP(unit_close) struct sync_unit u = {0};
    CLEANUP(buf_fini) struct buf text = {0};
    bool was_running = false, is_replaced;
    struct error why;
    enum status st;

    RETURN_IF_ERROR(unit_open(&u, "--install", i->name, ret_error));
    w.unit = buf_text(&u.name);
    RETURN_IF_ERROR(translate(i, call, &text, ret_error));
    if (buf_len(&u.found) && !slice_equal(buf_slice(&u.found), buf_slice(&text)))
        was_running = manager_check_active(w.unit, &why) == ST_OK;
    w.has_fallback = was_running && !has_never_worked(i, &u);
    RETURN_IF_ERROR(client_open(w.client, call->conf, ret_error));
    w.client->scope = i->prefix;
    RETURN_IF_ERROR(read_current_revision(w.client, i->prefix, &w.start_rev, ret_error));
    if (w.has_fallback && check_replacement(&w, &why) != ST_OK)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s keeps running as it is: %s", w.unit, why.text);
    RETURN_IF_ERROR(save(&u, buf_slice(&text), ret_error));
    st = start(&w, ret_error);
    if (st != ST_OK && w.has_fallback)
        fall_back(&w, &u);
    is_replaced = st == ST_OK || (was_running && !w.has_fallback);
    if (is_replaced && has_other_target(&u, buf_slice(&text)))
        release_previous(i, &u);
    return st;
}

enum status unit_uninstall(const char *name, const struct command *release, struct error *ret_error)
{
    CLEANUP(unit_close) struct sync_unit u = {0};
    struct error why;

    RETURN_IF_ERROR(unit_open(&u, "--uninstall", name, ret_error));
    if (access(buf_text(&u.path), F_OK) < 0)
        return error_set(ret_error, ST_NOT_FOUND, "no sync is installed as %s; each has a file NAME.env in " SETTINGS_DIR, name);
    RETURN_IF_ERROR(manager_do("disable", buf_text(&u.name), ret_error));
    if (unit_command_run(release, buf_text(&u.path), &why) != ST_OK)
        return error_set(ret_error, ST_IO, "%s is disabled, but its files are not released; fix the cause, and repeat the command: %s",
                         buf_text(&u.name), why.text);
    RETURN_IF_ERROR(machine_remove(buf_text(&u.old_path), ret_error));
    RETURN_IF_ERROR(machine_remove(buf_text(&u.path), ret_error));
    printf("%s was uninstalled\n", buf_text(&u.name));
    return ST_OK;
}
