/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl rollout: lists the hosts that sync a directory, waits for them, forgets retired ones, or lists its records. */
#include "ctl/sync/commands/commands.h"

#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "ctl/rollout/hosts/overview.h"
#include "ctl/rollout/plan/lock.h"
#include "ctl/rollout/records/accepted.h"
#include "ctl/rollout/records/edit_text.h"
#include "ctl/rollout/records/record_text.h"
#include "ctl/rollout/steps/abort.h"
#include "ctl/rollout/steps/procedure.h"
#include "ctl/tree/path.h"

#define SUBDIRECTORIES_SHOWN_MAX 20

struct rollout_conf {
    struct client_conf client;
    const char *words[1]; /* PATH */
    const char *forget;
    int64_t wait_timeout_ns;
    bool waits, forgets_missing, is_json, is_metrics, aborts, is_history;
};

static const struct option_row rows[] = {
    {"json", OPTION_BOOL, offsetof(struct rollout_conf, is_json), "false", 0, 0, "Print the list as JSON."},
    {"metrics", OPTION_BOOL, offsetof(struct rollout_conf, is_metrics), "false", 0, 0, "Print it as metrics for Prometheus."},
    {"history", OPTION_BOOL, offsetof(struct rollout_conf, is_history), "false", 0, 0,
     "List the last publications and rollouts instead, each with its outcome."},
    {"abort", OPTION_BOOL, offsetof(struct rollout_conf, aborts), "false", 0, 0,
     "End the rollout in waves, so that its hosts return to the proven version."},
    {"wait", OPTION_BOOL, offsetof(struct rollout_conf, waits), "false", 0, 0, "Wait until all hosts have applied the current revision."},
    {"wait-timeout", OPTION_DURATION, offsetof(struct rollout_conf, wait_timeout_ns), "5m", CLIENT_NS_MIN, CLIENT_NS_MAX,
     "Time after which --wait fails."},
    {"forget", OPTION_TEXT, offsetof(struct rollout_conf, forget), "", 0, 0, "HOST\tRemove a retired host from the list."},
    {"forget-missing", OPTION_BOOL, offsetof(struct rollout_conf, forgets_missing), "false", 0, 0,
     "Remove all hosts that are no longer running from the list."},
};

/* A user who may not read the plan still gets the hosts. */
static enum status print_hosts(const struct rollout_conf *conf, struct client *c, const struct fleet *f, const struct tree_version *tree,
                               struct error *ret_error)
{
    CLEANUP(stored_plan_fini) struct stored_plan s = {0};
    enum status st = stored_plan_read(&s, c, c->scope, ret_error);
    struct overview o = {c->scope, f, tree, s.is_current ? &s : NULL, clock_wall_ns() / NS_PER_S};
    CLEANUP(buf_fini) struct buf text = {0};

    if (st != ST_PERMISSION_DENIED)
        RETURN_IF_ERROR(st);
    if (!conf->is_metrics && !conf->is_json)
        stored_plan_check_publisher(&s, c, c->scope);
    if (conf->is_metrics)
        overview_metrics(&o, &text);
    else if (f->count || conf->is_json)
        overview_table(&o, conf->is_json, &text);
    else
        fputs("raftctl: no host syncs this PATH; start raftctl sync with the same one, or name the directory of a synced file\n", stderr);
    fputs(buf_text(&text), stdout);
    return ST_OK;
}

/* A failure does not fail the list. */
static void read_edits(struct edits *e, struct client *c, int64_t rev)
{
    struct error why;

    if (edits_read(e, c, c->scope, rev, &why) != ST_OK)
        fprintf(stderr, "raftctl: warning: cannot look for edits: %s\n", why.text);
}

static void print_edits(const struct edits *e)
{
    CLEANUP(buf_fini) struct buf text = {0};

    if (!e->count)
        return;
    buf_append_text(&text, "edited since its publication: ");
    edits_describe(e, EDITS_ALL, &text);
    buf_append_text(&text, "\nto see the edits, run ");
    edits_append_diff(e, &text);
    buf_append_byte(&text, '\n');
    edits_advise(e, &text);
    fflush(stdout);
    fprintf(stderr, "%s\n", buf_text(&text));
}

static void mention_edits(struct client *c)
{
    CLEANUP(edits_fini) struct edits e = {0};

    read_edits(&e, c, 0);
    print_edits(&e);
}

static bool has_failing_host(const struct fleet *f, const struct tree_version *tree)
{
    for (size_t i = 0; i < f->count; i++) {
        const struct host *h = &f->hosts[i];
        if (h->is_alive && (h->report.health == HEALTH_FAILING || report_state(&h->report, true, tree) == HOST_REJECTED))
            return true;
    }
    return false;
}

/* An edit may be why the hosts fail. */
static enum status wait_for_hosts(const struct rollout_conf *conf, struct client *c, struct error *ret_error)
{
    enum status st = rollout_wait(c, c->scope, &(struct rollout_options){.waves.answer_ns = conf->wait_timeout_ns}, ret_error);
    struct tree_version version;
    struct error ignored; /* the verdict is the error */
    CLEANUP(fleet_fini) struct fleet f = {0};

    if (st != ST_STALE || fleet_read_version(c, c->scope, 0, &version, &ignored) != ST_OK)
        return st;
    if (fleet_read(&f, c, c->scope, FLEET_EXACT, &ignored) == ST_OK && has_failing_host(&f, &version))
        mention_edits(c);
    return st;
}

/* Missing hosts count too, because a script may wait for their return. */
static int64_t find_reached_rev(struct client *c, struct slice prefix)
{
    CLEANUP(fleet_fini) struct fleet f = {0};
    int64_t rev = INT64_MAX;
    struct error ignored; /* the user may not read the reports */

    if (fleet_read(&f, c, prefix, FLEET_EXACT, &ignored) != ST_OK)
        return 0;
    for (size_t i = 0; i < f.count; i++)
        if (f.hosts[i].report.rev < rev)
            rev = f.hosts[i].report.rev;
    return rev;
}

static void print_records(struct records *rs, struct client *c, bool is_json)
{
    CLEANUP(buf_fini) struct buf files = {0};
    CLEANUP(edits_fini) struct edits e = {0};
    int64_t live_rev = rs->live_rev;
    struct error why;

    if (is_json && accepted_find_live_rev(rs, c, find_reached_rev, &live_rev, &why) != ST_OK)
        fprintf(stderr, "raftctl: warning: cannot find the revision of the live files: %s\n", why.text);
    read_edits(&e, c, rs->keys.rev);
    edits_describe(&e, EDITS_ALL, &files);
    records_print(rs, live_rev, buf_slice(&files), is_json);
    if (!is_json && isatty(STDERR_FILENO))
        print_edits(&e);
}

static enum status print_history(const struct rollout_conf *conf, struct client *c, struct error *ret_error)
{
    CLEANUP(records_fini) struct records rs = {0};

    RETURN_IF_ERROR(records_read(&rs, c, c->scope, 0, ret_error));
    if (rs.is_denied)
        return client_explain_denial(c, ADVICE_READ, c->scope, ret_error);
    if (rs.count || conf->is_json)
        print_records(&rs, c, conf->is_json);
    else
        fputs("raftctl: this PATH has no records; give the PATH of a publish command\n", stderr);
    return ST_OK;
}

/* These lines are only for a terminal, because scripts read the table, and cron mails standard error. */
static enum status mention_records(struct client *c, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0};
    CLEANUP(records_fini) struct records rs = {0};
    enum status st = records_read(&rs, c, c->scope, 0, ret_error);
    const struct record *live = records_find_rev(&rs, rs.live_rev);

    if (live) {
        buf_append_text(&text, "live: ");
        record_describe(live, &text);
        buf_append_text(&text, live->confirm_s ? ", not confirmed yet\n" : "\n");
    }
    records_describe_rollout(&rs, &text);
    fputs(buf_text(&text), stderr);
    return st;
}

static enum status abort_rollout(const struct rollout_conf *conf, struct client *c, struct error *ret_error)
{
    const struct record *live;
    CLEANUP(buf_fini) struct buf text = {0};
    CLEANUP(records_fini) struct records rs = {0};
    bool is_aborted = false;

    RETURN_IF_ERROR(abort_waves(c, c->scope, &is_aborted, ret_error));
    if (is_aborted)
        return ST_OK;
    RETURN_IF_ERROR(records_read(&rs, c, c->scope, 0, ret_error));
    live = records_find_rev(&rs, rs.live_rev);
    if (live && live->outcome == RECORD_RUNNING)
        buf_append_text(&text, "--abort ends only waves, and the running rollout is published already");
    else
        buf_printf(&text, "no rollout of %s is in progress", conf->words[0]);
    if (live) {
        buf_append_text(&text, "; to undo ");
        record_describe(live, &text);
        buf_append_text(&text, ", run raftctl undo ");
        key_to_shell_path(c->scope, &text);
    }
    return error_set(ret_error, ST_NOT_FOUND, "%s", buf_text(&text));
}

static enum status forget_hosts(const struct rollout_conf *conf, struct client *c, const struct fleet *f, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf name = {0};
    bool is_found = false;

    for (size_t i = 0; i < f->count; i++) {
        const struct host *h = &f->hosts[i];
        bool is_named = slice_is(h->name, conf->forget);
        if (!is_named && (h->is_alive || !conf->forgets_missing))
            continue;
        is_found |= is_named;
        RETURN_IF_ERROR(fleet_forget(c, c->scope, h->name, ret_error));
        buf_clear(&name);
        escape_name(h->name, &name);
        printf("%s: forgotten%s\n", buf_text(&name), h->is_alive ? "; if it is still running, its next report lists it again" : "");
    }
    if (*conf->forget && !is_found)
        return error_set(ret_error, ST_NOT_FOUND, "no host named \"%s\" syncs %s; run raftctl rollout without --forget for the list",
                         conf->forget, conf->words[0]);
    return ST_OK;
}

/* The list has the hosts of one directory, so that the metrics of two directories never count a host twice. */
static void mention_subdirectories(struct client *c)
{
    CLEANUP(buf_fini) struct buf path = {0};
    struct error ignored; /* the hosts have been printed */
    CLEANUP(fleet_fini) struct fleet f = {0};

    if (fleet_read(&f, c, c->scope, FLEET_BELOW, &ignored) == ST_OK)
        for (size_t i = 0, shown = 0; i < f.count && shown < SUBDIRECTORIES_SHOWN_MAX; i++) {
            if (slice_equal(f.hosts[i].prefix, i ? f.hosts[i - 1].prefix : c->scope))
                continue;
            buf_clear(&path);
            key_to_shell_path(f.hosts[i].prefix, &path);
            fprintf(stderr, "other hosts sync a subdirectory: raftctl rollout %s\n", buf_text(&path));
            shown++;
        }
}

static enum status list_or_forget(const struct rollout_conf *conf, struct client *c, bool forgets, bool *ret_is_failing,
                                  struct error *ret_error)
{
    struct tree_version version;
    CLEANUP(fleet_fini) struct fleet f = {0};

    RETURN_IF_ERROR(fleet_read_version(c, c->scope, 0, &version, ret_error));
    RETURN_IF_ERROR(fleet_read(&f, c, c->scope, FLEET_EXACT, ret_error));
    RETURN_IF_ERROR(forgets ? forget_hosts(conf, c, &f, ret_error) : print_hosts(conf, c, &f, &version, ret_error));
    *ret_is_failing = has_failing_host(&f, &version);
    return ST_OK;
}

static enum status run(const struct rollout_conf *conf, struct client *c, struct error *ret_error)
{
    bool forgets = *conf->forget || conf->forgets_missing, is_failing = false;
    enum status st;

    if (conf->aborts) {
        lock_warn_of_waiters(c, c->scope);
        return abort_rollout(conf, c, ret_error);
    }
    if (conf->is_history)
        return print_history(conf, c, ret_error);
    if (conf->waits)
        return wait_for_hosts(conf, c, ret_error);
    st = list_or_forget(conf, c, forgets, &is_failing, ret_error);
    fflush(stdout);
    if (st != ST_OK || forgets || conf->is_json || conf->is_metrics)
        return st;
    mention_subdirectories(c);
    if (isatty(STDERR_FILENO))
        RETURN_IF_ERROR(mention_records(c, ret_error));
    if (is_failing || isatty(STDERR_FILENO))
        mention_edits(c);
    return ST_OK;
}

static enum status run_rollout(struct command_call *call, struct error *ret_error)
{
    const struct rollout_conf *conf = call->conf;
    CLEANUP(buf_fini) struct buf prefix = {0};

    if (conf->is_json + conf->is_metrics + conf->aborts + conf->waits + (*conf->forget || conf->forgets_missing) > 1)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--metrics, --abort, --json, --wait and --forget exclude each other; give one of them");
    if (conf->is_history && (conf->is_metrics || conf->aborts || conf->waits || *conf->forget || conf->forgets_missing))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--history only lists the records; combine it with no other option than --json");
    if (!conf->waits && command_has_option(call, "wait-timeout"))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--wait-timeout needs --wait; add it to wait for the hosts");
    RETURN_IF_ERROR(path_to_prefix(conf->words[0], &prefix, ret_error));
    RETURN_IF_ERROR(client_open(call->client, &conf->client, ret_error));
    call->client->scope = buf_slice(&prefix);
    return run(conf, call->client, ret_error);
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
