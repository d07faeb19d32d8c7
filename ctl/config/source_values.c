/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/source_values.h"

#include "common/cleanup.h"
#include "common/escape.h"
#include "ctl/tree/git.h"
#include "ctl/tree/links.h"
#include "proto/staging.h"

#define MEASURE_AFTER_BYTES (128u << 20) /* of changed files; beside their upload, a second walk costs little */

/* Reads the source into a tree that only the filter sees. */
static enum status read_again(const struct source_origin *o, struct slice prefix, struct tree_filter filter, struct error *ret_error)
{
    CLEANUP(git_commit_fini) struct git_commit commit = {0};
    CLEANUP(buf_fini) struct buf id = {0};
    CLEANUP(tree_fini) struct tree t = {0};

    tree_init(&t, prefix);
    filter.copies_unsafe_links = o->copies_unsafe_links;
    buf_append_slice(&id, buf_slice(o->commit_id));
    if (buf_len(&id))
        return tree_read_git(&t, o->dir, buf_text(&id), &filter, &commit, ret_error);
    return tree_read_directory(&t, o->dir, &filter, ret_error);
}

static struct entry stored_entry(const struct key_set *stored, struct slice key)
{
    return (struct entry){.key = key, .kv = key_set_find(stored, key)};
}

/* ---- the limit ---- */

static enum status check_limit(const char *dir, enum source_use use, uint64_t changed_bytes, struct error *ret_error)
{
    if (changed_bytes <= COMMIT_BYTES_MAX)
        return ST_OK;
    return error_set(ret_error, ST_REQUEST_TOO_LARGE,
                     "%s: the new and changed files exceed the %llu MiB that one revision holds; check that this is the right directory, "
                     "--exclude some files, or %s",
                     dir, COMMIT_BYTES_MAX >> 20,
                     use == SOURCE_FOR_PUBLISH ? "publish one subdirectory at a time. Nothing was changed"
                                               : "use --brief to list only the names");
}

struct measurement {
    const struct source_values *values;
    uint64_t changed_bytes;
};

static bool is_excluded(void *arg, const char *path, bool is_dir)
{
    const struct measurement *m = arg;

    return m->values->excludes_fn(m->values->arg, path, is_dir);
}

static enum status on_measured(void *arg, struct tree *t, const struct tree_file *f, struct error *ret_error)
{
    struct measurement *m = arg;
    struct entry old = stored_entry(m->values->stored, t->list[--t->count].key);

    if (entry_size(&old) != f->size)
        m->changed_bytes += f->size;
    return check_limit(m->values->origin.dir, m->values->base.use, m->changed_bytes, ret_error);
}

/* The sizes alone show that most oversized sources exceed the limit, before their contents fill the memory. */
static enum status count_changed(struct source_values *v, struct slice prefix, uint64_t bytes, struct error *ret_error)
{
    struct measurement m = {.values = v};
    const struct tree_filter filter = {.excludes_fn = is_excluded, .added_fn = on_measured, .arg = &m, .needs_only_sizes = true};

    v->changed_bytes += bytes;
    if (v->changed_bytes > MEASURE_AFTER_BYTES && !v->has_measured) {
        v->has_measured = true;
        RETURN_IF_ERROR(read_again(&v->origin, prefix, filter, ret_error));
    }
    return check_limit(v->origin.dir, v->base.use, v->changed_bytes, ret_error);
}

/* ---- the first read ---- */

static struct local_digest *add_digest(struct tree *t, struct entry *e, const struct tree_file *f)
{
    size_t path_bytes = strlen(f->path) + 1;
    struct local_digest *d = arena_alloc(&t->arena, sizeof *d + path_bytes);

    memset(d, 0, sizeof *d);
    d->size = f->value.len;
    memcpy(d->path, f->path, path_bytes);
    e->digest = d;
    return d;
}

/* A file whose size differs needs no digest for the comparison, so a first publication hashes nothing here. */
static enum status add_compared(struct source_values *v, struct tree *t, struct entry *e, const struct tree_file *f,
                                struct error *ret_error)
{
    struct entry old = stored_entry(v->stored, e->key);

    if (entry_size(&old) == f->value.len)
        digest_sha256(f->value, add_digest(t, e, f)->sha256);
    else if (v->base.use == SOURCE_FOR_NAMES)
        add_digest(t, e, f);
    if (v->base.use == SOURCE_FOR_NAMES || (e->digest && entry_has_same_value(&old, e)))
        return ST_OK;
    RETURN_IF_ERROR(count_changed(v, t->prefix, f->value.len, ret_error));
    e->value = arena_copy(&t->arena, f->value);
    return ST_OK;
}

enum status source_values_add(struct source_values *v, struct tree *t, const struct tree_file *f, struct error *ret_error)
{
    struct entry *e = &t->list[t->count - 1];
    bool is_small_source = !v->stored && v->small_bytes + f->value.len <= SOURCE_SMALL_BYTES;

    if (is_small_source || e->kind != ENTRY_FILE || f->value.len <= DIGEST_SHA256_BYTES) {
        v->small_bytes += f->value.len;
        e->value = arena_copy(&t->arena, f->value);
        return ST_OK;
    }
    if (!v->stored)
        RETURN_IF_ERROR(v->base.read_fn(v->base.arg, &v->stored, ret_error));
    return add_compared(v, t, e, f, ret_error);
}

/* ---- reloading ---- */

struct reload {
    struct tree *tree;
    struct path_map wanted;
};

static void reload_fini(struct reload *r)
{
    path_map_fini(&r->wanted);
}

static bool needs_reload(const struct entry *e, const struct key_set *stored)
{
    struct entry old;

    if (!entry_lacks_value(e))
        return false;
    old = stored_entry(stored, e->key);
    return !entry_has_same_value(&old, e);
}

static bool is_unwanted(void *arg, const char *path, bool is_dir)
{
    const struct reload *r = arg;
    CLEANUP(buf_fini) struct buf prefix = {0};
    size_t at;

    if (!is_dir)
        return !path_map_find(&r->wanted, path);
    buf_printf(&prefix, "%s/", path);
    at = path_map_seek(&r->wanted, buf_text(&prefix));
    return at == r->wanted.count || !slice_has_prefix(slice_of_text(r->wanted.list[at].path), buf_slice(&prefix));
}

static enum status on_reloaded(void *arg, struct tree *t, const struct tree_file *f, struct error *ret_error)
{
    struct reload *r = arg;
    struct entry *e = tree_find(r->tree, t->list[t->count - 1].key);

    (void)ret_error;
    if (e && entry_lacks_value(e) && entry_has_same_value(e, &(struct entry){.value = f->value}))
        e->value = arena_copy(&r->tree->arena, f->value);
    return ST_OK;
}

static enum status fail_reload(const char *dir, const struct entry *e, const char *problem, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0};

    escape_name(slice_of_text(e->digest->path), &path);
    return error_set(
        ret_error, ST_IO,
        "%s/%s: another client has changed this file in the store, and the local one %s, so nothing was published; run the command again",
        dir, buf_text(&path), problem);
}

enum status source_values_reload(const struct source_origin *origin, struct tree *t, const struct key_set *stored, struct error *ret_error)
{
    CLEANUP(reload_fini) struct reload r = {.tree = t};
    const struct tree_filter filter = {.excludes_fn = is_unwanted, .added_fn = on_reloaded, .arg = &r};
    CLEANUP(buf_fini) struct buf problem = {0};
    uint64_t bytes = 0;

    for (size_t i = 0; i < t->count; i++)
        if (needs_reload(&t->list[i], stored)) {
            path_map_add(&r.wanted, t->list[i].digest->path, 0);
            bytes += t->list[i].digest->size;
        }
    if (!r.wanted.count)
        return ST_OK;
    RETURN_IF_ERROR(check_limit(origin->dir, SOURCE_FOR_PUBLISH, bytes, ret_error));
    path_map_sort(&r.wanted);
    if (read_again(origin, t->prefix, filter, ret_error) == ST_OK)
        buf_append_text(&problem, "has changed since raftctl read it");
    else
        buf_printf(&problem, "cannot be read again (%s)", ret_error->text);
    for (size_t i = 0; i < t->count; i++)
        if (needs_reload(&t->list[i], stored))
            return fail_reload(origin->dir, &t->list[i], buf_text(&problem), ret_error);
    return ST_OK;
}
