/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/source.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/escape.h"
#include "common/file.h"
#include "ctl/tree/git_filters.h"
#include "ctl/tree/links.h"
#include "ctl/tree/path.h"
#include "fskeys/ns.h"

#define WARNING_PATHS_MAX 10
#define ANY_NAME "\1" /* only a pattern that matches every name matches this one */

/* ---- the options ---- */

/* Appends the absolute path of a directory, with a trailing '/'. Links are resolved in the part of it that exists. */
static void append_real_directory(struct slice dir, struct buf *out)
{
    CLEANUP(buf_fini) struct buf text = {0};
    char real[PATH_MAX];
    size_t len = dir.len;

    buf_append_slice(&text, dir.len ? dir : slice_of_text("."));
    if (realpath(buf_text(&text), real)) {
        buf_printf(out, "%s%s", real, real[1] ? "/" : "");
    } else if (len) {
        for (len--; len && dir.data[len - 1] != '/';)
            len--;
        append_real_directory(slice_of(dir.data, len), out);
        dir = slice_behind(dir, len);
        dir = slice_cut_at(&dir, '/');
        if (dir.len && !slice_is(dir, "."))
            buf_printf(out, "%.*s/", (int)dir.len, (const char *)dir.data);
    }
}

/* If the file is one that git reads, adds its patterns for the directory in which git applies them. */
static void add_gitignore(struct source *s, const char *path, struct slice text)
{
    static const char *const names[] = {".gitignore", ".git/info/exclude"};

    for (size_t i = 0; i < COUNT_OF(names); i++) {
        size_t dir_len = strlen(path) - strlen(names[i]);
        CLEANUP(buf_fini) struct buf base = {0};

        if (strlen(path) < strlen(names[i]) || strcmp(path + dir_len, names[i]) != 0 || (dir_len && path[dir_len - 1] != '/'))
            continue;
        append_real_directory(slice_of(path, dir_len), &base);
        exclude_add_lines(exclude_scopes_add(&s->gitignores, buf_slice(&base)), text);
    }
}

static enum status add_file(struct source *s, const char *path, struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = open(path, O_RDONLY | O_CLOEXEC);
    CLEANUP(buf_fini) struct buf text = {0};
    const char *problem = NULL;

    if (fd < 0 || !file_read_all(fd, EXCLUDE_FILE_BYTES_MAX + 1, &text))
        problem = strerror(errno);
    else if (buf_len(&text) > EXCLUDE_FILE_BYTES_MAX)
        problem = "the file exceeds 1 MiB; give a list of patterns, as in .gitignore";
    else if (!strchr(buf_text(&text), '\n') && strcspn(buf_text(&text), "\r") + 1 < strlen(buf_text(&text)))
        problem = "its lines end with a carriage return only; save it with LF or CRLF";
    else if (!exclude_add_lines(&s->file_patterns, buf_slice(&text)))
        problem = "the file is binary or UTF-16; save it as UTF-8";
    else
        add_gitignore(s, path, buf_slice(&text));
    return problem ? error_set(ret_error, ST_IO, "--exclude-from %s: %s", path, problem) : ST_OK;
}

static void add_pattern(struct source *s, struct slice pattern)
{
    struct slice rest = pattern, name = {0};

    exclude_add(&s->patterns, pattern);
    slice_strip_prefix(&rest, slice_of_text("!"));
    while (rest.len)
        name = slice_cut_at(&rest, '/');
    if (slice_is(name, GIT_NAME))
        exclude_add(&s->git_patterns, pattern);
}

enum status source_open(struct source *s, const struct source_conf *conf, struct error *ret_error)
{
    struct slice files = conf->exclude_files, patterns = conf->excludes;

    *s = (struct source){.ref = conf->ref, .copies_unsafe_links = conf->copies_unsafe_links, .has_files = files.len > 0};
    if (s->ref && !*s->ref) /* probably an unset variable */
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--git is empty; give a commit, such as HEAD");
    if (conf->chmod && !*conf->chmod)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--chmod is empty; give modes as for rsync, such as D750,F640 or go-w");
    s->chmod = (struct chmod_rules){conf->chmod ? conf->chmod : "", umask(0)};
    umask(s->chmod.umask);
    RETURN_IF_ERROR(chmod_validate_for_tree(&s->chmod, ret_error));
    for (const char *path; (path = options_next_value(&files));)
        RETURN_IF_ERROR(add_file(s, path, ret_error));
    while (patterns.len)
        add_pattern(s, slice_cut_at(&patterns, 0));
    return ST_OK;
}

void source_close(struct source *s)
{
    exclude_fini(&s->patterns);
    exclude_fini(&s->git_patterns);
    exclude_fini(&s->file_patterns);
    exclude_scopes_fini(&s->gitignores);
    git_commit_fini(&s->commit);
}

/* ---- warnings ---- */

/* The paths that one warning names. */
struct findings {
    struct buf text;
    size_t count;
};

static void findings_add(struct findings *f, const char *dir, const char *path)
{
    if (++f->count > WARNING_PATHS_MAX)
        return;
    buf_append_text(&f->text, f->count > 1 ? ", " : "");
    escape_name(slice_of_text(dir), &f->text);
    buf_append_text(&f->text, *path && *dir && !slice_ends_with_slash(slice_of_text(dir)) ? "/" : "");
    escape_name(slice_of_text(path), &f->text);
}

/* Prints nothing if there are no findings. */
static void findings_print(struct findings *f, const char *problem, const char *advice)
{
    if (f->count > WARNING_PATHS_MAX)
        buf_printf(&f->text, " and %zu more", f->count - WARNING_PATHS_MAX);
    if (f->count)
        fprintf(stderr, "raftctl: warning: %s: %s; %s\n", problem, buf_text(&f->text), advice);
}

static bool has_blocked_directory(const struct source *s, const struct tree *t)
{
    for (size_t i = 0; i < t->count; i++)
        if (chmod_blocks_directory(&s->chmod, t->list[i].mode) || chmod_blocks_directory(&s->chmod, t->list[i].directory_mode))
            return true;
    return false;
}

void source_warn(const struct source *s, const struct tree *t)
{
    if (has_blocked_directory(s, t))
        fputs("raftctl: warning: --chmod applies to directories too, so the group or others cannot reach the files in them; give "
              "directories their own mode, as in D750,F640\n",
              stderr);
}

/* ---- reading ---- */

struct reading {
    struct source *source;
    const char *dir;
    struct buf real_dir;   /* empty if the patterns apply only relative to dir */
    struct buf top_name;   /* the last name in the real path of dir */
    struct path_map paths; /* of the entries that were added; sorted only for a lookup */
    struct path_map roots; /* where git is asked for ignored files: dir, nested repositories, and the copies of links */
    struct findings filtered;
    struct source_values values;
    bool has_links;
};

static void reading_fini(struct reading *r)
{
    path_map_fini(&r->paths);
    path_map_fini(&r->roots);
    buf_fini(&r->filtered.text);
    buf_fini(&r->real_dir);
    buf_fini(&r->top_name);
}

/* As in git, the patterns on the command line override those in files. */
static bool is_excluded(const struct source *s, struct slice real_dir, const char *path, bool is_dir)
{
    enum exclude_verdict verdict = exclude_match(&s->patterns, path, is_dir);
    CLEANUP(buf_fini) struct buf real = {0};

    if (verdict != EXCLUDE_NO_MATCH)
        return verdict == EXCLUDE_MATCHED;
    if (exclude_match(&s->file_patterns, path, is_dir) == EXCLUDE_MATCHED)
        return true;
    if (!real_dir.len)
        return false;
    buf_append_slice(&real, real_dir);
    buf_append_text(&real, path);
    return exclude_scopes_match(&s->gitignores, buf_text(&real), is_dir);
}

/* A .gitignore that ignores all of the directory's entries marks a build's output. Obeying it would delete every published file. */
static void find_real_dir(struct reading *r)
{
    if (!r->source->gitignores.count)
        return;
    append_real_directory(slice_of_text(r->dir), &r->real_dir);
    if (is_excluded(r->source, buf_slice(&r->real_dir), ANY_NAME, false) && !is_excluded(r->source, slice_of(NULL, 0), ANY_NAME, false))
        buf_clear(&r->real_dir);
}

static bool is_left_out(void *arg, const char *path, bool is_dir)
{
    const struct reading *r = arg;
    const char *slash = strrchr(path, '/');
    bool is_git = strcmp(slash ? slash + 1 : path, GIT_NAME) == 0;

    if (is_excluded(r->source, buf_slice(&r->real_dir), path, is_dir))
        return true;
    /* A .git has the whole history, and often a token. So a pattern such as !.* must not include it along with other files. */
    return is_git && exclude_match(&r->source->git_patterns, path, is_dir) != EXCLUDE_NEGATED;
}

static bool on_entry(void *arg, const char *path, bool is_dir)
{
    struct reading *r = arg;
    const char *slash = strrchr(path, '/');

    if (slash && strcmp(slash + 1, GIT_NAME) == 0)
        path_map_add(&r->roots, path, 0)->path[slash - path] = 0;
    return is_left_out(r, path, is_dir);
}

static enum status on_added(void *arg, struct tree *t, const struct tree_file *f, struct error *ret_error)
{
    struct reading *r = arg;
    struct path_node *node = path_map_add(&r->paths, f->path, f->mode);

    r->has_links |= S_ISLNK(f->mode) || f->is_copy;
    if (S_ISLNK(f->mode))
        path_node_set_target(node, f->value);
    if (f->is_copy || !*f->path)
        path_map_add(&r->roots, f->path, 0);
    if ((f->has_filter && f->value.len) || git_is_encrypted(f->value) || git_is_lfs_pointer(f->value))
        findings_add(&r->filtered, r->dir, f->path);
    return source_values_add(&r->values, t, f, ret_error);
}

/* The links that lead out of the directory, although it has their target. */
struct detours {
    struct findings links;
    struct buf advice; /* with the command for the first link */
};

static void append_local_path(const struct reading *r, const char *path, struct buf *out)
{
    buf_printf(out, "%s%s%s", r->dir, slice_ends_with_slash(slice_of_text(r->dir)) ? "" : "/", path);
}

static bool add_if_detour(const struct reading *r, const char *path, const char *target, struct detours *d)
{
    CLEANUP(buf_fini) struct buf relative = {0}, local_path = {0};

    if (!link_find_relative(&r->paths, path, target, buf_slice(&r->top_name), &relative))
        return false;
    findings_add(&d->links, r->dir, path);
    if (d->links.count > 1)
        return true;
    append_local_path(r, path, &local_path);
    buf_append_text(&d->advice, "edits of that target would not reach them, so make each link relative, as in: ln -sfn -- ");
    escape_shell_word(buf_slice(&relative), &d->advice);
    buf_append_byte(&d->advice, ' ');
    escape_shell_word(buf_slice(&local_path), &d->advice);
    return true;
}

/* Returns whether the copied link at `path` leads into the directory, or to the same file as the entry that it seems to mean. */
static bool copy_follows_edits(const struct reading *r, const char *path, const char *target)
{
    CLEANUP(buf_fini) struct buf top = {0}, local_path = {0}, meant = {0};
    char real[PATH_MAX], real_meant[PATH_MAX];

    append_local_path(r, path, &local_path);
    if (!realpath(buf_text(&local_path), real))
        return false;
    append_real_directory(slice_of_text(r->dir), &top);
    if (slice_has_prefix(slice_of_text(real), buf_slice(&top)))
        return true;
    buf_append_slice(&meant, parent_prefix(buf_slice(&local_path)));
    if (!link_find_relative(&r->paths, path, target, buf_slice(&r->top_name), &meant))
        return false;
    return realpath(buf_text(&meant), real_meant) && strcmp(real, real_meant) == 0;
}

/* --copy-unsafe-links copies the file outside. A commit cannot have the copy of an absolute link. */
static void add_copied_detours(const struct reading *r, struct detours *d)
{
    for (size_t i = 0; r->source->copies_unsafe_links && !r->source->ref && i < r->roots.count; i++) {
        CLEANUP(buf_fini) struct buf local_path = {0};
        char target[PATH_MAX] = {0};

        append_local_path(r, r->roots.list[i].path, &local_path);
        if (readlink(buf_text(&local_path), target, sizeof target - 1) <= 0 || *target != '/')
            continue;
        if (!copy_follows_edits(r, r->roots.list[i].path, target))
            add_if_detour(r, r->roots.list[i].path, target, d);
    }
}

static void find_top_name(struct reading *r)
{
    CLEANUP(buf_fini) struct buf real = {0};
    struct slice name;

    append_real_directory(slice_of_text(r->dir), &real);
    name = slice_behind(buf_slice(&real), buf_len(&real) ? parent_prefix(buf_slice(&real)).len : 0);
    buf_append_slice(&r->top_name, slice_cut_at(&name, '/'));
}

static void warn_of_links(struct reading *r)
{
    struct findings outside = {0}, dangling = {0};
    struct detours detours = {0};
    bool needs_copies = false;

    path_map_sort(&r->paths);
    find_top_name(r);
    add_copied_detours(r, &detours);
    for (size_t i = 0; i < r->paths.count; i++) {
        struct path_node *node = &r->paths.list[i], *target;
        enum link_result result = S_ISLNK(node->mode) ? path_map_resolve(&r->paths, node->path, &target) : LINK_RESOLVED;

        if (result != LINK_RESOLVED)
            findings_add(result == LINK_OUTSIDE ? &outside : &dangling, r->dir, node->path);
        if (result == LINK_OUTSIDE && !add_if_detour(r, node->path, node->target, &detours))
            needs_copies = true;
    }
    if (needs_copies)
        findings_print(&outside, "symbolic links that lead out of the directory, and dangle on a host that lacks their target",
                       detours.links.count ? "first correct those of the next warning, and use --copy-unsafe-links for the others"
                                           : "--copy-unsafe-links takes the targets instead");
    findings_print(&detours.links, "symbolic links that lead out of the directory, although their target seems to have its place in it",
                   buf_text(&detours.advice));
    findings_print(&dangling, "symbolic links whose target is missing or excluded", "add the target, or --exclude the link");
    buf_fini(&outside.text);
    buf_fini(&dangling.text);
    buf_fini(&detours.links.text);
    buf_fini(&detours.advice);
}

/* Adds the files at or below a root that git ignores, unless they are excluded, or --exclude has included them on purpose. */
static enum status find_ignored(struct reading *r, const char *root, struct findings *ignored, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0}, list = {0};

    buf_printf(&path, "%s%s%s", r->dir, *root ? "/" : "", root);
    RETURN_IF_ERROR(git_list_ignored(buf_text(&path), &list, ret_error));
    for (const char *name = buf_text(&list), *end = name + buf_len(&list); name < end; name += strlen(name) + 1) {
        const struct path_node *node;

        buf_clear(&path);
        buf_printf(&path, "%s%s%s", root, *root && *name ? "/" : "", name);
        path.end -= slice_ends_with_slash(slice_of_text(name));
        path_map_sort(&r->paths);
        node = path_map_find(&r->paths, buf_text(&path));
        if (node && exclude_match(&r->source->patterns, node->path, S_ISDIR(node->mode)) != EXCLUDE_NEGATED)
            findings_add(ignored, r->dir, node->path);
    }
    return ST_OK;
}

/* A user who names an ignored directory, such as a build's output, means its files, unless --exclude-from asks for git's view. */
static void warn_of_ignored(struct reading *r)
{
    struct findings ignored = {0};
    struct error error;
    enum status st = ST_OK;

    path_map_sort(&r->roots);
    for (size_t i = 0; st == ST_OK && i < r->roots.count; i++)
        if (!i || strcmp(r->roots.list[i].path, r->roots.list[i - 1].path) != 0)
            st = find_ignored(r, r->roots.list[i].path, &ignored, &error);
    if (ignored.count && (r->source->has_files || !git_ignores_directory(r->dir)))
        findings_print(&ignored, "ignored by git, but not excluded",
                       "use --git HEAD or --exclude PATTERN, or keep them without this warning with --exclude '!PATTERN'");
    if (st != ST_OK)
        fprintf(stderr, "raftctl: warning: cannot check for files that git ignores: %s\n", error.text);
    buf_fini(&ignored.text);
}

static void warn_of_ambiguous_name(struct git_commit *c)
{
    CLEANUP(buf_fini) struct buf text = {0};
    const char *name;

    escape_name(buf_slice(&c->ambiguous_name), &text);
    name = buf_text(&text);
    if (*name)
        fprintf(stderr,
                "raftctl: warning: --git: the name %s is ambiguous, and git chose the commit %.12s; give a full name, such as refs/tags/%s "
                "or refs/heads/%s\n",
                name, buf_text(&c->id), name, name);
}

/* Files that were created under umask 0, or on a Windows share, would let every user of a host change what its services load. */
static void drop_write_for_others(struct tree *t)
{
    for (struct entry *e = t->list; e && e < t->list + t->count; e++) {
        if (e->kind != ENTRY_LINK)
            e->mode &= ~(mode_t)S_IWOTH;
        e->directory_mode &= ~(mode_t)S_IWOTH;
    }
}

enum status source_read(struct source *s, const char *dir, const struct source_base *base, struct tree *t, struct error *ret_error)
{
    CLEANUP(reading_fini) struct reading r = {.source = s, .dir = dir};
    const struct tree_filter filter = {
        .excludes_fn = on_entry, .added_fn = on_added, .arg = &r, .copies_unsafe_links = s->copies_unsafe_links};
    enum status st;

    if (s->ref && !*dir) /* probably an unset variable; git would read the whole current directory */
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "DIR is empty; give a directory, or . for the current one");
    s->origin = (struct source_origin){.dir = dir, .commit_id = &s->commit.id, .copies_unsafe_links = s->copies_unsafe_links};
    r.values = (struct source_values){.origin = s->origin, .base = *base, .excludes_fn = is_left_out, .arg = &r};
    find_real_dir(&r);
    st = s->ref ? tree_read_git(t, dir, s->ref, &filter, &s->commit, ret_error) : tree_read_directory(t, dir, &filter, ret_error);
    warn_of_ambiguous_name(&s->commit); /* it may explain a failure */
    RETURN_IF_ERROR(st);
    drop_write_for_others(t);
    chmod_apply_to_tree(&s->chmod, t);
    if (r.has_links)
        warn_of_links(&r);
    findings_print(&r.filtered, "still encrypted or otherwise changed by a git filter, such as git-crypt",
                   s->ref ? "use an unlocked checkout without --git, or --exclude them"
                          : "restore them first (git-crypt unlock, git lfs pull), or --exclude them");
    if (!s->ref)
        warn_of_ignored(&r);
    return ST_OK;
}

static bool matches_key(const struct source *s, struct slice prefix, struct slice key)
{
    bool is_dir = slice_ends_with_slash(key);
    CLEANUP(buf_fini) struct buf path = {0};

    ns_path_of(slice_of(key.data, key.len - is_dir), prefix, &path);
    return is_excluded(s, slice_of(NULL, 0), buf_text(&path), is_dir);
}

bool source_excludes_key(const struct source *s, struct key_filter *f, struct slice prefix, struct slice key)
{
    size_t done_len = slice_common_prefix_len(f->previous.len ? f->previous : prefix, key);
    struct slice directory;

    if ((!s->patterns.count && !s->file_patterns.count) || key.len <= prefix.len)
        return false;
    if (f->excluded.len && slice_has_prefix(key, f->excluded))
        return true;
    f->previous = key;
    directory = ancestor_budget_take(&f->budget, slice_ends_with_slash(key) ? key : parent_prefix(key), done_len);
    for (size_t len = done_len + 1; len <= directory.len; len++)
        if (key.data[len - 1] == '/' && matches_key(s, prefix, slice_of(key.data, len))) {
            f->excluded = slice_of(key.data, len);
            return true;
        }
    return matches_key(s, prefix, key);
}
