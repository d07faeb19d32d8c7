/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/steps/outcome.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "ctl/client/interrupt.h"
#include "ctl/rollout/plan/lock.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "ctl/tree/undo_leases.h"

#define REASON_BYTES_MAX 700 /* the rest of an error message is for the state and the next step */

static enum status wait_for(struct rollout *r, int64_t patience_ns, poll_fn fn, struct error *ret_error)
{
    enum status st;

    fflush(stdout);
    r->since_ns = loop_now_ns(r->client->loop);
    st = poll_until(r->client, patience_ns, fn, r, ret_error);
    status_line_end(&r->narrator.line);
    return st;
}

static bool is_late(const struct rollout *r, const struct poll_round *p)
{
    return p->start_ns - r->since_ns > r->options->waves.answer_ns;
}

static size_t count_state(const struct rollout *r, enum host_state state)
{
    size_t count = 0;

    for (const struct participant *p = r->roster.hosts; p < r->roster.hosts + r->roster.count; p++)
        count += participant_is_judged(p) && participant_state(p) == state;
    return count;
}

static enum status read_hosts(struct rollout *r, struct error *ret_error)
{
    enum status st = roster_poll(&r->roster, r->client, ret_error);

    for (size_t i = 0; r->roster.publication && i < r->roster.site_count; i++)
        r->roster.sites[i]->written_rev = r->rollback_rev ? r->rollback_rev : r->publication.rev;
    RETURN_IF_ERROR(st);
    return roster_read_versions(&r->roster, r->client, r->wanted_rev, ret_error);
}

/* ---- the reason ---- */

bool outcome_is_interrupted(struct rollout *r, struct poll_round *p)
{
    enum interrupt kind = interrupt_take();

    p->is_done = kind != INTERRUPT_NONE;
    if (p->is_done && !buf_len(&r->reason)) {
        buf_append_text(&r->reason,
                        kind == INTERRUPT_SIGNAL ? "a signal has interrupted the command" : "a hangup has interrupted the command");
        status_line_end(&r->narrator.line);
        fputs(kind == INTERRUPT_SIGNAL ? "aborting; after a second, the same signal ends raftctl at once\n" : "aborting\n", stderr);
    }
    return p->is_done;
}

void outcome_blame(struct rollout *r, const char *change)
{
    const struct participant *first = NULL;
    size_t count = 0;

    for (const struct participant *p = r->roster.hosts; p < r->roster.hosts + r->roster.count; p++)
        if (p->role == ROLE_FAILED && !p->is_named && !count++)
            first = p;
    if (count > 1)
        buf_printf(&r->reason, "%zu hosts have failed: ", count);
    if (first) {
        narrate_fault(&r->narrator, first, change, &r->reason);
        buf_clear(&r->failed_host);
        buf_append_slice(&r->failed_host, first->name);
    }
    if (buf_len(&r->reason) > REASON_BYTES_MAX)
        r->reason.end = r->reason.start + REASON_BYTES_MAX;
}

void outcome_note_failure(struct rollout *r)
{
    for (const struct participant *p = r->roster.hosts; !buf_len(&r->failure) && p < r->roster.hosts + r->roster.count; p++)
        if (p->role == ROLE_FAILED) {
            buf_append_slice(&r->failed_host, p->name);
            narrate_fault(&r->narrator, p, "the change", &r->failure);
        }
}

/* The reason of a revert only counts the hosts. */
static void explain_in_record(struct rollout *r)
{
    bool has_reason = buf_len(&r->reason) && !(r->options->is_revert && buf_len(&r->failure));

    r->recording->record.host = buf_slice(&r->failed_host);
    r->recording->record.error = buf_slice(has_reason ? &r->reason : &r->failure);
}

static void end_record(struct rollout *r, enum record_outcome outcome)
{
    if (!r->recording)
        return;
    explain_in_record(r);
    recording_end(r->recording, outcome);
}

/* The message has the reason, the present state, and the next step. */
static enum status fail(struct rollout *r, const char *state, const char *step, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0};

    fflush(stdout); /* in a log of both streams, the error comes last */
    if (r->client->has_lost_history)
        return client_explain_lost_history(ret_error);
    key_to_shell_path(prefix_without_slash(r->prefix), &path);
    return error_set(ret_error, ST_STALE, "%s; %s. %s %s", buf_text(&r->reason), state, step, buf_text(&path));
}

/* ---- returning ---- */

static enum status poll_return(void *arg, struct poll_round *p, struct error *ret_error)
{
    struct rollout *r = arg;
    size_t pending = 0;

    if (outcome_is_interrupted(r, p))
        return ST_OK;
    RETURN_IF_ERROR(read_hosts(r, ret_error));
    for (size_t i = 0; i < r->roster.count; i++)
        pending += participant_return_state(&r->roster.hosts[i], r->publication.rev, r->wanted_rev) == RETURN_PENDING;
    p->is_done = !pending || is_late(r, p);
    if (!p->is_done)
        status_line_show(&r->narrator.line, "waiting for the hosts to return to the proven version", "");
    return ST_OK;
}

/* Waits for the hosts, and appends the result to `state`. Returns whether all of them are known to run the proven version. */
static bool await_return(struct rollout *r, struct buf *state)
{
    bool was_loaded = r->publication.rev != 0;
    struct error ignored; /* the rollout's own failure is reported */
    size_t count;

    for (size_t i = 0; i < r->roster.count; i++)
        was_loaded |= r->roster.hosts[i].is_exposed;
    if (!was_loaded) {
        buf_append_text(state, ", and no host has loaded the change");
        return true;
    }
    if (wait_for(r, r->options->waves.answer_ns, poll_return, &ignored) != ST_OK) {
        buf_append_text(state, ", but the store does not say whether the hosts have returned");
        return false;
    }
    count = narrate_return(&r->narrator, r->publication.rev, r->wanted_rev);
    if (count)
        buf_printf(state, ", but %zu host%s may still have the change", count, count == 1 ? "" : "s");
    else
        buf_append_text(state, ", and the hosts are back on the proven version");
    return !count;
}

/* `state` says what has happened in the store. */
static enum status fail_after_return(struct rollout *r, struct buf *state, struct error *ret_error)
{
    if (!await_return(r, state))
        return fail(r, buf_text(state), "Check the hosts with raftctl rollout", ret_error);
    return fail(r, buf_text(state), "Remove the cause, and publish again; for the hosts, see raftctl rollout", ret_error);
}

static enum status poll_stop(void *arg, struct poll_round *p, struct error *ret_error)
{
    struct rollout *r = arg;

    p->is_done = true;
    return r->driver.driver_rev ? driver_stop(&r->driver, ret_error) : ST_OK;
}

enum status outcome_stop(struct rollout *r, struct error *ret_error)
{
    int64_t patience_ns = r->driver.plan.hold_s * NS_PER_S; /* after that, the hosts have returned anyway */
    CLEANUP(buf_fini) struct buf state = {0};

    if (wait_for(r, patience_ns, poll_stop, ret_error) != ST_OK)
        return fail(r, "nothing was published, but the store cannot end the rollout, so its hosts return only after --hold",
                    "Check the cluster with raftctl status, and the hosts with raftctl rollout", ret_error);
    end_record(r, RECORD_STOPPED);
    buf_append_text(&state, "nothing was published");
    return fail_after_return(r, &state, ret_error);
}

/* ---- rolling back ---- */

/* Each synced directory that changes gets the note, because its hosts may not be allowed to read that of a parent. */
void outcome_mark_rollback(const struct rollout *r, struct changes *ch)
{
    CLEANUP(publication_fini) struct publication undone = {0};
    CLEANUP(buf_fini) struct buf lock = {0};

    publication_of_changes(&undone, ch);
    ch->directory = r->prefix;
    ch->is_rollback = true;
    for (size_t i = 0; i < r->roster.site_count; i++)
        if (!roster_is_parent(&r->roster, r->roster.sites[i]) && publication_touches(&undone, r->roster.sites[i]->prefix))
            note_add(&(struct note){.rollback_of = r->publication.rev}, r->roster.sites[i]->prefix, ch);
    plan_key(r->prefix, PART_LOCK, &lock);
    if (!r->is_lock_denied) /* this always holds, but lets the rollback use the reserve of a full index */
        step_list_if_unchanged(&ch->head, buf_slice(&lock), slice_of(NULL, 0), INT64_MAX - 1, 0);
}

static bool is_touched(const void *publication, struct slice directory)
{
    return publication_touches(publication, directory);
}

/* A later publication is a whole version, which may share files with this one. Rolling those back would leave a mix of two versions. */
static enum status find_successor(struct rollout *r, struct changes *rollback, struct error *ret_error)
{
    const struct successor_query q = {r->prefix, r->publication.rev, is_touched, &r->publication, rollback, false};
    CLEANUP(buf_fini) struct buf directory = {0};

    return records_find_successor(&q, r->client, &r->successor_rev, &directory, ret_error);
}

static enum status try_rollback(struct rollout *r, struct liveness *live, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set reverts = {0};
    CLEANUP(changes_fini) struct changes ch = {0};

    key_set_init(&reverts);
    if (!r->is_lock_denied)
        RETURN_IF_ERROR(lock_read_reverts(r->client, r->prefix, r->publication.rev, &reverts, ret_error));
    RETURN_IF_ERROR(publication_undo(&r->publication, r->client, &reverts, live, &ch, ret_error));
    if (!live->live_count)
        return find_successor(r, NULL, ret_error);
    outcome_mark_rollback(r, &ch);
    explain_in_record(r);
    RETURN_IF_ERROR(find_successor(r, &ch, ret_error));
    return r->successor_rev ? ST_OK : recording_commit_rollback(r->recording, &ch, &r->rollback_rev, ret_error);
}

/* It is repeated after a conflict with another writer. */
static enum status poll_rollback(void *arg, struct poll_round *p, struct error *ret_error)
{
    struct rollout *r = arg;
    struct liveness live = {0};

    RETURN_IF_ERROR(try_rollback(r, &live, ret_error));
    if (r->rollback_rev) {
        size_t count = live.live_count - r->publication.saved.left_count;

        printf("revision %" PRId64 ": %zu change%s undone\n", r->rollback_rev, count, count == 1 ? "" : "s");
        undo_print_leases(&r->publication.saved);
    }
    r->wanted_rev = r->rollback_rev ? r->rollback_rev : live.read_rev;
    p->is_done = r->rollback_rev || r->successor_rev || !live.live_count;
    if (!p->is_done && is_late(r, p))
        return error_set(ret_error, ST_STALE, "other clients keep changing the files");
    return ST_OK;
}

static enum status roll_back(struct rollout *r, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf state = {0};
    enum status st = wait_for(r, r->options->waves.answer_ns, poll_rollback, ret_error);

    if (st != ST_OK) {
        fprintf(stderr, "raftctl: cannot roll back: %s\n", ret_error->text);
        if (!status_has_rule(st, RETRY_OUTCOME_UNKNOWN))
            end_record(r, RECORD_FAILED);
        return fail(r, "the rollback has failed, so the change may still be published",
                    "If raftctl rollout --history shows it as live, run raftctl undo", ret_error);
    }
    if (r->successor_rev) {
        end_record(r, RECORD_SUPERSEDED);
        buf_printf(&state, "revision %" PRId64 " was published since, so nothing was rolled back", r->successor_rev);
        return fail(r, buf_text(&state), "Check the hosts with raftctl rollout", ret_error);
    }
    if (r->rollback_rev)
        buf_printf(&state, "rolled back in revision %" PRId64, r->rollback_rev);
    else
        buf_append_text(&state, "its files have been replaced already");
    end_record(r, r->rollback_rev ? RECORD_ROLLED_BACK : RECORD_SUPERSEDED);
    return fail_after_return(r, &state, ret_error);
}

/* ---- the verdict ---- */

static void show_progress(struct rollout *r)
{
    size_t applied = count_state(r, HOST_APPLIED), missing = count_state(r, HOST_MISSING), modified = count_state(r, HOST_MODIFIED);
    size_t pending = count_state(r, HOST_PENDING), count = applied + missing + modified + pending + count_state(r, HOST_REJECTED);
    CLEANUP(buf_fini) struct buf line = {0};

    buf_printf(&line, "waiting: applied on %zu of %zu host%s", applied, count, count == 1 ? "" : "s");
    if (missing)
        buf_printf(&line, ", %zu missing", missing);
    if (modified)
        buf_printf(&line, ", %zu modified", modified);
    narrate_slow_host(&r->narrator, loop_now_ns(r->client->loop) - r->since_ns, true, &line);
    status_line_show(&r->narrator.line, buf_text(&line), pending ? "" : ", checking health");
}

/* A later revision proves nothing by itself, because it can be a rollback. So the files must be live, and the hosts must have seen that. */
static enum status check_files(struct rollout *r, struct poll_round *p, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf file = {0}, path = {0};
    struct liveness live = {0};

    RETURN_IF_ERROR(publication_check(&r->publication, r->client, &live, ret_error));
    p->is_done = live.written_rev <= r->wanted_rev;
    if (!p->is_done)
        r->wanted_rev = live.written_rev;
    if (!live.first_lost.len)
        return ST_OK;
    key_to_path(live.first_lost, &file);
    key_to_shell_path(r->prefix, &path);
    return error_set(ret_error, ST_STALE, "revision %" PRId64 " is %s in effect: %s was rolled back or overwritten; see raftctl log %s",
                     r->publication.rev, live.live_count ? "only partly" : "no longer", buf_text(&file), buf_text(&path));
}

/* An undo ends the wait, even for a host that hangs. */
static enum status check_not_undone(struct rollout *r, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf reason = {0}, path = {0};

    if (r->publication.is_saved)
        RETURN_IF_ERROR(recording_check_aborted(r->recording, &reason, ret_error));
    if (!buf_len(&reason))
        return ST_OK;
    key_to_shell_path(r->prefix, &path);
    return error_set(ret_error, ST_STALE, "revision %" PRId64 " is no longer in effect: %s; see raftctl rollout %s --history",
                     r->publication.rev, buf_text(&reason), buf_text(&path));
}

static bool has_proof(const struct rollout *r)
{
    for (const struct participant *p = r->roster.hosts; p < r->roster.hosts + r->roster.count; p++)
        if (participant_is_judged(p) && participant_state(p) == HOST_APPLIED && !p->only_verifies)
            return true;
    return false;
}

static enum status poll_verdict(void *arg, struct poll_round *p, struct error *ret_error)
{
    struct rollout *r = arg;
    char change[sizeof "revision 9223372036854775807"];
    size_t unanswered = 0, failed, gone;

    if (outcome_is_interrupted(r, p))
        return ST_OK;
    RETURN_IF_ERROR(read_hosts(r, ret_error));
    for (struct participant *h = r->roster.hosts; h < r->roster.hosts + r->roster.count; h++) {
        participant_judge(h, is_late(r, p));
        unanswered += participant_is_judged(h) && !participant_has_answered(h, true);
    }
    outcome_note_failure(r);
    snprintf(change, sizeof change, "revision %" PRId64, r->publication.rev);
    failed = participants_count(r->roster.hosts, r->roster.count, ROLE_FAILED);
    gone = participants_count(r->roster.hosts, r->roster.count, ROLE_GONE);
    if (!r->options->is_revert && failed > r->options->waves.failed_max)
        outcome_blame(r, change);
    else
        narrate_losses(&r->narrator);
    if (r->options->is_revert && failed && !unanswered)
        buf_printf(&r->reason, "%zu host%s failed, and %zu applied %s", failed, failed == 1 ? "" : "s", count_state(r, HOST_APPLIED),
                   change);
    else if (!buf_len(&r->reason) && !unanswered && gone + failed && !has_proof(r))
        buf_append_text(&r->reason, "every host has failed, or has left the list");
    p->is_done = buf_len(&r->reason) > 0;
    if (p->is_done)
        return ST_OK;
    if (!unanswered)
        return check_files(r, p, ret_error);
    show_progress(r);
    return check_not_undone(r, ret_error);
}

/*
 * --wait succeeds only if no host of the directory itself is missing or modified. A host whose files stay the same is not
 * repaired, so it may stay modified.
 */
static enum status conclude(struct rollout *r, struct error *ret_error)
{
    size_t applied = count_state(r, HOST_APPLIED), counts[HOST_STATE_COUNT] = {[HOST_REJECTED] = count_state(r, HOST_REJECTED)}, count = 0;

    for (const struct participant *p = r->roster.hosts; p < r->roster.hosts + r->roster.count; p++) {
        if (!participant_is_judged(p))
            continue;
        count++;
        counts[participant_state(p)] +=
            slice_equal(p->site->prefix, r->prefix) && !(p->keeps_files && participant_state(p) == HOST_MODIFIED);
        if (participant_state(p) == HOST_APPLIED && !participant_is_well(p))
            narrate_line(&r->narrator, "warning", p, "runs the revision, and is still unhealthy");
    }
    if (r->options->mode != ROLLOUT_WAIT || !(counts[HOST_REJECTED] || counts[HOST_MODIFIED] || counts[HOST_MISSING])) {
        printf("revision %" PRId64 ": applied on %zu host%s\n", r->publication.rev, applied, applied == 1 ? "" : "s");
        return ST_OK;
    }
    buf_printf(&r->reason, "revision %" PRId64 " %s, but only %zu of %zu hosts have applied it", r->publication.rev,
               r->options->is_revert ? "is in effect and needs no further undo" : "stays published", applied, count);
    if (counts[HOST_REJECTED])
        return fail(r, "a service that was failing before cannot be reloaded", "Start it, and see raftctl rollout", ret_error);
    if (counts[HOST_MODIFIED])
        return fail(r, "files were modified on a host", "For their names, see raftctl rollout", ret_error);
    return fail(r, "the others are missing", "To drop a retired host, run raftctl rollout --forget HOST", ret_error);
}

static enum status fail_without_rollback(struct rollout *r, struct error *ret_error)
{
    return fail(r, r->options->is_revert ? "the revert stays in effect" : "the revision stays published",
                "Check the hosts with raftctl rollout", ret_error);
}

enum status outcome_judge(struct rollout *r, struct error *ret_error)
{
    enum status st;

    r->wanted_rev = r->publication.rev;
    st = wait_for(r, r->options->waves.answer_ns, poll_verdict, ret_error);
    if (st == ST_STALE) {
        buf_append_text(&r->reason, ret_error->text);
        end_record(r, RECORD_SUPERSEDED);
        return st;
    }
    if (st != ST_OK) {
        buf_printf(&r->reason, "cannot follow the hosts: %.*s", REASON_BYTES_MAX, ret_error->text);
        return fail_without_rollback(r, ret_error);
    }
    if (buf_len(&r->reason) && r->publication.is_saved)
        return roll_back(r, ret_error);
    if (buf_len(&r->reason)) {
        end_record(r, RECORD_FAILED);
        return fail_without_rollback(r, ret_error);
    }
    st = conclude(r, ret_error);
    end_record(r, st == ST_OK ? RECORD_APPLIED : RECORD_FAILED);
    return st;
}
