/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftctl du: the bytes of keys and values by directory. The store holds the keys of its oldest readable revision, and every change since.
 * The history is all of those versions except the live ones. The reserved keys that are about the directory are counted apart, by family.
 */
#include <stdlib.h>
#include <uthash.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/admin/commands.h"
#include "ctl/admin/runner.h"
#include "ctl/client/history.h"
#include "ctl/tree/file_tree.h"
#include "fskeys/ns.h"
#include "proto/reserved.h"
#include "proto/staging.h"

#define DEPTH_MAX 1000

struct usage {
    struct slice key; /* of a file; the prefix of a directory */
    uint64_t live_keys, live_bytes, stored_versions, stored_bytes;
    const struct key_family *family; /* NULL: ordinary keys */
    bool has_history;                /* it was counted */
    UT_hash_handle hh;
};

struct counter {
    struct store_view view;
    struct usage total; /* of the PATH */
    struct usage *children;
    struct usage families[FAMILY_COUNT];
    struct usage *current; /* the total, or one of the families */
    int64_t oldest_rev;
    bool is_dir, counts_live;
    int64_t depth;
};

static void counter_fini(struct counter *n)
{
    HASH_CLEAR(hh, n->children);
    store_view_fini(&n->view);
}

static struct usage *usage_of(struct counter *n, struct slice key)
{
    struct usage *u;

    HASH_FIND(hh, n->children, key.data, key.len, u);
    if (!u) {
        u = arena_alloc(&n->view.arena, sizeof *u);
        *u = (struct usage){.key = arena_copy(&n->view.arena, key), .has_history = n->total.has_history};
        HASH_ADD_KEYPTR(hh, n->children, u->key.data, u->key.len, u);
    }
    return u;
}

static void add_version(const struct counter *n, struct usage *u, const Mvccpb__KeyValue *kv)
{
    *(n->counts_live ? &u->live_keys : &u->stored_versions) += 1;
    *(n->counts_live ? &u->live_bytes : &u->stored_bytes) += kv->key.len + value_size_of(kv);
}

static void count(struct counter *n, const Mvccpb__KeyValue *kv)
{
    struct slice key = slice_of_field(kv->key), rest = slice_behind(key, n->current->key.len);

    if (staging_is_records(key)) /* the row of their family is for uploads and rollouts */
        return;
    add_version(n, n->current, kv);
    for (int64_t level = 0; !n->current->family && level < n->depth && rest.len; level++) {
        slice_cut_at(&rest, '/');
        add_version(n, usage_of(n, slice_of(key.data, key.len - rest.len)), kv);
    }
}

static void on_key(void *arg, Mvccpb__KeyValue *kv)
{
    count(arg, kv);
}

static void on_event(void *arg, const Mvccpb__Event *e)
{
    count(arg, e->kv);
}

static enum status count_revision(struct counter *n, int64_t rev, struct error *ret_error)
{
    Etcdserverpb__RangeResponse *r = NULL;

    if (n->is_dir)
        return store_view_scan(
            &n->view, &(struct store_scan){.prefix = n->current->key, .rev = rev, .is_transient = true, .key_fn = on_key, .arg = n},
            ret_error);
    RETURN_IF_ERROR(store_view_range(&n->view, &(struct range_args){.key = n->total.key, .rev = rev}, &r, ret_error));
    if (r->n_kvs)
        count(n, r->kvs[0]);
    return ST_OK;
}

/* Bisects, because no request reports the compacted revision to every user. */
static enum status find_oldest_revision(struct counter *n, int64_t *ret_rev, struct error *ret_error)
{
    int64_t low = 1, high = n->view.rev;

    while (low < high) {
        struct range_args a = {.key = n->total.key, .rev = low + (high - low) / 2, .count_only = true};
        Etcdserverpb__RangeResponse *r = NULL;
        enum status st = store_view_range(&n->view, &a, &r, ret_error);
        if (st == ST_COMPACTED)
            low = a.rev + 1;
        else if (st == ST_OK)
            high = a.rev;
        else
            return st;
    }
    *ret_rev = low;
    return ST_OK;
}

static enum status count_stored(struct counter *n, struct error *ret_error)
{
    struct history_query h = {.from = n->current->key, .last_rev = n->view.rev, .is_exact = true, .event_fn = on_event, .arg = n};
    CLEANUP(buf_fini) struct buf end = {0};

    if (!n->oldest_rev)
        RETURN_IF_ERROR(find_oldest_revision(n, &n->oldest_rev, ret_error));
    n->counts_live = false;
    RETURN_IF_ERROR(count_revision(n, n->oldest_rev, ret_error));
    if (n->is_dir)
        ns_prefix_end(n->current->key, &end);
    h.end = buf_slice(&end);
    h.first_rev = n->oldest_rev + 1;
    return h.first_rev <= h.last_rev ? history_read(&h, n->view.client, ret_error) : ST_OK;
}

static enum status count_usage(struct counter *n, struct usage *u, struct error *ret_error)
{
    n->current = u;
    n->counts_live = true;
    RETURN_IF_ERROR(count_revision(n, 0, ret_error));
    return u->has_history ? count_stored(n, ret_error) : ST_OK;
}

/* Leaves out a family that the user may not read. Lease names are about no directory, so they count for / alone. */
static enum status count_family(struct counter *n, const struct key_family *f, struct error *ret_error)
{
    bool can_watch = f->access != ACCESS_FILE || f->is_in_tree; /* a permission on a directory allows only listing its locks */
    struct usage *u = &n->families[f - key_families];
    CLEANUP(buf_fini) struct buf prefix = {0};
    enum status st;

    if (!family_has_subjects(f) && n->total.key.len > 1)
        return ST_OK;
    buf_append_slice(&prefix, f->prefix);
    if (family_has_subjects(f))
        buf_append_slice(&prefix, slice_behind(n->total.key, slice_ends_with_slash(f->prefix)));
    *u = (struct usage){
        .key = arena_copy(&n->view.arena, buf_slice(&prefix)), .family = f, .has_history = n->total.has_history && can_watch};
    st = count_usage(n, u, ret_error);
    if (st == ST_PERMISSION_DENIED)
        u->has_history = false;
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

static bool is_used(const struct usage *u)
{
    return u->live_keys || u->stored_versions;
}

static uint64_t size_of(const struct usage *u)
{
    return u->stored_bytes ? u->stored_bytes : u->live_bytes;
}

static int compare_usage(const struct usage *a, const struct usage *b)
{
    if (size_of(a) == size_of(b))
        return slice_compare(a->key, b->key);
    return size_of(a) < size_of(b) ? -1 : 1;
}

static void add_row(struct table *t, const struct usage *u)
{
    CLEANUP(buf_fini) struct buf label = {0};

    table_add_size(t, u->live_bytes);
    table_add_number(t, (int64_t)u->live_keys);
    if (!u->has_history) {
        table_add_unknown(t);
        table_add_unknown(t);
    } else {
        table_add_size(t, u->stored_bytes - u->live_bytes);
        table_add_number(t, (int64_t)(u->stored_versions - u->live_keys));
    }
    if (u->family) {
        buf_printf(&label, "(%s)", u->family->name);
        table_add_text(t, buf_slice(&label));
        table_add_text(t, slice_of_text(u->family->name));
    } else {
        admin_add_path(t, u->key);
        table_add_unknown(t);
    }
}

static void print_usage(struct counter *n, const struct admin_args *a)
{
    static const struct table_column columns[] = {
        {"LIVE", "live_bytes", true},           {"KEYS", "keys", true},  {"HISTORY", "history_bytes", true},
        {"VERSIONS", "history_versions", true}, {"PATH", "path", false}, {NULL, "family", false}};
    CLEANUP(table_fini) struct table t = {0};

    table_init(&t, columns, COUNT_OF(columns), a->is_json);
    for (size_t i = 0; i < FAMILY_COUNT; i++)
        if (is_used(&n->families[i]))
            add_row(&t, &n->families[i]);
    HASH_SORT(n->children, compare_usage);
    for (const struct usage *u = n->children; u; u = u->hh.next)
        add_row(&t, u);
    add_row(&t, &n->total);
    table_print(&t);
}

static enum status count_and_print(struct client *c, const struct admin_args *a, struct error *ret_error)
{
    CLEANUP(counter_fini) struct counter n = {.depth = a->depth, .total.has_history = !a->is_live_only};
    CLEANUP(buf_fini) struct buf prefix = {0};
    struct entry e = {0};
    bool is_found;

    store_view_init(&n.view, c);
    RETURN_IF_ERROR(file_tree_find(&n.view, a->words[0] ? a->words[0] : "/", false, &e, ret_error));
    buf_append_slice(&prefix, e.key);
    if (e.kind == ENTRY_MISSING) /* a removed directory still has its history */
        buf_append_byte(&prefix, '/');
    n.is_dir = e.kind == ENTRY_DIR || e.kind == ENTRY_MISSING;
    n.total.key = c->scope = buf_slice(&prefix);
    RETURN_IF_ERROR(count_usage(&n, &n.total, ret_error));
    is_found = e.kind != ENTRY_MISSING || is_used(&n.total);
    for (size_t i = 0; n.is_dir && n.depth && i < FAMILY_COUNT; i++) {
        RETURN_IF_ERROR(count_family(&n, &key_families[i], ret_error));
        is_found |= is_used(&n.families[i]);
    }
    if (!is_found)
        return error_set(ret_error, ST_NOT_FOUND, "%s: no such file or directory", a->words[0]);
    print_usage(&n, a);
    return ST_OK;
}

static enum status du(struct command_call *call, struct error *ret_error)
{
    enum status st = count_and_print(call->client, call->conf, ret_error);

    if (st == ST_COMPACTED)
        return error_set(ret_error, st, "the store was compacted while it was being counted; run the command again");
    return st;
}

static const struct option_row du_rows[] = {
    {"depth", OPTION_NUMBER, offsetof(struct admin_args, depth), "1", 0, DEPTH_MAX, "Show this many levels below PATH."},
    ADMIN_SWITCH("live", is_live_only, "Do not count the history, which has to be transferred for that."),
    ADMIN_JSON_OPTION,
};
const struct command du_command = {
    .name = "du",
    .arguments = "[PATH]",
    .summary = "Show the space that live keys and their history take.",
    .details = "PATH is / by default. Reserved keys come first, by family. The largest entries and their total come last.",
    .example = "raftctl du /app --depth 2",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(du_rows),
    .run_fn = du,
};
