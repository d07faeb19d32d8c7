/* SPDX-License-Identifier: Apache-2.0 */
/* git archive would be shorter, but it applies attributes such as export-ignore, and turns submodules into empty directories. */
#include "ctl/tree/git.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/decimal.h"
#include "common/limits.h"
#include "common/mem.h"
#include "common/subprocess.h"
#include "ctl/tree/git_filters.h"
#include "ctl/tree/links.h"

#define COMPLAINT_BYTES_SHOWN 300
#define BLOB_HEADER_BYTES_MAX 128
#define ATTRIBUTES_NAME ".gitattributes"
#define HEX_DIGITS "0123456789abcdef"
#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* A file of the commit whose content is needed. */
struct wanted_blob {
    struct path_node *node;
    char *path; /* in the tree; NULL for a link or .gitattributes that only the reader needs */
    bool is_copy;
};

struct reader {
    struct tree *tree;
    const struct tree_filter *filter;
    const char *dir;
    struct buf cwd;            /* the deepest existing directory of dir, in which git runs */
    struct buf git_dir;        /* the option that names the repository; empty: git searches for it */
    struct buf prefix;         /* the path of dir in the repository: empty, or with a trailing '/' */
    struct buf listing;        /* the output of git ls-tree */
    struct path_map map;       /* of the listing, by path in the repository */
    struct wanted_blob *blobs; /* still to be read */
    size_t blob_count, blob_cap;
    bool skips_contents; /* of those blobs */
    struct git_filters filters;
    struct subprocess git; /* the last command */
    struct error *error;
};

/* ---- running git ---- */

/*
 * In a hook, GIT_DIR would make git take the directory in which it runs for the top of the repository. read_commit needs git's messages
 * in English. The caller frees the list.
 */
static char **make_environment(void)
{
    static const char *const dropped[] = {"GIT_DIR=", "GIT_WORK_TREE=", "GIT_INDEX_FILE=", "LANGUAGE="};
    static char language[] = "LANGUAGE=en";
    size_t count = 0;
    char **list;

    while (environ[count])
        count++;
    list = mem_zero((count + 2) * sizeof *list);
    count = 0;
    for (char **v = environ; *v; v++) {
        bool is_dropped = false;

        for (size_t i = 0; i < COUNT_OF(dropped); i++)
            is_dropped |= strncmp(*v, dropped[i], strlen(dropped[i])) == 0;
        if (!is_dropped)
            list[count++] = *v;
    }
    list[count] = language;
    return list;
}

/* The caller has set the input, the output and the limit in r->git. Call finish even after a failure. */
static enum status start(struct reader *r, const char *const *words)
{
    const char *const first[] = {"git", "-C", buf_text(&r->cwd), buf_text(&r->git_dir)};
    size_t count = 0, first_count = COUNT_OF(first) - (buf_len(&r->git_dir) ? 0 : 1);
    const char **argv;
    enum status st;

    while (words[count])
        count++;
    r->git.argv = argv = mem_zero((first_count + count + 1) * sizeof *argv);
    memcpy(argv, first, first_count * sizeof *argv);
    memcpy(argv + first_count, words, count * sizeof *argv);
    r->git.environment = make_environment();
    r->git.streams[STDIN_FILENO] = r->git.streams[STDERR_FILENO] = SUBPROCESS_CAPTURE;
    r->git.advice = "install it";
    st = subprocess_start(&r->git, r->error);
    free(r->git.environment);
    free(argv);
    return st;
}

/* Waits for git. Returns st, unless git has hung, or st is ST_OK and git has failed. */
static enum status finish(struct reader *r, struct buf *out, enum status st)
{
    size_t line_len;

    if (subprocess_finish(&r->git, out, r->error) != ST_OK)
        return ST_IO;
    if (st != ST_OK || r->git.status == 0)
        return st;
    line_len = strcspn(r->git.complaint, "\n");
    return error_set(r->error, ST_IO, "%s: git failed: %.*s", r->dir,
                     line_len < COMPLAINT_BYTES_SHOWN ? (int)line_len : COMPLAINT_BYTES_SHOWN, r->git.complaint);
}

/* Replaces the contents of ret_output with what git prints, without the final newline. NULL discards it. */
static enum status run(struct reader *r, const char *const *words, struct buf *ret_output)
{
    enum status st;

    r->git =
        (struct subprocess){.streams[STDOUT_FILENO] = ret_output ? SUBPROCESS_CAPTURE : SUBPROCESS_DISCARD, .limit_s = SUBPROCESS_LONG_S};
    if (ret_output)
        buf_clear(ret_output);
    st = finish(r, ret_output, start(r, words));
    if (ret_output)
        ret_output->end -= buf_len(ret_output) && ret_output->data[ret_output->end - 1] == '\n';
    return st;
}

/* ---- finding the commit and the directory ---- */

static bool has_entry(const char *dir, const char *name)
{
    CLEANUP(buf_fini) struct buf path = {0};

    buf_printf(&path, "%s/%s", dir, name);
    return access(buf_text(&path), F_OK) == 0;
}

/*
 * With safe.bareRepository=explicit, git refuses a bare repository that it has found by searching. So the repository is named if the search
 * would end at GIT_DIR, which git sets for its hooks. Any other repository stays protected.
 */
static void name_own_repository(struct reader *r)
{
    const char *named = getenv("GIT_DIR");
    char own[PATH_MAX], dir[PATH_MAX];

    if (!named || !realpath(named, own) || !realpath(buf_text(&r->cwd), dir))
        return;
    for (; *dir && !has_entry(dir, ".git"); *strrchr(dir, '/') = 0) {
        if (!has_entry(dir, "HEAD") || !has_entry(dir, "objects"))
            continue;
        if (strcmp(dir, own) == 0)
            buf_printf(&r->git_dir, "--git-dir=%s", own);
        return;
    }
}

/* Sets r->cwd, and returns the rest of r->dir. */
static struct slice split_existing(struct reader *r)
{
    size_t len = strlen(r->dir);
    struct stat s;

    for (;;) {
        buf_clear(&r->cwd);
        buf_printf(&r->cwd, "%.*s", len ? (int)len : 1, len ? r->dir : ".");
        if (!len || (stat(buf_text(&r->cwd), &s) == 0 && S_ISDIR(s.st_mode)))
            return slice_of_text(r->dir + len);
        for (len--; len && r->dir[len - 1] != '/';)
            len--;
    }
}

/* Appends the path of r->cwd in the repository. In a bare repository git reports none, even in a directory such as hooks/. */
static enum status append_prefix(struct reader *r, struct buf *out)
{
    CLEANUP(buf_fini) struct buf text = {0};
    char real[PATH_MAX];
    bool is_in_git_dir;

    RETURN_IF_ERROR(run(r, WORDS("rev-parse", "--is-inside-git-dir"), &text));
    is_in_git_dir = slice_is(buf_slice(&text), "true");
    RETURN_IF_ERROR(run(r, WORDS("rev-parse", is_in_git_dir ? "--absolute-git-dir" : "--show-prefix"), &text));
    if (!is_in_git_dir) {
        buf_append_slice(out, buf_slice(&text));
        return ST_OK;
    }
    if (!realpath(buf_text(&r->cwd), real) || !slice_has_prefix(slice_of_text(real), buf_slice(&text)))
        return error_set(r->error, ST_IO, "%s: cannot find its place in the repository %s", r->dir, buf_text(&text));
    if (real[buf_len(&text)])
        buf_printf(out, "%s/", real + buf_len(&text) + 1);
    return ST_OK;
}

/* Only git knows which part of a ref such as v1~2 is a name, and it reports an ambiguous one only as a warning. */
static void take_ambiguous_name(const struct reader *r, struct buf *out)
{
    const char *name = strstr(r->git.complaint, "refname '"), *end = name ? strstr(name, "' is ambiguous") : NULL;

    if (end && end > name + strlen("refname '"))
        buf_append(out, name + strlen("refname '"), (size_t)(end - name) - strlen("refname '"));
}

static enum status read_commit(struct reader *r, const char *ref, struct git_commit *c)
{
    CLEANUP(buf_fini) struct buf name = {0};
    struct slice rest;
    uint64_t time_s;
    enum status st;

    buf_printf(&name, "%s^{commit}", ref);
    st = run(r, WORDS("-c", "core.warnAmbiguousRefs=true", "rev-parse", "--verify", "--end-of-options", buf_text(&name)), &c->id);
    take_ambiguous_name(r, &c->ambiguous_name);
    if (r->git.has_hung)
        return st;
    if (st != ST_OK || strspn(buf_text(&c->id), HEX_DIGITS) != buf_len(&c->id)) /* ^REF yields ^ID */
        return error_set(r->error, ST_NOT_FOUND,
                         "--git %s: the repository of %s has no such commit; give a branch, tag or ID, or fetch it first", ref, r->dir);
    RETURN_IF_ERROR(run(r, WORDS("rev-list", "-1", "--encoding=UTF-8", "--format=%ct %s", buf_text(&c->id), "--"), &c->subject));
    rest = buf_slice(&c->subject);
    slice_cut_at(&rest, '\n'); /* the first line is "commit ID" */
    if (decimal_parse(slice_cut_at(&rest, ' '), INT64_MAX - 1, &time_s))
        c->time_s = (int64_t)time_s;
    buf_consume(&c->subject, buf_len(&c->subject) - rest.len);
    return ST_OK;
}

static enum status find_prefix(struct reader *r)
{
    struct slice rest = split_existing(r);

    name_own_repository(r);
    RETURN_IF_ERROR(append_prefix(r, &r->prefix));
    while (rest.len) {
        struct slice name = slice_cut_at(&rest, '/');

        if (name.len && !slice_is(name, "."))
            buf_printf(&r->prefix, "%.*s/", (int)name.len, (const char *)name.data);
    }
    return ST_OK;
}

/* ---- listing the entries ---- */

/* Returns 0 for a submodule or an unknown mode. */
static mode_t published_mode(struct slice git_mode)
{
    if (slice_is(git_mode, "040000"))
        return S_IFDIR | 0755;
    if (slice_is(git_mode, "120000"))
        return S_IFLNK | 0777;
    if (slice_is(git_mode, "100755"))
        return S_IFREG | 0755;
    return slice_is(git_mode, "100644") ? S_IFREG | 0644 : 0;
}

/* A record is "MODE TYPE ID<tab>PATH". */
bool git_entry_parse(const char *record, struct git_entry *ret_entry)
{
    const char *tab = strchr(record, '\t');
    struct slice head = slice_of(record, tab ? (size_t)(tab - record) : 0), mode = slice_cut_at(&head, ' ');
    struct git_entry e = {.path = tab ? tab + 1 : ""};

    slice_cut_at(&head, ' ');
    e.id = head;
    if (!e.id.len || strspn((const char *)e.id.data, HEX_DIGITS) != e.id.len)
        return false;
    e.mode = published_mode(mode);
    if (!e.mode && !slice_is(mode, "160000"))
        return false;
    for (const char *name = e.path; name; name = strchr(name, '/') ? strchr(name, '/') + 1 : NULL)
        if (strcspn(name, "/") <= 2 && strcspn(name, "/") == strspn(name, "."))
            return false;
    *ret_entry = e;
    return true;
}

/* Lists the directory and the .gitattributes above it, or the whole commit if links may lead out of the directory. */
static enum status run_ls_tree(struct reader *r, const char *commit)
{
    const char *const first[] = {"--literal-pathspecs", "ls-tree", "-r", "-t", "-z", "--full-tree", commit, "--"};
    const char *prefix = buf_text(&r->prefix);
    CLEANUP(free_cleanup) const char **words = mem_zero(sizeof first + (strlen(prefix) + 2) * sizeof *words);
    size_t count = COUNT_OF(first);
    CLEANUP(buf_fini) struct buf paths = {0};

    memcpy(words, first, sizeof first);
    if (*prefix && !r->filter->copies_unsafe_links) {
        for (const char *name = prefix; *name; name += strcspn(name, "/") + 1) {
            buf_append(&paths, prefix, (size_t)(name - prefix));
            buf_append(&paths, ATTRIBUTES_NAME, sizeof ATTRIBUTES_NAME);
        }
        words[count++] = prefix;
    }
    for (const char *path = buf_text(&paths); *path; path += strlen(path) + 1)
        words[count++] = path;
    return run(r, words, &r->listing);
}

/* Asks for no sizes: a partial clone would fetch each file separately to learn them. */
static enum status read_listing(struct reader *r, const char *commit)
{
    const char *end;

    RETURN_IF_ERROR(run_ls_tree(r, commit));
    path_map_add(&r->map, "", S_IFDIR | 0755);
    end = buf_text(&r->listing) + buf_len(&r->listing);
    for (const char *record = buf_text(&r->listing); record < end; record += strlen(record) + 1) {
        struct git_entry e;

        if (!git_entry_parse(record, &e))
            return error_set(r->error, ST_BAD_ARGUMENT, "%s: the commit has an invalid entry; run git fsck: %.200s", r->dir, record);
        path_map_add(&r->map, e.path, e.mode)->id = e.id;
    }
    path_map_sort(&r->map);
    return ST_OK;
}

/* ---- reading the contents ---- */

static enum status reject(struct reader *r, const char *path, const char *problem)
{
    return error_set(r->error, ST_BAD_ARGUMENT, "%s/%s: %s", r->dir, path, problem);
}

static void want_blob(struct reader *r, struct path_node *node, const char *path, bool is_copy)
{
    r->blobs = mem_grow(r->blobs, &r->blob_cap, r->blob_count + 1, sizeof *r->blobs);
    r->blobs[r->blob_count++] = (struct wanted_blob){node, path ? mem_text(path) : NULL, is_copy};
}

static void forget_blobs(struct reader *r)
{
    while (r->blob_count)
        free(r->blobs[--r->blob_count].path);
}

static enum status take_blob(struct reader *r, const struct wanted_blob *b, struct slice value, size_t bytes)
{
    struct tree_file f = {.path = b->path, .mode = b->node->mode, .value = value, .size = bytes, .is_copy = b->is_copy};

    if (!b->path && S_ISLNK(f.mode))
        path_node_set_target(b->node, value);
    else if (!b->path)
        git_filters_add(&r->filters, slice_of(b->node->path, strlen(b->node->path) - strlen(ATTRIBUTES_NAME)), value);
    if (!b->path)
        return ST_OK;
    if (git_is_lfs_pointer(value))
        return reject(r, b->path, "the commit has only a Git LFS pointer to this file; --exclude it, or publish a checkout without --git");
    f.has_filter = S_ISREG(f.mode) && git_filters_apply_to(&r->filters, b->node->path);
    return tree_add_file(r->tree, r->dir, &f, r->filter, r->error);
}

/* git cat-file --batch prints "ID blob SIZE", a newline, the content and another newline. --batch-check prints the first line. */
static enum status read_blob(struct reader *r, FILE *output, const struct wanted_blob *b, struct buf *scratch)
{
    char header[BLOB_HEADER_BYTES_MAX];
    struct slice rest = slice_of_text(fgets(header, sizeof header, output) ? header : "");
    bool is_blob = slice_strip_prefix(&rest, b->node->id) && slice_strip_prefix(&rest, slice_of_text(" blob "));
    size_t bytes = is_blob ? strtoul((const char *)rest.data, NULL, 10) : 0;
    uint8_t *content;

    if (bytes > REQUEST_BYTES_CEILING && b->path)
        return reject(r, b->path, "the file exceeds the largest possible value (15 MiB); split it, or --exclude it");
    if (is_blob && r->skips_contents)
        return take_blob(r, b, slice_of(NULL, 0), bytes);
    content = is_blob && bytes <= REQUEST_BYTES_CEILING ? buf_reserve(scratch, bytes + 1) : NULL;
    if (!content || fread(content, bytes + 1, 1, output) != 1)
        return error_set(r->error, ST_IO, "%s: git cannot read the file %s of the commit; run git fsck", r->dir, b->node->path);
    return take_blob(r, b, slice_of(content, bytes), bytes);
}

/*
 * In a partial clone, cat-file fetches each missing object over a new connection. pack-objects fetches all that it lacks in one request,
 * from whichever remote has promised them. It has no time limit, because the remote may ask for a password.
 */
static enum status fetch_missing(struct reader *r, struct slice ids)
{
    if (run(r, WORDS("config", "--get-regexp", "^(remote\\..*\\.promisor|extensions\\.partialclone)$"), NULL) != ST_OK)
        return r->git.has_hung ? ST_IO : ST_OK; /* no such setting */
    r->git = (struct subprocess){.input = ids, .streams[STDOUT_FILENO] = SUBPROCESS_DISCARD, .limit_s = SUBPROCESS_NO_LIMIT};
    if (finish(r, NULL, start(r, WORDS("pack-objects", "--quiet", "--stdout", "--window=0", "--compression=0"))) == ST_OK)
        return ST_OK;
    return error_set(r->error, ST_IO, "%s: cannot fetch the files that this partial clone lacks; check the access to its remote: %.*s",
                     r->dir, (int)strcspn(r->git.complaint, "\n"), r->git.complaint);
}

/* Call finish even after a failure. By default, git would keep up to 8 GiB of its packs mapped. */
static enum status read_batch(struct reader *r)
{
    const char *format = r->skips_contents ? "--batch-check" : "--batch";
    CLEANUP(buf_fini) struct buf scratch = {0};

    RETURN_IF_ERROR(start(r, WORDS("-c", "core.packedGitWindowSize=1m", "-c", "core.packedGitLimit=16m", "cat-file", format, "--buffer")));
    for (size_t i = 0; i < r->blob_count; i++)
        RETURN_IF_ERROR(read_blob(r, r->git.output, &r->blobs[i], &scratch));
    return ST_OK;
}

static enum status read_blobs(struct reader *r)
{
    CLEANUP(buf_fini) struct buf ids = {0};
    enum status st;

    if (!r->blob_count)
        return ST_OK;
    for (size_t i = 0; i < r->blob_count; i++)
        buf_printf(&ids, "%.*s\n", (int)r->blobs[i].node->id.len, (const char *)r->blobs[i].node->id.data);
    RETURN_IF_ERROR(fetch_missing(r, buf_slice(&ids)));
    r->git = (struct subprocess){.input = buf_slice(&ids), .streams[STDOUT_FILENO] = SUBPROCESS_CAPTURE, .limit_s = SUBPROCESS_LONG_S};
    st = read_batch(r);
    forget_blobs(r);
    return finish(r, NULL, st);
}

/* ---- choosing the entries ---- */

static enum status add_directory(struct reader *r, const struct path_node *dir, const struct tree_file *f, unsigned copies);

/* `copies` counts the links that were followed to reach the entry. */
static enum status add_entry(struct reader *r, struct path_node *node, const char *path, unsigned copies)
{
    bool is_copy = S_ISLNK(node->mode) && r->filter->copies_unsafe_links && link_is_unsafe(path, slice_of_text(node->target));
    enum link_result result = is_copy ? path_map_resolve(&r->map, node->path, &node) : LINK_RESOLVED;

    if (r->filter->excludes_fn(r->filter->arg, path, !node->mode || S_ISDIR(node->mode)))
        return ST_OK;
    if (result != LINK_RESOLVED)
        return error_set(r->error, ST_BAD_ARGUMENT, "%s/%s: cannot copy the link's target %s: %s; correct the link, or --exclude it",
                         r->dir, path, node->target,
                         result == LINK_OUTSIDE ? "it is outside the repository" : "the commit has no such file");
    if (is_copy && copies == LINK_COPIES_MAX)
        return reject(r, path, LINK_LOOP_PROBLEM);
    if (!node->mode)
        return reject(r, path, "the commit lacks the files of this submodule; --exclude it, or publish a checkout without --git");
    if (S_ISDIR(node->mode))
        return add_directory(r, node, &(struct tree_file){.path = path, .mode = node->mode, .is_copy = is_copy}, copies + is_copy);
    want_blob(r, node, path, is_copy);
    return ST_OK;
}

static enum status add_directory(struct reader *r, const struct path_node *dir, const struct tree_file *f, unsigned copies)
{
    CLEANUP(buf_fini) struct buf prefix = {0}, path = {0};

    RETURN_IF_ERROR(tree_add_file(r->tree, r->dir, f, r->filter, r->error));
    buf_printf(&prefix, "%s%s", dir->path, *dir->path ? "/" : "");
    for (size_t i = path_map_seek(&r->map, buf_text(&prefix)); i < r->map.count; i++) {
        struct slice name = slice_of_text(r->map.list[i].path);

        if (!slice_strip_prefix(&name, buf_slice(&prefix)))
            break;
        if (!name.len || memchr(name.data, '/', name.len))
            continue;
        buf_clear(&path);
        buf_printf(&path, "%s%s%s", f->path, *f->path ? "/" : "", (const char *)name.data);
        RETURN_IF_ERROR(add_entry(r, &r->map.list[i], buf_text(&path), copies));
    }
    return ST_OK;
}

/* The attributes must be read before the files, and those of the top directory first. */
static void want_attributes(struct reader *r)
{
    struct path_node *top = path_map_find(&r->map, ATTRIBUTES_NAME);

    if (top && S_ISREG(top->mode))
        want_blob(r, top, NULL, false);
    for (size_t i = 0; i < r->map.count; i++) {
        const char *slash = strrchr(r->map.list[i].path, '/');

        if (slash && strcmp(slash + 1, ATTRIBUTES_NAME) == 0 && S_ISREG(r->map.list[i].mode))
            want_blob(r, &r->map.list[i], NULL, false);
    }
}

static enum status read_entries(struct reader *r, const char *ref)
{
    CLEANUP(free_cleanup) char *path = mem_text(buf_text(&r->prefix));
    const struct path_node *top;

    if (*path)
        path[strlen(path) - 1] = 0;
    top = path_map_find(&r->map, path);
    if (!top || !S_ISDIR(top->mode))
        return error_set(r->error, ST_NOT_FOUND, "--git %s: this commit has no directory %s; commit it, or correct DIR", ref,
                         buf_text(&r->prefix));
    for (size_t i = 0; r->filter->copies_unsafe_links && i < r->map.count; i++)
        if (S_ISLNK(r->map.list[i].mode))
            want_blob(r, &r->map.list[i], NULL, false);
    RETURN_IF_ERROR(read_blobs(r));
    r->skips_contents = r->filter->needs_only_sizes;
    want_attributes(r);
    RETURN_IF_ERROR(add_directory(r, top, &(struct tree_file){.path = "", .mode = top->mode}, 0));
    return read_blobs(r);
}

static void reader_fini(struct reader *r)
{
    forget_blobs(r);
    free(r->blobs);
    git_filters_fini(&r->filters);
    path_map_fini(&r->map);
    buf_fini(&r->listing);
    buf_fini(&r->prefix);
    buf_fini(&r->git_dir);
    buf_fini(&r->cwd);
}

enum status tree_read_git(struct tree *t, const char *dir, const char *ref, const struct tree_filter *filter, struct git_commit *ret_commit,
                          struct error *ret_error)
{
    CLEANUP(reader_fini) struct reader r = {.tree = t, .filter = filter, .dir = dir, .error = ret_error};

    RETURN_IF_ERROR(find_prefix(&r));
    RETURN_IF_ERROR(read_commit(&r, ref, ret_commit));
    RETURN_IF_ERROR(read_listing(&r, buf_text(&ret_commit->id)));
    RETURN_IF_ERROR(read_entries(&r, ref));
    tree_sort(t);
    return ST_OK;
}

void git_commit_fini(struct git_commit *c)
{
    buf_fini(&c->id);
    buf_fini(&c->subject);
    buf_fini(&c->ambiguous_name);
}

enum status git_find_ancestry(const char *dir, const char *id, struct slice other, enum git_ancestry *ret_ancestry, struct error *ret_error)
{
    CLEANUP(reader_fini) struct reader r = {.dir = dir, .error = ret_error};
    CLEANUP(buf_fini) struct buf text = {0};

    (void)split_existing(&r);
    name_own_repository(&r);
    buf_append_slice(&text, other);
    if (strspn(buf_text(&text), HEX_DIGITS) == other.len &&
        run(&r, WORDS("merge-base", "--is-ancestor", buf_text(&text), id), NULL) == ST_OK) {
        *ret_ancestry = GIT_CONTAINS;
        return ST_OK;
    }
    if (r.git.has_hung)
        return ST_IO;
    RETURN_IF_ERROR(run(&r, WORDS("rev-parse", "--is-shallow-repository"), &text));
    *ret_ancestry = slice_is(buf_slice(&text), "true") ? GIT_SHALLOW : GIT_LACKS;
    return ST_OK;
}

/* --missing stops a partial clone from fetching. For a missing commit, git then fails or prints nothing, depending on its release. */
enum status git_has_commit(const char *dir, struct slice id, bool *ret_has, struct error *ret_error)
{
    CLEANUP(reader_fini) struct reader r = {.dir = dir, .error = ret_error};
    CLEANUP(buf_fini) struct buf name = {0}, found = {0};
    enum status st = ST_NOT_FOUND;

    (void)split_existing(&r);
    name_own_repository(&r);
    buf_append_slice(&name, id);
    if (strspn(buf_text(&name), HEX_DIGITS) == id.len)
        st = run(&r, WORDS("rev-list", "--missing=allow-any", "--no-walk", buf_text(&name), "--"), &found);
    if (r.git.has_hung)
        return ST_IO;
    *ret_has = st == ST_OK && buf_len(&found);
    return ST_OK;
}

/* ---- the working tree ---- */

/* `real` is an absolute path without links. */
static bool is_in_working_tree(const char *real)
{
    CLEANUP(buf_fini) struct buf path = {0};
    bool is_found = false;

    for (size_t len = 0; !is_found && len <= strlen(real); len += strcspn(real + len + (real[len] != 0), "/") + 1) {
        buf_clear(&path);
        buf_printf(&path, "%.*s/.git", (int)len, real);
        is_found = access(buf_text(&path), F_OK) == 0;
    }
    return is_found;
}

enum status git_list_ignored(const char *path, struct buf *ret_paths, struct error *ret_error)
{
    CLEANUP(reader_fini) struct reader r = {.dir = path, .error = ret_error};
    char real[PATH_MAX];
    const char *name;
    struct stat s;

    buf_clear(ret_paths);
    if (!realpath(path, real) || stat(real, &s) < 0)
        return error_set(ret_error, ST_IO, "%s: %s", path, strerror(errno));
    if (!is_in_working_tree(real))
        return ST_OK;
    name = S_ISDIR(s.st_mode) ? real + strlen(real) : strrchr(real, '/') + 1;
    buf_append(&r.cwd, real, (size_t)(name - real));
    RETURN_IF_ERROR(run(&r,
                        WORDS("--literal-pathspecs", "-c", "core.fsmonitor=", "ls-files", "-z", "--others", "--ignored",
                              "--exclude-standard", "--", *name ? name : "."),
                        ret_paths));
    if (buf_len(ret_paths)) /* relative to itself, a file has the empty path */
        buf_consume(ret_paths, strlen(name));
    return ST_OK;
}

/* Asks from the parent: inside the directory, git reports "." as ignored if a pattern matches all of its entries. */
bool git_ignores_directory(const char *dir)
{
    struct error ignored;
    CLEANUP(reader_fini) struct reader r = {.dir = dir, .error = &ignored};
    char real[PATH_MAX];

    if (!realpath(dir, real))
        return false;
    buf_printf(&r.cwd, "%s/.git", real);
    if (access(buf_text(&r.cwd), F_OK) == 0) /* the top of a working tree is never ignored */
        return false;
    buf_clear(&r.cwd);
    buf_printf(&r.cwd, "%s/..", real);
    return run(&r, WORDS("-c", "core.fsmonitor=", "check-ignore", "--quiet", real), NULL) == ST_OK;
}
