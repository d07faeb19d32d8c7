/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl revert: undoes the changes of a revision with a new revision, which can itself be reverted. */
#include "ctl/config/revert.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "ctl/config/commands.h"
#include "ctl/config/rollback_history.h"
#include "ctl/tree/path.h"
#include "ctl/tree/undo.h"

struct revert_conf {
    struct client_conf client;
    const char *words[2]; /* REVISION, PATH */
    const char *message;
    bool is_forced, is_dry_run;
};

static const struct option_row rows[] = {
    {"message", OPTION_TEXT, offsetof(struct revert_conf, message), "", 0, 0, "Why the revision is undone, for raftctl log."},
    {"force", OPTION_BOOL, offsetof(struct revert_conf, is_forced), "false", 0, 0,
     "Revert even if files have changed again, or if the revision is an automatic rollback."},
    {"dry-run", OPTION_BOOL, offsetof(struct revert_conf, is_dry_run), "false", 0, 0,
     "Check and print the changes without committing them."},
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

/* The undo then depends on the keys of u->now, so no file can change between this choice and the commit. */
static enum status keep_live_files(struct undo *u, struct publication *p, struct client *client, struct error *ret_error)
{
    enum status st = publication_compare(p, client, u->now->rev, ret_error);
    size_t kept = 0;

    for (size_t i = 0; st == ST_OK && i < u->count; i++) {
        const struct published_file *f = publication_find(p, u->list[i].key);
        int64_t rev;
        if (f ? f->is_live : !undo_is_outdated(u, &u->list[i], &rev))
            u->list[kept++] = u->list[i];
    }
    u->count = kept;
    return st == ST_OK && !kept ? error_set(ret_error, ST_STALE, "others have changed all of its files") : st;
}

/* *ret_rev stays 0 after a conflict with a concurrent change. */
static enum status try_revert(struct undo *u, const struct revert_request *r, struct client *client, int64_t *ret_rev,
                              struct error *ret_error)
{
    struct summary summary = {0};
    struct changes ch;
    enum status st = ST_OK;

    if (r->publication)
        st = keep_live_files(u, r->publication, client, ret_error);
    else if (!r->is_forced)
        st = check_unchanged(u, ret_error);
    if (st != ST_OK)
        return st;
    undo_build(u, r->is_dry_run, &ch);
    if (r->note.message.len)
        note_add(&r->note, &ch);
    st = changes_commit(&ch, client, ret_rev, ret_error);
    changes_fini(&ch);
    if (st == ST_PERMISSION_DENIED && !u->is_confined) { /* the user may write the file, but perhaps not its directory's stamp */
        u->is_confined = true;
        st = ST_OK;
    } else if (st == ST_PERMISSION_DENIED && r->note.message.len) {
        struct error denial = *ret_error;

        error_set(ret_error, st, "%s; --message also needs write permission on the directory of the files", denial.text);
    }
    if (*ret_rev && r->is_dry_run) {
        undo_summarize(u, client, &summary);
        summary_print(&summary);
    } else if (*ret_rev) {
        printf("revision %" PRId64 ": %zu change%s undone\n", *ret_rev, u->count, u->count == 1 ? "" : "s");
    }
    summary_fini(&summary);
    return st;
}

static enum status check_not_rollback(struct client *client, struct slice key, int64_t rev, struct error *ret_error)
{
    struct rollback_history t = {0};
    enum status st = rollback_history_read(&t, client, key, rev, rev, ret_error);

    if (st == ST_OK && t.count)
        st = error_set(ret_error, ST_STALE,
                       "revision %" PRId64
                       " is the rollback of an unconfirmed publication: nothing was reverted; use --force to restore the publication",
                       rev);
    rollback_history_fini(&t);
    return st;
}

enum status revert_run(const struct revert_request *r, struct client *client, int64_t *ret_rev, struct error *ret_error)
{
    struct undo u;
    int64_t rev = r->rev, new_rev = 0;
    enum status st = undo_read(&u, client, r->key, rev, ret_error);
    int64_t deadline_ns = loop_now_ns(client->loop) + client->conf->timeout_ns;

    if (st == ST_COMPACTED)
        error_set(ret_error, st,
                  "cannot revert revision %" PRId64
                  ": the history before it has been compacted; publish the old files again, or take them from a backup",
                  rev);
    if (st == ST_OK && !u.count)
        st = error_set(ret_error, ST_NOT_FOUND,
                       "revision %" PRId64 " changed nothing at that path; raftctl log lists the revisions that did", rev);
    if (st == ST_OK && !r->is_forced)
        st = check_not_rollback(client, r->key, rev, ret_error);
    while (st == ST_OK && !new_rev) {
        st = try_revert(&u, r, client, &new_rev, ret_error);
        if (st == ST_OK && !new_rev)
            st = loop_now_ns(client->loop) < deadline_ns
                     ? undo_read_now(&u, client, ret_error)
                     : error_set(ret_error, ST_BUSY,
                                 "other clients kept changing these keys, so nothing was reverted; retry, or raise --command-timeout");
    }
    if (st == ST_OK)
        *ret_rev = new_rev;
    undo_fini(&u);
    return st;
}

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
    struct buf key = {0};
    int64_t rev = 0, newest = 0;
    enum status st = parse_revision(conf->words[0], &rev, ret_error);

    if (st == ST_OK)
        st = note_check_message(conf->message, ret_error);
    if (st == ST_OK)
        st = path_to_key(conf->words[1] ? conf->words[1] : "/", &key, ret_error);
    if (st == ST_OK)
        st = client_open(call->client, &conf->client, ret_error);
    call->client->scope = buf_slice(&key);
    if (st == ST_OK)
        st = read_current_revision(call->client, buf_slice(&key), &newest, ret_error);
    if (st == ST_OK && rev > newest)
        st = error_set(ret_error, ST_FUTURE_REV, "revision %" PRId64 " does not exist yet; the current revision is %" PRId64, rev, newest);
    if (st == ST_OK)
        st = revert_run(&(struct revert_request){.key = buf_slice(&key),
                                                 .rev = rev,
                                                 .is_forced = conf->is_forced,
                                                 .is_dry_run = conf->is_dry_run,
                                                 .note.message = slice_of_text(conf->message)},
                        call->client, &newest, ret_error);
    buf_fini(&key);
    return st;
}

const struct command revert_command = {
    .name = "revert",
    .arguments = "REVISION [PATH]",
    .summary = "Undo the changes of a revision.",
    .details = "A new revision undoes the changes at or below PATH, which is / by default.",
    .example = "raftctl revert 42 /app",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct revert_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_revert,
};
