/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/offline/offline_reads.h"

#include "common/cleanup.h"
#include "common/planted.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/torn.h"
#include "fsd/client/fence.h"
#include "fsd/client/process.h"
#include "fsd/client/watch.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/offline/offline_tree.h"
#include "fsd/offline/offline_writes.h"
#include "fsd/offline/shown_names.h"
#include "proto/attributes.h"

#define REQUESTED_MODES_MAX 32u /* directories above a file; etcd allows a transaction 128 operations */

/* ---- what the mount shows ---- */

static void note(struct fs *fs, struct slice key, struct shown s)
{
    struct shown_names *names = offline_cache_names(fs, s.existed_rev > s.absent_rev ? s.existed_rev : s.absent_rev);

    if (names)
        shown_names_note(names, key, s);
}

static bool shows_current_tree(const struct view *view)
{
    return view == VIEW_PLAIN || view == VIEW_LINEARIZABLE;
}

/* The key of %empty is that of its directory. */
static bool is_named_file(const struct ino *i)
{
    return i->kind == INO_FILE && !slice_ends_with_slash(ino_key(i));
}

void offline_reads_note_file(struct fs *fs, struct slice key, int64_t rev)
{
    if (!slice_ends_with_slash(key))
        note(fs, key, (struct shown){.existed_rev = rev, .changed_rev = rev});
}

static int64_t find_attributes_rev(const struct offline_tree *t, struct slice key)
{
    CLEANUP(buf_fini) struct buf name = {0};

    attributes_key(false, key, &name);
    return offline_tree_mod_rev(t, buf_slice(&name));
}

/* No mod revision shows that another client has deleted the attribute key, which restores the default mode. */
static bool has_lost_attributes(const struct fs *fs, const struct ino *i)
{
    const struct offline_tree *t = offline_cache_tree(fs);

    return t && !i->attributes.rev && i->attributes_rev > t->whole_rev && find_attributes_rev(t, ino_key(i));
}

static void note_directory(struct fs *fs, const struct ino *dir)
{
    struct shown_names *names = offline_cache_names(fs, dir->attributes_rev);
    const struct attributes defaults = {0};

    if (names && fs->options.kernel_checks && dir->linked)
        shown_names_note_attributes(names, ino_key(dir), attr_belong(dir) ? &dir->attributes : &defaults, dir->attributes_rev);
}

/* Returns the revision of the newest change that a file's inode has. */
static int64_t find_inode_rev(const struct fs *fs, const struct ino *i)
{
    int64_t rev = i->attributes.rev > i->mod_rev ? i->attributes.rev : i->mod_rev;

    return has_lost_attributes(fs, i) && i->attributes_rev > rev ? i->attributes_rev : rev;
}

void offline_reads_note_inode(struct fs *fs, const struct ino *i)
{
    if (!fs->keep || !shows_current_tree(i->view))
        return;
    if (i->kind == INO_DIR)
        note_directory(fs, i);
    else if (i->linked && i->mod_rev)
        offline_reads_note_file(fs, ino_key(i), find_inode_rev(fs, i));
}

void offline_reads_note_entry(struct fs *fs, const struct ino *i)
{
    if (i->view != VIEW_PLAIN || !torn_is(fs, i))
        offline_reads_note_inode(fs, i);
    else if (is_named_file(i))
        note(fs, ino_key(i), (struct shown){.existed_rev = i->mod_rev});
}

void offline_reads_note_name(const struct op *op, const struct view *view, struct slice key, bool exists)
{
    if (shows_current_tree(view))
        note(op->fs, key, exists ? (struct shown){.existed_rev = op->rev} : (struct shown){.absent_rev = op->rev});
}

void offline_reads_note_absent(struct op *op)
{
    bool has_name = op->ino->kind == INO_DIR ? !fs_is_top(op->fs, op->ino) : is_named_file(op->ino);

    if (op->fs->keep && has_name)
        offline_reads_note_name(op, op->ino->view, ino_key(op->ino), false);
}

void offline_reads_note_move(const struct op *op, struct slice prefix, bool exists)
{
    note(op->fs, prefix, (struct shown){.existed_rev = exists ? op->rev : 0, .absent_rev = op->rev});
}

void offline_reads_note_claim(const struct op *op, struct slice key)
{
    struct shown_names *names = op->predates_restore ? NULL : offline_cache_names(op->fs, op->rev - 1);

    if (names)
        shown_names_note_claim(names, key, process_group(op_pid(op)), op->rev);
}

/* ---- what the cache has ---- */

/* Returns the revision of a file's content or attributes, whichever is newer; 0 if it is absent. */
static int64_t find_file_rev(const struct offline_tree *t, struct slice key)
{
    int64_t rev = offline_tree_mod_rev(t, key), attributes_rev = find_attributes_rev(t, key);

    return rev && attributes_rev > rev ? attributes_rev : rev;
}

/* Returns whether the tree has the file, or a key in the directory, with a mod revision of at least rev. */
static bool has_name(struct offline_tree *t, struct slice key, int64_t rev)
{
    if (slice_ends_with_slash(key))
        return offline_tree_has_below(t, key, rev);
    return offline_tree_mod_rev(t, key) >= (rev ? rev : 1);
}

static bool would_go_back(const struct fs *fs, struct slice key)
{
    struct offline_tree *t = offline_cache_tree(fs);
    struct shown s = shown_names_find(offline_cache_names(fs, INT64_MAX), key);

    if (s.absent_rev > t->whole_rev && has_name(t, key, 0) && !has_name(t, key, s.absent_rev))
        return true;
    if (s.existed_rev <= t->whole_rev || !shown_exists(s))
        return false;
    return !has_name(t, key, 0) || (s.changed_rev > t->whole_rev && find_file_rev(t, key) < s.changed_rev);
}

/* Returns the revision of the caller's claim if the cache may lack an earlier change, and 0 otherwise. */
static int64_t find_unmet_claim_rev(const struct op *op)
{
    struct shown_names *names = offline_cache_names(op->fs, INT64_MAX);
    int64_t rev = names->claim_rev ? shown_names_claim_rev(names, process_group(op_pid(op))) : 0;

    return rev && !offline_cache_has_all_before(op->fs, rev) && !PLANTED(winner_reads_offline_cache) ? rev : 0;
}

/* The winner can read what the mount has written since, and what the watch has shown to be unchanged. */
static bool may_predate_claim(const struct fs *fs, struct slice key, int64_t claim_rev)
{
    struct offline_tree *t = offline_cache_tree(fs);
    int64_t rev = slice_ends_with_slash(key) ? 0 : find_file_rev(t, key);

    if (has_name(t, key, slice_ends_with_slash(key) ? t->whole_rev + 1 : claim_rev))
        return false;
    return fs_watch_rev(fs) < claim_rev - 1 || !heard_allows(&fs->store->heard, key, rev > t->whole_rev ? rev : t->whole_rev);
}

static bool is_too_old(const struct fs *fs, struct slice key, int64_t claim_rev)
{
    if (!key.len)
        return false;
    return (would_go_back(fs, key) && !PLANTED(offline_cache_goes_back)) || (claim_rev && may_predate_claim(fs, key, claim_rev));
}

/* The cache's response would rewind a torn inode (torn.h), which other callers share with the holder of a later lock or name. */
static bool is_needed_by_holder(struct fs *fs, const struct ino *i)
{
    if (!torn_is(fs, i) || i->mod_rev <= offline_cache_tree(fs)->whole_rev)
        return false;
    return offline_cache_names(fs, INT64_MAX)->claim_rev > i->mod_rev || fence_any_is_granted_after(fs, i->mod_rev);
}

/* An inode ignores an older response. If it has what was shown, it still serves a stat, and an open if it has the content too. */
static bool is_file_too_old(struct fs *fs, struct slice key, int64_t claim_rev)
{
    const struct ino *i = ino_find(&fs->table, VIEW_PLAIN, INO_FILE, key);
    struct shown s = shown_names_find(offline_cache_names(fs, INT64_MAX), key);
    bool has_shown = i && i->mod_rev && !torn_is(fs, i) && find_inode_rev(fs, i) >= s.changed_rev && i->mod_rev > s.absent_rev;

    if (i && is_needed_by_holder(fs, i))
        return true;
    if (has_shown && i->attributes_rev > offline_cache_tree(fs)->whole_rev && shown_exists(s))
        return claim_rev && may_predate_claim(fs, key, claim_rev);
    return is_too_old(fs, key, claim_rev);
}

bool offline_reads_reject_name(struct op *op, struct slice key, struct slice prefix)
{
    struct offline_tree *t = offline_cache_tree(op->fs);
    int64_t claim_rev;

    if (!op->call.is_offline || !t)
        return false;
    claim_rev = find_unmet_claim_rev(op);
    if (prefix.len && has_name(t, prefix, 0))
        op->linearizable = is_too_old(op->fs, prefix, claim_rev);
    else if (key.len && has_name(t, key, 0))
        op->linearizable = is_too_old(op->fs, prefix, 0) || is_file_too_old(op->fs, key, claim_rev);
    else
        op->linearizable = is_too_old(op->fs, prefix, claim_rev) || is_too_old(op->fs, key, claim_rev);
    return op->linearizable;
}

bool offline_reads_reject_file(struct op *op)
{
    return is_named_file(op->ino) && offline_reads_reject_name(op, ino_key(op->ino), slice_of(NULL, 0));
}

/* Below .revisions/, the mount's own writes must not show in a revision that precedes them. */
int64_t offline_reads_served_rev(const struct op *op, const struct offline_tree *t)
{
    const struct ino *i = op->parent ? op->parent : op->ino;
    bool names_revision = i && (i->view == VIEW_REVISIONS || i->view->rev);

    return names_revision && t->rev > t->whole_rev ? t->rev : op->listing.page_rev;
}

/* ---- the modes of directories ---- */

void offline_reads_request_modes(struct op *op, struct slice key)
{
    struct slice root = buf_slice(&op->fs->root);
    CLEANUP(buf_fini) struct buf name = {0};
    unsigned count = 0;

    /* A user whose permissions were narrowed has no cache, and may not read these keys. */
    if (!offline_cache_names(op->fs, INT64_MAX) || !op->fs->options.kernel_checks)
        return;
    do {
        key = ns_parent(key, root);
        attributes_key(true, key, &name);
        if (buf_len(&name))
            txn_range(&op->request, TXN_THEN, &(struct range_args){.key = buf_slice(&name)});
    } while (key.len > root.len && ++count < REQUESTED_MODES_MAX);
}

void offline_reads_take_modes(const struct op *op, struct slice response)
{
    struct shown_names *names = offline_cache_names(op->fs, INT64_MAX);

    if (names && op->fs->options.kernel_checks)
        offline_writes_take(NULL, names, NULL, buf_slice(&op->request), response);
}

bool offline_reads_is_ahead(const struct fs *fs, const struct ino *file)
{
    const struct offline_tree *t = offline_cache_tree(fs);

    return t && (file->mod_rev > t->whole_rev || file->attributes.rev > t->whole_rev);
}

bool offline_reads_find_new_modes(struct fs *fs, struct slice prefix, struct stat *ret_cached, struct stat *ret_new)
{
    const struct attributes *shown = shown_names_find_attributes(offline_cache_names(fs, INT64_MAX), prefix);
    const struct ino *any_dir = ino_by_id(&fs->table, INO_ROOT);
    const struct offline_tree *t = offline_cache_tree(fs);
    CLEANUP(buf_fini) struct buf key = {0};
    const Mvccpb__KeyValue *marker;
    struct attributes cached;

    if (!shown)
        return false;
    attributes_key(true, prefix, &key);
    attributes_read(&cached, offline_tree_find(t, buf_slice(&key)), 0, &fs->arena);
    if (cached.rev >= shown->rev && shown->rev)
        return false;
    marker = offline_tree_find(t, prefix);
    attr_fill_owner(fs, any_dir, marker ? attributes_of_key(&cached, marker) : NULL, ret_cached);
    attr_fill_owner(fs, any_dir, shown, ret_new);
    return true;
}

/* ---- listings ---- */

bool offline_reads_reject_listing(struct op *op)
{
    const struct offline_tree *t = offline_cache_tree(op->fs);
    struct slice prefix = ino_key(op->parent);
    int64_t claim_rev;

    if (!op->call.is_offline || !t)
        return false;
    claim_rev = find_unmet_claim_rev(op);
    if (claim_rev && offline_tree_mod_rev(t, prefix) < claim_rev) /* the winner knows that its own directory was empty */
        op->linearizable = true;
    else
        op->linearizable = !fs_is_top(op->fs, op->parent) && is_too_old(op->fs, prefix, 0);
    return op->linearizable;
}

bool offline_reads_reject_page(const struct op *op)
{
    const struct offline_tree *t = offline_cache_tree(op->fs);

    return op->call.is_offline && op->listing.page_rev && t && op->listing.page_rev != t->whole_rev;
}

static void add_shown_child(void *arg, struct slice key)
{
    struct op *op = arg;
    struct slice component = slice_behind(key, ino_key(op->parent).len);
    bool is_dir = slice_ends_with_slash(key);

    if (!shown_exists(shown_names_find(offline_cache_names(op->fs, INT64_MAX), key)) || !is_too_old(op->fs, key, 0))
        return;
    component.len -= is_dir;
    listing_add_name(op->listing.list, fs_is_top(op->fs, op->parent), component, is_dir);
}

static bool is_outdated_child(void *arg, const struct child *c)
{
    const struct op *op = arg;
    CLEANUP(buf_fini) struct buf key = {0};

    if (c->value || c->pending || !(c->component_len || c->dir))
        return false;
    buf_append_slice(&key, ino_key(op->parent));
    buf_append_slice(&key, child_component(op->listing.list, c));
    buf_append(&key, "/", c->dir);
    return is_too_old(op->fs, buf_slice(&key), 0);
}

void offline_reads_finish_listing(struct op *op)
{
    struct listing *l = op->listing.list;
    struct shown_names *names = offline_cache_names(op->fs, l->rev);

    if (op->call.is_offline && offline_cache_tree(op->fs)) {
        listing_remove_if(l, is_outdated_child, op);
        shown_names_visit(offline_cache_names(op->fs, INT64_MAX), ino_key(op->parent), add_shown_child, op);
    } else if (names && shows_current_tree(op->parent->view) && !l->is_partial) {
        shown_names_note_listing(names, ino_key(op->parent), l);
    }
}
