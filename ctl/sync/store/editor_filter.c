/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/store/editor_filter.h"

#include "common/cleanup.h"
#include "ctl/rollout/plan/candidate.h"
#include "ctl/sync/prepare/render.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "proto/attributes.h"
#include "proto/pending.h"

#define RETURNS_MAX 8 /* a file that was restored more often counts as published */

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

/* The write that a file stems from. */
struct origin {
    int64_t rev;
    bool has_note;
    int64_t undone_rev; /* the write has restored the files from before this revision; 0: it is no rollback or revert */
};

/* Reads the stamps as of the write, because any later entry of a directory replaces its note. */
static enum status find_note(struct store_view *v, const Mvccpb__KeyValue *file, struct origin *o, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};
    struct note note = {0};

    *o = (struct origin){.rev = file->mod_revision};
    v->rev = o->rev;
    for (struct slice directory = key_of(file); !o->has_note && directory.len > 1;) {
        const Mvccpb__KeyValue *stamp = NULL;
        enum status st;
        directory = parent_prefix(directory);
        attributes_stamp_key(directory, &key);
        st = store_view_get(v, buf_slice(&key), &stamp, ret_error);
        if (st == ST_PERMISSION_DENIED)
            break;
        RETURN_IF_ERROR(st);
        o->has_note = stamp && stamp->mod_revision == o->rev && note_decode(stamp, &v->arena, &note);
    }
    o->undone_rev = note.rollback_of ? note.rollback_of : note.revert_of;
    return ST_OK;
}

/* Finds the publication that was unconfirmed just before the write. A host that may not read its pending key finds it in a note. */
static enum status find_unconfirmed(struct store_view *v, struct slice directory, struct origin *o, struct error *ret_error)
{
    Etcdserverpb__RangeResponse *r = NULL;
    const Mvccpb__KeyValue *stamp = NULL;
    struct range_args pending = {.rev = o->rev - 1, .limit = 1, .keys_only = true};
    CLEANUP(buf_fini) struct buf from = {0}, end = {0};
    struct note note;

    pending_range_of_one(directory, &from, &end);
    pending.key = buf_slice(&from);
    pending.end = buf_slice(&end);
    v->rev = pending.rev;
    RETURN_IF_ERROR(store_view_range(v, &pending, &r, ret_error));
    if (r->n_kvs) {
        o->undone_rev = r->kvs[0]->mod_revision;
        return ST_OK;
    }
    attributes_stamp_key(directory, &from);
    RETURN_IF_ERROR(store_view_get(v, buf_slice(&from), &stamp, ret_error));
    if (stamp && note_decode(stamp, &v->arena, &note) && note.pending_key.len)
        o->undone_rev = stamp->mod_revision;
    return ST_OK;
}

/* The cluster's rollback at the deadline of --confirm has no note. A file that comes back before that has the same origin. */
static enum status find_deadline(struct store_view *v, const Mvccpb__KeyValue *file, struct origin *o, struct error *ret_error)
{
    for (struct slice directory = key_of(file); !o->undone_rev && directory.len > 1;) {
        enum status st;
        directory = parent_prefix(directory);
        st = find_unconfirmed(v, directory, o, ret_error);
        if (st == ST_PERMISSION_DENIED || st == ST_COMPACTED)
            break;
        RETURN_IF_ERROR(st);
    }
    return ST_OK;
}

/* A publication deletes the files of an open editor, and its rollback restores them. That does not publish them. */
static enum status find_origin(struct client *c, const Mvccpb__KeyValue *file, struct origin *o, struct error *ret_error)
{
    CLEANUP(store_view_fini) struct store_view v = {0};

    store_view_init(&v, c);
    for (unsigned i = 0; file && i < RETURNS_MAX; i++) {
        RETURN_IF_ERROR(find_note(&v, file, o, ret_error));
        if (!o->has_note && file->create_revision == file->mod_revision)
            RETURN_IF_ERROR(find_deadline(&v, file, o, ret_error));
        if (o->undone_rev < 2 || o->undone_rev > o->rev)
            break;
        v.rev = o->undone_rev - 1;
        RETURN_IF_ERROR(store_view_get(&v, key_of(file), &file, ret_error));
    }
    return ST_OK;
}

/* Works as shares_revision for a write that the plan no longer has. */
static bool wrote_several_files(struct filter *f, int64_t rev)
{
    CLEANUP(listing_fini) struct listing l = {0};
    size_t count = 0;

    f->status = listing_read_since(&l, f->build->client, f->build->mirror->options.prefix, rev, rev, f->error);
    for (size_t i = l.first_file; f->status == ST_OK && i < l.keys.count; i++)
        count += key_is_file(l.keys.list[i]);
    return count > 1;
}

static bool is_published(struct filter *f, const struct manifest_entry *e)
{
    struct origin o = {0};

    f->status = find_origin(f->build->client, e->kv, &o, f->error);
    if (f->status != ST_OK)
        return false;
    if (o.rev != e->kv->mod_revision)
        return o.has_note || wrote_several_files(f, o.rev);
    if (o.has_note || shares_revision(f->build->plan, e))
        f->published_rev = o.rev;
    return f->published_rev == o.rev;
}

/* A host that has missed the publication must get the edited file as the other hosts do. */
static bool was_created_by_publication(struct filter *f, const struct manifest_entry *e)
{
    Mvccpb__KeyValue created = *e->kv;
    struct origin o = {0};
    enum status st;

    if (created.create_revision == created.mod_revision || created.create_revision <= f->decided_rev)
        return false;
    created.mod_revision = created.create_revision;
    st = find_origin(f->build->client, &created, &o, f->error);
    f->status = st == ST_COMPACTED ? ST_OK : st; /* an editor may stay open for longer than the history */
    return st == ST_OK && o.has_note;
}

static bool is_wanted(void *arg, const struct manifest_entry *e)
{
    struct filter *f = arg;
    const struct build *b = f->build;

    if (f->status != ST_OK || key_is_candidate(e->kv) || e->kv->mod_revision == f->published_rev || is_installed(f, e->path) ||
        is_published(f, e))
        return true;
    if (f->status != ST_COMPACTED)
        return f->status == ST_OK && was_created_by_publication(f, e);
    f->status = ST_OK; /* the file stays out only if an earlier update has left it out */
    return b->is_on_trial || e->kv->mod_revision > f->decided_rev || shares_revision(b->plan, e);
}

enum status editor_filter_apply(struct build *b, bool has_render, int64_t applied_rev, struct error *ret_error)
{
    struct filter f = {.build = b, .installed = has_render ? NULL : &b->mirror->current, .error = ret_error};

    if (b->mirror->layout == LAYOUT_FILE)
        return ST_OK;
    f.decided_rev = applied_rev > b->mirror->current.rev ? applied_rev : b->mirror->current.rev;
    manifest_init(&f.source);
    manifest_drop_editor_files(b->plan, is_wanted, &f);
    manifest_fini(&f.source);
    return build_note_store_status(b, f.status);
}
