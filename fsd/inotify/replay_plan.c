/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inotify/replay_plan.h"

#include "common/cleanup.h"
#include "common/log.h"
#include "common/mem.h"
#include "fsd/inotify/replaced_dirs.h"

#define UNWATCHED_DIR "\0unwatched/" /* a name below the root that the thread's lookups make up */

/* ---- names ---- */

/* Where a mount shows a key. */
struct place {
    struct buf dir; /* the prefix; the mount's root stands for its own parent */
    struct buf name;
    bool is_unwatched; /* the made-up directory of add_path() stands for dir */
};

static void place_fini(struct place *p)
{
    buf_fini(&p->dir);
    buf_fini(&p->name);
}

static void place_set_unwatched(struct place *p)
{
    buf_clear(&p->dir);
    buf_clear(&p->name);
    buf_append_text(&p->name, "moved");
    p->is_unwatched = true;
}

static void find_place(const struct fs *fs, struct slice key, bool is_dir, bool is_hidden, struct place *ret_place)
{
    struct slice root = buf_slice(&fs->root), dir = ns_parent(key, root);

    if (is_hidden) {
        buf_append_slice(&ret_place->dir, key);
        buf_append_byte(&ret_place->dir, '/');
        buf_append_text(&ret_place->name, "%value");
        return;
    }
    if (is_dir && key.len == root.len) {
        buf_append_slice(&ret_place->dir, key);
        buf_append_byte(&ret_place->name, '.');
        return;
    }
    if (!is_dir && slice_ends_with_slash(key))
        dir = key;
    buf_append_slice(&ret_place->dir, dir);
    ns_name_of(slice_of(key.data + dir.len, key.len - dir.len - is_dir), dir.len <= root.len, &ret_place->name);
}

/* Offsets into replay.names, which may be reallocated until all names are added. */
struct offsets {
    size_t dir, name;
};

static struct replay_path path_at(struct buf *names, struct offsets at, const struct ino *dir)
{
    const char *text = (const char *)buf_slice(names).data;

    return (struct replay_path){.dir = text + at.dir, .name = text + at.name, .dir_ino = dir ? dir->id : 0};
}

/* ---- one replay ---- */

/* Returns the inode that this revision removed from key, with a reference, or NULL. */
static struct ino *hold_removed(struct replay_queue *all, const struct view *view, const struct file_action *a, struct slice key)
{
    struct ino *i = a->is_dir ? replaced_dirs_take(all, view, key) : NULL;

    if (i)
        return i;
    i = find_known(all->fs, view, a->is_dir ? INO_DIR : INO_FILE, key);
    if (!i || (!a->is_dir && i->mod_rev >= all->change_rev))
        return NULL;
    ino_hold(i);
    return i;
}

/* An action with the places of its keys. `to` is empty unless it is a rename. */
struct placed_action {
    struct file_action a;
    struct place at, to;
    bool keeps_inode;    /* the inode that the key has now is not the removed one */
    struct ino *removed; /* with keeps_inode: the removed one, or NULL; not owned */
};

static void placed_action_fini(struct placed_action *p)
{
    place_fini(&p->at);
    place_fini(&p->to);
}

static void place_action(const struct replay_queue *all, const struct file_action *a, struct placed_action *ret_placed)
{
    const struct key_index *index = rescan_index(all->rescan);
    bool is_removed = a->kind == ACTION_REMOVE || a->kind == ACTION_RENAME;
    bool is_hidden = !a->is_dir && key_index_hides(index, a->key, is_removed ? all->change_rev : INT64_MAX);

    ret_placed->a = *a;
    find_place(all->fs, a->key, a->is_dir, is_hidden, &ret_placed->at);
    if (a->kind == ACTION_RENAME)
        find_place(all->fs, a->to, a->is_dir, !a->is_dir && key_index_hides(index, a->to, INT64_MAX), &ret_placed->to);
}

/*
 * Fills in one path of a replay. The changes in a directory that the kernel does not know are not replayed. So a watch that is added there
 * while this replay waits must not get its move or removal, which may have been undone since. A made-up directory gets that event instead.
 */
static struct offsets add_path(struct fs *fs, struct replay *r, const struct place *p, struct buf *ret_dir_key)
{
    bool is_removal = r->job.kind == ACTION_REMOVE || r->job.kind == ACTION_RENAME;
    bool is_watchable = !p->is_unwatched && find_known(fs, r->view, INO_DIR, buf_slice(&p->dir));
    struct offsets at = {.dir = buf_len(&r->names)};

    if (is_removal && !is_watchable) {
        buf_append_slice(ret_dir_key, buf_slice(&fs->root));
        buf_append(ret_dir_key, UNWATCHED_DIR, sizeof UNWATCHED_DIR - 1);
        if (ret_dir_key == &r->to_dir_key) /* the two names may be equal */
            buf_append(ret_dir_key, UNWATCHED_DIR, sizeof UNWATCHED_DIR - 1);
        r->job.is_made_up = true;
    } else {
        buf_append_slice(ret_dir_key, buf_slice(&p->dir));
    }
    replay_append_dir(fs, r->view, buf_slice(ret_dir_key), &r->names);
    buf_append_byte(&r->names, 0);
    at.name = buf_len(&r->names);
    buf_append_slice(&r->names, buf_slice(&p->name));
    buf_append_byte(&r->names, 0);
    return at;
}

static struct replay *replay_new(struct replay_queue *all, const struct view *view, const struct placed_action *p, const struct ino *dir)
{
    const struct file_action *a = &p->a;
    struct replay *r = mem_zero(sizeof *r);
    struct offsets at, to = {0};

    r->job = (struct replay_job){.kind = a->kind, .is_dir = a->is_dir, .has_content = a->has_content};
    r->view = view;
    at = add_path(all->fs, r, &p->at, &r->dir_key);
    if (a->kind == ACTION_RENAME)
        to = add_path(all->fs, r, &p->to, &r->to_dir_key);
    r->job.at = path_at(&r->names, at, dir);
    r->job.to = path_at(&r->names, to, NULL);
    buf_append_slice(&r->key, a->key);
    buf_append_slice(&r->to_key, a->to);
    r->rev = all->change_rev;
    r->private_rev = a->private_rev;
    r->last_write = all->fs->ops->writes;
    if ((a->kind == ACTION_REMOVE || a->kind == ACTION_RENAME) && !p->keeps_inode)
        r->removed = hold_removed(all, view, a, a->key);
    if (p->removed) {
        ino_hold(p->removed);
        r->removed = p->removed;
    }
    if (a->kind == ACTION_RENAME && !p->to.is_unwatched)
        r->replaced = hold_removed(all, view, a, a->to);
    return r;
}

/* Returns whether the kernel knows the changed inode, or the directory that a rename moves it to. */
static bool knows_inode_or_destination(struct fs *fs, const struct view *view, const struct placed_action *p)
{
    if (p->removed || find_known(fs, view, p->a.is_dir ? INO_DIR : INO_FILE, p->a.key))
        return true;
    return p->a.kind == ACTION_RENAME && find_known(fs, view, INO_DIR, buf_slice(&p->to.dir));
}

/* Returns NULL if no process can be watching, or if the queue is full. */
static struct replay *enqueue_placed(struct replay_queue *all, const struct view *view, const struct placed_action *p)
{
    struct fs *fs = all->fs;
    const struct ino *dir = find_known(fs, view, INO_DIR, buf_slice(&p->at.dir));
    struct replay *r;
    bool is_of_rename = p->a.kind == ACTION_RENAME || p->a.is_moved || p->keeps_inode;
    bool drops_events = all->count >= REPLAY_QUEUE_MAX || (all->is_truncated && !is_of_rename);

    if (!dir && !knows_inode_or_destination(fs, view, p))
        return NULL;
    if (drops_events && !all->is_full) {
        log_warning("mount.inotify_overflow", "the inotify queue is full; dropping events (.watch drops none) limit=%u", REPLAY_QUEUE_MAX);
        all->is_full = true;
    }
    if (all->count >= REPLAY_QUEUE_MAX)
        return NULL;
    r = replay_new(all, view, p, dir);
    TAILQ_INSERT_TAIL(&all->waiting, r, link);
    all->count++;
    return r;
}

struct replay *replay_enqueue_in(struct replay_queue *all, const struct view *view, const struct file_action *a)
{
    CLEANUP(placed_action_fini) struct placed_action p = {0};

    place_action(all, a, &p);
    return enqueue_placed(all, view, &p);
}

/* ---- the replays of an action ---- */

/* A file with the name of a directory loses that name when the directory appears, and gets it back when the directory vanishes. */
static void plan_namesake(struct replay_queue *all, const struct view *view, struct slice dir, enum file_action_kind kind)
{
    struct slice file = slice_of(dir.data, dir.len - 1);
    const struct key_version *v = key_index_find(rescan_index(all->rescan), file);
    CLEANUP(placed_action_fini) struct placed_action p = {.a = {.kind = kind, .has_content = true, .key = file}, .keeps_inode = true};

    if (!v || v->create_rev >= all->change_rev)
        return;
    if (slice_ends_with_slash(file) && !v->has_value)
        return;
    find_place(all->fs, file, false, false, &p.at);
    (void)enqueue_placed(all, view, &p);
}

static void plan_new_directory(struct replay_queue *all, const struct view *view, struct slice prefix)
{
    CLEANUP(placed_action_fini) struct placed_action p = {.keeps_inode = true};

    place_action(all, &(struct file_action){.kind = ACTION_CREATE, .is_dir = true, .key = prefix}, &p);
    (void)enqueue_placed(all, view, &p);
}

/* Reports a directory as removed and created, because the watches on `old`, its former inode, get no more events. */
static void plan_renewal(struct replay_queue *all, struct ino *old)
{
    CLEANUP(placed_action_fini) struct placed_action p = {.keeps_inode = true, .removed = old};

    place_action(all, &(struct file_action){.kind = ACTION_REMOVE, .is_dir = true, .key = ino_key(old)}, &p);
    (void)enqueue_placed(all, old->view, &p);
    plan_new_directory(all, old->view, ino_key(old));
}

/* Ends the watches on a moved directory's old inode. Its parent gets no event. */
static void plan_end_of_watches(struct replay_queue *all, struct ino *old)
{
    CLEANUP(placed_action_fini)
    struct placed_action p = {.a = {.kind = ACTION_REMOVE, .is_dir = true, .key = ino_key(old)}, .keeps_inode = true, .removed = old};

    place_set_unwatched(&p.at);
    (void)enqueue_placed(all, old->view, &p);
}

/* Reports a directory as moved here from outside the tree. */
static void plan_arrival(struct replay_queue *all, const struct view *view, struct slice prefix)
{
    CLEANUP(placed_action_fini) struct placed_action p = {.keeps_inode = true};

    place_action(all, &(struct file_action){.kind = ACTION_RENAME, .is_dir = true, .key = prefix, .to = prefix}, &p);
    place_set_unwatched(&p.at);
    (void)enqueue_placed(all, view, &p);
}

/*
 * Unlike on a disk, a moved directory gets a new inode. So the watches on the old one end, and a creation asks for new ones. A program that
 * has listed the directory would miss what is deleted before it has those. An unpaired move makes it drop its copy.
 */
static void plan_directory_move(struct replay_queue *all, const struct view *view, const struct file_action *move)
{
    struct ino *old = hold_removed(all, view, move, move->key);
    CLEANUP(placed_action_fini) struct placed_action p = {.keeps_inode = true, .removed = old};
    bool is_unpaired = old && old->was_listed;

    place_action(all, move, &p);
    if (is_unpaired)
        place_set_unwatched(&p.to);
    (void)enqueue_placed(all, view, &p);
    if (is_unpaired)
        plan_arrival(all, view, move->to);
    if (!old)
        return;
    plan_end_of_watches(all, old);
    plan_new_directory(all, view, move->to);
    ino_release(&all->fs->table, old);
}

static void plan_directory(struct replay_queue *all, const struct view *view, const struct file_action *a)
{
    if (a->kind == ACTION_CREATE || a->kind == ACTION_RENAME)
        plan_namesake(all, view, a->kind == ACTION_RENAME ? a->to : a->key, ACTION_REMOVE);
    if (a->is_arrival)
        plan_arrival(all, view, a->key);
    if (a->kind == ACTION_RENAME)
        plan_directory_move(all, view, a);
    else
        (void)replay_enqueue_in(all, view, a);
    if (a->kind == ACTION_REMOVE || a->kind == ACTION_RENAME)
        plan_namesake(all, view, a->key, ACTION_CREATE);
}

/*
 * One revision can also delete a file and write an unrelated one. A program that repeats the move then needs a write too. A mount makes
 * such a revision only by a rename, so no content has to be downloaded for it.
 */
static void plan_write_after_move(struct replay_queue *all, const struct view *view, const struct file_action *move)
{
    bool has_digests = move->digest && move->to_digest;
    bool has_gap = key_index_has_gap(rescan_index(all->rescan)); /* the source may have an unreported write */
    struct replay *r;

    if (has_digests && move->digest == move->to_digest)
        return;
    if (!has_digests && !has_gap && all->is_by_mount)
        return;
    r = replay_enqueue_in(all, view, &(struct file_action){.kind = ACTION_WRITE, .key = move->to});
    if (!r)
        return;
    r->needs_check = !has_digests && !has_gap;
    buf_append_slice(&r->moved_key, move->key);
}

static void plan_file(struct replay_queue *all, const struct view *view, const struct file_action *a)
{
    if (replay_enqueue_in(all, view, a) && a->kind == ACTION_RENAME)
        plan_write_after_move(all, view, a);
}

void replay_plan_action(struct replay_queue *all, const struct file_action *a)
{
    for (const struct view *view = view_next(NULL); view; view = view_next(view))
        if (a->is_dir)
            plan_directory(all, view, a);
        else
            plan_file(all, view, a);
}

void replay_plan_replaced_dirs(struct replay_queue *all)
{
    const struct key_index *index = rescan_index(all->rescan);
    int64_t change_rev = all->change_rev;
    struct ino *dir;

    all->change_rev = INT64_MAX; /* it is no revision of this mount */
    while ((dir = replaced_dirs_take_due(all))) {
        struct ino *later = replaced_dirs_take(all, dir->view, ino_key(dir));
        if (key_index_is_older(index, ino_key(dir), INT64_MAX)) /* otherwise it is gone, and that has been reported */
            plan_renewal(all, dir);
        if (later)
            ino_release(&all->fs->table, later);
        ino_release(&all->fs->table, dir);
    }
    all->change_rev = change_rev;
}

/* ---- the replays of a revision ---- */

/* Returns false for a directory whose parent has no inode for sure. Hashing each directory of a deep key would take quadratic time. */
static bool may_be_watched(const struct fs *fs, const struct file_action *a)
{
    return !a->is_dir || a->kind == ACTION_RENAME || ns_parent(a->key, buf_slice(&fs->root)).len <= fs->table.dir_key_bytes_max;
}

static void plan_doubtful_directory(struct replay_queue *all, const struct file_action *a)
{
    for (const struct view *view = view_next(NULL); view; view = view_next(view)) {
        struct replay *r = replay_enqueue_in(all, view, a);
        if (r)
            r->needs_check = true;
    }
}

/* The watches do not follow the directory, so they end. Its parent gets no event. */
static void plan_moved_subdirectory(struct replay_queue *all, const struct file_action *a)
{
    CLEANUP(placed_action_fini) struct placed_action p = {.a = *a};

    place_set_unwatched(&p.at);
    for (const struct view *view = view_next(NULL); view; view = view_next(view))
        if (find_known(all->fs, view, INO_DIR, a->key))
            (void)enqueue_placed(all, view, &p);
}

static void note_rename(struct replay_queue *all, const struct file_action *a)
{
    struct slice root = buf_slice(&all->fs->root);

    all->renames[(uint64_t)all->change_rev % OWN_SLOTS] = (struct recent_rename){
        all->change_rev, {replay_checksum(a->to), replay_checksum(ns_parent(a->to, root)), replay_checksum(ns_parent(a->key, root))}};
}

static void on_action(void *arg, const struct file_action *a)
{
    struct replay_queue *all = arg;

    if (!may_be_watched(all->fs, a))
        return;
    if (a->kind == ACTION_RENAME)
        note_rename(all, a);
    if (a->is_moved)
        plan_moved_subdirectory(all, a);
    else if (a->is_dir && a->kind != ACTION_RENAME && !key_index_is_complete(rescan_index(all->rescan)))
        plan_doubtful_directory(all, a);
    else
        replay_plan_action(all, a);
}

void replay_plan_revision(struct replay_queue *all)
{
    for (size_t i = 0; i < all->change_count; i++) {
        struct key_change *c = &all->changes[i];
        c->existing_len = c->key.len;
        if (c->is_deleted || c->is_new)
            c->existing_len = key_index_existing_len(rescan_index(all->rescan), c->key, all->change_rev);
    }
    actions_of_revision(all->changes, all->change_count, on_action, all);
}
