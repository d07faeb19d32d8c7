/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/undo.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/order.h"
#include "ctl/tree/path.h"
#include "ctl/tree/path_history.h"
#include "proto/pending.h"
#include "fskeys/ns.h"
#include "proto/attributes.pb-c.h"

/* ---- changed files ---- */

static void add(struct undo *u, struct slice key, bool is_attributes, bool is_removed)
{
    u->list = mem_grow(u->list, &u->cap, u->count + 1, sizeof *u->list);
    u->list[u->count++] = (struct undo_file){.key = arena_copy(&u->arena, key),
                                             .is_changed = !is_attributes,
                                             .is_removed = !is_attributes && is_removed,
                                             .are_attributes_changed = is_attributes,
                                             .are_attributes_removed = is_attributes && is_removed};
}

static void on_change(void *arg, struct slice key, bool is_attributes, const Mvccpb__Event *e)
{
    add(arg, key, is_attributes, e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE);
}

static bool is_directory(const struct undo_file *f)
{
    return slice_ends_with_slash(f->key);
}

/* Sorts the list and leaves one entry per file. */
static void undo_merge(struct undo *u)
{
    CLEANUP(buf_fini) struct buf key = {0};
    size_t kept = 0;

    if (u->count)
        qsort(u->list, u->count, sizeof *u->list, order_slices);
    for (size_t i = 0; i < u->count; i++) {
        struct undo_file *f = &u->list[i], *last = kept ? &u->list[kept - 1] : NULL;
        if (last && slice_equal(last->key, f->key)) {
            last->is_changed |= f->is_changed;
            last->is_removed |= f->is_removed;
            last->are_attributes_changed |= f->are_attributes_changed;
            last->are_attributes_removed |= f->are_attributes_removed;
            if (!S_ISDIR(last->written_mode) && f->written_mode) /* a directory shares its entry with its file %empty */
                last->written_mode = f->written_mode;
            continue;
        }
        attributes_key(is_directory(f), f->key, &key);
        f->attributes = arena_copy(&u->arena, buf_slice(&key));
        u->list[kept++] = *f;
    }
    u->count = kept;
}

/* ---- reading their keys ---- */

/* Attribute keys sort first, and are always read with their values. */
static enum status read_state(const struct undo *u, struct client *c, bool needs_values, struct key_set *k, struct error *ret_error)
{
    CLEANUP(free_cleanup) struct slice *list = mem_alloc((2 * u->count + 1) * sizeof *list);

    for (size_t i = 0; i < u->count; i++) {
        list[i] = u->list[i].attributes;
        list[u->count + i] = u->list[i].key;
    }
    RETURN_IF_ERROR(key_set_read_each(k, c, list, u->count, ret_error));
    k->is_keys_only = !needs_values;
    return key_set_read_each(k, c, list + u->count, u->count, ret_error);
}

enum status undo_read_now(struct undo *u, struct client *c, struct error *ret_error)
{
    key_set_fini(&u->own_now);
    key_set_init(&u->own_now);
    u->now = &u->own_now;
    return read_state(u, c, false, &u->own_now, ret_error);
}

static void undo_init(struct undo *u, struct slice path, int64_t rev)
{
    CLEANUP(buf_fini) struct buf top = {0};

    *u = (struct undo){.rev = rev, .before = &u->own_before, .now = &u->own_now};
    arena_init(&u->arena);
    key_set_init(&u->own_before);
    key_set_init(&u->own_now);
    buf_append_slice(&top, path);
    if (!slice_ends_with_slash(path))
        buf_append_byte(&top, '/');
    u->top = arena_copy(&u->arena, buf_slice(&top));
}

static enum status read_revisions(struct undo *u, struct client *c, struct slice key, int64_t first_rev, int64_t last_rev,
                                  struct error *ret_error)
{
    struct path_query p = {.key = key, .first_rev = first_rev, .last_rev = last_rev, .is_exact = true, .change_fn = on_change, .arg = u};

    undo_init(u, key, last_rev);
    u->own_before.rev = first_rev - 1;
    if (first_rev <= last_rev)
        RETURN_IF_ERROR(history_read_path(&p, c, ret_error));
    undo_merge(u);
    return read_state(u, c, true, &u->own_before, ret_error);
}

enum status undo_read(struct undo *u, struct client *c, struct slice key, int64_t rev, struct error *ret_error)
{
    RETURN_IF_ERROR(read_revisions(u, c, key, rev, rev, ret_error));
    return undo_read_now(u, c, ret_error);
}

/* Returns the attributes of the entry e of a set, or an empty message. */
static struct slice attributes_without_id(struct undo *u, const struct key_set *keys, const struct undo_file *f, const struct entry *e)
{
    CLEANUP(buf_fini) struct buf message = {0};

    if (e->attributes)
        buf_append_slice(&message, value_of(key_set_find(keys, f->attributes)));
    attributes_set_file_id(&message, 0);
    return arena_copy(&u->arena, buf_slice(&message));
}

/* The file ID does not count, because a revert writes a new one. */
static bool has_same_attributes(struct undo *u, const struct undo_file *f)
{
    struct entry before = entry_of_key(u->before, f->key, is_directory(f), &u->arena);
    struct entry now = entry_of_key(u->now, f->key, is_directory(f), &u->arena);

    return before.mode == now.mode && attributes_equal_but_for_times(attributes_without_id(u, u->before, f, &before),
                                                                     attributes_without_id(u, u->now, f, &now), &u->arena);
}

static enum status read_old_and_current(struct undo *u, struct client *c, struct slice key, int64_t old_rev, int64_t current_rev,
                                        struct error *ret_error)
{
    RETURN_IF_ERROR(read_revisions(u, c, key, old_rev + 1, current_rev, ret_error));
    u->own_now.rev = current_rev;
    return read_state(u, c, true, &u->own_now, ret_error);
}

/* A service that registers again gets another lease, which is no change. */
static bool has_same_content(const Mvccpb__KeyValue *old, const Mvccpb__KeyValue *now)
{
    return !old->lease == !now->lease && slice_equal(value_of(old), value_of(now));
}

/* Moves the files that differ from their old state to the front, and returns their number. */
static size_t keep_different(struct undo *u)
{
    size_t kept = 0;

    for (size_t i = 0; i < u->count; i++) {
        struct undo_file f = u->list[i];
        const Mvccpb__KeyValue *old = key_set_find(u->before, f.key), *now = key_set_find(u->now, f.key);
        f.is_changed = !old != !now || (old && !has_same_content(old, now));
        f.are_attributes_changed = !has_same_attributes(u, &f);
        if (f.is_changed || f.are_attributes_changed)
            u->list[kept++] = f;
    }
    return kept;
}

enum status undo_read_since(struct undo *u, struct client *c, struct slice key, int64_t old_rev, int64_t current_rev,
                            struct error *ret_error)
{
    enum status st = read_old_and_current(u, c, key, old_rev, current_rev, ret_error);
    size_t kept = st == ST_OK ? keep_different(u) : 0;

    u->is_since = true;
    u->same_count = u->count - kept;
    u->count = kept;
    return st;
}

static mode_t mode_in(struct undo *u, struct slice message)
{
    const Raftfs__Attributes *m = raftfs__attributes__unpack(&u->arena.allocator, message.len, message.data);

    return m ? m->mode : 0;
}

/* Lists the files that the steps write. A stamp belongs to none. */
static void add_written(struct undo *u, const struct step_list *steps)
{
    CLEANUP(buf_fini) struct buf owner = {0};

    for (size_t i = 0; i < steps->count; i++)
        for (size_t k = 0; k < steps->list[i]->n_success; k++) {
            const Raftfs__Write *w = steps->list[i]->success[k];
            if (w->key.len && w->key.data[0]) {
                add(u, slice_of_field(w->key), false, w->remove);
            } else if (attributes_owner_key(slice_of_field(w->key), &owner)) {
                add(u, buf_slice(&owner), true, w->remove);
                u->list[u->count - 1].written_mode = mode_in(u, slice_of_field(w->value));
            }
        }
    undo_merge(u);
}

enum status undo_save(struct undo *u, struct client *c, const struct changes *ch, struct error *ret_error)
{
    undo_init(u, ch->directory, 0);
    u->is_saved = true;
    add_written(u, &ch->steps);
    return read_state(u, c, true, &u->own_before, ret_error);
}

void undo_fini(struct undo *u)
{
    free(u->list);
    free(u->left);
    key_set_fini(&u->own_before);
    key_set_fini(&u->own_now);
    arena_fini(&u->arena);
}

/* ---- later changes ---- */

static int64_t rev_of(const Mvccpb__KeyValue *kv)
{
    return kv ? kv->mod_revision : 0;
}

bool undo_is_outdated(const struct undo *u, const struct undo_file *f, int64_t *ret_rev)
{
    int64_t file = rev_of(key_set_find(u->now, f->key)), attributes = rev_of(key_set_find(u->now, f->attributes));

    if (f->is_changed && file != (f->is_removed ? 0 : u->rev)) {
        *ret_rev = file;
        return true;
    }
    *ret_rev = attributes;
    return f->are_attributes_changed && attributes != (f->are_attributes_removed ? 0 : u->rev);
}

/* ---- restoring a file ---- */

/* The operation that restores one key, given the state in undo.now. */
struct undo_step {
    struct slice key;
    int64_t rev; /* current mod revision; 0: the key is absent */
    enum { UNDO_NOTHING, UNDO_PUT, UNDO_DELETE } act;
    struct slice value;
    int64_t lease; /* as for txn_put */
};

struct undo_steps {
    struct undo_step file, attributes;
};

static bool exists_after_undo(const struct undo *u, const struct undo_file *f)
{
    return f->fate != FATE_EXPIRED && key_set_find(f->is_changed ? u->before : u->now, f->key);
}

/* Returns the file's old attributes with the file ID `id`, encoded for the restored key, or an empty slice if it needs none. */
static struct slice old_attributes(struct undo *u, const struct undo_file *f, const struct entry *before, const struct entry *now,
                                   uint64_t id)
{
    const Mvccpb__KeyValue *stored = before->attributes ? key_set_find(u->before, f->attributes) : NULL;
    struct attributes_file from = {0}, to = {0};
    CLEANUP(attributes_fini) struct attributes old = {0};
    CLEANUP(buf_fini) struct buf encoded = {0};

    if (before->kv)
        from = (struct attributes_file){before->kv->create_revision, before->kv->mod_revision};
    if (now->kv)
        to = (struct attributes_file){now->kv->create_revision, f->is_changed ? 0 : now->kv->mod_revision};
    attributes_read_retained(&old, stored, stored ? stored->mod_time : 0, &u->arena);
    if (id != old.file_id)
        attributes_rename(&old, &from, &to, id, &u->arena, &encoded);
    else
        (void)attributes_move(&old, &from, &to, &u->arena, &encoded);
    return arena_copy(&u->arena, buf_slice(&encoded));
}

static bool keeps_later_attributes(const struct undo *u, const struct entry *now)
{
    return u->is_saved && now->kind != ENTRY_LINK && now->attributes && now->attributes->rev > u->rev;
}

/* Returns whether the undo puts another file in the place of the current one, which exists. */
static bool replaces_file(const struct undo *u, const struct undo_file *f, const struct entry *before, const struct entry *now)
{
    if (before->kind == ENTRY_LINK || now->kind == ENTRY_LINK)
        return f->is_changed || before->kind != now->kind;
    if (!f->is_changed || is_directory(f) || keeps_later_attributes(u, now))
        return false;
    return before->kv->create_revision != now->kv->create_revision || before->file_id != now->file_id;
}

/* Returns the mode of a file that keeps its later attributes. */
static mode_t merged_mode(const struct undo_file *f, const struct entry *before, const struct entry *now)
{
    return now->attributes->mode == f->written_mode ? before->mode : now->mode;
}

/* Returns whether the undo gives an existing file or directory a mode or an owner that excludes some of its readers. */
static bool loses_readers(const struct undo *u, const struct undo_file *f, const struct entry *before, const struct entry *now)
{
    struct entry after = *before;

    if (!f->are_attributes_changed && !is_directory(f))
        return false;
    if (keeps_later_attributes(u, now)) {
        after = *now;
        after.mode = merged_mode(f, before, now);
    }
    return entry_loses_readers(now, &after);
}

/* Returns whether the undo writes content that the file's open descriptors must not get. */
static bool needs_new_id(const struct undo *u, const struct undo_file *f, const struct entry *before, const struct entry *now)
{
    if (!f->is_changed || now->kind != ENTRY_FILE)
        return false;
    return f->is_restricted || loses_readers(u, f, before, now);
}

static bool is_restricted_directory(struct undo *u, const struct undo_file *f)
{
    struct entry before, now;

    if (!is_directory(f))
        return false;
    before = entry_of_key(u->before, f->key, true, &u->arena);
    now = entry_of_key(u->now, f->key, true, &u->arena);
    return loses_readers(u, f, &before, &now);
}

/* Marks the files below the directories that lose readers. */
static void mark_restricted(struct undo *u)
{
    struct slice restricted = {0};

    for (struct undo_file *f = u->list; f < u->list + u->count; f++) {
        f->is_restricted = restricted.len && slice_has_prefix(f->key, restricted);
        if (!f->is_restricted && is_restricted_directory(u, f))
            restricted = f->key;
    }
}

/* Finds the step for the attributes of a file that exists after the undo. */
static void restore_attributes(struct undo *u, const struct undo_file *f, const struct entry *before, struct entry now,
                               struct undo_steps *s)
{
    /* raftd requires an automatic rollback to restore the exact attributes (raftd/state/auth/rollback_rules.h). */
    bool keeps_old_id = !now.kv || u->rev == PENDING_REV;
    bool is_replaced = !keeps_old_id && replaces_file(u, f, before, &now);
    bool has_new_id = is_replaced || (!keeps_old_id && needs_new_id(u, f, before, &now));
    bool keeps_attributes = now.kv && !is_replaced && !f->are_attributes_changed;
    const Mvccpb__KeyValue *stored = key_set_find(u->now, f->attributes);

    if (keeps_attributes && !has_new_id)
        return;
    if (has_new_id)
        now.file_id = entry_next_id(&now);
    else if (keeps_old_id)
        now.file_id = before->attributes ? before->file_id : 0;
    if (keeps_attributes)
        s->attributes.value = entry_encode_id(&now, stored, &u->arena);
    else if (!is_replaced && keeps_later_attributes(u, &now))
        s->attributes.value = entry_encode_mode(&now, stored, merged_mode(f, before, &now), f->is_changed, &u->arena);
    else
        s->attributes.value = old_attributes(u, f, before, &now, now.file_id);
    if (s->attributes.value.len)
        s->attributes.act = UNDO_PUT;
    else
        s->attributes.act = s->attributes.rev ? UNDO_DELETE : UNDO_NOTHING;
}

static void undo_find_steps(struct undo *u, const struct undo_file *f, struct undo_steps *ret_steps)
{
    struct entry before = entry_of_key(u->before, f->key, is_directory(f), &u->arena);
    struct entry now = entry_of_key(u->now, f->key, is_directory(f), &u->arena);
    struct undo_steps s = {.file = {.key = f->key, .rev = rev_of(now.kv)},
                           .attributes = {.key = f->attributes, .rev = rev_of(key_set_find(u->now, f->attributes))}};

    if (f->fate == FATE_EXPIRED) {
        s.file.act = UNDO_DELETE;
    } else if (f->is_changed && before.kv) {
        s.file.act = UNDO_PUT;
        s.file.value = value_of(before.kv);
        s.file.lease = f->fate == FATE_KEEPS_LEASE ? LEASE_KEPT : before.kv->lease;
    } else if (f->is_changed && now.kv) {
        s.file.act = UNDO_DELETE;
    }
    if (exists_after_undo(u, f))
        restore_attributes(u, f, &before, now, &s);
    else if (s.attributes.rev)
        s.attributes.act = UNDO_DELETE;
    *ret_steps = s;
}

/* ---- directory stamps ---- */

/*
 * A change to a directory's stamp. A directory that gains or loses an entry is stamped, and one that the revision created loses its
 * stamp. As in a publication, nothing above undo.top is stamped, except the parent of a single file.
 */
struct undo_stamp {
    struct slice key, directory; /* the key must be first, for order_slices */
    bool is_stamped;             /* write the stamp if the directory remains */
    bool may_vanish;             /* the revision created the directory: delete the stamp unless others have written there since */
};

struct stamps {
    struct undo_stamp *list;
    size_t count, cap;
    struct slice previous; /* the last key whose stamps were added */
    struct ancestor_budget budget;
};

static void add_stamp(struct undo *u, struct stamps *s, struct slice directory, bool is_stamped, bool may_vanish)
{
    CLEANUP(buf_fini) struct buf name = {0};

    if (!is_stamped && !may_vanish)
        return;
    attributes_stamp_key(directory, &name);
    s->list = mem_grow(s->list, &s->cap, s->count + 1, sizeof *s->list);
    s->list[s->count++] = (struct undo_stamp){
        .key = arena_copy(&u->arena, buf_slice(&name)), .directory = directory, .is_stamped = is_stamped, .may_vanish = may_vanish};
}

/* Adds the stamps for a file or directory marker that is created or deleted, and for the parents that appear or vanish with it. */
static void add_stamps(struct undo *u, struct stamps *s, struct slice key)
{
    bool is_entry = !slice_ends_with_slash(key), continues = true;
    struct slice directory = is_entry ? parent_prefix(key) : key;
    size_t done_len = slice_common_prefix_len(s->previous, directory);
    size_t limit_len = ancestor_budget_take(&s->budget, directory, done_len).len;
    size_t shallow_len = limit_len > u->top.len ? limit_len : u->top.len;

    s->previous = key;
    if (directory.len < u->top.len) { /* the path is a single file, and this is its parent */
        add_stamp(u, s, directory, !u->is_confined, false);
        return;
    }
    while (continues) {
        bool may_vanish = !key_set_has_prefix(u->before, directory);
        add_stamp(u, s, directory, is_entry, may_vanish);
        is_entry = directory.len == key.len; /* a marker is an entry of the parent directory */
        continues = directory.len > u->top.len && (is_entry || may_vanish);
        directory = parent_prefix(directory);
        if (!is_entry && directory.len > shallow_len) /* a deeper stamp stays, as after a delete by an etcd client */
            directory.len = shallow_len;
        continues &= is_entry || directory.len > done_len;
    }
}

/* Lists each stamp once and returns their number. The caller frees *ret_list. */
static size_t undo_list_stamps(struct undo *u, struct undo_stamp **ret_list)
{
    struct stamps s = {0};
    size_t kept = 0;

    for (size_t i = 0; i < u->count; i++)
        if (!exists_after_undo(u, &u->list[i]) != !key_set_find(u->now, u->list[i].key))
            add_stamps(u, &s, u->list[i].key);
    if (s.count)
        qsort(s.list, s.count, sizeof *s.list, order_slices);
    for (size_t i = 0; i < s.count; i++)
        if (kept && slice_equal(s.list[kept - 1].key, s.list[i].key))
            s.list[kept - 1].is_stamped |= s.list[i].is_stamped;
        else
            s.list[kept++] = s.list[i];
    *ret_list = s.list;
    return kept;
}

/* ---- building the steps ---- */

/* A required step omits the condition for an absent key that stays absent: most files have no attributes, and conditions are limited. */
static void stage_step(struct step_list *steps, const struct undo_step *s, bool is_required)
{
    if (!is_required || s->act != UNDO_NOTHING || s->rev)
        step_list_if_rev(steps, s->key, slice_of(NULL, 0), s->rev);
    if (s->act == UNDO_PUT)
        step_list_put(steps, s->key, s->value);
    else if (s->act == UNDO_DELETE)
        step_list_delete(steps, s->key);
}

static void stage_stamp(const struct undo *u, const struct undo_stamp *s, struct step_list *steps)
{
    CLEANUP(buf_fini) struct buf end = {0};

    step_list_begin(steps, false);
    if (!s->may_vanish) {
        step_list_put(steps, s->key, slice_of(NULL, 0));
        return;
    }
    ns_prefix_end(s->directory, &end);
    step_list_if_rev(steps, s->directory, buf_slice(&end), u->rev);
    step_list_delete(steps, s->key);
    if (s->is_stamped)
        step_list_else_put(steps, s->key, slice_of(NULL, 0));
}

/*
 * Appends the steps, and returns the lowest directory that holds all that they touch, within limit_depth(). If is_required, a file that
 * differs from u->now fails the commit; otherwise it is skipped.
 */
static struct slice build_steps(struct undo *u, bool is_required, struct step_list *steps)
{
    struct slice first = u->list[0].key, directory = slice_ends_with_slash(first) ? first : parent_prefix(first);
    CLEANUP(free_cleanup) struct undo_stamp *stamps = NULL;
    size_t count = undo_list_stamps(u, &stamps);

    steps->restores = true;
    mark_restricted(u);
    for (size_t i = 0; i < u->count; i++) {
        struct undo_steps s;
        undo_find_steps(u, &u->list[i], &s);
        s.attributes.value = arena_copy(&steps->arena, s.attributes.value); /* the steps may outlive u */
        step_list_begin(steps, is_required);
        step_list_attach(steps, s.file.lease);
        if (is_restricted_directory(u, &u->list[i]))
            step_list_mark_restriction(steps);
        stage_step(steps, &s.file, is_required);
        stage_step(steps, &s.attributes, is_required);
    }
    for (size_t i = 0; i < count; i++) {
        stage_stamp(u, &stamps[i], steps);
        directory = common_directory(directory, stamps[i].directory);
    }
    return limit_depth(common_directory(directory, u->list[u->count - 1].key));
}

void undo_build(struct undo *u, bool is_dry_run, struct changes *ret_changes)
{
    changes_init(ret_changes, u->list[0].key, is_dry_run); /* the user may have permission for only this key */
    ret_changes->directory = build_steps(u, true, &ret_changes->steps);
}

static void predict_key(struct undo *u, struct slice key, bool is_changed, bool is_removed)
{
    const Mvccpb__KeyValue *old = key_set_find(u->before, key);
    Mvccpb__KeyValue *kv;

    if (is_changed ? is_removed : !old)
        return;
    kv = arena_alloc(&u->own_now.arena, sizeof *kv);
    mvccpb__key_value__init(kv);
    kv->key = field_of_slice(key);
    kv->create_revision = old ? old->create_revision : u->rev;
    kv->mod_revision = is_changed ? u->rev : old->mod_revision;
    key_set_append(&u->own_now, kv);
}

void undo_predict_now(struct undo *u)
{
    u->rev = u->before->rev + 1;
    for (size_t i = 0; i < u->count; i++) {
        const struct undo_file *f = &u->list[i];
        predict_key(u, f->key, f->is_changed, f->is_removed);
        predict_key(u, f->attributes, f->are_attributes_changed, f->are_attributes_removed);
    }
    key_set_sort(&u->own_now);
}

/* Predicts the keys after the publication. Written keys get PENDING_REV, because their revision is not known yet. */
static void predict_keys(const struct tree_diff *d, const struct key_set *current, struct key_set *after)
{
    for (size_t i = 0; i < d->target_count; i++) {
        const struct target_key *w = &d->targets[i];
        const Mvccpb__KeyValue *old = key_set_find(current, w->key);
        Mvccpb__KeyValue *kv = arena_alloc(&after->arena, sizeof *kv);
        mvccpb__key_value__init(kv);
        kv->key = field_of_slice(w->key);
        kv->create_revision = old ? old->create_revision : 0;
        kv->mod_revision = w->is_written || !old ? PENDING_REV : old->mod_revision;
        key_set_append(after, kv);
    }
}

enum status undo_build_rollback(const struct tree_diff *d, struct key_set *current, struct client *c, struct changes *ch,
                                struct error *ret_error)
{
    CLEANUP(free_cleanup) struct slice *written = mem_alloc((ch->steps.count + 1) * sizeof *written);
    CLEANUP(undo_fini) struct undo u = {0};

    undo_init(&u, ch->directory, PENDING_REV);
    u.before = current;
    predict_keys(d, current, &u.own_now);
    for (size_t i = 0; i < ch->steps.count; i++)
        written[i] = slice_of_field(ch->steps.list[i]->success[0]->key);
    add_written(&u, &ch->steps);
    RETURN_IF_ERROR(key_set_fetch_values(current, c, written, ch->steps.count, ret_error));
    if (u.count)
        (void)build_steps(&u, false, &ch->rollback);
    return ST_OK;
}

/* ---- the summary ---- */

/* Returns whether a directory has keys besides its marker. Returns false if they cannot be read. */
static bool has_entries(struct client *c, struct slice directory, int64_t rev)
{
    CLEANUP(buf_fini) struct buf from = {0}, end = {0};
    Etcdserverpb__RangeResponse *r = NULL;
    struct range_args a = {.limit = 1, .rev = rev, .keys_only = true};
    CLEANUP(store_view_fini) struct store_view v = {0};
    struct error ignored;

    buf_append_slice(&from, directory);
    buf_append_byte(&from, 0);
    ns_prefix_end(directory, &end);
    a.key = buf_slice(&from);
    a.end = buf_slice(&end);
    store_view_init(&v, c);
    return store_view_range(&v, &a, &r, &ignored) == ST_OK && r->n_kvs;
}

static struct summary_line summarize_file(struct undo *u, struct client *c, const struct undo_file *f)
{
    bool is_dir = is_directory(f) && !key_is_file(key_set_find(u->before, f->key)) && !key_is_file(key_set_find(u->now, f->key));
    struct entry before = entry_of_key(u->before, f->key, is_dir, &u->arena), now = entry_of_key(u->now, f->key, is_dir, &u->arena);
    struct summary_line line = {f->key, now.kv ? now.mode : 0, now.mode, f->is_changed && !is_dir};
    struct undo_steps s;

    undo_find_steps(u, f, &s);
    if (!exists_after_undo(u, f))
        line.new_mode = 0;
    else if (s.attributes.act == UNDO_PUT)
        line.new_mode = before.mode;
    else if (s.attributes.act == UNDO_DELETE || (f->is_changed && now.kind == ENTRY_LINK))
        line.new_mode = entry_default_mode(is_dir);
    /* Without its marker, a directory that has entries has the default mode. */
    if (is_dir && !line.old_mode != !line.new_mode && (line.old_mode | line.new_mode) != entry_default_mode(true) &&
        has_entries(c, f->key, line.old_mode ? u->rev - 1 : u->now->rev)) {
        if (line.old_mode)
            line.new_mode = entry_default_mode(true);
        else
            line.old_mode = entry_default_mode(true);
    }
    return line;
}

void undo_summarize(struct undo *u, struct client *c, struct summary *summary)
{
    for (size_t i = 0; i < u->count; i++)
        summary_add(summary, summarize_file(u, c, &u->list[i]));
}
