/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl sync: keeps a local directory equal to a directory of the store. */
#include "ctl/sync/commands/commands.h"

#include <grp.h>
#include <inttypes.h>
#include <limits.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/decimal.h"
#include "common/escape.h"
#include "common/mem.h"
#include "ctl/sync/follow/follow.h"
#include "ctl/sync/switch/install.h"
#include "ctl/sync/state/kept_edits.h"
#include "ctl/sync/state/kept_tree.h"
#include "ctl/sync/commands/unit_install.h"
#include "ctl/sync/commands/unit_release.h"
#include "ctl/tree/path.h"

#define DAY_NS (86400 * NS_PER_S)
#define NAME_LEN_MAX 255u

struct sync_conf {
    struct client_conf client;
    const char *words[2]; /* PATH, DIR */
    const char *render, *reload, *name, *owner, *chmod, *state_dir;
    struct slice checks, health_checks;
    const char *check, *health;                                 /* each runs all of those commands */
    const char *allowed_signers, *unit_name, *uninstalled_name; /* NULL: not given */
    int64_t settle_ns, exec_timeout_ns, health_interval_ns, ttl_ns;
    bool is_once, is_forced, is_in_place, repairs, reports, is_ephemeral;
    bool is_released; /* clean up after this sync, instead of running it */
    bool has_settle;  /* the option was given */
};

static const struct option_row rows[] = {
    {"allowed-signers", OPTION_FILE, offsetof(struct sync_conf, allowed_signers), NULL, 0, 0,
     "Accept only what publish --sign has signed with one of the signing keys in this file, in the format of ssh-keygen(1)."},
    {"render", OPTION_TEXT, offsetof(struct sync_conf, render), "", 0, 0,
     "COMMAND\tShell command that runs in the fetched tree, and writes this host's files into $RAFTFS_OUTPUT."},
    {"check", OPTION_VALUES, offsetof(struct sync_conf, checks), NULL, 0, 0,
     "COMMAND\tShell command that runs inside each new version, before the switch. If it fails, DIR stays as it is."},
    {"reload", OPTION_TEXT, offsetof(struct sync_conf, reload), "", 0, 0,
     "COMMAND\tShell command that runs after each switch. If it fails, sync switches back."},
    {"health", OPTION_VALUES, offsetof(struct sync_conf, health_checks), NULL, 0, 0,
     "COMMAND\tShell command that tests the service after each reload, and from then on. A failure fails a rollout, and undoes it."},
    {"health-interval", OPTION_DURATION, offsetof(struct sync_conf, health_interval_ns), "10s", 10 * NS_PER_MS, DAY_NS,
     "Time between two runs of the health command."},
    {"exec-timeout", OPTION_DURATION, offsetof(struct sync_conf, exec_timeout_ns), "1m", NS_PER_MS, DAY_NS,
     "Time after which one of these commands is killed, and counts as failed."},
    {"settle", OPTION_DURATION, offsetof(struct sync_conf, settle_ns), "500ms", 0, DAY_NS,
     "Time for which PATH must stay unchanged before it is synced. A publication waits only if this is given."},
    {"once", OPTION_BOOL, offsetof(struct sync_conf, is_once), "false", 0, 0, "Sync the current revision and exit, without a report."},
    {"install", OPTION_TEXT, offsetof(struct sync_conf, unit_name), NULL, 0, 0,
     "NAME\tRun this command as the service raftfs-sync@NAME, now and at each boot. Wait for its first version, and exit."},
    {"uninstall", OPTION_TEXT, offsetof(struct sync_conf, uninstalled_name), NULL, 0, 0,
     "NAME\tWithout PATH and DIR: remove the service raftfs-sync@NAME, its state and its report. The files stay."},
    {"in-place", OPTION_BOOL, offsetof(struct sync_conf, is_in_place), "false", 0, 0,
     "Keep DIR itself and the files of others in it, and replace each file by a rename."},
    {"owner", OPTION_TEXT, offsetof(struct sync_conf, owner), "", 0, 0,
     "USER:GROUP\tOwner of the files. Without it, each keeps the owner of the file that it replaces."},
    {"chmod", OPTION_LIST, offsetof(struct sync_conf, chmod), "", 0, 0,
     "MODES\tChange the published modes, as rsync does: for example D750,F640 or go-w."},
    {"state-dir", OPTION_TEXT, offsetof(struct sync_conf, state_dir), "", 0, 0,
     "DIRECTORY\tKeep the state and the old versions below this directory, instead of beside or inside DIR."},
    {"repair", OPTION_BOOL, offsetof(struct sync_conf, repairs), "false", 0, 0, "Restore files that are changed on this host, and reload."},
    {"force", OPTION_BOOL, offsetof(struct sync_conf, is_forced), "false", 0, 0, "Also replace files that sync did not create."},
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

static void on_hangup(int number)
{
    (void)number;
    follow_request_update();
}

static enum status connect_and_update(const struct sync_conf *conf, struct updater *u, struct update *ret_update, struct error *ret_error)
{
    struct slice key;

    RETURN_IF_ERROR(client_open(u->client, &conf->client, ret_error));
    u->mirror->yield.loop = u->client->loop;
    RETURN_IF_ERROR(update_find_layout(u, &key, ret_error));
    return update_run(u, ret_update, ret_error);
}

/* What cannot be removed or finished here is no failure of this run: the update reports what matters for its revision. */
static enum status sync_once(const struct sync_conf *conf, struct updater *u, struct error *ret_error)
{
    struct update update = {0};
    struct error warning = {0};
    enum status st;

    (void)!install_resume(u->mirror, &u->reload, &warning); /* even if the store is down */
    st = connect_and_update(conf, u, &update, ret_error);
    u->mirror->yield.loop = NULL;
    client_close(u->client);
    if (u->mirror->state_fd >= 0 && mirror_tidy(u->mirror, &warning) != ST_OK)
        fprintf(stderr, "raftctl: warning: %s; remove it by hand\n", warning.text);
    RETURN_IF_ERROR(st);
    if (update.keeps_own_files) {
        printf("revision %" PRId64 ": not applied: %s\n", update.rev, update.rejection.text);
        return ST_OK;
    }
    if (update.rejection.status == ST_NOT_FOUND)
        return error_set(ret_error, ST_NOT_FOUND, "%s", update.rejection.text);
    if (update.rejection.status != ST_OK)
        return error_set(ret_error, ST_BAD_ARGUMENT, "revision %" PRId64 " was not applied: %s", update.rev, update.rejection.text);
    if (update.is_switched)
        printf("revision %" PRId64 ": applied, %zu file%s fetched\n", update.rev, update.fetched_count,
               update.fetched_count == 1 ? "" : "s");
    else
        printf("revision %" PRId64 ": nothing to change\n", u->mirror->current.rev);
    return ST_OK;
}

/* One host can sync several files of a directory, so each has a name of its own by default. */
static enum status sync_forever(const struct sync_conf *conf, const char *host, struct updater *u, struct error *ret_error)
{
    struct slice prefix = u->mirror->options.prefix, file = slice_of(prefix.data, prefix.len - 1);
    CLEANUP(reporter_fini)
    struct reporter reporter = {.client = u->client,
                                .prefix = prefix,
                                .host = slice_of_text(host),
                                .ttl_s = (conf->ttl_ns + NS_PER_S - 1) / NS_PER_S,
                                .is_ephemeral = conf->is_ephemeral};
    struct health_check health = {.hook = {"health check", conf->health, conf->exec_timeout_ns}, .interval_ns = conf->health_interval_ns};
    struct follow_options options = {&conf->client, u,      conf->reports ? &reporter : NULL, {0}, conf->settle_ns, conf->has_settle,
                                     conf->repairs, &health};
    CLEANUP(buf_fini) struct buf file_host = {0};

    buf_append_text(&file_host, host);
    if (!*conf->name && file.len) {
        buf_append_byte(&file_host, ':');
        buf_append_slice(&file_host, slice_behind(file, parent_prefix(file).len));
    }
    options.file_host = slice_of(buf_text(&file_host), buf_len(&file_host) < NAME_LEN_MAX ? buf_len(&file_host) : NAME_LEN_MAX);
    reporter_identify(&reporter, u->mirror->state_fd);
    return follow(&options, ret_error);
}

static enum status sync_target(const struct sync_conf *conf, const char *host, const struct mirror_options *options,
                               struct error *ret_error)
{
    struct client client = {0};
    const struct sigaction stop = {.sa_handler = on_stop_signal}, hangup = {.sa_handler = on_hangup, .sa_flags = SA_RESTART};
    CLEANUP(mirror_close) struct mirror mirror = {.state_fd = -1};
    CLEANUP(updater_fini)
    struct updater u = {.mirror = &mirror,
                        .client = &client,
                        .trust.allowed_signers = conf->allowed_signers,
                        .render = {"render", conf->render, conf->exec_timeout_ns},
                        .check = {"check", conf->check, conf->exec_timeout_ns},
                        .reload = {"reload", conf->reload, conf->exec_timeout_ns}};

    exit_status_at_signal = conf->is_once;
    sigaction(SIGTERM, &stop, NULL);
    sigaction(SIGINT, &stop, NULL);
    if (!conf->is_once)
        sigaction(SIGHUP, &hangup, NULL);
    hook_reap_orphans();
    RETURN_IF_ERROR(mirror_open(&mirror, options, ret_error));
    mirror.needs_scrub = !conf->is_once || conf->repairs;
    kept_tree_hide_all(&mirror);
    kept_edits_expire(&mirror);
    return conf->is_once ? sync_once(conf, &u, ret_error) : sync_forever(conf, host, &u, ret_error);
}

static bool parse_id(const char *text, uint32_t *ret_id)
{
    uint64_t id;

    if (!decimal_parse(slice_of_text(text), UINT32_MAX - 1, &id))
        return false;
    *ret_id = (uint32_t)id;
    return true;
}

/* Takes USER, USER:GROUP or :GROUP, as names or numbers. As in chown(1), "USER:" means the user's login group. */
static enum status parse_owner(const char *text, struct owner *ret_owner, struct error *ret_error)
{
    CLEANUP(free_cleanup) char *user = mem_text(text);
    char *group = strchr(user, ':');
    const struct passwd *account;
    const struct group *found;

    if (group)
        *group++ = 0;
    account = *user ? getpwnam(user) : NULL;
    found = group && *group ? getgrnam(group) : NULL;
    *ret_owner = (struct owner){account ? account->pw_uid : NO_UID, found ? found->gr_gid : NO_GID};
    if (*user && !account && !parse_id(user, &ret_owner->uid))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--owner: this host has no user \"%.80s\"; create it, or give USER:GROUP as numbers",
                         user);
    if (group && !*group && account)
        ret_owner->gid = account->pw_gid;
    else if (group && !found && !parse_id(group, &ret_owner->gid))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--owner: this host has no group \"%.80s\"; create it, or give its number", group);
    return ST_OK;
}

static const struct command release_command;

static enum status check_and_sync(struct command_call *call, struct error *ret_error)
{
    struct sync_conf *conf = call->conf;
    struct mirror_options options = {.target = conf->words[1],
                                     .state_dir = conf->state_dir,
                                     .is_in_place = conf->is_in_place,
                                     .is_forced = conf->is_forced,
                                     .has_render = *conf->render != 0,
                                     .chmod = {conf->chmod, umask(0)}};
    char host_name[HOST_NAME_MAX + 1] = "";
    const char *host = *conf->name ? conf->name : host_name;
    CLEANUP(buf_fini) struct buf prefix = {0};

    umask(options.chmod.umask);
    if (!*conf->words[0] || !*conf->words[1]) /* an unset variable is an empty word */
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "sync needs a key prefix and a local directory, for example: raftctl sync /app /etc/app");
    if (conf->unit_name && (conf->is_once || !conf->reports))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--install starts a sync that keeps running, and waits for its report; omit %s",
                         conf->is_once ? "--once" : "--report=false");
    if (conf->is_once && *conf->health)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--health needs a sync that keeps running and reports; omit it, or --once");
    if (conf->allowed_signers && !*conf->allowed_signers)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--allowed-signers is empty; give a file, or omit the option to accept any tree");
    conf->has_settle = command_has_option(call, "settle");
    gethostname(host_name, sizeof host_name - 1);
    if (!*host || strchr(host, '/') || strlen(host) > NAME_LEN_MAX)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--name \"%.80s\": give a name of 1 to %u bytes without a slash", host,
                         NAME_LEN_MAX);
    /* A retired service may have no user any more. */
    RETURN_IF_ERROR(parse_owner(conf->is_released ? "" : conf->owner, &options.owner, ret_error));
    RETURN_IF_ERROR(chmod_validate(&options.chmod, ret_error));
    RETURN_IF_ERROR(path_to_prefix(conf->words[0], &prefix, ret_error));
    options.prefix = buf_slice(&prefix);
    if (conf->is_released)
        return unit_release(&options, slice_of_text(host), &(struct hook){"reload", conf->reload, conf->exec_timeout_ns}, call, ret_error);
    if (conf->unit_name)
        return unit_install(&(struct unit_install){conf->unit_name, conf->words[0], conf->words[1], options.prefix, slice_of_text(host),
                                                   conf->exec_timeout_ns, conf->allowed_signers, &release_command, &options},
                            call, ret_error);
    return sync_target(conf, host, &options, ret_error);
}

/* Returns a command that runs these in turn until one fails. Each gets its own shell, so that its `exit` cannot skip the others. */
static const char *join_commands(struct slice commands, struct buf *joined)
{
    const char *last = "";
    unsigned count = 0;

    for (const char *command = options_next_value(&commands); command; command = options_next_value(&commands)) {
        if (!*command)
            continue;
        buf_append_text(joined, count++ ? " && /bin/sh -c " : "/bin/sh -c ");
        escape_single_quoted(slice_of_text(command), joined);
        last = command;
    }
    return count > 1 ? buf_text(joined) : last;
}

static enum status run_sync(struct command_call *call, struct error *ret_error)
{
    struct sync_conf *conf = call->conf;
    CLEANUP(buf_fini) struct buf check = {0}, health = {0};

    if (!conf->words[0] && conf->unit_name)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--install and --uninstall exclude each other; keep one");
    if (!conf->words[0])
        return unit_uninstall(conf->uninstalled_name, &release_command, ret_error);
    conf->check = join_commands(conf->checks, &check);
    conf->health = join_commands(conf->health_checks, &health);
    return check_and_sync(call, ret_error);
}

static enum status run_release(struct command_call *call, struct error *ret_error)
{
    ((struct sync_conf *)call->conf)->is_released = true;
    return run_sync(call, ret_error);
}

/* Not in the list of commands: it gets its arguments from the settings of a unit. */
static const struct command release_command = {
    .name = "sync",
    .arguments = "PATH DIR",
    .example = "raftctl sync /app /etc/app",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct sync_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_release,
};

const struct command sync_command = {
    .name = "sync",
    .arguments = "PATH DIR",
    .summary = "Keep the local directory DIR equal to PATH, and reload a service.",
    .details = "Run it on each machine whose service needs the files that raftctl publish puts into PATH. It keeps running: it checks\n"
               "each new version, switches to it, reloads the service, and reports the result to raftctl rollout. DIR stays\n"
               "usable while the cluster is down. If PATH is one file, DIR is the local file.",
    .example = "raftctl sync /app /etc/app --check 'app --verify' --reload 'systemctl reload app' --install app",
    .lone_option = "uninstall",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct sync_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_sync,
};
