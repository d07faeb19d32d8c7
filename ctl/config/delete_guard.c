/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/delete_guard.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/decimal.h"
#include "common/options.h"
#include "ctl/rollout/records/record_store.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "ctl/tree/signature.h"

#define DIGITS_MAX 18

/* A limit is a number of files, or a percentage such as "10%". */
static bool parse_limit(const char *limit, uint64_t *ret_max)
{
    struct slice rest = slice_of_text(limit);
    struct slice digits = decimal_cut_digits(&rest);

    if (digits.len > DIGITS_MAX)
        return false;
    if (slice_is(rest, "%"))
        return decimal_parse(digits, 100, ret_max);
    return !rest.len && decimal_parse(digits, UINT64_MAX, ret_max);
}

/* A background job would be stopped if it read the terminal. */
static bool is_on_terminal(void)
{
    pid_t foreground = tcgetpgrp(STDIN_FILENO);

    return isatty(STDIN_FILENO) && isatty(STDERR_FILENO) && (foreground <= 0 || foreground == getpgrp());
}

enum status delete_guard_init(struct delete_guard *g, struct slice limits, bool is_dry_run, bool is_check_only, struct error *ret_error)
{
    *g = (struct delete_guard){.limits = limits, .is_dry_run = is_dry_run, .may_ask = !is_dry_run && !is_check_only && is_on_terminal()};
    for (const char *limit; (limit = options_next_value(&limits));) {
        uint64_t max;
        if (!parse_limit(limit, &max))
            return error_set(ret_error, ST_NOT_UNDERSTOOD,
                             "--max-delete \"%s\": give a number of files, such as 10, or a whole percentage from 0%% to 100%%", limit);
    }
    return ST_OK;
}

/* Returns the first limit that the deletions exceed, or NULL. */
static const char *find_exceeded(struct slice limits, size_t deleted, size_t before)
{
    for (const char *limit; (limit = options_next_value(&limits));) {
        uint64_t max = 0;
        (void)parse_limit(limit, &max); /* delete_guard_init() has validated it */
        if (strchr(limit, '%') ? 100 * deleted > max * before : deleted > max)
            return limit;
    }
    return NULL;
}

static bool reads_yes(void)
{
    char line[64] = "";

    (void)!fgets(line, sizeof line, stdin);
    line[strcspn(line, " \t\r\n")] = 0;
    return strcasecmp(line, "y") == 0 || strcasecmp(line, "yes") == 0;
}

static enum status get_consent(struct delete_guard *g, const char *problem, struct error *ret_error)
{
    if (g->is_dry_run)
        fprintf(stderr, "raftctl: warning: %s; a publication needs --max-delete for that, or your consent on a terminal\n", problem);
    else if (g->may_ask)
        fprintf(stderr, "raftctl: %s. Continue? [y/N] ", problem);
    else
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s; nothing was published. Check DIR and PATH: --dry-run lists the files, and --max-delete 100%% deletes them",
                         problem);
    g->is_allowed = g->is_dry_run || reads_yes();
    return g->is_allowed ? ST_OK : error_set(ret_error, ST_BAD_ARGUMENT, "nothing was published; --max-delete 100%% skips the question");
}

/* A publication that was undone does not count, so that a wrong PATH stays protected after its repair. The usual case needs no request. */
static enum status find_publication(struct client *c, const struct listing *current, struct slice prefix, bool *ret_exists,
                                    struct error *ret_error)
{
    CLEANUP(records_fini) struct records rs = {0};
    bool exists = note_is_last_write(current, prefix);

    if (!exists)
        RETURN_IF_ERROR(records_read(&rs, c, prefix, 0, ret_error));
    for (const struct record *r = rs.list; r && r < rs.list + rs.count; r++)
        exists |= r->action == ACTION_PUBLISH && r->rev && !r->undone_rev;
    *ret_exists = exists;
    return ST_OK;
}

static bool is_counted(const Mvccpb__KeyValue *kv)
{
    return key_is_file(kv) && !signature_is_key(key_of(kv));
}

enum status delete_guard_check(struct delete_guard *g, struct client *c, const struct listing *current, const struct tree *tree,
                               const struct tree_diff *d, struct error *ret_error)
{
    size_t before = 0, deleted = 0, after = 0;
    CLEANUP(buf_fini) struct buf path = {0}, problem = {0};
    bool is_published = false;
    const char *exceeded;

    for (size_t i = current->first_file; i < current->keys.count; i++)
        before += is_counted(current->keys.list[i]);
    for (size_t i = 0; i < d->summary.count; i++)
        deleted += !d->summary.list[i].new_mode && is_counted(key_set_find(&current->keys, d->summary.list[i].key));
    for (size_t i = 0; i < tree->count; i++)
        after += tree->list[i].kind != ENTRY_DIR && !signature_is_key(tree->list[i].key);
    key_to_path(tree->prefix, &path);
    exceeded = find_exceeded(g->limits, deleted, before);
    if (exceeded)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "the publication would delete %zu of the %zu files in %s, more than --max-delete %s, so nothing was published; "
                         "raftctl diff --brief lists them",
                         deleted, before, buf_text(&path), exceeded);
    if (g->limits.len || g->is_allowed || deleted <= before / 2)
        return ST_OK;
    if (!after) {
        buf_printf(&problem, "the source has no files, so publishing it empties %s (%zu file%s)", buf_text(&path), deleted,
                   deleted == 1 ? "" : "s");
        return get_consent(g, buf_text(&problem), ret_error);
    }
    RETURN_IF_ERROR(find_publication(c, current, tree->prefix, &is_published, ret_error));
    if (is_published)
        return ST_OK;
    buf_printf(&problem, "%s has no earlier publication, and this one deletes %zu of its %zu file%s", buf_text(&path), deleted, before,
               before == 1 ? "" : "s");
    return get_consent(g, buf_text(&problem), ret_error);
}
