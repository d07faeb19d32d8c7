/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/store/editor_filter.h"

#include "ctl/rollout/candidate.h"
#include "ctl/sync/prepare/render.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "proto/attributes.h"

struct filter {
    const struct build *build;
    const struct manifest *installed; /* NULL until `source` is loaded */
    struct manifest source;
    int64_t published_rev; /* the last revision that was found to be a publication */
    int64_t decided_rev;
    enum status status;
    struct error *error;
};

static bool is_installed(struct filter *f, const char *path)
{
    if (!f->installed) {
        render_load(f->build->mirror, &f->source);
        f->installed = &f->source;
    }
    return manifest_find(f->installed, path) != NULL;
}

/* An editor writes one file at a time. This needs neither the history nor access to the published directory. */
static bool shares_revision(const struct manifest *plan, const struct manifest_entry *e)
{
    for (const struct manifest_entry *other = plan->entries; other < plan->entries + plan->count; other++)
        if (other != e && other->kv && !S_ISDIR(other->mode) && other->kv->mod_revision == e->kv->mod_revision)
            return true;
    return false;
}

/* Reads the stamps as of the file's last write, because any later entry of a directory replaces its note. */
static enum status find_note(struct client *c, const Mvccpb__KeyValue *file, bool *ret_exists, struct error *ret_error)
{
    struct buf key = {0};
    struct store_view v;
    enum status st = ST_OK;

    *ret_exists = false;
    store_view_init(&v, c);
    v.rev = file->mod_revision;
    for (struct slice directory = key_of(file); st == ST_OK && !*ret_exists && directory.len > 1;) {
        const Mvccpb__KeyValue *stamp = NULL;
        struct note note;
        directory = parent_prefix(directory);
        attributes_stamp_key(directory, &key);
        st = store_view_get(&v, buf_slice(&key), &stamp, ret_error);
        *ret_exists = stamp && stamp->mod_revision == file->mod_revision && note_decode(stamp, &v.arena, &note);
    }
    store_view_fini(&v);
    buf_fini(&key);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

static bool is_wanted(void *arg, const struct manifest_entry *e)
{
    struct filter *f = arg;
    const struct build *b = f->build;
    bool is_published;

    if (f->status != ST_OK || key_is_candidate(e->kv) || e->kv->mod_revision == f->published_rev || is_installed(f, e->path))
        return true;
    is_published = shares_revision(b->plan, e);
    if (!is_published)
        f->status = find_note(b->client, e->kv, &is_published, f->error);
    if (f->status == ST_COMPACTED) { /* the file stays out only if an earlier update has left it out */
        f->status = ST_OK;
        return b->is_on_trial || e->kv->mod_revision > f->decided_rev;
    }
    if (is_published)
        f->published_rev = e->kv->mod_revision;
    return is_published;
}

enum status editor_filter_apply(struct build *b, bool has_render, int64_t applied_rev, struct error *ret_error)
{
    struct filter f = {.build = b, .installed = has_render ? NULL : &b->mirror->current, .error = ret_error};

    if (!b->mirror->current.count || b->mirror->layout == LAYOUT_FILE)
        return ST_OK;
    f.decided_rev = applied_rev > b->mirror->current.rev ? applied_rev : b->mirror->current.rev;
    manifest_init(&f.source);
    manifest_drop_editor_files(b->plan, is_wanted, &f);
    manifest_fini(&f.source);
    b->is_store_error = f.status != ST_OK;
    return f.status;
}
