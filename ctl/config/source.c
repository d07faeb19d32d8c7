/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/source.h"

#include <errno.h>

#include "fskeys/ns.h"

typedef enum status (*value_fn)(struct source *s, const char *value, struct error *ret_error);

static enum status add_pattern(struct source *s, const char *pattern, struct error *ret_error)
{
    (void)ret_error;
    exclude_add(&s->excludes, slice_of_text(pattern));
    return ST_OK;
}

static enum status add_file(struct source *s, const char *path, struct error *ret_error)
{
    FILE *file = fopen(path, "re");
    struct buf text = {0};
    const char *problem = NULL;

    if (file)
        buf_commit(&text, fread(buf_reserve(&text, EXCLUDE_FILE_BYTES_MAX + 1), 1, EXCLUDE_FILE_BYTES_MAX + 1, file));
    if (!file || ferror(file))
        problem = strerror(errno);
    else if (buf_len(&text) > EXCLUDE_FILE_BYTES_MAX)
        problem = "the file exceeds 1 MiB; give a list of patterns, as in .gitignore";
    else if (!strchr(buf_text(&text), '\n') && strcspn(buf_text(&text), "\r") + 1 < strlen(buf_text(&text)))
        problem = "its lines end with a carriage return only; save it with LF or CRLF";
    else if (!exclude_add_lines(&s->excludes, buf_slice(&text)))
        problem = "the file is binary or UTF-16; save it as UTF-8";
    if (file)
        fclose(file);
    buf_fini(&text);
    return problem ? error_set(ret_error, ST_IO, "--exclude-from %s: %s", path, problem) : ST_OK;
}

/* Passes each value of a repeated option to fn. `parsed` is its last value, which may come from the environment. */
static enum status add_all(struct source *s, const struct command_call *call, const char *name, const char *parsed, value_fn fn,
                           struct error *ret_error)
{
    struct option_scanner scanner;
    struct option_argument a;
    enum status st = parsed && !command_has_option(call, name) ? fn(s, parsed, ret_error) : ST_OK;

    option_scanner_init(&scanner, call->table, call->argc, call->argv);
    while (st == ST_OK && option_scanner_next(&scanner, &a))
        if (slice_is(a.name, name))
            st = fn(s, a.value, ret_error);
    return st;
}

/* As in git, the patterns on the command line override those in files. */
enum status source_open(struct source *s, const struct source_conf *conf, const struct command_call *call, struct error *ret_error)
{
    enum status st;

    *s = (struct source){.ref = conf->ref};
    if (s->ref && !*s->ref) /* probably an unset variable */
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--git is empty; give a commit, such as HEAD");
    st = add_all(s, call, "exclude-from", conf->exclude_from, add_file, ret_error);
    return st == ST_OK ? add_all(s, call, "exclude", conf->exclude, add_pattern, ret_error) : st;
}

void source_close(struct source *s)
{
    exclude_fini(&s->excludes);
    git_commit_fini(&s->commit);
    buf_fini(&s->git_dir);
}

static bool on_entry(void *arg, const char *path, bool is_dir)
{
    struct source *s = arg;
    const char *slash = strrchr(path, '/');

    if (exclude_matches(&s->excludes, path, is_dir))
        return true;
    if (is_dir && !buf_len(&s->git_dir) && strcmp(slash ? slash + 1 : path, ".git") == 0)
        buf_append_text(&s->git_dir, path);
    return false;
}

enum status source_read(struct source *s, const char *dir, struct tree *t, struct error *ret_error)
{
    const struct tree_filter filter = {on_entry, s};

    if (s->ref && !*dir) /* probably an unset variable; git would read the whole current directory */
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "DIR is empty; give a directory, or . for the current one");
    return s->ref ? tree_read_git(t, dir, s->ref, &filter, &s->commit, ret_error) : tree_read_directory(t, dir, &filter, ret_error);
}

bool source_excludes_key(const struct source *s, struct slice prefix, struct slice key)
{
    struct buf path = {0};
    bool is_excluded = false;

    for (; s->excludes.count && key.len > prefix.len && !is_excluded; key = ns_parent(key, prefix)) {
        bool is_dir = key.data[key.len - 1] == '/';

        buf_clear(&path);
        ns_path_of(slice_of(key.data, key.len - is_dir), prefix, &path);
        is_excluded = exclude_matches(&s->excludes, buf_text(&path), is_dir);
    }
    buf_fini(&path);
    return is_excluded;
}
