/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl rollout: lists the hosts that sync a directory, waits for them, or forgets retired ones. */
#include "ctl/sync/commands.h"

#include <stdio.h>

#include "common/clock.h"
#include "common/escape.h"
#include "ctl/client/table.h"
#include "ctl/rollout/fleet.h"
#include "ctl/rollout/wait.h"
#include "ctl/tree/path.h"

struct rollout_conf {
    struct client_conf client;
    const char *words[1]; /* PATH */
    const char *forget;
    int64_t wait_timeout_ns;
    bool waits, forgets_missing, is_json;
};

static const struct option_row rows[] = {
    {"json", OPTION_BOOL, offsetof(struct rollout_conf, is_json), "false", 0, 0, "Print the list as JSON."},
    {"wait", OPTION_BOOL, offsetof(struct rollout_conf, waits), "false", 0, 0, "Wait until all hosts have applied the current revision."},
    {"wait-timeout", OPTION_DURATION, offsetof(struct rollout_conf, wait_timeout_ns), "5m", CLIENT_NS_MIN, CLIENT_NS_MAX,
     "Time after which --wait fails."},
    {"forget", OPTION_TEXT, offsetof(struct rollout_conf, forget), "", 0, 0, "HOST\tRemove a retired host from the list."},
    {"forget-missing", OPTION_BOOL, offsetof(struct rollout_conf, forgets_missing), "false", 0, 0,
     "Remove all hosts that are no longer running from the list."},
};

static const struct table_column columns[] = {
    {"HOST", "host", false},         {"STATE", "state", false}, {NULL, "alive", false},    {"REVISION", "revision", true},
    {"REPORTED", "reported", false}, {"DIR", "dir", false},     {"ERROR", "error", false},
};

static void add_row(struct table *t, const struct host *h)
{
    table_add_text(t, h->name);
    table_add_text(t, slice_of_text(host_state_name(h->state)));
    table_add_bool(t, h->is_alive);
    if (h->report.rev)
        table_add_number(t, h->report.rev);
    else
        table_add_unknown(t);
    if (h->report.time_s > 0 && h->report.time_s <= UINT32_MAX)
        table_add_time(t, h->report.time_s);
    else
        table_add_unknown(t);
    table_add_text(t, h->report.dir);
    if (h->report.error.len)
        table_add_text(t, h->report.error);
    else
        table_add_unknown(t);
}

static void print_hosts(const struct rollout_conf *conf, const struct fleet *f)
{
    struct table t;

    if (!f->count && !conf->is_json) {
        fputs("raftctl: no host syncs this PATH; start raftctl sync with the same one, or name the directory of a synced file\n", stderr);
        return;
    }
    table_init(&t, columns, sizeof columns / sizeof *columns, conf->is_json);
    for (size_t i = 0; i < f->count; i++)
        add_row(&t, &f->hosts[i]);
    table_print(&t);
    table_fini(&t);
}

static enum status forget_hosts(const struct rollout_conf *conf, struct client *c, const struct fleet *f, struct error *ret_error)
{
    struct buf name = {0};
    bool is_found = false;
    enum status st = ST_OK;

    for (size_t i = 0; st == ST_OK && i < f->count; i++) {
        const struct host *h = &f->hosts[i];
        bool is_named = slice_is(h->name, conf->forget);
        if (!is_named && (h->is_alive || !conf->forgets_missing))
            continue;
        is_found |= is_named;
        st = fleet_forget(c, c->scope, h->name, ret_error);
        buf_clear(&name);
        escape_name(h->name, &name);
        if (st == ST_OK)
            printf("%s: forgotten%s\n", buf_text(&name), h->is_alive ? "; if it is still running, its next report lists it again" : "");
    }
    buf_fini(&name);
    if (st == ST_OK && *conf->forget && !is_found)
        st = error_set(ret_error, ST_NOT_FOUND, "no host named \"%s\" syncs %s; run raftctl rollout without --forget for the list",
                       conf->forget, conf->words[0]);
    return st;
}

static enum status run(const struct rollout_conf *conf, struct client *c, struct error *ret_error)
{
    struct tree_version version;
    struct fleet f;
    enum status st;

    if (conf->waits)
        return rollout_wait_current(c, c->scope, conf->wait_timeout_ns, ret_error);
    st = fleet_read_version(c, c->scope, 0, &version, ret_error);
    if (st != ST_OK)
        return st;
    st = fleet_read(&f, c, c->scope, &version, ret_error);
    if (st == ST_OK && (*conf->forget || conf->forgets_missing))
        st = forget_hosts(conf, c, &f, ret_error);
    else if (st == ST_OK)
        print_hosts(conf, &f);
    fleet_fini(&f);
    return st;
}

static enum status run_rollout(struct command_call *call, struct error *ret_error)
{
    const struct rollout_conf *conf = call->conf;
    struct buf prefix = {0};
    enum status st;

    if (conf->is_json + conf->waits + (*conf->forget || conf->forgets_missing) > 1)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--json, --wait and --forget exclude each other; give one of them");
    if (!conf->waits && command_has_option(call, "wait-timeout"))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--wait-timeout needs --wait; add it to wait for the hosts");
    st = path_to_prefix(conf->words[0], &prefix, ret_error);
    if (st == ST_OK)
        st = client_open(call->client, &conf->client, ret_error);
    call->client->scope = buf_slice(&prefix);
    if (st == ST_OK)
        st = run(conf, call->client, ret_error);
    buf_fini(&prefix);
    return st;
}

const struct command rollout_command = {
    .name = "rollout",
    .arguments = "PATH",
    .summary = "List the hosts that sync PATH, and the revisions that they run.",
    .example = "raftctl rollout /app",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct rollout_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_rollout,
};
