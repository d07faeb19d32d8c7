/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/delete_guard.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/decimal.h"
#include "common/options.h"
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

enum status delete_guard_init(struct delete_guard *g, struct slice limits, bool is_dry_run, struct error *ret_error)
{
    *g = (struct delete_guard){.limits = limits, .may_ask = !is_dry_run && is_on_terminal()};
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

static enum status check_emptying(struct delete_guard *g, const char *path, size_t deleted, struct error *ret_error)
{
    fprintf(stderr, "raftctl: %sthe source has no files, so publishing it empties %s (%zu file%s)%s", g->may_ask ? "" : "warning: ", path,
            deleted, deleted == 1 ? "" : "s", g->may_ask ? ". Continue? [y/N] " : "; --max-delete prevents that\n");
    g->may_empty = !g->may_ask || reads_yes();
    return g->may_empty ? ST_OK : error_set(ret_error, ST_BAD_ARGUMENT, "nothing was published; --max-delete 100%% skips the question");
}

static bool is_counted(const Mvccpb__KeyValue *kv)
{
    return key_is_file(kv) && !signature_is_key(key_of(kv));
}

enum status delete_guard_check(struct delete_guard *g, const struct listing *current, const struct tree *tree, const struct tree_diff *d,
                               struct error *ret_error)
{
    size_t before = 0, deleted = 0, after = 0;
    CLEANUP(buf_fini) struct buf path = {0};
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
    if (!g->limits.len && deleted && !after && !g->may_empty)
        return check_emptying(g, buf_text(&path), deleted, ret_error);
    return ST_OK;
}
