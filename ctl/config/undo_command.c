/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl undo: reads the records of a directory, and then aborts its waves, or reverts it to the version before the live publication. */
#include "ctl/config/commands.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/config/last_change.h"
#include "ctl/config/last_save.h"
#include "ctl/config/undo_edits.h"
#include "ctl/rollout/plan/lock.h"
#include "ctl/rollout/records/edit_text.h"
#include "ctl/rollout/records/record_text.h"
#include "ctl/rollout/records/unrecorded.h"
#include "ctl/rollout/steps/abort.h"
#include "ctl/rollout/steps/procedure.h"
#include "ctl/sign/signing.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"

struct undo_conf {
    struct client_conf client;
    const char *words[1]; /* PATH */
    const char *message;
    int64_t wait_timeout_ns;
    bool is_forced, is_dry_run, waits, is_edits;
};

static const struct option_row rows[] = {
    {"edits", OPTION_BOOL, offsetof(struct undo_conf, is_edits), "false", 0, 0,
     "Take back only the edits since the live publication, such as those made in a mount."},
    {"message", OPTION_TEXT, offsetof(struct undo_conf, message), "", 0, 0, "Why the publication is undone, for its record."},
    {"force", OPTION_BOOL, offsetof(struct undo_conf, is_forced), "false", 0, 0,
     "Undo the live publication even if a later rollout has failed or was aborted."},
    {"wait", OPTION_BOOL, offsetof(struct undo_conf, waits), "false", 0, 0,
     "Wait for the hosts, and name those that fail. The undo stays in any case."},
    {"wait-timeout", OPTION_DURATION, offsetof(struct undo_conf, wait_timeout_ns), "5m", CLIENT_NS_MIN, CLIENT_NS_MAX,
     "How long to wait for the hosts."},
    {"dry-run", OPTION_BOOL, offsetof(struct undo_conf, is_dry_run), "false", 0, 0, "Print what would be undone, and change nothing."},
};

struct undoer {
    const struct undo_conf *conf;
    struct client *client;
    struct slice prefix;
    const char *path; /* as a word of a command */
    struct records records;
    const struct record *live; /* see records_live_change: a publication that changes no file is not a step of undo */
    int64_t target_rev;        /* whose files come back */
    struct buf explanation, warnings;
};

static void undoer_fini(struct undoer *u)
{
    records_fini(&u->records);
    buf_fini(&u->explanation);
    buf_fini(&u->warnings);
}

static void add_line(struct undoer *u, const char *label, const struct record *r)
{
    buf_append_text(&u->explanation, label);
    record_describe(r, &u->explanation);
    buf_append_byte(&u->explanation, '\n');
}

static enum status refer_to(struct slice directory, const char *reason, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0};

    key_to_shell_path(directory, &path);
    return error_set(ret_error, ST_BUSY,
                     "%s, so nothing was undone; run raftctl undo %s , or choose a version with raftctl revert --to REVISION PATH", reason,
                     buf_text(&path));
}

/* ---- a running rollout ---- */

/* Waves that end meanwhile must not turn the command into the undo of the last good publication. */
static enum status stop_waves(struct undoer *u, const struct record *rollout, struct error *ret_error)
{
    bool is_aborted = true;

    if (u->conf->is_dry_run)
        puts("the rollout in waves would be aborted");
    else
        RETURN_IF_ERROR(abort_waves(u->client, u->prefix, &is_aborted, ret_error));
    if (!is_aborted)
        return error_set(ret_error, ST_STALE, "the waves have just ended, so nothing was undone; see raftctl rollout %s --history",
                         u->path);
    if (rollout && !rollout->rev && (rollout->outcome == RECORD_RUNNING || rollout->outcome == RECORD_ABANDONED))
        add_line(u, "undone: ", rollout);
    return ST_OK;
}

static enum status refer_to_waves(struct running_waves *w, struct error *ret_error)
{
    if (!w->is_stopped)
        return refer_to(buf_slice(&w->directory), buf_text(&w->text), ret_error);
    return error_set(ret_error, ST_BUSY, "%s, so nothing was undone; run raftctl rollout %s --abort , and repeat this command",
                     buf_text(&w->text), buf_text(&w->path));
}

/* *ret_is_running is also true while the publisher of a failed rollout waits for its hosts to return. */
static enum status stop_rollout(struct undoer *u, bool *ret_is_running, struct error *ret_error)
{
    const struct record *r = records_last_rollout(&u->records);
    bool is_newest = r && r == &u->records.list[u->records.count - 1];
    CLEANUP(running_waves_fini) struct running_waves w = {0};

    RETURN_IF_ERROR(running_waves_find(&w, u->client, u->prefix, ret_error));
    if (buf_len(&w.directory) && buf_len(&w.directory) != u->prefix.len)
        return refer_to_waves(&w, ret_error);
    *ret_is_running = buf_len(&w.directory) || (is_newest && !r->rev && r->outcome == RECORD_RUNNING);
    if (*ret_is_running)
        return stop_waves(u, r, ret_error);
    if (!is_newest || u->conf->is_forced || (r->outcome != RECORD_STOPPED && r->outcome != RECORD_ROLLED_BACK))
        return ST_OK;
    RETURN_IF_ERROR(records_has_publisher(&u->records, r, u->client, ret_is_running, ret_error));
    if (*ret_is_running)
        puts("the rollout has failed already, and its hosts return to the proven version");
    return ST_OK;
}

/* ---- the live publication ---- */

static void append_files(const struct undo *edits, struct buf *out)
{
    for (size_t i = 0; i < edits->count && i < EDITS_NAMED_MAX; i++) {
        buf_append_text(out, i ? ", " : "");
        key_to_path(edits->list[i].key, out);
    }
    if (edits->count > EDITS_NAMED_MAX)
        buf_printf(out, " and %zu more", edits->count - EDITS_NAMED_MAX);
}

/* What becomes of an expiring file depends on its lease, and the revert names those that it leaves out. */
static void drop_expiring(struct undo *edits)
{
    size_t kept = 0;

    for (size_t i = 0; i < edits->count; i++) {
        const Mvccpb__KeyValue *old = key_set_find(edits->before, edits->list[i].key), *now = key_set_find(edits->now, edits->list[i].key);
        const Mvccpb__KeyValue *first = old ? old : now;
        if (!first || !first->lease)
            edits->list[kept++] = edits->list[i];
    }
    edits->count = kept;
}

/* Explains which files have changed between two revisions. Returns their number in *ret_count. */
static enum status explain_edits(struct undoer *u, const char *label, int64_t from_rev, int64_t to_rev, size_t *ret_count,
                                 struct error *ret_error)
{
    CLEANUP(undo_fini) struct undo edits = {0};

    RETURN_IF_ERROR(undo_read_since(&edits, u->client, u->prefix, from_rev, to_rev, ret_error));
    *ret_count = edits.count;
    drop_expiring(&edits);
    if (!edits.count)
        return ST_OK;
    buf_printf(&u->explanation, "%s: the edits after revision %" PRId64 " to ", label, from_rev);
    append_files(&edits, &u->explanation);
    buf_append_byte(&u->explanation, '\n');
    return ST_OK;
}

/*
 * The version before is what the live publication has replaced, unless edits had left that without a valid signature, or had deleted it.
 * After ST_COMPACTED, u->target_rev and *is_altered hold what is known so far.
 */
static enum status choose_target(struct undoer *u, const struct record *previous, bool was_deleted, bool *is_altered,
                                 struct error *ret_error)
{
    int64_t replaced_rev = u->live->rev - 1;
    size_t count;

    u->target_rev = previous && was_deleted ? previous->rev : replaced_rev;
    RETURN_IF_ERROR(signing_is_altered(u->client, u->prefix, replaced_rev, is_altered, ret_error));
    if (!previous)
        return ST_OK;
    if (!was_deleted && !*is_altered)
        return explain_edits(u, "kept", previous->rev, replaced_rev, &count, ret_error);
    u->target_rev = previous->rev;
    RETURN_IF_ERROR(explain_edits(u, "discarded", previous->rev, replaced_rev, &count, ret_error));
    return signing_is_altered(u->client, u->prefix, u->target_rev, is_altered, ret_error);
}

static enum status read_existence(const struct undoer *u, int64_t rev, bool *ret_existed, struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing l = {0};

    RETURN_IF_ERROR(listing_read(&l, u->client, u->prefix, rev, ret_error));
    *ret_existed = listing_has_files(&l);
    return ST_OK;
}

static enum status find_target(struct undoer *u, struct error *ret_error)
{
    int64_t replaced_rev = u->live->rev - 1;
    CLEANUP(records_fini) struct records then = {0};
    const struct record *previous;
    bool existed = false, is_altered = false;
    enum status st;

    RETURN_IF_ERROR(read_existence(u, replaced_rev, &existed, ret_error));
    RETURN_IF_ERROR(records_read(&then, u->client, u->prefix, replaced_rev, ret_error));
    previous = records_find_rev(&then, then.live_rev);
    if (!existed && !previous)
        return error_set(ret_error, ST_NOT_FOUND,
                         "revision %" PRId64 " is the first version of %s since it was last created, so nothing was undone; publish a "
                         "correction instead, or look for an earlier version with raftctl log",
                         u->live->rev, u->path);
    add_line(u, "undone: ", u->live);
    if (previous)
        add_line(u, "live: ", previous);
    else
        buf_printf(&u->explanation, "live: the files of revision %" PRId64 "\n", replaced_rev);
    st = choose_target(u, previous, !existed, &is_altered, ret_error);
    if (st != ST_OK && st != ST_COMPACTED)
        return st;
    if (is_altered)
        return error_set(ret_error, ST_STALE,
                         "the files before revision %" PRId64 " do not match their signature, so nothing was undone; publish the "
                         "wanted version with --sign. raftctl rollout %s --history lists the commits",
                         u->live->rev, u->path);
    return ST_OK;
}

/* A publication of a parent or a subdirectory is no edit: discarding it would undo two publications at once. */
static enum status check_later_edits(struct undoer *u, struct error *ret_error)
{
    const struct successor_query later = {.prefix = u->prefix, .rev = u->live->rev, .skips_accepted_edits = true};
    CLEANUP(buf_fini) struct buf directory = {0}, reason = {0};
    int64_t rev = 0;
    size_t count = 0;

    RETURN_IF_ERROR(explain_edits(u, "discarded", u->live->rev, u->records.keys.rev, &count, ret_error));
    if (count)
        RETURN_IF_ERROR(records_find_successor(&later, u->client, &rev, &directory, ret_error));
    if (!rev)
        return ST_OK;
    buf_printf(&reason, "the last publication of these files is revision %" PRId64 " of ", rev);
    key_to_path(buf_slice(&directory), &reason);
    return refer_to(buf_slice(&directory), buf_text(&reason), ret_error);
}

/* The operator probably means the newest change, and may not know that it has ended. The live publication is then the good one. */
static enum status check_newest_stayed(struct undoer *u, struct error *ret_error)
{
    const struct record *r = &u->records.list[u->records.count - 1];
    CLEANUP(buf_fini) struct buf text = {0};

    while (r > u->live && r->accepts_edits)
        r--;
    if (u->conf->is_forced || r == u->live || (r->rev && r->outcome != RECORD_ROLLED_BACK))
        return ST_OK;
    record_describe(u->live, &text);
    return error_set(
        ret_error, ST_STALE,
        "the last change of %s has ended as %s and is not live, so nothing was undone; add --force to undo the live publication, %s",
        u->path, record_outcome_name(r->outcome), buf_text(&text));
}

/* Returning to the version before the recorded publication would undo all the later ones too. */
static enum status check_records_complete(struct undoer *u, struct error *ret_error)
{
    struct unrecorded later;
    CLEANUP(buf_fini) struct buf text = {0};

    RETURN_IF_ERROR(unrecorded_find(&later, &u->records, u->client, u->live->rev, ret_error));
    if (!later.count && (!later.rolled_back_rev || u->conf->is_forced))
        return ST_OK;
    if (!later.count)
        return error_set(ret_error, ST_STALE,
                         "the last change of %s, revision %" PRId64 ", was rolled back, so nothing was undone; add --force to undo the "
                         "live publication, revision %" PRId64,
                         u->path, later.rolled_back_rev, u->live->rev);
    unrecorded_describe(&later, &text);
    return error_set(ret_error, ST_STALE,
                     "the records name revision %" PRId64
                     " as live, but %s; nothing was undone. Choose a version with raftctl log, and run "
                     "raftctl revert --to REVISION %s",
                     u->live->rev, buf_text(&text), u->path);
}

static enum status plan_undo(struct undoer *u, struct error *ret_error)
{
    RETURN_IF_ERROR(check_records_complete(u, ret_error));
    RETURN_IF_ERROR(find_target(u, ret_error));
    RETURN_IF_ERROR(check_later_edits(u, ret_error));
    return check_newest_stayed(u, ret_error);
}

/* The edits serve only for advice, so a failure must not prevent the undo. */
static void read_edits(struct undoer *u, int64_t rev, struct edits *e)
{
    struct error why;

    if (edits_read(e, u->client, u->prefix, rev, &why) != ST_OK)
        buf_printf(&u->warnings, "raftctl: warning: cannot look for edits: %s\n", why.text);
}

static void warn_of_edits(struct undoer *u)
{
    struct edits e;

    read_edits(u, u->records.keys.rev, &e);
    if (e.count || u->live->rev != u->records.live_rev)
        buf_printf(&u->warnings,
                   "raftctl: warning: this undoes both the edits and the publication before them; if only the edits were bad, run raftctl "
                   "revert --to %" PRId64 " %s\n",
                   e.count ? u->records.live_rev : u->live->rev, u->path);
    edits_fini(&e);
    if (u->target_rev != u->live->rev - 1)
        return;
    read_edits(u, u->target_rev, &e);
    if (e.count) {
        buf_append_text(&u->warnings, "raftctl: warning: the earlier publication comes back with edits to ");
        edits_describe(&e, EDITS_ALL, &u->warnings);
        buf_append_text(&u->warnings, ", and a further undo would skip it; ");
        edits_advise(&e, &u->warnings);
        buf_append_byte(&u->warnings, '\n');
    }
    edits_fini(&e);
}

/* The operator may have meant an edit, and must not be sent to --force for that. */
static enum status advise_after_refusal(struct undoer *u, struct error *error)
{
    CLEANUP(buf_fini) struct buf text = {0};
    CLEANUP(edits_fini) struct edits e = {0};

    read_edits(u, u->records.keys.rev, &e);
    if (e.count && e.has_recent && !e.unrecorded.count) {
        buf_printf(&text, "%s. The directory was edited since its publication; ", error->text);
        edits_advise(&e, &text);
        error_set(error, error->status, "%s", buf_text(&text));
    } else if (u->live && u->live->rev != u->records.live_rev && error->status != ST_COMPACTED && error->status != ST_BUSY &&
               !e.unrecorded.count) {
        buf_append_text(&text, error->text);
        error_set(error, error->status,
                  "%s. Revision %" PRId64 " has only accepted edits; to take them back, run raftctl revert --to %" PRId64 " %s",
                  buf_text(&text), u->records.live_rev, u->live->rev, u->path);
    }
    return error->status;
}

static struct revert_request request_of(const struct undoer *u)
{
    return (struct revert_request){.key = u->prefix,
                                   .is_to = true,
                                   .message = u->conf->message,
                                   .wait_timeout_ns = u->conf->wait_timeout_ns,
                                   .is_dry_run = u->conf->is_dry_run,
                                   .waits = u->conf->waits};
}

static enum status undo_publication(struct undoer *u, struct error *ret_error)
{
    struct revert_request q = request_of(u);
    enum status st = plan_undo(u, ret_error);

    if (st == ST_COMPACTED)
        error_set(ret_error, st,
                  "cannot undo revision %" PRId64 ": the history before it has been compacted; publish the old files again. "
                  "raftctl rollout %s --history lists the commits",
                  u->live->rev, u->path);
    if (st == ST_NOT_FOUND || st == ST_STALE || st == ST_COMPACTED || st == ST_BUSY)
        return advise_after_refusal(u, ret_error);
    RETURN_IF_ERROR(st);
    warn_of_edits(u);
    if (!q.is_dry_run)
        buf_printf(&u->explanation, "to redo: raftctl revert --to %" PRId64 " %s\n", u->records.keys.rev, u->path);
    q.rev = u->target_rev;
    q.undone_rev = u->records.live_rev;
    q.explanation = buf_text(&u->explanation);
    q.warnings = buf_text(&u->warnings);
    return revert_run(&q, u->client, ret_error);
}

/* ---- the command ---- */

/* PATH may be a file, which revert does not find with a final slash. */
static enum status refuse_unpublished(struct undoer *u, struct error *ret_error)
{
    struct slice key = prefix_without_slash(u->prefix);
    CLEANUP(buf_fini) struct buf advice = {0}, path = {0};
    bool is_file = last_save_advise(u->client, key, &advice);

    if (!is_file) {
        key_to_shell_path(key, &path);
        buf_append_text(&advice, "give the PATH of the publish command; ");
        if (!last_change_advise(u->client, key, &advice))
            last_save_advise_generally(buf_text(&path), &advice);
    }
    error_set(ret_error, ST_NOT_FOUND, "%s has no record of a live publication, so nothing was undone; %s", u->path, buf_text(&advice));
    return is_file ? ST_NOT_FOUND : advise_after_refusal(u, ret_error);
}

static enum status undo(struct undoer *u, struct error *ret_error)
{
    bool is_running = false;

    RETURN_IF_ERROR(records_read(&u->records, u->client, u->prefix, 0, ret_error));
    if (u->records.is_denied)
        return client_explain_denial(u->client, ADVICE_READ_WRITE, u->prefix, ret_error);
    if (u->conf->is_edits) {
        const struct revert_request q = request_of(u);
        return undo_edits(&q, u->path, u->client, ret_error);
    }
    u->live = records_live_change(&u->records);
    lock_warn_of_waiters(u->client, u->prefix);
    RETURN_IF_ERROR(stop_rollout(u, &is_running, ret_error));
    if (!is_running && !u->live)
        return refuse_unpublished(u, ret_error);
    if (!is_running)
        return undo_publication(u, ret_error);
    if (u->live)
        add_line(u, "live: ", records_find_rev(&u->records, u->records.live_rev));
    fputs(buf_text(&u->explanation), stdout);
    if (!u->conf->waits || u->conf->is_dry_run)
        return ST_OK;
    return rollout_wait(u->client, u->prefix, &(struct rollout_options){.waves.answer_ns = u->conf->wait_timeout_ns, .is_revert = true},
                        ret_error);
}

static enum status run_undo(struct command_call *call, struct error *ret_error)
{
    const struct undo_conf *conf = call->conf;
    CLEANUP(buf_fini) struct buf prefix = {0}, path = {0};
    CLEANUP(undoer_fini) struct undoer u = {.conf = conf, .client = call->client};

    if (conf->is_edits && conf->is_forced)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--force undoes the live publication, and --edits keeps it; give one of them");
    if (!conf->waits && command_has_option(call, "wait-timeout"))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--wait-timeout needs --wait; add it to wait for the hosts");
    RETURN_IF_ERROR(note_check_message(conf->message, ret_error));
    RETURN_IF_ERROR(path_to_prefix(conf->words[0], &prefix, ret_error));
    RETURN_IF_ERROR(client_open(call->client, &conf->client, ret_error));
    u.client->scope = u.prefix = buf_slice(&prefix);
    key_to_shell_path(u.prefix, &path);
    u.path = buf_text(&path);
    return undo(&u, ret_error);
}

const struct command undo_command = {
    .name = "undo",
    .arguments = "PATH",
    .summary = "Stop the running rollout, or bring back the previous publication.",
    .details = "It needs no signing key, and discards the edits since the last publication. Each further undo goes back one more.\n"
               "After a bad edit, add --edits, which keeps the last publication. After a failed rollout, undo refuses without --force.",
    .example = "raftctl undo /app --wait",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct undo_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_undo,
};
