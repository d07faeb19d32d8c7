/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each connection starts with an update, and each update compares the whole listing with the directory. Crashes and compactions therefore
 * need no special handling. A restore ends the connection. Only the changes of the listing are transferred (listing_cache.h).
 */
#include "ctl/sync/follow/follow.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/escape.h"
#include "common/log.h"
#include "common/rng.h"
#include "ctl/client/rpc.h"
#include "ctl/rollout/hosts/fleet.h"
#include "ctl/sync/follow/agenda.h"
#include "ctl/sync/prepare/build.h"
#include "ctl/sync/switch/install.h"
#include "ctl/sync/state/kept_edits.h"
#include "ctl/sync/state/local_edits.h"
#include "ctl/sync/store/trigger.h"
#include "ctl/tree/path.h"

#define REPORT_RETRY_NS (10 * NS_PER_S)
#define WAIT_MAX_NS (1 * NS_PER_S) /* neither a signal nor a changed file ends the wait */
#define TRIAL_TIMEOUT_MIN_NS (1 * NS_PER_S)

struct follower {
    const struct follow_options *options;
    struct updater *updater;
    struct client *client;
    struct client_conf conf; /* with a trial's timeout, and with a password that was typed */
    struct buf password;
    uint64_t connection; /* that connect_store began with; 0: the client is closed */
    struct trigger trigger;
    struct slice possible_file;  /* see update_find_layout */
    struct slice directory_host; /* the name in the reports, unless PATH is one file */
    struct local_edits monitor;
    struct update update; /* the last one */
    struct {
        int64_t plan_id, ticket_rev;
        enum answer answer;
        struct error rejection;
    } prepared; /* the last candidate that was only checked */
    struct agenda agenda;
    int64_t certificate_ns; /* the time of the certificate when the last connection was opened */
    int64_t signers_ns;     /* the time of the allowed signers at the last report, which depends on them */
    int64_t confirmed_ns;   /* when a linearizable read last succeeded */
    int64_t report_retry_at_ns;
    bool has_news;                           /* for a report */
    enum status store_status, report_status; /* the failures that were logged last */
    struct rng rng;
};

static volatile sig_atomic_t is_update_requested;

void follow_request_update(void)
{
    is_update_requested = true;
}

static bool take_update_request(struct follower *f)
{
    if (!is_update_requested)
        return false;
    is_update_requested = false;
    f->updater->mirror->needs_scrub = true;
    listing_cache_clear(&f->updater->listings);
    f->updater->is_rendered = false;
    f->updater->repair = REPAIR_ALWAYS;
    f->updater->last_tree.must_retry = true;
    return true;
}

static int64_t min_of(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* Returns when the file was last written or replaced, or 0 if there is none. */
static int64_t change_time_ns(const char *path)
{
    struct stat st;

    return !path || stat(path, &st) < 0 ? 0 : st.st_ctim.tv_sec * NS_PER_S + st.st_ctim.tv_nsec;
}

static void tidy(struct follower *f)
{
    struct error error = {0};

    if (f->updater->mirror->state_fd >= 0 && mirror_tidy(f->updater->mirror, &error) != ST_OK)
        log_warning("sync.cleanup_failed", "cannot remove an old version; remove it by hand why=\"%s\"", error.text);
    if (f->updater->mirror->state_fd >= 0)
        build_spare(f->updater->mirror);
}

/* ---- trials ---- */

static int64_t candidate_of(const struct follower *f)
{
    return f->updater->unproven.is_candidate ? f->updater->unproven.marker.rev : 0;
}

static int64_t trial_deadline_ns(const struct follower *f)
{
    return f->updater->trial.id ? f->updater->trial.deadline_ns : AGENDA_NEVER;
}

/* A firewall drops packets in silence, so no call may wait much beyond the deadline. */
static void limit_timeouts(struct follower *f)
{
    int64_t left_ns = trial_deadline_ns(f) - clock_monotonic_ns();

    if (left_ns < TRIAL_TIMEOUT_MIN_NS)
        left_ns = TRIAL_TIMEOUT_MIN_NS;
    f->conf.timeout_ns = min_of(f->options->client->timeout_ns, left_ns);
}

static void return_to_proven(struct follower *f, enum departure departure, const char *detail)
{
    const char *reason = departure_reason(departure);
    struct updater *u = f->updater;
    int64_t candidate = u->trial.is_candidate ? u->trial.id : 0;
    struct error error = {0};
    enum status st = trial_return(&u->trial, u->mirror, &u->trust, &u->reload, &error);

    u->is_rendered = false;
    u->repair = REPAIR_NEVER;
    u->last_tree.must_retry = true;
    if (candidate) {
        u->left_candidate = candidate;
        u->left = st == ST_PERMISSION_DENIED ? DEPARTURE_NONE : departure;
        if (st == ST_PERMISSION_DENIED)
            error_set(&u->left_reason, ST_STALE, "%s, but %s%s%s", reason, error.text, *detail ? ": " : "", detail);
        else
            error_set(&u->left_reason, ST_STALE, "%s%s%s", departure_error(departure), *detail ? ": " : "", detail);
    }
    if (st == ST_PERMISSION_DENIED)
        log_warning("sync.return_refused", "keeping an unproven version, because %s; publish a good one why=\"%s\"", error.text, reason);
    else if (!u->trial.id) /* the next update reports a failed reload */
        log_warning("sync.returned", "left an unproven version, and is back on the proven one revision=%" PRId64 " why=\"%s\"",
                    u->mirror->current.rev, reason);
    else
        log_warning("sync.return_failed", "cannot return to the proven version; sync will retry why=\"%s\"", error.text);
    f->options->health->result = HEALTH_UNKNOWN;
    local_edits_reset(&f->monitor, u->mirror);
    tidy(f);
}

/* If the store is connected, it wants a version that the host rejects. */
static void return_at_deadline(struct follower *f)
{
    return_to_proven(f, DEPARTURE_CUT_OFF, "");
    if (agenda_is_connected(&f->agenda))
        f->agenda.state = SYNC_CONNECTED;
}

/* A host leaves a candidate as soon as its service becomes unhealthy. */
static void check_health(struct follower *f, bool is_after_reload)
{
    struct health_check *h = f->options->health;
    struct updater *u = f->updater;
    bool was_failing = h->result == HEALTH_FAILING;

    f->has_news |= health_run(h, u->mirror, is_after_reload);
    if (!was_failing && h->result == HEALTH_FAILING && u->trial.is_candidate && u->mirror->current.rev == u->trial.id) {
        return_to_proven(f, DEPARTURE_UNHEALTHY, h->failure.text);
        f->update.rejection = u->left_reason;
        health_run(h, u->mirror, true);
    }
    limit_timeouts(f);
}

/* Asks the store whether the ticket and the marker are unchanged. If so, the trial goes on; if not, an update is due. */
static enum status recheck(struct follower *f, struct error *ret_error)
{
    struct updater *u = f->updater;
    bool is_unchanged = false;

    if (!candidate_of(f)) /* a call to prepare is no change */
        u->unproven.ticket.rev = f->trigger.call.rev;
    RETURN_IF_ERROR(unproven_recheck(&u->unproven, f->client, &is_unchanged, ret_error));
    if (!is_unchanged)
        trigger_cancel(&f->trigger);
    if (!is_unchanged || !u->trial.id || u->trial.id != u->unproven.marker.rev)
        return ST_OK;
    if (!u->unproven.is_blind)
        return trial_extend(&u->trial, u->mirror, &u->unproven, ret_error);
    if (u->unproven.asked_ns >= trial_recheck_ns(&u->trial, &u->unproven)) { /* a late rollback will reach this host too */
        trial_end(&u->trial, u->mirror);
        unproven_drop_marker(&u->unproven);
        tidy(f);
    }
    return ST_OK;
}

/* ---- reporting ---- */

static int64_t count_signed_parents(const struct follower *f)
{
    struct slice prefix = update_prefix(f->updater);
    int64_t count = 0;

    for (size_t i = f->updater->trust.scope.top_len; i && i < prefix.len; i++)
        count += prefix.data[i] == '/';
    return count;
}

static enum status write_report(struct follower *f, struct error *ret_error)
{
    struct mirror *m = f->updater->mirror;
    const struct health_check *health = f->options->health;
    const struct update *u = &f->update;
    bool is_rejected = u->rejection.status != ST_OK, is_modified = buf_len(&f->monitor.paths) > 0;
    bool has_left = is_rejected && candidate_of(f) && candidate_of(f) == f->updater->left_candidate;
    CLEANUP(buf_fini) struct buf dir = {0}, error = {0};
    /* A rejection lets the revision in DIR count as applied, so there is none if DIR does not hold it. */
    struct report r = {.rev = is_rejected && (is_modified || m->machine.phase != PHASE_IDLE) ? 0 : m->current.rev,
                       .installed_rev = m->machine.phase == PHASE_IDLE ? m->current.rev : -1,
                       .is_kept = is_rejected && f->updater->was_failing && m->machine.needs_reload && m->current.rev == u->rev,
                       .harmful_rev = health->harmful_rev,
                       .seen_rev = u->version.read_rev,
                       .key_count = u->version.key_count,
                       .time_s = clock_wall_ns() / NS_PER_S,
                       .rejected_rev = u->rev,
                       .left = has_left ? f->updater->left : DEPARTURE_NONE,
                       .is_modified = is_modified && !is_rejected,
                       .joins_waves = buf_len(&f->updater->unproven.ticket.key) > 0,
                       .candidate = candidate_of(f),
                       .ticket_rev = candidate_of(f) ? f->updater->unproven.ticket.rev : f->prepared.ticket_rev,
                       .prepared = f->prepared.plan_id,
                       .answer = f->prepared.answer,
                       .answer_error = slice_of_text(f->prepared.rejection.text),
                       .verifies = f->updater->trust.allowed_signers != NULL,
                       .signed_parents = count_signed_parents(f),
                       .signer = m->current.signer,
                       .distrusts_own = trust_check_return(&f->updater->trust, m, &m->current, false, ret_error) != ST_OK,
                       .health = health->result,
                       .awaits_health = *health->hook.command && health->result == HEALTH_UNKNOWN,
                       .is_checking = health->is_provisional,
                       .health_error = slice_of_text(health->failure.text)};

    escape_name(buf_slice(&m->path), &dir);
    if (is_rejected)
        buf_append_text(&error, u->rejection.text);
    if (is_modified)
        buf_printf(&error, "%s" REPORT_MODIFIED_TEXT "%s", is_rejected ? "; " : "", buf_text(&f->monitor.paths));
    if (r.is_modified && mirror_is_obstructed(m))
        buf_append_text(&error, REPORT_WILL_REJECT_TEXT);
    r.dir = buf_slice(&dir);
    r.error = buf_slice(&error);
    r.file = slice_behind(m->options.prefix, update_prefix(f->updater).len);
    r.file.len -= r.file.len > 0; /* the final '/' */
    loop_yield_if_due(&m->yield);
    return reporter_send(f->options->reporter, &r, ret_error);
}

/* A store that is full or denies the report can still be followed, so only a failure that suggests another member is returned. */
static enum status send_report(struct follower *f, struct error *ret_error)
{
    struct reporter *r = f->options->reporter;
    CLEANUP(buf_fini) struct buf name = {0};
    bool is_renamed;
    enum status st;

    f->has_news = false;
    f->signers_ns = change_time_ns(f->updater->trust.allowed_signers);
    if (!r)
        return ST_OK;
    buf_append_slice(&name, reporter_name(r));
    st = write_report(f, ret_error);
    is_renamed = !slice_equal(buf_slice(&name), reporter_name(r));
    if (is_renamed && buf_len(&r->alias))
        log_warning("sync.name_shared", "another process reports on this PATH under the same name; give each its own --name using=\"%s\"",
                    buf_text(&r->alias));
    if (is_renamed)
        trigger_cancel(&f->trigger); /* the other name has another ticket */
    if (st == ST_DEADLINE || status_grpc_code(st) == GRPC_UNAVAILABLE)
        return st;
    if (st != ST_OK && st != f->report_status)
        log_warning("sync.report_failed", "cannot report, so rollouts cannot see this host; syncing continues why=\"%s\"", ret_error->text);
    f->report_status = st;
    f->report_retry_at_ns = st == ST_OK && !buf_len(&r->alias) ? 0 : clock_monotonic_ns() + REPORT_RETRY_NS; /* until the name is free */
    return ST_OK;
}

/* ---- updating ---- */

/* The reports of one file go to its directory. When the layout changes, the report at the old place is removed. */
static enum status find_layout(struct follower *f, struct error *ret_error)
{
    struct reporter *r = f->options->reporter;
    bool was_file = f->updater->mirror->layout == LAYOUT_FILE;
    bool is_file;

    RETURN_IF_ERROR(update_find_layout(f->updater, &f->possible_file, ret_error));
    is_file = f->updater->mirror->layout == LAYOUT_FILE;
    if (is_file != was_file)
        trigger_cancel(&f->trigger); /* the next round watches the other directory */
    if (r && is_file != was_file && f->update.version.read_rev)
        (void)!fleet_forget(f->client, r->prefix, reporter_own_name(r), ret_error); /* fails like the report, which is logged */
    if (r)
        reporter_move(r, update_prefix(f->updater), is_file ? f->options->file_host : f->directory_host);
    return ST_OK;
}

static void log_rejection(struct follower *f)
{
    struct slice prefix = update_prefix(f->updater);
    CLEANUP(buf_fini) struct buf advice = {0};

    if (!candidate_of(f) && !f->update.keeps_own_files) {
        buf_append_text(&advice, " advice=\"if an edit is the cause, run raftctl undo ");
        key_to_shell_path(prefix_without_slash(prefix), &advice);
        buf_append_text(&advice, " --edits\"");
    }
    log_warning("sync.rejected", "revision not applied; fix the cause, or publish another revision=%" PRId64 " dir=\"%s\" why=\"%s\"%s",
                f->update.rev, buf_text(&f->updater->mirror->path), f->update.rejection.text, buf_text(&advice));
}

static void log_update(struct follower *f, int64_t old_rev)
{
    const struct update *u = &f->update;
    struct mirror *m = f->updater->mirror;

    if (u->is_skipped)
        return;
    if (u->rejection.status != ST_OK)
        log_rejection(f);
    else if (u->is_switched)
        log_info("sync.applied", "revision applied revision=%" PRId64 " dir=\"%s\" fetched=%zu", m->current.rev, buf_text(&m->path),
                 u->fetched_count);
    else if (old_rev != m->current.rev || !f->updater->request.event_rev)
        log_info("sync.unchanged", "the directory is up to date revision=%" PRId64 " dir=\"%s\"", m->current.rev, buf_text(&m->path));
}

/* A change of a parent may have preceded the watch on it, so another update must follow. */
static void watch_signed_parents(struct follower *f)
{
    struct signed_scope scope = count_signed_parents(f) ? f->updater->trust.scope : (struct signed_scope){0};

    if (scope.top_len == f->trigger.scope.top_len && scope.is_signed == f->trigger.scope.is_signed)
        return;
    trigger_cancel(&f->trigger);
    f->trigger.scope = scope;
    f->trigger.is_urgent = true;
}

static enum status choose_name(struct follower *f, struct error *ret_error)
{
    enum status st = reporter_choose_name(f->options->reporter, ret_error);

    f->updater->host = reporter_name(f->options->reporter);
    f->updater->foreign_rev = reporter_foreign_rev(f->options->reporter);
    return st;
}

/* A change of these keys before their watch is found by the read after it. */
static enum status report_and_recheck(struct follower *f, struct error *ret_error)
{
    const struct unproven *u = &f->updater->unproven;
    const struct slice keys[] = {buf_slice(&u->ticket.key), buf_slice(&u->marker.key), buf_slice(&u->keep.key)};

    RETURN_IF_ERROR(send_report(f, ret_error));
    trigger_extend(&f->trigger, f->client, keys, COUNT_OF(keys));
    return f->trigger.stream ? recheck(f, ret_error) : ST_OK;
}

static enum status update_and_report(struct follower *f, bool is_probe, struct error *ret_error)
{
    struct mirror *m = f->updater->mirror;
    int64_t old_rev = m->current.rev;
    struct update result = {0};
    enum status st;

    take_update_request(f);
    f->trigger.candidate = -1;                   /* the update reads the ticket, and any write of it meanwhile needs another */
    if (f->options->health->result != HEALTH_OK) /* a recovery must not pass for the state before the change */
        check_health(f, false);
    f->updater->last_tree.must_retry |= clock_monotonic_ns() >= f->agenda.last_retry.due_ns;
    f->updater->request = (struct update_request){f->trigger.event_rev, is_probe, f->options->health->result == HEALTH_FAILING, true};
    if (f->options->reporter)
        RETURN_IF_ERROR(choose_name(f, ret_error));
    st = update_run(f->updater, &result, ret_error);
    if (result.has_found_restore) {
        log_notice("sync.store_restored", "the store was restored or replaced; revisions from before that no longer count");
        f->options->health->harmful_rev = 0;
    }
    if (st != ST_OK || !result.version.read_rev)
        return st;
    f->update = result;
    f->confirmed_ns = clock_monotonic_ns();
    if (f->store_status != ST_OK)
        log_notice("sync.resumed", "the store is available again");
    log_update(f, old_rev);
    watch_signed_parents(f);
    f->store_status = ST_OK;
    f->trigger.candidate = candidate_of(f);
    f->trigger.call = (struct ticket){TICKET_PREPARE, f->updater->unproven.plan_to_check, f->updater->unproven.ticket.rev};
    f->prepared.ticket_rev = 0;
    local_edits_reset(&f->monitor, m);
    if (f->update.rejection.status != ST_OK || f->update.has_kept_changes)
        local_edits_poll(&f->monitor, m);
    if (f->update.is_switched || f->update.rejection.status != ST_OK || candidate_of(f) || f->options->health->result != HEALTH_OK)
        check_health(f, f->update.is_switched);
    limit_timeouts(f);
    st = report_and_recheck(f, ret_error);
    tidy(f);
    RETURN_IF_ERROR(st);
    if (f->update.is_skipped)
        agenda_skipped(&f->agenda);
    else
        agenda_updated(&f->agenda, clock_monotonic_ns(), f->update.rejection.status != ST_OK);
    return ST_OK;
}

static enum status watch(struct follower *f, const struct situation *s, struct error *ret_error)
{
    if (f->agenda.state != SYNC_SETTLING)
        RETURN_IF_ERROR(find_layout(f, ret_error));
    RETURN_IF_ERROR(trigger_arm(&f->trigger, f->client, update_prefix(f->updater), f->possible_file, ret_error));
    agenda_watching(&f->agenda, clock_monotonic_ns(), s);
    return ST_OK;
}

/* The layout is read again, now that the trigger is armed. Another round follows unless the update is complete. */
static enum status update(struct follower *f, struct error *ret_error)
{
    bool was_file = f->updater->mirror->layout == LAYOUT_FILE, is_probe = f->agenda.state == SYNC_PROBING;
    enum status st = find_layout(f, ret_error);

    f->agenda.state = is_probe ? SYNC_CHANGING : SYNC_CONNECTED;
    RETURN_IF_ERROR(st);
    return was_file == (f->updater->mirror->layout == LAYOUT_FILE) ? update_and_report(f, is_probe, ret_error) : ST_OK;
}

static void scan(struct follower *f)
{
    struct mirror *m = f->updater->mirror;

    if (!local_edits_poll(&f->monitor, m))
        return;
    f->has_news = true;
    if (buf_len(&f->monitor.paths))
        log_warning("sync.modified",
                    "files were changed on this host; send sync SIGHUP to restore them, or use --repair dir=\"%s\" paths=\"%s\"",
                    buf_text(&m->path), buf_text(&f->monitor.paths));
}

/* ---- tickets ---- */

/* The trigger has not fired, so the candidate is unchanged. Only a host whose files differ from it needs an update first. */
static enum status answer_roll_call(struct follower *f, struct error *ret_error)
{
    struct updater *u = f->updater;

    if (f->update.rejection.status != ST_OK || buf_len(&f->monitor.paths) || mirror_scan(u->mirror, ret_error) != ST_OK ||
        !u->mirror->is_intact) {
        trigger_cancel(&f->trigger);
        return ST_OK;
    }
    u->unproven.ticket.rev = f->trigger.call.rev;
    check_health(f, false);
    return send_report(f, ret_error);
}

static enum status check_candidate(struct follower *f, int64_t plan_id, struct error *ret_error)
{
    f->prepared.plan_id = 0;
    do
        RETURN_IF_ERROR(update_prepare(f->updater, plan_id, &f->prepared.answer, &f->prepared.rejection, ret_error));
    while (kept_edits_make_room(f->updater->mirror, f->prepared.rejection.status));
    f->prepared.plan_id = plan_id;
    if (f->prepared.answer == ANSWER_REJECTED)
        log_warning("sync.rejected", "a change failed its check, and was not applied; fix the cause dir=\"%s\" why=\"%s\"",
                    buf_text(&f->updater->mirror->path), f->prepared.rejection.text);
    return ST_OK;
}

/* A host that is not admitted checks the candidate once. It answers the later tickets of the same plan with a new health check. */
static enum status answer_prepare(struct follower *f, struct error *ret_error)
{
    struct ticket call = f->trigger.call;

    f->prepared.ticket_rev = call.rev;
    if (call.plan_id == f->prepared.plan_id || f->options->health->result != HEALTH_OK)
        check_health(f, false);
    if (call.plan_id != f->prepared.plan_id) {
        enum status st = check_candidate(f, call.plan_id, ret_error);
        tidy(f);
        RETURN_IF_ERROR(st);
    }
    return send_report(f, ret_error);
}

static bool has_ticket(const struct follower *f)
{
    const struct ticket *call = &f->trigger.call;

    if (candidate_of(f))
        return call->rev > f->updater->unproven.ticket.rev;
    return call->kind == TICKET_PREPARE && call->plan_id && call->rev > f->prepared.ticket_rev;
}

/* ---- connecting ---- */

static void keep_typed_password(struct follower *f)
{
    const struct client *c = f->client;

    if (c->password.len && !*f->conf.password && !strchr(f->conf.user, ':')) {
        buf_append_slice(&f->password, c->password);
        f->conf.password = buf_text(&f->password);
    }
}

static enum status open_client(struct follower *f, struct error *ret_error)
{
    enum status st = client_open(f->client, &f->conf, ret_error);

    keep_typed_password(f);
    client_follow_members(f->client);
    f->connection = f->client->channel ? 1 : 0;
    return st;
}

/* The client outlasts failures, so that its choice of an endpoint does too. Call disconnect after a failure. */
static enum status connect_store(struct follower *f, struct error *ret_error)
{
    enum status st;

    f->certificate_ns = change_time_ns(f->conf.cert_file);
    if (f->connection) {
        f->connection = failover_connection(f->client->failover);
        st = client_restart(f->client, ret_error);
    } else {
        st = open_client(f, ret_error);
    }
    f->client->scope = update_prefix(f->updater);
    f->trigger = (struct trigger){.candidate = -1};
    f->prepared.plan_id = 0; /* a restore reuses the IDs */
    f->updater->is_continuous = false;
    f->updater->last_tree.must_retry = true;
    listing_cache_note_new_client(&f->updater->listings);
    f->updater->trust.scope = (struct signed_scope){0}; /* the user may have lost the permission */
    f->updater->mirror->yield.loop = f->client->loop;
    f->agenda.state = SYNC_CONNECTED;
    return st;
}

static enum status confirm_member(struct follower *f, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};
    enum status st;

    current_check_request(&request, update_prefix(f->updater));
    st = rpc_send(f->client, RPC_RANGE, buf_slice(&request), ret_error);
    f->confirmed_ns = clock_monotonic_ns();
    return current_check_passed(st) || st == ST_TOO_MANY_REQUESTS || st == ST_LEADER_CHANGED ? ST_OK : st;
}

static void end_streams(struct follower *f)
{
    trigger_cancel(&f->trigger);
    if (f->options->reporter)
        reporter_stop(f->options->reporter);
}

static void close_client(struct follower *f)
{
    f->connection = 0;
    f->updater->mirror->yield.loop = NULL;
    client_close(f->client);
}

/*
 * A client that no endpoint has accepted has made no choice. A new one reads --cacert again, and resumes no TLS session: only a full
 * handshake reports that this machine was removed.
 */
static bool needs_new_client(const struct follower *f)
{
    const struct grpc_channel *c = f->client->channel;

    return !c || (grpc_channel_is_refused(c) && f->connection == failover_connection(f->client->failover));
}

/* A removed machine does not exit. That would leave the directory stale after it has joined again, because join does not know the syncs. */
static void disconnect(struct follower *f, enum status st, const struct error *error)
{
    bool is_removed = client_is_withdrawn(f->client);

    end_streams(f);
    agenda_disconnected(&f->agenda, clock_monotonic_ns(), is_removed, rng_below(&f->rng, INT64_MAX));
    if (st == ST_UNREACHABLE && !is_removed && f->connection && failover_has_returned(f->client->failover, f->connection))
        return;
    if (is_removed)
        log_error("sync.removed", "this machine was removed from the cluster, so sync makes no more attempts until it joins again; "
                                  "disable this sync, or run raftctl join with a new invitation");
    else if (st != f->store_status)
        log_warning("sync.store_failed", "cannot follow the store; keeping the directory and retrying why=\"%s\"", error->text);
    f->store_status = st;
    if (is_removed || needs_new_client(f))
        close_client(f);
    else
        failover_leave(f->client->failover, f->connection, st);
}

static void render_offline(struct follower *f)
{
    int64_t old_rev = f->updater->mirror->current.rev;

    agenda_rendered(&f->agenda, take_update_request(f));
    if (*f->updater->render.command && update_offline(f->updater, &f->update)) {
        log_update(f, old_rev);
        tidy(f);
    }
}

/* ---- the loop ---- */

static struct situation observe(const struct follower *f)
{
    const struct updater *u = f->updater;
    const struct reporter *reporter = f->options->reporter;
    int64_t certificate_ns = f->agenda.state == SYNC_REMOVED ? change_time_ns(f->conf.cert_file) : 0;
    int64_t report_ns = reporter && reporter_is_due(reporter) ? f->report_retry_at_ns : AGENDA_NEVER;
    enum watch_state end = f->trigger.status == ST_OK ? WATCH_FIRED : WATCH_FAILED;

    /* A rejected revision is retried at its own pace, which also repairs DIR if it succeeds. */
    return (struct situation){.now_ns = clock_monotonic_ns(),
                              .watch = f->trigger.stream ? WATCH_RUNNING : end,
                              .is_urgent = f->trigger.is_urgent,
                              .is_requested = is_update_requested,
                              .needs_repair = f->options->repairs && buf_len(&f->monitor.paths) && f->update.rejection.status == ST_OK,
                              .has_ticket = has_ticket(f),
                              .has_new_certificate = certificate_ns && certificate_ns != f->certificate_ns,
                              .scan_ns = f->monitor.due_ns,
                              .health_ns = health_due_ns(f->options->health, u->mirror),
                              .report_ns = f->has_news || f->signers_ns != change_time_ns(u->trust.allowed_signers) ? 0 : report_ns,
                              .recheck_ns = trial_recheck_ns(&u->trial, &u->unproven),
                              .confirm_ns = f->confirmed_ns + CURRENT_CHECK_INTERVAL_NS,
                              .deadline_ns = trial_deadline_ns(f)};
}

static void wait_for(struct follower *f, int64_t wait_ns)
{
    int wait_ms = (int)(min_of(wait_ns, WAIT_MAX_NS) / NS_PER_MS) + 1;

    if (f->connection)
        loop_run_once(f->client->loop, wait_ms);
    else
        nanosleep(&(struct timespec){.tv_sec = wait_ms / 1000, .tv_nsec = wait_ms % 1000 * NS_PER_MS}, NULL);
}

/* Performs the next action. Fails if the connection must end. */
static enum status step(struct follower *f, struct error *ret_error)
{
    const struct situation s = observe(f);
    int64_t until_ns;

    kept_edits_expire(f->updater->mirror);
    limit_timeouts(f);
    switch (agenda_next(&f->agenda, &s, &until_ns)) {
    case ACTION_DISCONNECT:
        return client_explain(f->client, f->trigger.status, slice_of(NULL, 0), ret_error);
    case ACTION_UPDATE:
        return update(f, ret_error);
    case ACTION_WATCH:
        return watch(f, &s, ret_error);
    case ACTION_REPORT:
        return send_report(f, ret_error);
    case ACTION_RECHECK:
        return recheck(f, ret_error);
    case ACTION_ANSWER:
        return candidate_of(f) ? answer_roll_call(f, ret_error) : answer_prepare(f, ret_error);
    case ACTION_CONFIRM:
        return confirm_member(f, ret_error);
    case ACTION_CONNECT:
        return connect_store(f, ret_error);
    case ACTION_SCAN:
        scan(f);
        break;
    case ACTION_REPAIR:
        f->updater->repair = REPAIR_ALWAYS;
        agenda_repairing(&f->agenda, s.now_ns);
        break;
    case ACTION_CHECK_HEALTH:
        check_health(f, false);
        break;
    case ACTION_RETURN:
        return_at_deadline(f);
        break;
    case ACTION_RENDER:
        render_offline(f);
        break;
    case ACTION_WAIT:
        wait_for(f, until_ns - s.now_ns);
        break;
    }
    return ST_OK;
}

enum status follow(const struct follow_options *o, struct error *ret_error)
{
    struct follower f = {.options = o, .updater = o->updater, .client = o->updater->client, .conf = *o->client};
    enum status st;

    f.rng.state = rng_seed_from_system();
    if (o->reporter)
        f.directory_host = o->reporter->host;
    f.agenda = (struct agenda){.quiet_ns = o->settle_ns, .settles_publications = o->settles_publications};
    trial_load(&f.updater->trial, f.updater->mirror);
    if (*f.updater->check.command && !hook_can_mount(f.updater->mirror))
        log_notice("sync.no_namespace", "cannot create a mount namespace, so absolute paths lead the check to the old version");
    if (install_resume(f.updater->mirror, &f.updater->reload, ret_error) != ST_OK) /* after a crash, and without waiting for the store */
        log_warning("sync.reload_failed", "cannot finish the last switch; sync will retry why=\"%s\"", ret_error->text);
    limit_timeouts(&f);
    st = trust_check_setup(&f.updater->trust, ret_error);
    if (st == ST_OK)
        st = connect_store(&f, ret_error);
    if (!f.client->channel || st == ST_NOT_UNDERSTOOD || st == ST_BAD_ARGUMENT || st == ST_AUTH_FAILED) {
        close_client(&f);
        if (clock_monotonic_ns() >= trial_deadline_ns(&f)) /* a wrong setup must not keep the host on an unproven version */
            return_at_deadline(&f);
        return st;
    }
    for (;; st = step(&f, ret_error))
        if (st != ST_OK)
            disconnect(&f, st, ret_error);
}
