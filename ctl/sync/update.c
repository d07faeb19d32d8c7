/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/update.h"

#include <stdlib.h>

#include "common/mem.h"
#include "ctl/sync/build.h"
#include "ctl/tree/path.h"

/* etcd does not list sizes, but a key that ends with '/' is a file if it has a value. */
static enum status read_marker_sizes(struct listing *l, struct client *c, struct error *ret_error)
{
    struct slice *markers = mem_alloc((l->keys.count + 1) * sizeof *markers);
    struct key_set values;
    size_t count = 0;
    enum status st;

    for (size_t i = l->first_file; i < l->keys.count; i++) {
        struct slice key = key_of(l->keys.list[i]);
        if (key.len && key.data[key.len - 1] == '/')
            markers[count++] = key;
    }
    key_set_init(&values);
    values.rev = l->keys.rev;
    st = key_set_read_each(&values, c, markers, count, ret_error);
    for (size_t i = l->first_file; st == ST_OK && i < l->keys.count; i++) {
        const Mvccpb__KeyValue *marker = key_set_find(&values, key_of(l->keys.list[i]));
        if (marker)
            l->keys.list[i]->value_size = marker->value.len;
    }
    key_set_fini(&values);
    free(markers);
    return st;
}

enum status update_reload(struct updater *u, struct error *ret_error)
{
    struct mirror *m = u->mirror;
    enum status st;

    if (!m->needs_reload || !m->current.count)
        return ST_OK;
    st = hook_run(&u->reload, m, m->current.rev, ret_error);
    if (st == ST_OK)
        mirror_set_reloaded(m);
    return st;
}

/* Runs the check, and removes the files that it left in the build. */
static enum status check_build(struct updater *u, struct manifest *plan, struct error *ret_error)
{
    struct mirror *m = u->mirror;
    struct scan s = {.removes_foreign = true};
    enum status st = hook_run(&u->check, m, plan->rev, ret_error);

    if (st != ST_OK || !*u->check.command)
        return st;
    if (!walk_scan(m->state_fd, MIRROR_BUILD, plan, &m->pulse, &s))
        return mirror_fail(m, "list", MIRROR_BUILD, ret_error);
    for (size_t i = 0; i < plan->count; i++)
        if (!plan->entries[i].is_intact)
            return error_set(ret_error, ST_BAD_ARGUMENT, "the check changed or removed %.300s; make --check work on a copy",
                             plan->entries[i].path);
    return mirror_scan(m, ret_error); /* DIR may have gained a foreign file meanwhile */
}

/* Switches and reloads. If the reload fails, it switches back, so that a restart of the service finds the version that worked. */
static enum status activate(struct updater *u, struct manifest *plan, struct error *ret_error)
{
    struct mirror *m = u->mirror;
    struct error reload_error, back_error = {0};
    enum status st = mirror_switch(m, plan, ret_error);

    if (st != ST_OK)
        return st;
    st = update_reload(u, ret_error);
    if (st == ST_OK || m->is_empty)
        return st;
    reload_error = *ret_error;
    if (mirror_switch(m, plan, &back_error) != ST_OK)
        return error_set(ret_error, st, "%s; cannot switch back: %s", reload_error.text, back_error.text);
    m->retired_name = NULL;
    if (update_reload(u, &back_error) != ST_OK)
        return error_set(ret_error, st, "%s; it also failed after switching back", reload_error.text);
    return st;
}

/* An absent tree is more likely a typing error or an accident than a wish for an empty directory. */
static enum status reject_absent(struct slice prefix, struct error *ret_error)
{
    struct buf path = {0};

    key_to_path(prefix, &path);
    error_set(ret_error, ST_NOT_FOUND, "%s is not a directory in the store; check PATH, or publish it", buf_text(&path));
    buf_fini(&path);
    return ST_NOT_FOUND;
}

static enum status apply(struct updater *u, const struct listing *l, struct build *b, struct error *ret_error)
{
    enum status st = l->first_file < l->keys.count ? manifest_plan(b->plan, l, u->prefix, ret_error) : reject_absent(u->prefix, ret_error);

    if (st == ST_OK)
        st = mirror_scan(u->mirror, ret_error);
    if (st == ST_OK)
        st = build_run(b, ret_error);
    if (st != ST_OK)
        return st;
    if (b->is_changed) {
        st = check_build(u, b->plan, ret_error);
        return st == ST_OK ? activate(u, b->plan, ret_error) : st;
    }
    if (!b->fetched_count && b->plan->rev <= u->mirror->current.rev && u->mirror->current.rev <= l->version.read_rev)
        return update_reload(u, ret_error);
    st = mirror_relabel(u->mirror, b->plan, ret_error);
    return st == ST_OK ? update_reload(u, ret_error) : st;
}

static enum status update_from(struct updater *u, const struct listing *l, struct update *r, struct error *ret_error)
{
    struct manifest plan;
    struct build b = {
        .mirror = u->mirror, .client = u->client, .plan = &plan, .read_rev = l->version.read_rev, .is_continuous = u->is_continuous};
    enum status st;

    *r = (struct update){.version = l->version, .rev = l->version.changed_rev};
    if (u->event_rev > r->rev && u->event_rev <= l->version.read_rev)
        r->rev = u->event_rev;
    manifest_init(&plan);
    plan.rev = r->rev;
    st = apply(u, l, &b, ret_error);
    manifest_fini(&plan);
    r->fetched_count = b.fetched_count;
    r->is_switched = st == ST_OK && b.is_changed;
    u->is_continuous |= st == ST_OK;
    if (st == ST_OK || b.is_store_error)
        return st;
    r->rejection = *ret_error;
    return ST_OK;
}

enum status update_run(struct updater *u, struct update *ret_update, struct error *ret_error)
{
    struct listing l;
    enum status st = listing_read(&l, u->client, u->prefix, 0, ret_error);

    if (st == ST_OK && !l.keys.is_raftd)
        st = read_marker_sizes(&l, u->client, ret_error);
    if (st == ST_OK)
        st = update_from(u, &l, ret_update, ret_error);
    listing_fini(&l);
    return st;
}
