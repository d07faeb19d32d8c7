/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/steps/procedure.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "ctl/client/interrupt.h"
#include "ctl/rollout/plan/candidate.h"
#include "ctl/rollout/plan/lock.h"
#include "ctl/rollout/steps/outcome.h"
#include "ctl/rollout/steps/return_check.h"
#include "ctl/tree/path.h"

#define SLOW_POLL_NS (250 * NS_PER_MS)
#define WHAT_MESSAGE_BYTES 200 /* of the message, in the plan and the lock */

void rollout_init(struct rollout *r, struct client *c, struct slice prefix, const struct rollout_options *options,
                  struct recording *recording)
{
    *r = (struct rollout){.client = c,
                          .prefix = prefix,
                          .options = options,
                          .recording = recording,
                          .narrator = {.roster = &r->roster, .is_revert = options->is_revert},
                          .preview = {.is_revert = options->is_revert}};
    c->is_pinned = true;
    r->driver = (struct driver){.client = c, .roster = &r->roster};
    roster_init(&r->roster, prefix, NULL);
}

void rollout_fini(struct rollout *r)
{
    status_line_end(&r->narrator.line);
    lease_keeper_stop(&r->driver.lease);
    lease_keeper_revoke(&r->lock);
    roster_fini(&r->roster);
    publication_fini(&r->publication);
    preview_fini(&r->preview);
    buf_fini(&r->failed_host);
    buf_fini(&r->failure);
    buf_fini(&r->what);
    buf_fini(&r->digest);
    buf_fini(&r->files_digest);
    buf_fini(&r->reason);
}

/* ---- 1. the lock ---- */

struct turn {
    struct rollout *rollout;
    struct buf holder;   /* describes the rollout that is in the way */
    struct buf advice;   /* how to end that rollout if its publisher is gone; otherwise empty */
    struct plan running; /* the rollout of the same change, without its texts; its ID is 0 if there is none */
    bool has_waited;
};

static void turn_fini(struct turn *t)
{
    buf_fini(&t->holder);
    buf_fini(&t->advice);
}

static bool has_same_candidate(const struct plan *own, const struct plan *p)
{
    return p->digest.len && own->digest.len && (slice_equal(p->digest, own->digest) || slice_equal(p->files_digest, own->files_digest));
}

/* A plan is in the way even without a lock: its publisher may have died. */
static enum status try_turn(struct turn *t, struct error *ret_error)
{
    struct rollout *r = t->rollout;
    CLEANUP(stored_plan_fini) struct stored_plan s = {0};

    t->running = (struct plan){0};
    buf_clear(&t->holder);
    buf_clear(&t->advice);
    RETURN_IF_ERROR(stored_plan_read(&s, r->client, r->prefix, ret_error));
    if (s.is_current && !has_same_candidate(&r->driver.plan, &s.plan)) {
        stored_plan_check_publisher(&s, r->client, r->prefix);
        stored_plan_describe(&s, r->prefix, &t->holder);
        if (s.is_abandoned)
            stored_plan_advise_abort(&s, r->prefix, &t->advice);
        return ST_OK;
    }
    if (s.is_current)
        t->running = s.plan;
    RETURN_IF_ERROR(lock_try(&r->lock, r->client, r->prefix, &r->driver.plan, t->running.id != 0, &t->holder, ret_error));
    if (!buf_len(&t->holder) && s.lease && !s.is_current) /* its subdirectories would hold their candidates */
        rpc_revoke_lease(r->client, s.lease, NULL);
    return ST_OK;
}

static enum status poll_turn(void *arg, struct poll_round *p, struct error *ret_error)
{
    struct turn *t = arg;
    struct rollout *r = t->rollout;
    bool had_waited = t->has_waited, had_advice = buf_len(&t->advice) > 0;

    if (outcome_is_interrupted(r, p))
        return ST_OK;
    p->pause_ns = SLOW_POLL_NS;
    RETURN_IF_ERROR(try_turn(t, ret_error));
    t->has_waited |= buf_len(&t->holder) > 0;
    p->is_done = !buf_len(&t->holder) || p->start_ns - r->since_ns > r->options->waves.answer_ns;
    if (buf_len(&t->holder) && !had_waited && r->options->mode != ROLLOUT_CHECK)
        lock_begin_wait(&r->lock, r->client, r->prefix, &r->driver.plan);
    if (buf_len(&t->advice) && !had_advice)
        fprintf(stderr, "waiting for its turn, because %s. %s\n", buf_text(&t->holder), buf_text(&t->advice));
    else if (buf_len(&t->holder) && !had_waited)
        fprintf(stderr, "waiting for its turn, because %s\n", buf_text(&t->holder));
    if (!buf_len(&t->holder) && had_waited)
        lock_end_wait(&r->lock, r->client, r->prefix);
    return ST_OK;
}

/* --wait needs no more than the permissions of a publication, which on etcd do not include the lock. */
static enum status go_without_lock(struct rollout *r, struct error *ret_error)
{
    if (r->options->mode != ROLLOUT_WAIT)
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "permission denied for the plan. --waves and --check-only need write permission on all of PATH, and on etcd also "
                         "the grant under USERS in raftfs(8)");
    r->is_lock_denied = true;
    fputs("note: this user may not take the lock of the directory, so publishers do not wait for each other\n", stderr);
    return ST_OK;
}

static enum status take_turn(struct turn *t, struct error *ret_error)
{
    struct rollout *r = t->rollout;
    enum status st;

    interrupt_catch();
    r->since_ns = loop_now_ns(r->client->loop);
    st = r->is_lock_denied ? ST_OK : poll_until(r->client, r->client->conf->timeout_ns, poll_turn, t, ret_error);
    if (st == ST_PERMISSION_DENIED)
        return go_without_lock(r, ret_error);
    RETURN_IF_ERROR(st);
    if (buf_len(&r->reason))
        return error_set(ret_error, ST_STALE, "%s; nothing was published", buf_text(&r->reason));
    if (buf_len(&t->advice))
        return error_set(ret_error, ST_BUSY, "%s; nothing was published. %s", buf_text(&t->holder), buf_text(&t->advice));
    if (buf_len(&t->holder))
        return error_set(ret_error, ST_BUSY,
                         "%s; nothing was published. Raise --wait-timeout, or end a rollout in waves with raftctl rollout PATH --abort",
                         buf_text(&t->holder));
    return ST_OK;
}

/* ---- 2. the hosts ---- */

/* Waves and checks leave out the hosts of a parent, whatever the user may read. */
static enum status fail_with_parent_hosts(const struct rollout *r, struct slice parent, struct error *ret_error)
{
    bool is_wait = r->options->mode == ROLLOUT_WAIT;
    CLEANUP(buf_fini) struct buf text = {0};

    if (!is_wait) {
        buf_append_text(&text, "the change concerns only hosts that sync the parent directory ");
        key_to_path(prefix_without_slash(parent), &text);
        buf_append_text(&text, r->options->mode == ROLLOUT_WAVES
                                   ? ", and they join only its waves; nothing was published. Publish that directory, or use --wait"
                                   : ", and they check only its changes. Check that directory instead");
    }
    if (r->roster.hidden_hosts.len && r->options->mode != ROLLOUT_CHECK) {
        buf_append_text(&text, is_wait && !r->options->is_revert ? "nothing was changed: " : "");
        buf_append_text(&text, is_wait ? "raftctl cannot wait for " : ". But --wait does not cover ");
        narrate_hidden_hosts(&r->narrator, &text);
    }
    return error_set(ret_error, ST_NOT_FOUND, "%s", buf_text(&text));
}

static enum status fail_without_hosts(const struct rollout *r, struct error *ret_error)
{
    enum rollout_mode mode = r->options->mode;
    CLEANUP(buf_fini) struct buf path = {0}, text = {0};

    if (r->roster.hidden_hosts.len)
        return fail_with_parent_hosts(r, r->roster.hidden_hosts, ret_error);
    escape_shell_word(prefix_without_slash(r->prefix), &path);
    buf_printf(&text, "no running host syncs %s%s, so there is nothing to wait for; check PATH, %sstart raftctl sync %s DIR",
               r->roster.count && r->roster.publication ? "the changed files of " : "", buf_text(&path), mode == ROLLOUT_WAIT ? "" : "or ",
               buf_text(&path));
    if (mode == ROLLOUT_WAIT)
        buf_append_text(&text, ", or omit --wait");
    if (mode == ROLLOUT_WAVES)
        buf_append_text(&text, "; publish only the first version of a new directory without --waves");
    if (mode != ROLLOUT_CHECK && r->roster.may_hide_hosts)
        buf_append_text(&text, " if no host syncs a parent directory either, whose reports this user may not read");
    return error_set(ret_error, ST_NOT_FOUND, "%s", buf_text(&text));
}

/* It is no failure if running hosts sync the directory, and the change concerns none of them. */
static enum status check_hosts(const struct rollout *r, struct error *ret_error)
{
    bool has_any = false;

    for (size_t i = 0; i < r->roster.count; i++)
        has_any |= r->roster.hosts[i].before != WAS_MISSING && !r->roster.hosts[i].only_verifies;
    for (size_t i = 0; !r->roster.count && i < r->roster.fleet.count; i++)
        has_any |= r->roster.fleet.hosts[i].is_alive && slice_has_prefix(r->roster.fleet.hosts[i].prefix, r->prefix);
    return has_any ? ST_OK : fail_without_hosts(r, ret_error);
}

/* This publisher holds the lock, so that of any waves above or below its directory is gone. */
static void warn_of_abandoned_waves(struct rollout *r)
{
    CLEANUP(running_waves_fini) struct running_waves w = {0};
    CLEANUP(stored_plan_fini) struct stored_plan s = {0};
    CLEANUP(buf_fini) struct buf text = {0};
    struct error ignored; /* the result is only for advice */

    if (r->is_lock_denied || running_waves_find(&w, r->client, r->prefix, &ignored) != ST_OK || !buf_len(&w.directory))
        return;
    if (stored_plan_read(&s, r->client, buf_slice(&w.directory), &ignored) != ST_OK || !s.is_current)
        return;
    s.is_abandoned = true;
    stored_plan_describe(&s, buf_slice(&w.directory), &text);
    buf_append_text(&text, ". ");
    stored_plan_advise_abort(&s, buf_slice(&w.directory), &text);
    fprintf(stderr, "waiting for hosts to return, because %s\n", buf_text(&text));
}

struct host_wait {
    struct rollout *rollout;
    bool has_waited;
};

/* A host that is still returning from a stopped rollout would be noted as unhealthy, and its next failure would not count. */
static enum status poll_hosts(void *arg, struct poll_round *p, struct error *ret_error)
{
    struct host_wait *wait = arg;
    struct rollout *r = wait->rollout;
    const struct publication *publication = r->roster.publication;
    bool is_returning = false;

    if (outcome_is_interrupted(r, p))
        return error_set(ret_error, ST_STALE, "%s; nothing was published", buf_text(&r->reason));
    roster_fini(&r->roster);
    roster_init(&r->roster, r->prefix, publication);
    RETURN_IF_ERROR(roster_poll(&r->roster, r->client, ret_error));
    for (size_t i = 0; i < r->roster.count; i++)
        is_returning |= r->roster.hosts[i].seen->is_alive && r->roster.hosts[i].seen->report.candidate;
    p->is_done = !is_returning || r->options->is_dry_run || p->start_ns - r->since_ns > r->options->waves.answer_ns;
    if (p->is_done)
        return ST_OK;
    if (!wait->has_waited)
        warn_of_abandoned_waves(r);
    wait->has_waited = true;
    status_line_show(&r->narrator.line, "waiting for hosts to return from an earlier rollout", "");
    return ST_OK;
}

static enum status list_hosts(struct rollout *r, struct error *ret_error)
{
    enum status st;

    r->since_ns = loop_now_ns(r->client->loop);
    st = poll_until(r->client, r->client->conf->timeout_ns, poll_hosts, &(struct host_wait){.rollout = r}, ret_error);
    status_line_end(&r->narrator.line);
    RETURN_IF_ERROR(st);
    return check_hosts(r, ret_error);
}

static bool can_take_part(const struct rollout *r, const struct participant *p)
{
    if (p->before == WAS_MISSING || roster_is_parent(&r->roster, p->site))
        return false;
    return !p->seen || (p->seen->report.joins_waves && !p->seen->report.needs_upgrade);
}

/* A canary that the change does not concern is passed over, so that one command line serves for all changes. */
static enum status mark_canary(struct rollout *r, struct slice name, bool is_resumed, struct error *ret_error)
{
    bool exists = is_resumed;

    for (size_t i = 0; i < r->roster.fleet.count; i++)
        exists |= slice_equal(r->roster.fleet.hosts[i].name, name);
    for (struct participant *p = r->roster.hosts; p < r->roster.hosts + r->roster.count; p++) {
        p->is_canary |= slice_equal(p->name, name);
        if (!is_resumed && p->role == ROLE_BYSTANDER && slice_equal(p->name, name) && !roster_is_parent(&r->roster, p->site))
            return error_set(ret_error, ST_BAD_ARGUMENT, "--canary: choose another one, because host %s %s", (const char *)name.data,
                             p->before == WAS_MISSING ? "is missing" : "cannot take part in waves");
    }
    if (!exists)
        return error_set(ret_error, ST_NOT_FOUND, "--canary: no host named \"%s\" syncs this PATH; raftctl rollout lists the hosts",
                         (const char *)name.data);
    return ST_OK;
}

static enum status assign_roles(struct rollout *r, bool is_resumed, struct error *ret_error)
{
    bool has_waves = r->options->mode == ROLLOUT_WAVES, has_any = is_resumed || !r->roster.count;

    for (struct participant *p = r->roster.hosts; p < r->roster.hosts + r->roster.count; p++) {
        p->role = can_take_part(r, p) ? ROLE_WAITING : ROLE_BYSTANDER;
        has_any |= p->role == ROLE_WAITING && !p->only_verifies;
    }
    for (struct slice rest = r->options->canaries; has_waves && rest.len;)
        RETURN_IF_ERROR(mark_canary(r, slice_cut_at(&rest, 0), is_resumed, ret_error));
    narrate_gaps(&r->narrator, has_waves);
    if (has_waves)
        narrate_weaknesses(&r->narrator);
    if (has_any)
        return ST_OK;
    if (roster_is_parent(&r->roster, r->roster.hosts[r->roster.count - 1].site)) /* the hosts of the parents come first */
        return fail_with_parent_hosts(r, r->roster.hosts[r->roster.count - 1].site->prefix, ret_error);
    return error_set(ret_error, ST_NOT_FOUND,
                     has_waves ? "no host can prove the change, so nothing was published; upgrade or start one, or use --wait"
                               : "no host can check the change; upgrade or start one that syncs PATH or a part of it");
}

struct saving {
    struct rollout *rollout;
    const struct changes *changes;
};

static enum status poll_save(void *arg, struct poll_round *p, struct error *ret_error)
{
    const struct saving *s = arg;

    p->is_done = true;
    return publication_save(&s->rollout->publication, s->rollout->client, s->changes, ret_error);
}

/* Saves what the change replaces, and warns if that could not be brought back, or has local changes. */
static enum status prepare_return(struct rollout *r, const struct changes *ch, struct error *ret_error)
{
    RETURN_IF_ERROR(poll_until(r->client, r->client->conf->timeout_ns, poll_save, &(struct saving){r, ch}, ret_error));
    return_check_rollout(r, ch);
    preview_roster(&r->preview, &r->roster);
    return ST_OK;
}

/* ---- 3. and 4. the check and the waves ---- */

static int64_t soak_left_s(const struct rollout *r)
{
    int64_t left_ns = r->waves.since_ns + r->waves.options->soak_ns - loop_now_ns(r->client->loop);

    return r->waves.phase == WAVE_SOAKING && left_ns > 0 ? (left_ns + NS_PER_S - 1) / NS_PER_S : 0;
}

static const char *explain_unproven(const struct participant *p)
{
    if (p->role == ROLE_FAILED)
        return "has failed";
    return p->is_exposed ? "is missing" : "is not in the waves";
}

static void explain_stop(struct rollout *r)
{
    const struct participant *unproven = r->waves.unproven;

    outcome_blame(r, "the change");
    if (buf_len(&r->reason))
        return;
    narrate_host(&r->narrator, unproven, &r->reason);
    if (unproven->role == ROLE_ADMITTED)
        buf_append_text(&r->reason, " is still failing with the change, so it proves nothing (--canary chooses another host)");
    else
        buf_printf(&r->reason, " %s, and no other host has proven the change", explain_unproven(unproven));
}

static enum status write_changes(struct rollout *r, struct error *ret_error)
{
    const struct waves *w = &r->waves;
    size_t admitted = waves_count(w, ROLE_ADMITTED);
    struct plan_progress progress = {w->phase == WAVE_PREPARING ? 0 : (int64_t)w->wave + 1, (int64_t)w->options->count, (int64_t)admitted,
                                     (int64_t)(admitted + waves_count(w, ROLE_WAITING)), 0};

    if (soak_left_s(r))
        progress.soak_end_s = r->driver.progress.soak_end_s ? r->driver.progress.soak_end_s : clock_wall_ns() / NS_PER_S + soak_left_s(r);
    return driver_write(&r->driver, &progress, ret_error);
}

/* The plan is read after the reports, because its end explains why a host has left the candidate. */
static enum status poll_waves(void *arg, struct poll_round *p, struct error *ret_error)
{
    struct rollout *r = arg;
    struct waves *w = &r->waves;
    enum wave_phase last = r->options->mode == ROLLOUT_CHECK ? WAVE_PREPARED : WAVE_PROVEN, old;
    enum status st;

    if (outcome_is_interrupted(r, p))
        return ST_OK;
    RETURN_IF_ERROR(roster_poll(&r->roster, r->client, ret_error));
    RETURN_IF_ERROR(driver_check(&r->driver, &r->reason, ret_error));
    if (!buf_len(&r->reason) && w->phase == WAVE_PREPARING) /* an undo may have come before the plan */
        RETURN_IF_ERROR(recording_check_aborted(r->recording, &r->reason, ret_error));
    p->is_done = buf_len(&r->reason) > 0;
    if (p->is_done)
        return ST_OK;
    w->hosts = r->roster.hosts;
    w->count = r->roster.count;
    do {
        old = w->phase;
        waves_step(w, old == WAVE_APPLYING ? loop_now_ns(r->client->loop) : p->start_ns);
    } while (w->phase != old && w->phase < last);
    outcome_note_failure(r);
    if (w->phase == WAVE_STOPPED)
        explain_stop(r);
    else if (r->options->mode == ROLLOUT_WAVES)
        narrate_losses(&r->narrator);
    p->is_done = w->phase >= last;
    if (p->is_done)
        return ST_OK;
    if (soak_left_s(r) > 1)
        p->pause_ns = SLOW_POLL_NS;
    st = write_changes(r, ret_error);
    narrate_waves(&r->narrator, w, p->start_ns, soak_left_s(r));
    return st;
}

static enum status stop(struct rollout *r, struct error *ret_error)
{
    struct buf reason = {0};

    if (r->driver.progress.wave)
        buf_printf(&reason, "the rollout stopped in wave %zu of %zu: ", r->waves.wave + 1, r->waves.options->count);
    else
        buf_append_text(&reason, "the rollout stopped before its first wave: ");
    buf_append_slice(&reason, buf_slice(&r->reason));
    buf_fini(&r->reason);
    r->reason = reason;
    return outcome_stop(r, ret_error);
}

static enum status end_check(struct rollout *r, struct error *ret_error)
{
    size_t failed = waves_count(&r->waves, ROLE_FAILED);

    lease_keeper_revoke(&r->driver.lease);
    if (buf_len(&r->reason))
        return error_set(ret_error, ST_STALE, "the check did not finish: %s; nothing was changed. Run it again", buf_text(&r->reason));
    narrate_answers(&r->narrator);
    if (!failed)
        return ST_OK;
    return error_set(ret_error, ST_STALE, "%zu host%s failed the check; nothing was changed. Remove the cause, and check again", failed,
                     failed == 1 ? "" : "s");
}

static enum status run_waves(struct rollout *r, struct error *ret_error)
{
    enum status st;

    r->waves = (struct waves){.options = &r->options->waves, .hosts = r->roster.hosts, .count = r->roster.count};
    waves_start(&r->waves, loop_now_ns(r->client->loop));
    st = poll_until(r->client, r->driver.plan.hold_s * NS_PER_S, poll_waves, r, ret_error);
    status_line_end(&r->narrator.line);
    if (st != ST_OK && !r->driver.driver_rev) /* another process goes on */
        return st;
    if (st != ST_OK)
        buf_append_text(&r->reason, ret_error->text);
    if (r->options->mode == ROLLOUT_CHECK)
        return end_check(r, ret_error);
    return buf_len(&r->reason) ? stop(r, ret_error) : ST_OK;
}

/* The record comes first, so that an undo during a long upload stops this rollout, and not the last good publication. */
static enum status start_waves(struct rollout *r, const struct rollout_change *change, bool is_resumed, struct error *ret_error)
{
    const struct step_list *steps = &change->changes->steps;
    int64_t base_rev = change->current->version.read_rev;
    enum status st;

    if (r->options->mode == ROLLOUT_WAVES)
        recording_begin_waves(r->recording, is_resumed);
    st = is_resumed ? driver_resume(&r->driver, steps, base_rev, ret_error) : driver_start(&r->driver, steps, base_rev, ret_error);
    if (st != ST_OK && !is_resumed && !status_has_rule(st, RETRY_OUTCOME_UNKNOWN)) {
        r->recording->record.error = slice_of_text(ret_error->text);
        recording_end(r->recording, RECORD_STOPPED);
    }
    return st;
}

/* A candidate is uploaded in chunks, which the limits of a commit do not apply to. A check needs no permission to write the files. */
static enum status check_limits(const struct rollout *r, const struct changes *ch, struct error *ret_error)
{
    struct error why;
    enum status st = r->options->is_dry_run ? ST_OK : changes_check_limits(ch, r->client, &why);

    if (st == ST_OK || (st == ST_PERMISSION_DENIED && r->options->mode == ROLLOUT_CHECK))
        return ST_OK;
    return error_set(ret_error, st, "%s. No host has seen the change", why.text);
}

static enum status prove(struct rollout *r, const struct rollout_change *change, const struct plan *running, struct error *ret_error)
{
    bool is_resumed = running->id != 0;

    if (is_resumed) {
        RETURN_IF_ERROR(driver_take_over(&r->driver, running, ret_error));
        fputs("resuming the rollout of these files\n", stderr);
        RETURN_IF_ERROR(roster_poll(&r->roster, r->client, ret_error));
    } else {
        RETURN_IF_ERROR(check_limits(r, change->changes, ret_error));
        RETURN_IF_ERROR(list_hosts(r, ret_error));
    }
    RETURN_IF_ERROR(prepare_return(r, change->changes, ret_error));
    RETURN_IF_ERROR(assign_roles(r, is_resumed, ret_error));
    if (r->options->is_dry_run)
        return ST_OK;
    RETURN_IF_ERROR(start_waves(r, change, is_resumed, ret_error));
    return run_waves(r, ret_error);
}

/* ---- the steps together ---- */

/* Only a rollout in waves has a digest, by which the same command resumes it. */
static enum status describe(struct rollout *r, const struct rollout_change *change, struct error *ret_error)
{
    size_t bytes = 0;

    buf_clear(&r->what);
    buf_printf(&r->what, "%zu change%s%s", change->count, change->count == 1 ? "" : "s", change->message.len ? " (" : "");
    escape_name(slice_of(change->message.data, change->message.len < WHAT_MESSAGE_BYTES ? change->message.len : WHAT_MESSAGE_BYTES),
                &r->what);
    buf_append_text(&r->what, change->message.len ? ")" : "");
    buf_clear(&r->digest);
    buf_clear(&r->files_digest);
    if (change->changes && r->options->mode != ROLLOUT_WAIT)
        bytes = candidate_identify(&change->changes->steps, NULL, &r->digest);
    if (bytes && r->options->mode == ROLLOUT_WAVES)
        candidate_identify(&change->changes->steps, change->changes->base, &r->files_digest);
    else
        buf_clear(&r->digest);
    r->driver.plan = (struct plan){.by = r->recording->record.by,
                                   .what = buf_slice(&r->what),
                                   .digest = buf_slice(&r->digest),
                                   .files_digest = buf_slice(&r->files_digest),
                                   .hold_s = r->options->mode == ROLLOUT_CHECK ? LOCK_TTL_S : r->options->hold_s,
                                   .is_check_only = r->options->mode == ROLLOUT_CHECK};
    if (bytes <= CANDIDATE_BYTES_MAX)
        return ST_OK;
    return error_set(ret_error, ST_REQUEST_TOO_LARGE,
                     "the changed files take more than %u MiB, too much for --waves and --check-only; publish them in several steps",
                     CANDIDATE_BYTES_MAX >> 20);
}

/* The last holder of the lock may have written just before it left. A commit notices that by itself. */
static enum status check_unchanged(struct rollout *r, const struct listing *base, bool *ret_is_unchanged, struct error *ret_error)
{
    struct tree_version now = {0};

    RETURN_IF_ERROR(fleet_read_version(r->client, r->prefix, 0, &now, ret_error));
    *ret_is_unchanged = now.changed_rev == base->version.changed_rev && now.key_count == base->version.key_count;
    return ST_OK;
}

static enum status observe(struct rollout *r, const struct listing *current, struct error *ret_error)
{
    roster_fini(&r->roster);
    roster_init(&r->roster, r->prefix, NULL);
    publication_of_listing(&r->publication, current);
    RETURN_IF_ERROR(roster_poll(&r->roster, r->client, ret_error));
    return check_hosts(r, ret_error);
}

enum status rollout_prepare(struct rollout *r, const struct rollout_change *change, bool *ret_is_ready, struct error *ret_error)
{
    bool has_candidate = change->changes && r->options->mode != ROLLOUT_WAIT;
    CLEANUP(turn_fini) struct turn t = {.rollout = r};

    RETURN_IF_ERROR(describe(r, change, ret_error));
    if (!r->options->is_dry_run)
        RETURN_IF_ERROR(take_turn(&t, ret_error));
    r->recording->record.lease = r->lock.id;
    r->recording->record.outcome = RECORD_RUNNING;
    *ret_is_ready = !t.has_waited;
    if (*ret_is_ready && (has_candidate || !change->changes))
        RETURN_IF_ERROR(check_unchanged(r, change->current, ret_is_ready, ret_error));
    if (!*ret_is_ready)
        return ST_OK;
    publication_fini(&r->publication);
    if (!change->changes)
        return observe(r, change->current, ret_error);
    publication_of_changes(&r->publication, change->changes);
    r->roster.publication = &r->publication;
    if (has_candidate)
        return prove(r, change, &t.running, ret_error);
    RETURN_IF_ERROR(list_hosts(r, ret_error));
    return prepare_return(r, change->changes, ret_error);
}

void rollout_prepare_revert(struct rollout *r, const struct rollout_change *change)
{
    CLEANUP(buf_fini) struct buf holder = {0};
    struct error ignored; /* the commit or the verdict meets the same failure, if that matters */

    interrupt_catch();
    if (describe(r, change, &ignored) == ST_OK && !r->options->is_dry_run)
        (void)!lock_try(&r->lock, r->client, r->prefix, &r->driver.plan, false, &holder, &ignored);
    publication_fini(&r->publication);
    publication_of_changes(&r->publication, change->changes);
    roster_fini(&r->roster);
    roster_init(&r->roster, r->prefix, &r->publication);
    if (roster_poll(&r->roster, r->client, &ignored) == ST_OK)
        preview_roster(&r->preview, &r->roster);
}

/* ---- 5. the publication ---- */

enum status rollout_commit(struct rollout *r, struct changes *ch, int64_t *ret_rev, struct error *ret_error)
{
    bool is_sent = !outcome_is_interrupted(r, &(struct poll_round){0});
    enum status st = ST_OK;

    *ret_rev = 0;
    if (is_sent && r->driver.driver_rev)
        st = driver_promote(&r->driver, r->recording, ch, ret_rev, ret_error);
    else if (is_sent)
        st = recording_commit(r->recording, ch, ret_rev, ret_error);
    r->publication.rev = *ret_rev;
    if (*ret_rev)
        lease_keeper_revoke(&r->driver.lease);
    if (!r->driver.driver_rev && buf_len(&r->reason))
        return error_set(ret_error, ST_STALE, "%s; nothing was published", buf_text(&r->reason));
    if (*ret_rev || !r->driver.driver_rev || (is_sent && status_has_rule(st, RETRY_OUTCOME_UNKNOWN)))
        return st;
    if (st != ST_OK)
        buf_append_text(&r->reason, ret_error->text);
    else if (is_sent)
        RETURN_IF_ERROR(driver_check(&r->driver, &r->reason, ret_error));
    if (!buf_len(&r->reason))
        buf_append_text(&r->reason, "another publication is waiting for confirmation");
    return stop(r, ret_error);
}

static enum status check_hosts_of_revert(struct rollout *r, struct error *ret_error)
{
    struct error why;
    enum status st = r->roster.count ? ST_OK : roster_poll(&r->roster, r->client, &why);

    if (st == ST_OK)
        st = check_hosts(r, &why);
    return st == ST_OK ? st : error_set(ret_error, st, "the revert is in effect, but %s", why.text);
}

/* Without waves, the remarks on the hosts follow the line with the revision, which scripts expect first. */
enum status rollout_conclude(struct rollout *r, struct error *ret_error)
{
    fflush(stdout);
    if (r->options->is_revert && r->roster.publication)
        RETURN_IF_ERROR(check_hosts_of_revert(r, ret_error));
    if (!r->driver.plan.id)
        narrate_gaps(&r->narrator, false);
    if (!r->driver.plan.id && r->publication.is_saved)
        narrate_weaknesses(&r->narrator);
    narrate_second_attempts(&r->narrator);
    return outcome_judge(r, ret_error);
}

enum status rollout_wait(struct client *c, struct slice prefix, const struct rollout_options *options, struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing l = {0};
    CLEANUP(rollout_fini) struct rollout r = {0};

    RETURN_IF_ERROR(listing_read(&l, c, prefix, 0, ret_error));
    rollout_init(&r, c, prefix, options, NULL);
    RETURN_IF_ERROR(observe(&r, &l, ret_error));
    return rollout_conclude(&r, ret_error);
}
