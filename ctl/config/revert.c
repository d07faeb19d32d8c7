/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl revert: undoes a revision, or all since one, with a new revision, which can itself be reverted. */
#include "ctl/config/revert.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/units.h"
#include "ctl/cli/mount_warning.h"
#include "ctl/config/commands.h"
#include "ctl/config/last_change.h"
#include "ctl/config/last_save.h"
#include "ctl/config/revert_checks.h"
#include "ctl/config/revision_at.h"
#include "ctl/config/rollback.h"
#include "ctl/rollout/hosts/hidden_parents.h"
#include "ctl/rollout/hosts/host_notes.h"
#include "ctl/rollout/plan/lock.h"
#include "ctl/rollout/records/edit_text.h"
#include "ctl/rollout/steps/procedure.h"
#include "ctl/sign/signing.h"
#include "ctl/tree/moment.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "ctl/tree/undo_leases.h"
#include "ctl/tree/undo_parents.h"
#include "proto/attributes.h"

struct reverter {
    const struct revert_request *q;
    struct client *client;
    bool is_confined; /* see struct undo */
    bool is_done, has_warned, has_checked_parents;
    struct key_set pending; /* the rollback keys, as read before the files */
    struct fleet fleet;     /* as read for the notes; empty if the user may not read it */
    struct recording recording;
    struct records earlier; /* at the revision that the files are taken from */
    struct rollout_options options;
    struct buf directory; /* of the rollout; empty until that has begun */
    struct rollout rollout;
    struct preview preview; /* without a rollout */
};

static void reverter_fini(struct reverter *r)
{
    if (buf_len(&r->directory))
        rollout_fini(&r->rollout);
    records_fini(&r->earlier);
    key_set_fini(&r->pending);
    fleet_fini(&r->fleet);
    preview_fini(&r->preview);
    buf_fini(&r->directory);
}

/* ---- the record ---- */

/* Returns whether the revert brings back a whole earlier version of the directory. */
static bool is_whole(const struct reverter *r, const struct undo *u, const struct records *rs)
{
    return slice_has_prefix(rs->prefix, u->top) && (r->q->is_to || r->q->rev == rs->live_rev || r->q->rev == rs->last_rev);
}

static enum status check_still_live(const struct reverter *r, struct records *rs, struct error *ret_error)
{
    const struct record *last = records_last_rollout(rs);

    if (rs->live_rev == r->q->undone_rev && !(last && last->id > rs->last_rev && last->outcome == RECORD_RUNNING))
        return ST_OK;
    return error_set(ret_error, ST_STALE,
                     "another publication, rollback or undo came first, so nothing was undone; see raftctl rollout PATH --history");
}

/* The record goes to the highest published directory that the revert restores as a whole, or else to the nearest one around its files. */
static enum status choose_records(struct reverter *r, const struct undo *u, struct slice directory, struct error *ret_error)
{
    struct recording *g = &r->recording;

    for (;; directory = parent_prefix(directory)) {
        CLEANUP(records_fini) struct records rs = {0};

        RETURN_IF_ERROR(records_read(&rs, r->client, directory, 0, ret_error));
        if (r->q->undone_rev)
            RETURN_IF_ERROR(check_still_live(r, &rs, ret_error));
        if (rs.count && (!g->prefix.len || is_whole(r, u, &rs))) {
            g->prefix = directory;
            g->sets_live = is_whole(r, u, &rs);
            g->record.before_rev = rs.live_rev;
        }
        if (rs.is_denied || directory.len == 1 || (g->prefix.len && directory.len <= u->top.len))
            return ST_OK;
    }
}

/* A publication after read_rev may have changed other files, so it makes the revert of a whole version start again. */
static enum status prepare_record(struct reverter *r, const struct undo *u, struct changes *ch, int64_t read_rev, struct error *ret_error)
{
    struct recording *g = &r->recording;

    *g = (struct recording){.client = r->client, .record = record_begin(r->q->undone_rev ? ACTION_UNDO : ACTION_REVERT)};
    g->record.message = slice_of_text(r->q->message);
    RETURN_IF_ERROR(choose_records(r, u, r->q->undone_rev ? u->top : ch->directory, ret_error));
    if (!g->sets_live)
        return ST_OK;
    records_require_unchanged(g->prefix, read_rev, ch);
    g->sets_live = !r->q->edits;
    if (!g->sets_live)
        return ST_OK;
    records_fini(&r->earlier);
    RETURN_IF_ERROR(records_read(&r->earlier, r->client, g->prefix, u->before->rev, ret_error));
    g->restored = records_find_rev(&r->earlier, r->earlier.live_rev);
    return ST_OK;
}

struct inner_return {
    const struct reverter *reverter;
    const struct undo *undo;
    int64_t rev; /* of the revert */
    struct records *earlier;
};

/* A publisher that still runs records its own outcome. The revert's note may have moved `live` already, but the next new file erases it. */
static bool on_inner_return(void *arg, struct records *rs)
{
    struct inner_return *n = arg;
    const struct record *last = records_last_rollout(rs), *restored = records_find_rev(n->earlier, n->earlier->live_rev);
    struct record record = record_begin(ACTION_REVERT);

    if (rs->last_rev > n->rev || (last && last->outcome == RECORD_RUNNING))
        return false;
    if (rs->last_rev < n->rev && (rs->live_rev == n->earlier->live_rev || !is_whole(n->reverter, n->undo, rs)))
        return false;
    record.rev = n->rev;
    record.message = slice_of_text(n->reverter->q->message);
    record.before_rev = rs->live_rev;
    records_add(rs, &record);
    if (restored && !records_find_rev(rs, restored->rev))
        records_add(rs, restored);
    records_return(rs, n->earlier->live_rev, n->rev);
    return true;
}

static enum status update_inner_records(const struct reverter *r, const struct undo *u, int64_t rev, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set k = {0};

    key_set_init(&k);
    RETURN_IF_ERROR(plan_list_staged(&k, r->client, u->top, ret_error));
    for (size_t i = 0; i < k.count; i++) {
        CLEANUP(records_fini) struct records earlier = {0};
        struct inner_return n = {.reverter = r, .undo = u, .rev = rev, .earlier = &earlier};
        struct slice directory;

        if (k.list[i]->mod_revision <= u->before->rev || !plan_key_parse(key_of(k.list[i]), PART_RECORDS, &directory) ||
            slice_equal(directory, r->recording.prefix))
            continue;
        RETURN_IF_ERROR(records_read(&earlier, r->client, directory, u->before->rev, ret_error));
        records_update(&(struct record_edit){directory, on_inner_return, &n}, r->client);
    }
    return ST_OK;
}

/* Published subdirectories return too. Otherwise the revert would count as their edit, and undo --edits would bring the bad files back. */
static void record_inner_returns(const struct reverter *r, const struct undo *u, int64_t rev)
{
    struct error why;
    enum status st = update_inner_records(r, u, rev, &why);

    if (st != ST_OK && st != ST_PERMISSION_DENIED)
        fprintf(stderr, "raftctl: warning: published subdirectories may show this revert as an edit: %s\n", why.text);
}

/* ---- committing ---- */

static void begin_rollout(struct reverter *r, struct slice directory)
{
    if (slice_equal(buf_slice(&r->directory), directory))
        return;
    if (buf_len(&r->directory))
        rollout_fini(&r->rollout);
    buf_clear(&r->directory);
    buf_append_slice(&r->directory, directory);
    rollout_init(&r->rollout, r->client, buf_slice(&r->directory), &r->options, &r->recording);
}

static bool deletes_own_stamp(const struct changes *ch)
{
    CLEANUP(buf_fini) struct buf key = {0};
    bool is_found = false;

    attributes_stamp_key(ch->directory, &key);
    for (size_t i = 0; i < ch->steps.count; i++) {
        const Raftfs__Write *w = ch->steps.list[i]->n_success ? ch->steps.list[i]->success[0] : NULL;
        is_found |= w && w->remove && slice_equal(slice_of_field(w->key), buf_slice(&key));
    }
    return is_found;
}

/* The note keeps a host from going back to the reverted version by itself. A directory that vanishes gets it only if a host needs it. */
static enum status add_notes(struct reverter *r, struct changes *ch, struct error *ret_error)
{
    const struct note note = {.message = slice_of_text(r->q->message), .revert_of = r->q->rev + r->q->is_to};
    bool vanishes = deletes_own_stamp(ch);
    enum status st = ST_OK;

    fleet_fini(&r->fleet);
    r->fleet = (struct fleet){0};
    if (!r->is_confined)
        st = fleet_read(&r->fleet, r->client, ch->directory, vanishes ? FLEET_ALL : FLEET_BELOW, ret_error);
    if (st == ST_OK)
        host_notes_add(&r->fleet, &note, ch);
    if (note.message.len || (!r->is_confined && (r->fleet.count || !vanishes)))
        note_add(&note, ch->directory, ch);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

/* --to does not write the files that are as wanted already, so the rollback of a later publication would still change them. */
static enum status stop_rollbacks(struct reverter *r, const struct undo *u, struct error *ret_error)
{
    struct error why;
    enum status st;

    if (!u->same_count || r->q->is_dry_run || r->q->edits)
        return ST_OK;
    fflush(stdout);
    st = rollback_supersede(r->client, u->top, &r->pending, r->q->rev, &why);
    if (st == ST_OK)
        st = lock_note_revert(r->client, u->top, r->q->key, &why);
    return st == ST_OK ? st : error_set(ret_error, st, "the files are reverted, but a rollback may change them again: %s", why.text);
}

static void print_discarded(const struct revert_request *q, const struct undo *u)
{
    CLEANUP(buf_fini) struct buf names = {0};
    size_t left_count = 0;

    for (struct edit *e = q->edits->list; e && e < q->edits->list + q->edits->count; e++) {
        e->is_left_out |= undo_leaves_out(u, e->key);
        left_count += e->is_left_out;
    }
    if (!q->redo || left_count == q->edits->count)
        return;
    edits_describe(q->edits, EDITS_RECENT, &names);
    printf("discarded: the edits to %s\n%s", buf_text(&names), q->redo);
}

static void explain(const struct revert_request *q, const struct undo *u)
{
    fputs(q->explanation, stdout);
    if (q->edits)
        print_discarded(q, u);
    fflush(stdout);
    undo_print_leases(u);
    if (q->warnings)
        fputs(q->warnings, stderr);
}

/* *ret_rev stays 0 after a conflict with a concurrent change. */
static enum status commit(struct reverter *r, struct changes *ch, size_t count, int64_t *ret_rev, struct error *ret_error)
{
    if (!r->has_warned) {
        r->has_warned = true;
        RETURN_IF_ERROR(revert_check_waves(r->q, ch, r->client, ret_error));
        RETURN_IF_ERROR(signing_warn(ch, false, r->client, ret_error));
    }
    RETURN_IF_ERROR(add_notes(r, ch, ret_error));
    if (!r->q->waits) {
        preview_changes(&r->preview, r->client, ch);
        return recording_commit(&r->recording, ch, ret_rev, ret_error);
    }
    begin_rollout(r, ch->directory);
    rollout_prepare_revert(&r->rollout, &(struct rollout_change){ch, NULL, count, slice_of_text(r->q->message)});
    return rollout_commit(&r->rollout, ch, ret_rev, ret_error);
}

/* Returns ST_OK if the revert is worth another attempt that writes only the files. */
static enum status confine_after(struct reverter *r, enum status st, struct error *error)
{
    /* The user may write the file, but perhaps not its directory's stamp. A full store may have no room for a new one. */
    if ((st == ST_PERMISSION_DENIED || st == ST_INDEX_FULL || st == ST_NO_SPACE) && !r->is_confined) {
        r->is_confined = true;
        return ST_OK;
    }
    if (st == ST_PERMISSION_DENIED && *r->q->message) {
        struct error denial = *error;

        return error_set(error, st, "%s; --message also needs write permission on the directory of the files", denial.text);
    }
    return st;
}

static enum status conclude(struct reverter *r, const struct undo *u, const struct changes *ch, int64_t rev, struct error *ret_error)
{
    enum status st;

    printf("revision %" PRId64 ": %zu change%s undone\n", rev, u->count, u->count == 1 ? "" : "s");
    explain(r->q, u);
    host_notes_warn_vanished(&r->fleet, ch, r->client);
    st = stop_rollbacks(r, u, ret_error);
    if (!r->q->edits) /* the files are reverted even if a rollback could not be stopped */
        record_inner_returns(r, u, rev);
    RETURN_IF_ERROR(st);
    return r->q->waits ? rollout_conclude(&r->rollout, ret_error) : ST_OK;
}

static enum status apply(struct reverter *r, struct undo *u, int64_t read_rev, struct error *ret_error)
{
    CLEANUP(summary_fini) struct summary summary = {0};
    CLEANUP(changes_fini) struct changes ch = {0};
    int64_t rev = 0;
    enum status st;

    u->is_confined = r->is_confined;
    undo_build(u, r->q->is_dry_run, &ch);
    RETURN_IF_ERROR(undo_restore_parents(u, r->client, &ch, ret_error));
    st = prepare_record(r, u, &ch, read_rev, ret_error);
    if (st == ST_OK)
        st = commit(r, &ch, u->count, &rev, ret_error);
    if (st != ST_OK)
        return confine_after(r, st, ret_error);
    r->is_done = rev != 0;
    if (!rev)
        return ST_OK;
    if (!r->q->is_dry_run)
        return conclude(r, u, &ch, rev, ret_error);
    undo_summarize(u, r->client, &summary);
    summary_print(&summary);
    explain(r->q, u);
    return ST_OK;
}

/* The hosts of a file report on its directory. */
static enum status wait_unchanged(struct reverter *r, const struct undo *u, struct error *ret_error)
{
    struct listing l;
    enum status st = listing_read(&l, r->client, u->top, 0, ret_error);
    bool is_directory = listing_has_files(&l);

    listing_fini(&l); /* the wait reads its own */
    RETURN_IF_ERROR(st);
    return rollout_wait(r->client, is_directory ? u->top : parent_prefix(u->top), &r->options, ret_error);
}

/* Only a write ends a rollout in waves, so its hosts would keep their candidate in silence. */
static enum status warn_of_waves(struct reverter *r, struct slice prefix, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0};
    CLEANUP(stored_plan_fini) struct stored_plan s = {0};
    enum status st = stored_plan_read(&s, r->client, prefix, ret_error);

    if (st != ST_OK)
        return st == ST_PERMISSION_DENIED ? ST_OK : st;
    if (!s.is_current || s.plan.is_check_only)
        return ST_OK;
    stored_plan_describe(&s, prefix, &text);
    buf_append_text(&text, "; that goes on. To end it, run raftctl rollout ");
    key_to_shell_path(prefix, &text);
    fflush(stdout);
    fprintf(stderr, "warning: %s --abort\n", buf_text(&text));
    return ST_OK;
}

/* A save through a symbolic link leaves the link as it is, so "nothing to change" would hide that save. */
static void warn_of_link(struct reverter *r)
{
    CLEANUP(buf_fini) struct buf path = {0};

    if (!r->q->is_to || r->q->edits || !last_save_find_target(r->client, r->q->key, r->q->rev, &path))
        return;
    fflush(stdout);
    fprintf(stderr,
            "raftctl: warning: revert does not follow symbolic links, and the target was changed after that revision; to revert it, run "
            "raftctl revert --to %" PRId64 " %s\n",
            r->q->rev, buf_text(&path));
}

/* The files are as wanted, but the records may still name another publication as the live one. */
static enum status conclude_unchanged(struct reverter *r, const struct undo *u, int64_t rev, struct error *ret_error)
{
    struct recording *g = &r->recording;
    CLEANUP(changes_fini) struct changes ch = {0};

    changes_init(&ch, u->top, r->q->is_dry_run);
    RETURN_IF_ERROR(prepare_record(r, u, &ch, rev, ret_error));
    if (g->sets_live && r->earlier.live_rev != g->record.before_rev)
        RETURN_IF_ERROR(recording_commit(g, &ch, &rev, ret_error));
    r->is_done = rev != 0;
    if (!rev)
        return ST_OK;
    if (!r->q->is_dry_run)
        printf("revision %" PRId64 ": nothing to change\n", rev);
    explain(r->q, u);
    warn_of_link(r);
    RETURN_IF_ERROR(stop_rollbacks(r, u, ret_error));
    RETURN_IF_ERROR(warn_of_waves(r, u->top, ret_error));
    return r->q->waits && !r->q->is_dry_run ? wait_unchanged(r, u, ret_error) : ST_OK;
}

static enum status read_pending(struct reverter *r, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf prefix = {0};
    struct slice top = {0};
    enum status st;

    key_to_prefix(r->q->key, &prefix);
    key_set_fini(&r->pending);
    key_set_init(&r->pending);
    st = rollback_read_overlapping(r->client, buf_slice(&prefix), &r->pending, &top, ret_error);
    if (st != ST_OK && st != ST_PERMISSION_DENIED) /* the user may have permission for only one file */
        return st;
    if (r->has_checked_parents)
        return ST_OK;
    r->has_checked_parents = true;
    return hidden_warn(r->client, top, ret_error);
}

/* It works at the revision of the edits, so that it cannot undo a publication that has come since. */
static enum status try_revert_edits(struct reverter *r, struct error *ret_error)
{
    const struct edits *e = r->q->edits;
    bool was_confined = r->is_confined;
    size_t kept = 0;
    CLEANUP(undo_fini) struct undo u = {0};

    RETURN_IF_ERROR(undo_read_since(&u, r->client, r->q->key, r->q->rev, e->rev, ret_error));
    for (size_t i = 0; i < u.count; i++)
        if (edits_find_base(e, u.list[i].key) == r->q->base)
            u.list[kept++] = u.list[i];
    u.count = kept;
    RETURN_IF_ERROR(undo_check_leases(&u, r->client, ret_error));
    RETURN_IF_ERROR(u.count ? apply(r, &u, e->rev, ret_error) : conclude_unchanged(r, &u, e->rev, ret_error));
    if (!r->is_done && r->is_confined == was_confined)
        return error_set(ret_error, ST_BUSY, "other clients kept changing these files, so their edits were not undone; retry");
    return ST_OK;
}

static enum status try_revert(struct reverter *r, struct error *ret_error)
{
    CLEANUP(undo_fini) struct undo u = {0};
    int64_t newest = 0;

    RETURN_IF_ERROR(read_pending(r, ret_error));
    RETURN_IF_ERROR(read_current_revision(r->client, r->q->key, &newest, ret_error));
    if (r->q->rev > newest)
        return error_set(ret_error, ST_FUTURE_REV, "revision %" PRId64 " does not exist yet; the current revision is %" PRId64, r->q->rev,
                         newest);
    RETURN_IF_ERROR(revert_read(&u, r->q, r->client, newest, ret_error));
    if (r->q->is_to) /* for one revision, revert_read has done that */
        RETURN_IF_ERROR(undo_check_leases(&u, r->client, ret_error));
    return u.count ? apply(r, &u, newest, ret_error) : conclude_unchanged(r, &u, newest, ret_error);
}

enum status revert_run(const struct revert_request *q, struct client *c, struct error *ret_error)
{
    enum status (*try_fn)(struct reverter *, struct error *) = q->edits ? try_revert_edits : try_revert;
    CLEANUP(reverter_fini) struct reverter r = {.q = q, .client = c, .preview.is_revert = true};
    int64_t deadline_ns;

    r.options = (struct rollout_options){.waves.answer_ns = q->wait_timeout_ns, .is_dry_run = q->is_dry_run, .is_revert = true};
    key_set_init(&r.pending);
    records_init(&r.earlier, q->key);
    RETURN_IF_ERROR(try_fn(&r, ret_error)); /* a large one must not use up the time for a retry */
    deadline_ns = loop_now_ns(c->loop) + c->conf->timeout_ns;
    while (!r.is_done && loop_now_ns(c->loop) < deadline_ns)
        RETURN_IF_ERROR(try_fn(&r, ret_error));
    if (!r.is_done)
        return error_set(ret_error, ST_BUSY,
                         "other clients kept changing these keys, so nothing was reverted; retry, or raise --command-timeout");
    return ST_OK;
}

/* ---- the command ---- */

struct revert_conf {
    struct client_conf client;
    const char *words[2];     /* REVISION, PATH */
    const char *message, *to; /* `to` is NULL, or replaces the first word */
    int64_t wait_timeout_ns;
    bool is_forced, is_dry_run, waits;
};

static const struct option_row rows[] = {
    {"to", OPTION_TEXT, offsetof(struct revert_conf, to), NULL, 0, 0,
     "WHEN\tMake PATH as it was at a revision, a time such as 14:30, or an age such as 15m. PATH is the only argument."},
    {"message", OPTION_TEXT, offsetof(struct revert_conf, message), "", 0, 0, "Why the revision is undone, for raftctl log."},
    {"force", OPTION_BOOL, offsetof(struct revert_conf, is_forced), "false", 0, 0,
     "Revert even if files have changed again, if the revision is an automatic rollback, or during waves."},
    {"wait", OPTION_BOOL, offsetof(struct revert_conf, waits), "false", 0, 0,
     "Wait for the hosts, and name those that fail. The revert stays in any case."},
    {"wait-timeout", OPTION_DURATION, offsetof(struct revert_conf, wait_timeout_ns), "5m", CLIENT_NS_MIN, CLIENT_NS_MAX,
     "How long to wait for the hosts."},
    {"dry-run", OPTION_BOOL, offsetof(struct revert_conf, is_dry_run), "false", 0, 0,
     "Check and print the changes without committing them."},
};

static enum status parse_revision(const char *text, int64_t *ret_rev, struct error *ret_error)
{
    int64_t rev;

    if (!units_parse_integer(text, &rev))
        return error_set(
            ret_error, ST_NOT_UNDERSTOOD,
            "\"%s\" is not a revision that can be reverted; give a number from the first column of raftctl log, " MOMENT_EXAMPLES, text);
    if (rev < 2 || rev == INT64_MAX)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "\"%s\" is not a revision that can be reverted; give a number from the first column of raftctl log", text);
    *ret_rev = rev;
    return ST_OK;
}

/* The command line is wrong in any case, so the store gets little time, and only a denial is reported. */
static bool advise_from_store(struct command_call *call, struct slice key, struct buf *out)
{
    struct client_conf *conf = &((struct revert_conf *)call->conf)->client;
    struct error why;
    enum status st;

    conf->timeout_ns = last_save_timeout_ns(conf);
    conf->counts_silence = false;
    st = client_open(call->client, conf, &why);
    if (st == ST_PERMISSION_DENIED) {
        buf_printf(out, "its changes cannot be read: %s", why.text);
        return true;
    }
    if (st != ST_OK || !client_await_connection(call->client, conf->timeout_ns))
        return false;
    return last_save_advise(call->client, key, out) || last_change_advise(call->client, key, out);
}

/* The user has given a file in place of the revision. Undoing one line of its log would undo only a part of a save. */
static enum status refuse_path(struct command_call *call, const char *word, struct error *ret_error)
{
    const char *for_publication = "for a publication, give its number from the first column of raftctl log";
    CLEANUP(buf_fini) struct buf key = {0}, path = {0}, advice = {0};
    struct error ignored;

    warn_if_in_mount(word);
    if (path_to_key(word, &key, &ignored) != ST_OK) {
        buf_printf(&advice, "%s; for a file, give its whole key, such as /app/limit, to see the command that takes its last save back",
                   for_publication);
    } else if (!advise_from_store(call, buf_slice(&key), &advice)) {
        key_to_shell_path(buf_slice(&key), &path);
        buf_printf(&advice, "%s; ", for_publication);
        last_save_advise_generally(buf_text(&path), &advice);
    }
    return error_set(ret_error, ST_NOT_UNDERSTOOD, "\"%s\" is not a revision that can be reverted; %s", word, buf_text(&advice));
}

static enum status run_revert(struct command_call *call, struct error *ret_error)
{
    const struct revert_conf *conf = call->conf;
    const char *path = conf->words[conf->to ? 0 : 1];
    bool is_time = conf->to && revision_at_accepts(conf->to);
    struct revert_request q = {.is_to = conf->to != NULL,
                               .message = conf->message,
                               .wait_timeout_ns = conf->wait_timeout_ns,
                               .is_forced = conf->is_forced,
                               .is_dry_run = conf->is_dry_run,
                               .waits = conf->waits,
                               .explanation = ""};
    CLEANUP(buf_fini) struct buf key = {0};

    if (conf->to && conf->words[1])
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "with --to, PATH is the only argument, for example: raftctl revert --to 42 /app");
    if (!conf->waits && command_has_option(call, "wait-timeout"))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--wait-timeout needs --wait; add it to wait for the hosts");
    if (!conf->to && revision_at_accepts(conf->words[0]))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "a time needs --to, for example: raftctl revert --to 15m /app");
    if (!conf->to && !units_parse_integer(conf->words[0], &q.rev))
        return refuse_path(call, conf->words[0], ret_error);
    if (!is_time)
        RETURN_IF_ERROR(parse_revision(conf->to ? conf->to : conf->words[0], &q.rev, ret_error));
    RETURN_IF_ERROR(note_check_message(conf->message, ret_error));
    if (!path)
        path = "/";
    RETURN_IF_ERROR(path_to_key(path, &key, ret_error));
    RETURN_IF_ERROR(client_open(call->client, &conf->client, ret_error));
    call->client->scope = q.key = buf_slice(&key);
    if (is_time)
        RETURN_IF_ERROR(revision_at_find(call->client, q.key, conf->to, &q.rev, ret_error));
    return revert_run(&q, call->client, ret_error);
}

const struct command revert_command = {
    .name = "revert",
    .arguments = "REVISION [PATH]",
    .summary = "Undo the changes of a revision.",
    .details = "A new revision undoes the changes at or below PATH, which is / by default. An editor's save is several revisions, so\n"
               "return to the last one before it with --to instead. raftctl revert PATH changes nothing, and prints that command.",
    .example = "raftctl revert 42 /app",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct revert_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_revert,
};
