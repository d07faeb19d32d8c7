/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl sync: keeps a local directory equal to a directory of the store. */
#include "ctl/sync/commands.h"

#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "common/log.h"
#include "ctl/sync/follow.h"
#include "ctl/tree/path.h"

#define DAY_NS (86400 * NS_PER_S)
#define NAME_LEN_MAX 255u

struct sync_conf {
    struct client_conf client;
    const char *words[2]; /* PATH, DIR */
    const char *check, *reload, *name;
    int64_t settle_ns, exec_timeout_ns, ttl_ns;
    bool is_once, is_forced, reports, is_ephemeral;
};

static const struct option_row rows[] = {
    {"check", OPTION_TEXT, offsetof(struct sync_conf, check), "", 0, 0,
     "COMMAND\tShell command that runs inside each new version, before the switch. If it fails, DIR stays as it is."},
    {"reload", OPTION_TEXT, offsetof(struct sync_conf, reload), "", 0, 0,
     "COMMAND\tShell command that runs after each switch. If it fails, sync switches back."},
    {"exec-timeout", OPTION_DURATION, offsetof(struct sync_conf, exec_timeout_ns), "1m", NS_PER_MS, DAY_NS,
     "Time after which a check or reload is killed, and counts as failed."},
    {"settle", OPTION_DURATION, offsetof(struct sync_conf, settle_ns), "500ms", 0, DAY_NS,
     "Time for which PATH must stay unchanged before it is synced."},
    {"once", OPTION_BOOL, offsetof(struct sync_conf, is_once), "false", 0, 0, "Sync the current revision and exit, without a report."},
    {"force", OPTION_BOOL, offsetof(struct sync_conf, is_forced), "false", 0, 0,
     "Replace DIR even if it has files that sync did not create."},
    {"", OPTION_HEADING, 0, NULL, 0, 0, "Reports"},
    {"report", OPTION_BOOL, offsetof(struct sync_conf, reports), "true", 0, 0, "Report to raftctl rollout and raftctl publish --wait."},
    {"name", OPTION_TEXT, offsetof(struct sync_conf, name), "", 0, 0, "NAME\tName in the reports, instead of the host name."},
    {"ttl", OPTION_DURATION, offsetof(struct sync_conf, ttl_ns), "15s", NS_PER_S, DAY_NS,
     "Time without contact after which this host counts as missing."},
    {"ephemeral", OPTION_BOOL, offsetof(struct sync_conf, is_ephemeral), "false", 0, 0,
     "Drop this host from the list when it disappears, instead of showing it as missing."},
};

static volatile sig_atomic_t exit_status_at_signal;

/* Every state on disk survives a crash, so there is nothing to finish. The first process of a container needs a handler to be stopped. */
static void on_stop_signal(int number)
{
    (void)number;
    hook_terminate();
    _exit(exit_status_at_signal);
}

static enum status sync_once(const struct sync_conf *conf, struct updater *u, struct error *ret_error)
{
    struct update update = {0};
    enum status st = client_open(u->client, &conf->client, ret_error);

    u->client->scope = u->prefix;
    u->mirror->pulse.loop = u->client->loop;
    if (st == ST_OK)
        st = update_run(u, &update, ret_error);
    u->mirror->pulse.loop = NULL;
    client_close(u->client);
    if (st != ST_OK)
        return st;
    if (update.rejection.status == ST_NOT_FOUND)
        return error_set(ret_error, ST_NOT_FOUND, "%s", update.rejection.text);
    if (update.rejection.status != ST_OK)
        return error_set(ret_error, ST_BAD_ARGUMENT, "revision %" PRId64 " was not applied: %s", update.rev, update.rejection.text);
    if (update.is_switched)
        printf("revision %" PRId64 ": applied, %zu file%s fetched\n", update.rev, update.fetched_count,
               update.fetched_count == 1 ? "" : "s");
    else
        printf("revision %" PRId64 ": nothing to change\n", u->mirror->current.rev);
    return mirror_tidy(u->mirror, ret_error);
}

static enum status sync_forever(const struct sync_conf *conf, struct updater *u, struct error *ret_error)
{
    struct reporter reporter = {.client = u->client,
                                .prefix = u->prefix,
                                .host = slice_of_text(conf->name),
                                .ttl_s = (conf->ttl_ns + NS_PER_S - 1) / NS_PER_S,
                                .is_ephemeral = conf->is_ephemeral};

    log_init("raftctl");
    return follow(&(struct follow_options){&conf->client, u, conf->reports ? &reporter : NULL, conf->settle_ns}, ret_error);
}

static enum status sync_prefix(const struct sync_conf *conf, struct slice prefix, struct error *ret_error)
{
    struct client client = {0};
    const struct sigaction stop = {.sa_handler = on_stop_signal};
    struct mirror mirror;
    struct updater u = {.mirror = &mirror,
                        .client = &client,
                        .prefix = prefix,
                        .check = {.name = "check", .command = conf->check, .runs_in_build = true, .timeout_ns = conf->exec_timeout_ns},
                        .reload = {.name = "reload", .command = conf->reload, .timeout_ns = conf->exec_timeout_ns}};
    enum status st = mirror_open(&mirror, conf->words[1], conf->is_forced, ret_error);

    exit_status_at_signal = conf->is_once;
    sigaction(SIGTERM, &stop, NULL);
    sigaction(SIGINT, &stop, NULL);
    if (st == ST_OK)
        st = conf->is_once ? sync_once(conf, &u, ret_error) : sync_forever(conf, &u, ret_error);
    mirror_close(&mirror);
    return st;
}

static enum status run_sync(struct command_call *call, struct error *ret_error)
{
    struct sync_conf *conf = call->conf;
    char host_name[HOST_NAME_MAX + 1] = "";
    struct buf prefix = {0};
    enum status st;

    if (!*conf->words[0] || !*conf->words[1]) /* the unit passes an unset variable as an empty word */
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "sync needs a key prefix and a local directory, for example: raftctl sync /app /etc/app");
    if (!*conf->name && gethostname(host_name, sizeof host_name - 1) == 0)
        conf->name = host_name;
    if (!*conf->name || strchr(conf->name, '/') || strlen(conf->name) > NAME_LEN_MAX)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--name \"%.80s\": give a name of 1 to %u bytes without a slash", conf->name,
                         NAME_LEN_MAX);
    st = path_to_prefix(conf->words[0], &prefix, ret_error);
    if (st == ST_OK)
        st = sync_prefix(conf, buf_slice(&prefix), ret_error);
    buf_fini(&prefix);
    return st;
}

const struct command sync_command = {
    .name = "sync",
    .arguments = "PATH DIR",
    .summary = "Keep the local directory DIR equal to PATH, and reload a service.",
    .example = "raftctl sync /app /etc/app --reload 'systemctl reload app'",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct sync_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_sync,
};
