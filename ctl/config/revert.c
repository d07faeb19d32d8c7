/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl revert: undoes a revision, or all since one, with a new revision, which can itself be reverted. */
#include "ctl/config/commands.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "ctl/config/rollback.h"
#include "ctl/config/rollback_history.h"
#include "ctl/rollout/hidden_parents.h"
#include "ctl/rollout/host_notes.h"
#include "ctl/rollout/lock.h"
#include "ctl/rollout/procedure.h"
#include "ctl/sign/signing.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "ctl/tree/undo.h"
#include "proto/attributes.h"

struct revert_conf {
    struct client_conf client;
    const char *words[2];     /* REVISION, PATH */
    const char *message, *to; /* `to` is NULL, or replaces the first word */
    int64_t wait_timeout_ns;
    bool is_forced, is_dry_run, waits;
};

static const struct option_row rows[] = {
    {"to", OPTION_TEXT, offsetof(struct revert_conf, to), NULL, 0, 0,
     "REVISION\tUndo all later revisions, so that PATH is as it was then. PATH is the only argument."},
    {"message", OPTION_TEXT, offsetof(struct revert_conf, message), "", 0, 0, "Why the revision is undone, for raftctl log."},
    {"force", OPTION_BOOL, offsetof(struct revert_conf, is_forced), "false", 0, 0,
     "Revert even if files have changed again, or if the revision is an automatic rollback."},
    {"wait", OPTION_BOOL, offsetof(struct revert_conf, waits), "false", 0, 0,
     "Wait for the hosts, and name those that fail. The revert stays in any case."},
    {"wait-timeout", OPTION_DURATION, offsetof(struct revert_conf, wait_timeout_ns), "5m", CLIENT_NS_MIN, CLIENT_NS_MAX,
     "How long to wait for the hosts."},
    {"dry-run", OPTION_BOOL, offsetof(struct revert_conf, is_dry_run), "false", 0, 0,
     "Check and print the changes without committing them."},
};

struct reverter {
    const struct revert_conf *conf;
    struct client *client;
    struct buf key; /* a file, or a directory with or without its trailing '/' */
    int64_t rev;
    bool is_confined; /* see struct undo */
    bool is_done, has_checked_signatures, has_checked_parents;
    struct key_set pending; /* the rollback keys, as read before the files */
    struct fleet fleet;     /* as read for the notes; empty if the user may not read it */
    struct rollout_options options;
    struct buf directory; /* of the rollout; empty until that has begun */
    struct rollout rollout;
};

/* Fails with ST_STALE, naming the first such file, if files have changed again since the revision. */
static enum status check_unchanged(const struct undo *u, struct error *ret_error)
{
    struct buf message = {0};
    size_t count = 0;

    for (size_t i = 0; i < u->count; i++) {
        int64_t rev;
        if (!undo_is_outdated(u, &u->list[i], &rev) || count++)
            continue;
        key_to_path(u->list[i].key, &message);
        if (rev)
            buf_printf(&message, " was changed again by revision %" PRId64, rev);
        else
            buf_append_text(&message, " was removed later");
    }
    if (count > 1)
        buf_printf(&message, ", and %zu more", count - 1);
    if (count)
        error_set(ret_error, ST_STALE, "%s: nothing was reverted; use --force to overwrite the later changes", buf_text(&message));
    buf_fini(&message);
    return count ? ST_STALE : ST_OK;
}

static enum status check_not_rollback(const struct reverter *r, struct error *ret_error)
{
    bool is_rollback = false;
    enum status st = rollback_history_find(r->client, buf_slice(&r->key), r->rev, &is_rollback, ret_error);

    if (st == ST_OK && is_rollback)
        st = error_set(ret_error, ST_STALE,
                       "revision %" PRId64 " is the rollback of a publication that failed or was not confirmed: nothing was reverted; use "
                       "--force to restore the publication",
                       r->rev);
    return st;
}

/* ---- finding what to undo ---- */

static enum status read_one(const struct reverter *r, struct undo *u, struct error *ret_error)
{
    enum status st = undo_read(u, r->client, buf_slice(&r->key), r->rev, ret_error);

    if (st == ST_OK && !u->count)
        st = error_set(ret_error, ST_NOT_FOUND,
                       "revision %" PRId64 " changed nothing at that path; raftctl log lists the revisions that did", r->rev);
    if (st == ST_OK && !r->conf->is_forced)
        st = check_not_rollback(r, ret_error);
    return st == ST_OK && !r->conf->is_forced ? check_unchanged(u, ret_error) : st;
}

/* A mistyped revision must not delete the whole directory. */
static enum status read_since(const struct reverter *r, struct undo *u, int64_t current_rev, struct error *ret_error)
{
    enum status st = undo_read_since(u, r->client, buf_slice(&r->key), r->rev, current_rev, ret_error);
    struct listing then;

    if (st != ST_OK || r->conf->is_forced || key_set_find(u->before, buf_slice(&r->key)) || key_set_has_prefix(u->before, u->top) ||
        !u->count)
        return st;
    st = listing_read(&then, r->client, u->top, r->rev, ret_error);
    if (st == ST_OK && then.first_file == then.keys.count)
        st = error_set(ret_error, ST_NOT_FOUND,
                       "that path did not exist in revision %" PRId64 ", so nothing was reverted; use --force to delete it", r->rev);
    listing_fini(&then);
    return st;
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
    rollout_init(&r->rollout, r->client, buf_slice(&r->directory), &r->options);
}

static bool deletes_own_stamp(const struct changes *ch)
{
    struct buf key = {0};
    bool is_found = false;

    attributes_stamp_key(ch->directory, &key);
    for (size_t i = 0; i < ch->steps.count; i++) {
        const Raftfs__Write *w = ch->steps.list[i]->n_success ? ch->steps.list[i]->success[0] : NULL;
        is_found |= w && w->remove && slice_equal(slice_of_field(w->key), buf_slice(&key));
    }
    buf_fini(&key);
    return is_found;
}

/* The note keeps a host from going back to the reverted version by itself. A directory that vanishes gets it only if a host needs it. */
static enum status add_notes(struct reverter *r, struct changes *ch, struct error *ret_error)
{
    const struct note note = {.message = slice_of_text(r->conf->message), .revert_of = r->rev + (r->conf->to != NULL)};
    bool vanishes = deletes_own_stamp(ch);
    enum status st;

    fleet_fini(&r->fleet);
    r->fleet = (struct fleet){0};
    st = r->is_confined ? ST_OK : fleet_read(&r->fleet, r->client, ch->directory, vanishes ? FLEET_ALL : FLEET_BELOW, ret_error);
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

    if (!u->same_count || r->conf->is_dry_run)
        return ST_OK;
    fflush(stdout);
    st = rollback_supersede(r->client, u->top, &r->pending, r->rev, &why);
    if (st == ST_OK)
        st = lock_note_revert(r->client, u->top, buf_slice(&r->key), &why);
    return st == ST_OK ? st : error_set(ret_error, st, "the files are reverted, but a rollback may change them again: %s", why.text);
}

/* *ret_rev stays 0 after a conflict with a concurrent change. */
static enum status commit(struct reverter *r, struct changes *ch, size_t count, int64_t *ret_rev, struct error *ret_error)
{
    enum status st = r->has_checked_signatures ? ST_OK : signing_warn(ch, false, r->client, ret_error);

    r->has_checked_signatures = true;
    if (st == ST_OK)
        st = add_notes(r, ch, ret_error);
    if (st != ST_OK)
        return st;
    if (!r->conf->waits)
        return changes_commit(ch, r->client, ret_rev, ret_error);
    begin_rollout(r, ch->directory);
    rollout_prepare_revert(&r->rollout, &(struct rollout_change){ch, NULL, count, slice_of_text(r->conf->message)});
    return rollout_commit(&r->rollout, ch, ret_rev, ret_error);
}

static enum status apply(struct reverter *r, struct undo *u, struct error *ret_error)
{
    struct summary summary = {0};
    struct changes ch;
    int64_t rev = 0;
    enum status st;

    u->is_confined = r->is_confined;
    undo_build(u, r->conf->is_dry_run, &ch);
    st = commit(r, &ch, u->count, &rev, ret_error);
    /* The user may write the file, but perhaps not its directory's stamp. A full store may have no room for a new one. */
    if ((st == ST_PERMISSION_DENIED || st == ST_INDEX_FULL || st == ST_NO_SPACE) && !r->is_confined) {
        r->is_confined = true;
        st = ST_OK;
    } else if (st == ST_PERMISSION_DENIED && *r->conf->message) {
        struct error denial = *ret_error;

        error_set(ret_error, st, "%s; --message also needs write permission on the directory of the files", denial.text);
    }
    r->is_done = rev != 0;
    if (rev && r->conf->is_dry_run) {
        undo_summarize(u, r->client, &summary);
        summary_print(&summary);
    } else if (rev) {
        printf("revision %" PRId64 ": %zu change%s undone\n", rev, u->count, u->count == 1 ? "" : "s");
        host_notes_warn_vanished(&r->fleet, &ch, r->client);
        st = stop_rollbacks(r, u, ret_error);
        if (st == ST_OK && r->conf->waits)
            st = rollout_conclude(&r->rollout, ret_error);
    }
    changes_fini(&ch);
    summary_fini(&summary);
    return st;
}

/* The hosts of a file report on its directory. */
static enum status wait_unchanged(struct reverter *r, const struct undo *u, struct error *ret_error)
{
    struct listing l;
    enum status st = listing_read(&l, r->client, u->top, 0, ret_error);
    struct slice directory = st == ST_OK && l.first_file == l.keys.count ? parent_prefix(u->top) : u->top;

    if (directory.len < u->top.len) {
        listing_fini(&l);
        st = listing_read(&l, r->client, directory, 0, ret_error);
    }
    begin_rollout(r, directory);
    if (st == ST_OK)
        st = rollout_observe(&r->rollout, &l, ret_error);
    if (st == ST_OK)
        st = rollout_conclude(&r->rollout, ret_error);
    listing_fini(&l);
    return st;
}

/* Only a write ends a rollout in waves, so its hosts would keep their candidate in silence. */
static enum status warn_of_waves(struct reverter *r, struct slice prefix, struct error *ret_error)
{
    struct buf text = {0};
    struct stored_plan s;
    enum status st = stored_plan_read(&s, r->client, prefix, ret_error);

    if (st == ST_OK && s.is_current && !s.plan.is_check_only) {
        stored_plan_describe(&s, prefix, &text);
        buf_append_text(&text, "; that goes on. To end it, run raftctl rollout ");
        key_to_shell_path(prefix, &text);
        fflush(stdout);
        fprintf(stderr, "warning: %s --abort\n", buf_text(&text));
    }
    stored_plan_fini(&s);
    buf_fini(&text);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

static enum status read_pending(struct reverter *r, struct error *ret_error)
{
    struct buf prefix = {0};
    struct slice top = {0};
    enum status st;

    buf_append_slice(&prefix, buf_slice(&r->key));
    if (!slice_ends_with_slash(buf_slice(&prefix)))
        buf_append_byte(&prefix, '/');
    key_set_fini(&r->pending);
    key_set_init(&r->pending);
    st = rollback_read_overlapping(r->client, buf_slice(&prefix), &r->pending, &top, ret_error);
    if (st == ST_PERMISSION_DENIED) /* the user may have permission for only one file */
        st = ST_OK;
    if (st == ST_OK && !r->has_checked_parents)
        st = hidden_warn(r->client, top, ret_error);
    r->has_checked_parents = true;
    buf_fini(&prefix);
    return st;
}

static enum status try_revert(struct reverter *r, struct error *ret_error)
{
    struct undo u;
    int64_t newest = 0;
    enum status st = read_pending(r, ret_error);

    if (st == ST_OK)
        st = read_current_revision(r->client, buf_slice(&r->key), &newest, ret_error);
    if (st == ST_OK && r->rev > newest)
        st = error_set(ret_error, ST_FUTURE_REV, "revision %" PRId64 " does not exist yet; the current revision is %" PRId64, r->rev,
                       newest);
    if (st != ST_OK)
        return st;
    st = r->conf->to ? read_since(r, &u, newest, ret_error) : read_one(r, &u, ret_error);
    if (st == ST_COMPACTED)
        error_set(ret_error, st,
                  "cannot revert %srevision %" PRId64 ": %s has been compacted; publish the old files again, or take them from a backup",
                  r->conf->to ? "to " : "", r->rev, r->conf->to ? "it" : "the history before it");
    if (st == ST_OK && u.count) {
        st = apply(r, &u, ret_error);
    } else if (st == ST_OK) {
        r->is_done = true;
        if (!r->conf->is_dry_run)
            printf("revision %" PRId64 ": nothing to change\n", newest);
        st = stop_rollbacks(r, &u, ret_error);
        if (st == ST_OK)
            st = warn_of_waves(r, u.top, ret_error);
        if (st == ST_OK && r->conf->waits && !r->conf->is_dry_run)
            st = wait_unchanged(r, &u, ret_error);
    }
    undo_fini(&u);
    return st;
}

static enum status revert(struct reverter *r, struct error *ret_error)
{
    enum status st = try_revert(r, ret_error); /* a large one must not use up the time for a retry */
    int64_t deadline_ns = loop_now_ns(r->client->loop) + r->conf->client.timeout_ns;

    while (st == ST_OK && !r->is_done)
        st = loop_now_ns(r->client->loop) < deadline_ns
                 ? try_revert(r, ret_error)
                 : error_set(ret_error, ST_BUSY,
                             "other clients kept changing these keys, so nothing was reverted; retry, or raise --command-timeout");
    if (buf_len(&r->directory))
        rollout_fini(&r->rollout);
    return st;
}

/* ---- the command ---- */

static enum status parse_revision(const char *text, int64_t *ret_rev, struct error *ret_error)
{
    char *end;
    long long rev = strtoll(text, &end, 10);

    if (end == text || *end || rev < 2 || rev == INT64_MAX)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "\"%s\" is not a revision that can be reverted; give a number from the first column of raftctl log", text);
    *ret_rev = rev;
    return ST_OK;
}

static enum status run_revert(struct command_call *call, struct error *ret_error)
{
    const struct revert_conf *conf = call->conf;
    const char *path = conf->words[conf->to ? 0 : 1];
    struct reverter r = {.conf = conf, .client = call->client};
    enum status st;

    if (conf->to && conf->words[1])
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "with --to, PATH is the only argument, for example: raftctl revert --to 42 /app");
    if (!conf->waits && command_has_option(call, "wait-timeout"))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--wait-timeout needs --wait; add it to wait for the hosts");
    r.options = (struct rollout_options){.waves.answer_ns = conf->wait_timeout_ns, .is_dry_run = conf->is_dry_run, .is_revert = true};
    key_set_init(&r.pending);
    st = parse_revision(conf->to ? conf->to : conf->words[0], &r.rev, ret_error);
    if (st == ST_OK)
        st = note_check_message(conf->message, ret_error);
    if (st == ST_OK)
        st = path_to_key(path ? path : "/", &r.key, ret_error);
    if (st == ST_OK)
        st = client_open(call->client, &conf->client, ret_error);
    call->client->scope = buf_slice(&r.key);
    if (st == ST_OK)
        st = revert(&r, ret_error);
    key_set_fini(&r.pending);
    fleet_fini(&r.fleet);
    buf_fini(&r.key);
    buf_fini(&r.directory);
    return st;
}

const struct command revert_command = {
    .name = "revert",
    .arguments = "REVISION [PATH]",
    .summary = "Undo the changes of a revision.",
    .details =
        "A new revision undoes the changes at or below PATH, which is / by default. To return to a revision: raftctl revert --to 42 /app",
    .example = "raftctl revert 42 /app",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct revert_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_revert,
};
