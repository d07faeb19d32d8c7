/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/mode_guard.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "ctl/tree/path.h"
#include "ctl/tree/signature.h"
#include "net/tls/digest.h"

#define GROUP_ACCESS (S_IRGRP | S_IXGRP)
#define OTHERS_ACCESS (S_IROTH | S_IXOTH)

struct mode_guard {
    const struct listing *current;
    const struct tree *tree;
    const struct chmod_rules *rules;
    struct arena arena;
    struct buf removed_private, removed_public; /* the sorted digests of the files that the publication removes */
    size_t opened_count;
    struct summary_line opened; /* the first one; its old mode is 0 if it is new */
};

/* ---- private entries ---- */

static bool is_private(mode_t mode)
{
    if (S_ISDIR(mode))
        return !(mode & S_IXOTH);
    return S_ISREG(mode) && !(mode & S_IROTH);
}

/* Returns 0 if the entry does not stand for a directory. */
static mode_t directory_mode_of(const struct entry *e)
{
    return e->kind == ENTRY_DIR ? e->mode : e->directory_mode;
}

/* A directory without a marker has the default mode, and so has a missing entry. */
static mode_t stored_mode(struct mode_guard *g, struct slice key, bool is_dir)
{
    return entry_of_key(&g->current->keys, key, is_dir, &g->arena).mode;
}

/* The mode of a signature follows from those of the other files, so the guard ignores it. */
static bool source_has_private(const struct tree *t)
{
    for (const struct entry *e = t->list; e && e < t->list + t->count; e++)
        if (!signature_is_key(e->key) && (is_private(e->mode) || is_private(e->directory_mode)))
            return true;
    return false;
}

static bool store_has_private(struct mode_guard *g)
{
    for (size_t i = g->current->first_file; i < g->current->keys.count; i++) {
        const Mvccpb__KeyValue *kv = g->current->keys.list[i];
        if (is_private(stored_mode(g, key_of(kv), !key_is_file(kv))))
            return true;
    }
    return false;
}

static bool store_has_only_private_files(struct mode_guard *g)
{
    bool has_private = false;

    for (size_t i = g->current->first_file; i < g->current->keys.count; i++) {
        const Mvccpb__KeyValue *kv = g->current->keys.list[i];
        mode_t mode;

        if (!key_is_file(kv) || signature_is_key(key_of(kv)))
            continue;
        mode = stored_mode(g, key_of(kv), false);
        if (S_ISREG(mode) && !is_private(mode))
            return false;
        has_private |= is_private(mode);
    }
    return has_private;
}

static bool is_below(struct slice key, struct slice directory)
{
    return directory.len && slice_has_prefix(key, directory);
}

/* A private directory has a marker. Looking up the ancestors of each file instead would take time quadratic in its depth. */
static void list_outermost_private_directories(struct mode_guard *g, struct key_set *markers)
{
    struct slice closed = {0};

    for (size_t i = g->current->first_file; i < g->current->keys.count; i++) {
        Mvccpb__KeyValue *kv = g->current->keys.list[i];

        if (!slice_ends_with_slash(key_of(kv)) || is_below(key_of(kv), closed) || !is_private(stored_mode(g, key_of(kv), true)))
            continue;
        closed = key_of(kv);
        key_set_append(markers, kv);
    }
}

static bool is_stored_privately(struct mode_guard *g, const struct key_set *private_directories, struct slice key)
{
    size_t at = key_set_lower_bound(private_directories, key);

    if (at && is_below(key, key_of(private_directories->list[at - 1])))
        return true;
    return is_private(stored_mode(g, key, false));
}

static int compare_digests(const void *a, const void *b)
{
    return memcmp(a, b, DIGEST_SHA256_BYTES);
}

static void sort_digests(struct buf *list)
{
    if (buf_len(list))
        qsort(list->data, buf_len(list) / DIGEST_SHA256_BYTES, DIGEST_SHA256_BYTES, compare_digests);
}

static bool has_digest(const struct buf *list, const uint8_t digest[DIGEST_SHA256_BYTES])
{
    return buf_len(list) && bsearch(digest, list->data, buf_len(list) / DIGEST_SHA256_BYTES, DIGEST_SHA256_BYTES, compare_digests);
}

static void list_removed_files(struct mode_guard *g, const struct summary *changes)
{
    CLEANUP(key_set_fini) struct key_set private_directories = {0};

    key_set_init(&private_directories);
    list_outermost_private_directories(g, &private_directories);
    for (const struct summary_line *line = changes->list; line && line < changes->list + changes->count; line++) {
        const Mvccpb__KeyValue *kv =
            S_ISREG(line->old_mode) && !S_ISREG(line->new_mode) ? key_set_find(&g->current->keys, line->key) : NULL;
        uint8_t digest[DIGEST_SHA256_BYTES];
        struct buf *list;

        if (!kv || !value_size_of(kv))
            continue;
        list = is_stored_privately(g, &private_directories, line->key) ? &g->removed_private : &g->removed_public;
        entry_get_digest(&(struct entry){.kv = kv}, digest);
        buf_append(list, digest, sizeof digest);
    }
    sort_digests(&g->removed_private);
    sort_digests(&g->removed_public);
}

/* Contents that a public file had too are no secret. */
static bool is_moved_secret(const struct mode_guard *g, const struct entry *e)
{
    uint8_t digest[DIGEST_SHA256_BYTES];

    if (!buf_len(&g->removed_private))
        return false;
    entry_get_digest(e, digest);
    return has_digest(&g->removed_private, digest) && !has_digest(&g->removed_public, digest);
}

/* ---- opening ---- */

/* Counts the entry if others gain access to it, and no rule has asked for that. */
static void add_if_opened(struct mode_guard *g, struct summary_line line)
{
    mode_t access = S_ISDIR(line.new_mode) ? OTHERS_ACCESS : S_IROTH;
    mode_t asked_for = chmod_result(g->rules, line.new_mode & ~access);

    if (!(line.new_mode & ~line.old_mode & access & ~asked_for) || signature_is_key(line.key))
        return;
    if (!g->opened_count++)
        g->opened = line;
}

static void add_changed_modes(struct mode_guard *g, const struct summary *changes)
{
    for (const struct summary_line *line = changes->list; line && line < changes->list + changes->count; line++)
        if ((line->old_mode & S_IFMT) == (line->new_mode & S_IFMT))
            add_if_opened(g, *line);
}

static bool replaces_private_file(struct mode_guard *g, struct slice directory)
{
    return !key_set_has_prefix(&g->current->keys, directory) && is_private(stored_mode(g, prefix_without_slash(directory), false));
}

static bool replaces_private_directory(struct mode_guard *g, struct slice key)
{
    CLEANUP(buf_fini) struct buf directory = {0};

    buf_append_slice(&directory, key);
    buf_append_byte(&directory, '/');
    return is_private(stored_mode(g, buf_slice(&directory), true));
}

/*
 * A secret can change its type or its name in the publication that forgets --chmod. So a file that others can reach also counts if it takes
 * the place of a private entry, if it has the contents of a private file that is removed, or if all files were private and nothing is any
 * longer.
 */
static void add_replacements(struct mode_guard *g)
{
    const struct tree *t = g->tree;
    struct slice closed = {0}, replacing = {0}; /* the last outermost directory that is private, or that replaces private files */

    if (store_has_only_private_files(g) && !source_has_private(t))
        replacing = t->prefix;
    for (const struct entry *e = t->list; e && e < t->list + t->count; e++) {
        if (is_private(directory_mode_of(e)) && !is_below(e->key, closed))
            closed = e->key;
        if (is_below(e->key, closed))
            continue;
        if (directory_mode_of(e) && !is_below(e->key, replacing) && replaces_private_file(g, e->key))
            replacing = e->key;
        if (e->kind != ENTRY_FILE || key_set_find(&g->current->keys, e->key))
            continue;
        if (is_below(e->key, replacing) || replaces_private_directory(g, e->key) || is_moved_secret(g, e))
            add_if_opened(g, (struct summary_line){.key = e->key, .new_mode = e->mode});
    }
}

static bool has_addition(const struct summary *changes)
{
    for (size_t i = 0; i < changes->count; i++)
        if (!changes->list[i].old_mode)
            return true;
    return false;
}

static enum status check_opening(struct mode_guard *g, const struct summary *changes, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0};

    add_changed_modes(g, changes);
    if (listing_has_files(g->current) && has_addition(changes)) {
        list_removed_files(g, changes);
        add_replacements(g);
    }
    if (!g->opened_count)
        return ST_OK;
    key_to_path(g->opened.key, &text);
    if (g->opened.old_mode)
        buf_printf(&text, " (from %04o to %04o)", g->opened.old_mode & ALLPERMS, g->opened.new_mode & ALLPERMS);
    else
        buf_printf(&text, " (%04o, in place of private files)", g->opened.new_mode & ALLPERMS);
    if (g->opened_count > 1)
        buf_printf(&text, " and %zu more", g->opened_count - 1);
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "publishing would open %s to every local user, so nothing was published; keep the modes with --chmod, such as "
                     "D750,F640, or %s",
                     buf_text(&text),
                     source_has_private(g->tree) ? "first set the new mode in a mount or with raftctl put --mode; --chmod o+rX would also "
                                                   "open the private files of the source"
                                                 : "open them with --chmod o+rX");
}

/* ---- closing ---- */

static const char *closing_rule(mode_t lost)
{
    if (!(lost & GROUP_ACCESS))
        return "o-rx";
    return lost & OTHERS_ACCESS ? "go-rx" : "g-rx";
}

/*
 * mktemp -d creates a directory with mode 0700, and few users know that the mode of DIR is published too. The advice covers the files as
 * well, because the cause can be umask 077. It must not open what is private.
 */
static enum status check_closing(struct mode_guard *g, struct error *ret_error)
{
    mode_t old_mode = stored_mode(g, g->tree->prefix, true), new_mode = directory_mode_of(&g->tree->list[0]);
    mode_t lost = old_mode & ~new_mode & (GROUP_ACCESS | OTHERS_ACCESS) & chmod_result(g->rules, old_mode);
    CLEANUP(buf_fini) struct buf path = {0};

    if (!lost || !listing_has_files(g->current))
        return ST_OK;
    key_to_path(prefix_without_slash(g->tree->prefix), &path);
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "publishing would change the mode of %s from %04o to %04o, which can lock a service out, so nothing was published; if "
                     "this is the right source, %s. To close the directory on purpose, add --chmod %s",
                     buf_text(&path), old_mode & ALLPERMS, new_mode & ALLPERMS,
                     store_has_private(g) ? "give it and its files the published modes, with chmod or --chmod; raftctl diff --brief lists "
                                            "the differences"
                                          : "use --git or --chmod D755,F644",
                     closing_rule(lost));
}

enum status mode_guard_check(const struct listing *current, const struct tree *tree, const struct summary *changes,
                             const struct chmod_rules *rules, struct error *ret_error)
{
    struct mode_guard g = {.current = current, .tree = tree, .rules = rules};
    enum status st;

    arena_init(&g.arena);
    st = check_opening(&g, changes, ret_error);
    if (st == ST_OK)
        st = check_closing(&g, ret_error);
    buf_fini(&g.removed_private);
    buf_fini(&g.removed_public);
    arena_fini(&g.arena);
    return st;
}
