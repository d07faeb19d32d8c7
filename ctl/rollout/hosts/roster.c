/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/hosts/roster.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/rollout/hosts/hidden_parents.h"
#include "ctl/rollout/plan/candidate.h"
#include "ctl/tree/path.h"
#include "ctl/tree/signature.h"

void roster_init(struct roster *r, struct slice prefix, const struct publication *publication)
{
    *r = (struct roster){.prefix = prefix, .publication = publication};
    arena_init(&r->arena);
    r->hosts = mem_grow(NULL, &r->cap, 1, sizeof *r->hosts);
    roster_site(r, prefix);
}

void roster_fini(struct roster *r)
{
    fleet_fini(&r->fleet);
    free(r->hosts);
    free(r->sites);
    arena_fini(&r->arena);
}

/* The hosts arrive in the order of their sites, so the search starts at the end. */
struct site *roster_site(struct roster *r, struct slice prefix)
{
    size_t at = r->site_count;

    while (at && slice_compare(r->sites[at - 1]->prefix, prefix) > 0)
        at--;
    if (at && slice_equal(r->sites[at - 1]->prefix, prefix))
        return r->sites[at - 1];
    r->sites = mem_grow(r->sites, &r->site_cap, r->site_count + 1, sizeof(struct site *));
    memmove(r->sites + at + 1, r->sites + at, (r->site_count - at) * sizeof(struct site *));
    r->site_count++;
    r->sites[at] = arena_alloc(&r->arena, sizeof(struct site));
    *r->sites[at] = (struct site){.prefix = arena_copy(&r->arena, prefix)};
    return r->sites[at];
}

bool roster_is_parent(const struct roster *r, const struct site *s)
{
    return s->prefix.len < r->prefix.len;
}

static void add(struct roster *r, struct slice prefix, struct slice name, struct slice file, enum condition before, const struct host *seen)
{
    r->hosts = mem_grow(r->hosts, &r->cap, r->count + 1, sizeof *r->hosts);
    r->hosts[r->count++] = (struct participant){.site = roster_site(r, prefix),
                                                .name = arena_copy(&r->arena, name),
                                                .file = arena_copy(&r->arena, file),
                                                .before = before,
                                                .seen = seen};
}

static int compare_participants(const void *a, const void *b)
{
    const struct participant *x = a, *y = b;
    int order = slice_compare(x->site->prefix, y->site->prefix);

    order = order ? order : slice_compare(x->file, y->file);
    return order ? order : slice_compare(x->name, y->name);
}

static bool follows_parent(const struct roster *r, const struct host *h, struct buf *key)
{
    struct slice dir = h->prefix;

    for (int64_t i = 0; i < h->report.signed_parents && dir.len > 1; i++) {
        dir = limit_depth(parent_prefix(dir));
        if (!r->publication || publication_touches(r->publication, signature_key(dir, key)))
            return true;
    }
    return false;
}

/* A host that verifies also depends on the signature file, which is not among the files that it syncs. */
static bool is_concerned(const struct roster *r, const struct host *h, struct buf *path)
{
    if (r->publication &&
        (follows_parent(r, h, path) || (h->report.verifies && publication_touches(r->publication, signature_key(h->prefix, path)))))
        return true;
    buf_clear(path);
    buf_append_slice(path, h->prefix);
    buf_append_slice(path, h->report.file);
    if (r->publication)
        return publication_touches(r->publication, buf_slice(path));
    return !h->report.file.len || slice_has_prefix(h->prefix, r->prefix);
}

static struct slice synced_key(const struct participant *p, struct buf *path)
{
    buf_clear(path);
    buf_append_slice(path, p->site->prefix);
    buf_append_slice(path, p->file);
    return buf_slice(path);
}

/* Without signatures, these hosts would not take part. They must not stand in for the hosts whose files change. */
static void mark_verifiers(struct roster *r, struct buf *path)
{
    bool has_any_change = false;

    for (size_t i = 0; r->publication && !has_any_change && i < r->count; i++)
        has_any_change = publication_touches(r->publication, synced_key(&r->hosts[i], path));
    for (struct participant *p = r->hosts; p < r->hosts + r->count; p++) {
        p->only_verifies = has_any_change && !publication_touches(r->publication, synced_key(p, path));
        p->keeps_files = r->publication && !publication_touches_installed(r->publication, synced_key(p, path));
    }
}

static void match_reports(struct roster *r)
{
    CLEANUP(free_cleanup) bool *is_known = mem_zero(r->fleet.count + 1);
    CLEANUP(buf_fini) struct buf path = {0};
    size_t count = r->count;

    for (struct participant *p = r->hosts; p < r->hosts + count; p++) {
        p->seen = fleet_find(&r->fleet, p->site->prefix, p->name);
        if (p->seen)
            is_known[p->seen - r->fleet.hosts] = true;
    }
    for (const struct host *h = r->fleet.hosts; h < r->fleet.hosts + r->fleet.count; h++)
        if (!is_known[h - r->fleet.hosts] && is_concerned(r, h, &path))
            add(r, h->prefix, h->name, h->report.file, condition_of(h), h);
    for (struct participant *p = r->hosts; p < r->hosts + r->count; p++)
        p->follows_parent |= p->seen && follows_parent(r, p->seen, &path);
    mark_verifiers(r, &path);
    if (r->count > count)
        qsort(r->hosts, r->count, sizeof *r->hosts, compare_participants);
}

/* A request that was denied once is not repeated with each poll, unless a parent has hosts. */
enum status roster_poll(struct roster *r, struct client *c, struct error *ret_error)
{
    enum fleet_scope scope = !r->has_hidden_parents || roster_is_parent(r, r->sites[0]) ? FLEET_ALL : FLEET_BELOW;
    CLEANUP(fleet_fini) struct fleet f = {0};

    RETURN_IF_ERROR(fleet_read(&f, c, r->prefix, scope, ret_error));
    if (scope == FLEET_ALL) {
        r->has_hidden_parents = f.has_hidden_parents;
        r->hidden_hosts = f.hidden_hosts;
        r->may_hide_hosts = f.may_hide_hosts;
    }
    fleet_fini(&r->fleet);
    r->fleet = TAKE(f);
    match_reports(r);
    return ST_OK;
}

/* Sets the site's written_rev from the nearest signature file that the host watches. This user may be unable to read that. */
static enum status read_signature_rev(const struct participant *p, struct client *c, struct error *ret_error)
{
    struct slice dir = p->site->prefix;
    CLEANUP(buf_fini) struct buf key = {0};
    CLEANUP(key_set_fini) struct key_set k = {0};

    key_set_init(&k);
    k.is_keys_only = true;
    for (int64_t i = 0; !k.count && i < p->seen->report.signed_parents && dir.len > 1; i++) {
        enum status st;

        dir = limit_depth(parent_prefix(dir));
        st = key_set_read(&k, c, signature_key(dir, &key), slice_of(NULL, 0), ret_error);
        if (st == ST_PERMISSION_DENIED)
            break;
        RETURN_IF_ERROR(st);
    }
    p->site->written_rev = k.count ? k.list[0]->mod_revision : p->site->version.changed_rev;
    return ST_OK;
}

/*
 * A user may read the reports of a parent without its files. Its hosts must then have seen the last write to the published directory, and
 * the number of keys proves nothing.
 */
static enum status infer_version(const struct roster *r, struct site *site, struct client *c, int64_t rev, struct error *ret_error)
{
    struct tree_version own = {0};
    int64_t last_rev;

    RETURN_IF_ERROR(fleet_read_version(c, r->prefix, rev, &own, ret_error));
    last_rev = own.changed_rev > site->written_rev ? own.changed_rev : site->written_rev;
    site->version = (struct tree_version){last_rev ? last_rev : 1, last_rev, -1, own.cluster_id};
    return ST_OK;
}

static enum status read_version(const struct roster *r, struct site *site, struct client *c, int64_t rev, struct error *ret_error)
{
    bool exists;

    if (roster_is_parent(r, site) && r->has_hidden_parents)
        RETURN_IF_ERROR(hidden_has_prefix(c, site->prefix, &exists, ret_error));
    return fleet_read_version(c, site->prefix, rev, &site->version, ret_error);
}

static enum status update_version(const struct roster *r, struct site *site, struct client *c, int64_t rev, struct error *ret_error)
{
    enum status st = read_version(r, site, c, rev, ret_error);

    if (st == ST_PERMISSION_DENIED && roster_is_parent(r, site))
        st = infer_version(r, site, c, rev, ret_error);
    RETURN_IF_ERROR(st);
    site->version_rev = rev;
    return ST_OK;
}

enum status roster_read_versions(struct roster *r, struct client *c, int64_t rev, struct error *ret_error)
{
    for (struct participant *p = r->hosts; p < r->hosts + r->count; p++) {
        if (p->site->version.read_rev < rev && p->site->version_rev < rev)
            RETURN_IF_ERROR(update_version(r, p->site, c, rev, ret_error));
        if (!r->publication && p->follows_parent && p->seen && !p->site->written_rev)
            RETURN_IF_ERROR(read_signature_rev(p, c, ret_error));
    }
    return ST_OK;
}

/* ---- storing ---- */

void roster_encode(const struct roster *r, struct buf *out)
{
    CLEANUP(buf_fini) struct buf key = {0}, value = {0};
    CLEANUP(step_list_fini) struct step_list steps = {0};

    step_list_init(&steps);
    for (const struct participant *p = r->hosts; p < r->hosts + r->count; p++) {
        buf_clear(&key);
        buf_clear(&value);
        report_key(p->site->prefix, p->name, &key);
        buf_append_byte(&value, (uint8_t)p->before);
        buf_append_slice(&value, p->file);
        step_list_begin(&steps, false);
        step_list_put(&steps, buf_slice(&key), arena_copy(&steps.arena, buf_slice(&value)));
    }
    candidate_encode(&steps, slice_of(NULL, 0), out);
}

void roster_decode(struct roster *r, struct slice bytes)
{
    const Raftfs__Chunk *chunk = raftfs__chunk__unpack(&r->arena.allocator, bytes.len, bytes.data);

    for (size_t i = 0; chunk && i < chunk->n_steps; i++) {
        const Raftfs__Write *w = chunk->steps[i]->n_success ? chunk->steps[i]->success[0] : NULL;
        int before = w && w->value.len ? w->value.data[0] : 0;
        struct slice prefix, name;
        if ((before == WAS_HEALTHY || before == WAS_UNHEALTHY || before == WAS_MISSING) &&
            report_key_parse(slice_of_field(w->key), &prefix, &name) &&
            (slice_has_prefix(prefix, r->prefix) || slice_has_prefix(r->prefix, prefix)))
            add(r, prefix, name, slice_behind(slice_of_field(w->value), 1), (enum condition)before, NULL);
    }
    qsort(r->hosts, r->count, sizeof *r->hosts, compare_participants);
}
