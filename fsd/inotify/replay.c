/* SPDX-License-Identifier: Apache-2.0 */
/* From events to calls on the mount, and the answers to those. */
#include "fsd/inotify/replay.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "fsd/cache/attr_state.h"
#include "fsd/inotify/replay_thread.h"
#include "fsd/inotify/rescan.h"
#include "fsd/tree/resolve.h"
#include "fsd/tree/setattr.h"

#define OWN_SLOTS 4096u            /* revisions share them: an older one is forgotten, long after it was heard */
#define SIDE_MAX (REPLAY_QUEUE_MAX / 2) /* keys that one revision removes, and as many that it writes: enough to tell a tree that was moved */
#define UNMADE_MAX 64u             /* directories that come and go with their files, in one revision; others are not told */
#define LOOK_NS NS_PER_MS          /* whether the first one may begin */

/* One that waits, or is being done. */
struct replay {
    struct replay_job role;
    struct buf names; /* that it points to */
    struct buf way;   /* the key of the directory that it is in */
    bool is_implied;  /* a directory that may have come or gone with its files: the store knows */
    struct ino *gone,
        *replaced; /* what the kernel has under a name that goes, and where it goes to: whoever watches that very file hears of it; held, or NULL */
    int64_t rev;
    uint64_t last_change; /* of this mount, when it was heard */
    uint64_t notice;      /* that is to be delivered first */
    bool has_notice;
    TAILQ_ENTRY(replay) link;
};

struct replay_queue {
    struct fs *fs;
    struct replay_thread *actor;
    struct rescan *rescan;
    struct loop_wake *wake;
    struct loop_timer timer;
    TAILQ_HEAD(, replay) waiting;
    unsigned count;
    struct replay *now; /* being done; or NULL */
    bool is_full;
    int64_t own[OWN_SLOTS];
    /* of a revision that came in part */
    struct key_change *gathered;
    size_t gathered_count, gathered_cap, gathered_gone;
    int64_t gathered_rev;
    bool is_beyond; /* there was more of it */
    struct unmade {
        struct slice key; /* of a directory, in gathered */
        bool is_emptied;
    } unmade[UNMADE_MAX]; /* that may have come or gone with what is in them */
    size_t unmade_count;
    struct grpc_request *call; /* whether one of them has */
};

static char handle; /* its address stands for all of the thread's open files */
#define HANDLE ((uintptr_t)&handle)

static struct fuse_lowlevel_ops wrapped; /* the handlers for all other callers */

/* ---- whose change is it? ---- */

/* The kernel tells of the name that was used. Below a view that is another one: whoever watches the tree hears nothing of it. */
static bool is_done_in_tree(const struct op *op)
{
    const struct ino *i = op->parent ? op->parent : op->ino;

    return (!i || i->view == VIEW_PLAIN) && !(op->file && op->file->lease); /* made below .leases */
}

static void on_own_write(const struct op *op, int64_t rev)
{
    if (op->fs->replays && is_done_in_tree(op))
        op->fs->replays->own[(uint64_t)rev % OWN_SLOTS] = rev;
}

static bool is_awaited(const struct fs *fs, uint64_t last_change)
{
    const struct op *op;

    TAILQ_FOREACH (op, &fs->ops->all, link)
        if (op->change && op->change <= last_change)
            return true;
    return false;
}

/* ---- one after the other ---- */

static void replay_free(struct fs *fs, struct replay *r)
{
    if (!r)
        return;
    if (r->gone)
        ino_release(&fs->table, r->gone);
    if (r->replaced)
        ino_release(&fs->table, r->replaced);
    buf_fini(&r->names);
    buf_fini(&r->way);
    free(r);
}

static bool may_begin(const struct replay_queue *all, struct replay *r)
{
    if (!r->has_notice)
        r->notice = all->fs->teller.last;
    r->has_notice = true;
    return notifier_is_done(all->fs->teller.notifier, r->notice) && !is_awaited(all->fs, r->last_change);
}

static void ask_whether_it_changed(struct replay_queue *all);

static void go_on(void *arg)
{
    struct replay_queue *all = arg;
    struct replay *r;

    while (!all->now && (r = TAILQ_FIRST(&all->waiting))) {
        if (!may_begin(all, r)) {
            loop_timer_set(all->fs->loop, &all->timer, loop_now_ns(all->fs->loop) + LOOK_NS);
            return;
        }
        TAILQ_REMOVE(&all->waiting, r, link);
        all->count--;
        if (all->own[(uint64_t)r->rev % OWN_SLOTS] == r->rev) {
            replay_free(all->fs, r);
            continue;
        }
        all->now = r;
        if (r->is_implied)
            ask_whether_it_changed(all);
        else
            replay_thread_submit(all->actor, &r->role);
    }
    all->is_full = all->is_full && all->count;
}

static void on_done(void *arg)
{
    struct replay_queue *all = arg;

    replay_free(all->fs, all->now);
    all->now = NULL;
    go_on(all);
}

/* ---- directories that nobody made ---- */

static bool is_nothing(const Etcdserverpb__TxnResponse *r, size_t n)
{
    return txn_answer(r, n) && !txn_answer(r, n)->n_kvs;
}

static void on_told(void *arg, enum status st, struct slice message, struct slice text)
{
    struct replay_queue *all = arg;
    Etcdserverpb__TxnResponse *r = st == ST_OK ? etcdserverpb__txn_response__unpack(NULL, message.len, message.data) : NULL;
    bool has_changed = r && is_nothing(r, 0) && is_nothing(r, 1);

    (void)text;
    all->call = NULL;
    if (r)
        etcdserverpb__txn_response__free_unpacked(r, NULL);
    if (has_changed)
        replay_thread_submit(all->actor, &all->now->role);
    else
        on_done(all);
}

/* Was nothing in it before, or is nothing since? Whose marker was made or removed is told by that. */
static void ask_whether_it_changed(struct replay_queue *all)
{
    const struct replay *r = all->now;
    struct fs *fs = all->fs;
    int64_t without = r->role.kind == ACTION_CREATE ? r->rev - 1 : r->rev, with = r->role.kind == ACTION_CREATE ? r->rev : r->rev - 1;
    struct range_args a = {.key = buf_slice(&r->way), .limit = 1, .rev = without, .serializable = true, .keys_only = true};
    struct buf request = {0}, end = {0};

    ns_prefix_end(a.key, &end);
    a.end = buf_slice(&end);
    txn_range(&request, TXN_THEN, &a);
    a.end = slice_of(NULL, 0);
    a.rev = with;
    txn_range(&request, TXN_THEN, &a);
    all->call = store_call(fs, PATH_TXN, buf_slice(&request), on_told, all);
    buf_fini(&request);
    buf_fini(&end);
}

/* ---- what is worth it ---- */

/* The inode, if the kernel has it. */
static struct ino *known(struct fs *fs, enum ino_kind kind, struct slice key)
{
    struct ino *i = ino_find(&fs->table, VIEW_PLAIN, kind, key);

    return i && (i->lookups || i->id == INO_ROOT) ? i : NULL;
}

/* Where a name stands in names, until all of them are there. */
struct offsets {
    size_t dir, name;
};

static struct offsets add_names(struct fs *fs, struct slice key, struct buf *names)
{
    struct slice root = buf_slice(&fs->root), dir = ns_parent(key, root);
    struct offsets at = {.dir = buf_len(names)};
    bool is_dir = key.len && key.data[key.len - 1] == '/';

    if (dir.len > root.len)
        ns_path_of(slice_of(dir.data, dir.len - 1), root, names);
    else
        buf_append_byte(names, '.');
    buf_append_byte(names, 0);
    at.name = buf_len(names);
    ns_name_of(slice_of(key.data + dir.len, key.len - dir.len - is_dir), dir.len <= root.len, names);
    buf_append_byte(names, 0);
    return at;
}

static struct replay_path place_at(struct buf *names, struct offsets at, const struct ino *dir)
{
    const char *text = (const char *)buf_slice(names).data;

    return (struct replay_path){.dir = text + at.dir, .name = text + at.name, .dir_ino = dir ? dir->id : 0};
}

/* What this revision took away from there; held, or NULL. */
static struct ino *taken_away(struct replay_queue *all, const struct file_action *a, struct slice key)
{
    struct ino *i = known(all->fs, a->is_dir ? INO_DIR : INO_FILE, key);

    if (!i || (!a->is_dir && i->mod_rev >= all->gathered_rev))
        return NULL;
    ino_hold(i);
    return i;
}

static struct replay *replay_new(struct replay_queue *all, const struct file_action *a, const struct ino *dir)
{
    struct replay *r = mem_zero(sizeof *r);
    struct offsets at, to = {0};

    r->role = (struct replay_job){.kind = a->kind, .is_dir = a->is_dir, .has_content = a->has_content};
    at = add_names(all->fs, a->key, &r->names);
    if (a->kind == ACTION_RENAME)
        to = add_names(all->fs, a->to, &r->names);
    buf_append_slice(&r->way, ns_parent(a->key, buf_slice(&all->fs->root)));
    r->role.at = place_at(&r->names, at, dir);
    r->role.to = place_at(&r->names, to, NULL);
    r->rev = all->gathered_rev;
    r->last_change = all->fs->ops->writes;
    if (a->kind == ACTION_REMOVE || a->kind == ACTION_RENAME)
        r->gone = taken_away(all, a, a->key);
    if (a->kind == ACTION_RENAME)
        r->replaced = taken_away(all, a, a->to);
    return r;
}

/* Returns it; NULL: nobody can watch that, or there is no room. */
static struct replay *add(struct replay_queue *all, const struct file_action *a)
{
    struct fs *fs = all->fs;
    struct slice root = buf_slice(&fs->root);
    const struct ino *dir = known(fs, INO_DIR, ns_parent(a->key, root));
    struct replay *r;

    if (!dir && !known(fs, a->is_dir ? INO_DIR : INO_FILE, a->key) &&
        (a->kind != ACTION_RENAME || !known(fs, INO_DIR, ns_parent(a->to, root))))
        return NULL;
    if ((all->count == REPLAY_QUEUE_MAX || (all->is_beyond && a->kind != ACTION_RENAME)) && !all->is_full) {
        log_warning("inotify", "more is changed than can be replayed, leaving some out changes=%u", REPLAY_QUEUE_MAX);
        all->is_full = true;
    }
    if (all->count == REPLAY_QUEUE_MAX)
        return NULL;
    r = replay_new(all, a, dir);
    TAILQ_INSERT_TAIL(&all->waiting, r, link);
    all->count++;
    return r;
}

static void add_implied(struct replay_queue *all, enum file_action_kind kind, struct slice dir)
{
    struct replay *r = add(all, &(struct file_action){.kind = kind, .is_dir = true, .key = dir});

    if (!r)
        return;
    r->is_implied = true;
    buf_clear(&r->way);
    buf_append_slice(&r->way, dir);
}

/* The directory that a key stands in; empty: it is the root, or one that somebody has made, which stays by itself. */
static struct slice unmade_parent(struct fs *fs, struct slice key)
{
    struct slice dir = ns_parent(key, buf_slice(&fs->root));
    const struct ino *i = ino_find(&fs->table, VIEW_PLAIN, INO_DIR, dir);

    return dir.len <= buf_len(&fs->root) || (i && i->marked) ? slice_of(NULL, 0) : dir;
}

static bool is_noted(const struct replay_queue *all, struct slice dir)
{
    for (size_t n = 0; n < all->unmade_count; n++)
        if (slice_equal(all->unmade[n].key, dir))
            return true;
    return false;
}

/* One that comes is told before what is in it, and those above it before that; one that goes when all is told that went. */
static void imply(struct replay_queue *all, enum file_action_kind kind, struct slice key)
{
    struct slice dir = unmade_parent(all->fs, key);

    if (!dir.len || is_noted(all, dir) || all->unmade_count == UNMADE_MAX)
        return;
    all->unmade[all->unmade_count++] = (struct unmade){dir, kind == ACTION_REMOVE};
    imply(all, kind, dir);
    if (kind == ACTION_CREATE)
        add_implied(all, kind, dir);
}

static void add_emptied(struct replay_queue *all)
{
    for (;;) {
        struct unmade *longest = NULL;
        for (size_t n = 0; n < all->unmade_count; n++)
            if (all->unmade[n].is_emptied && (!longest || all->unmade[n].key.len > longest->key.len))
                longest = &all->unmade[n];
        if (!longest)
            break;
        add_implied(all, ACTION_REMOVE, longest->key);
        longest->is_emptied = false;
    }
    all->unmade_count = 0;
}

static void on_act(void *arg, const struct file_action *a)
{
    struct replay_queue *all = arg;

    if (a->kind == ACTION_CREATE || a->kind == ACTION_RENAME)
        imply(all, ACTION_CREATE, a->kind == ACTION_RENAME ? a->to : a->key);
    add(all, a);
    if (a->kind == ACTION_REMOVE || a->kind == ACTION_RENAME)
        imply(all, ACTION_REMOVE, a->key);
}

/* ---- changes that the watch has missed ---- */

static void on_missed(void *arg, const struct file_action *a)
{
    struct replay_queue *all = arg;
    int64_t gathered_rev = all->gathered_rev;

    all->gathered_rev = a->rev ? a->rev : INT64_MAX; /* an unknown revision is newer than any inode, and is not this mount's own */
    if (add(all, a))
        loop_timer_set(all->fs->loop, &all->timer, loop_now_ns(all->fs->loop));
    all->gathered_rev = gathered_rev;
}

static void replay_on_gap(struct fs *fs, const struct watch_gap *gap)
{
    if (!fs->replays)
        return;
    if (gap->is_restored) /* other writers will reuse these revisions */
        memset(fs->replays->own, 0, sizeof fs->replays->own);
    rescan_on_gap(fs->replays->rescan, gap->last_rev, gap->is_restored);
}

static void replay_on_watch(struct fs *fs)
{
    if (fs->replays)
        rescan_on_watch(fs->replays->rescan);
}

static void replay_on_offline_read(struct fs *fs)
{
    if (fs->replays)
        rescan_on_offline_read(fs->replays->rescan);
}

/* ---- events ---- */

static void gather(struct replay_queue *all, const Mvccpb__Event *e)
{
    const Mvccpb__KeyValue *kv = e->kv;
    bool is_gone = e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE;
    bool is_new = rescan_on_event(all->rescan, e);
    uint8_t *key;

    if ((is_gone ? all->gathered_gone : all->gathered_count - all->gathered_gone) == SIDE_MAX) {
        all->is_beyond = true;
        return;
    }
    all->gathered_gone += is_gone;
    all->gathered = mem_grow(all->gathered, &all->gathered_cap, all->gathered_count + 1, sizeof *all->gathered);
    key = mem_alloc(kv->key.len + 1);
    if (kv->key.len)
        memcpy(key, kv->key.data, kv->key.len);
    all->gathered[all->gathered_count++] =
        (struct key_change){.key = slice_of(key, kv->key.len), .is_deleted = is_gone, .is_new = is_new, .is_empty = !kv_size(kv)};
    all->gathered_rev = kv->mod_revision;
}

static void drop_gathered(struct replay_queue *all)
{
    while (all->gathered_count)
        free((uint8_t *)(uintptr_t)all->gathered[--all->gathered_count].key.data);
    all->gathered_gone = 0;
    all->is_beyond = false;
}

static void take_gathered(struct replay_queue *all)
{
    actions_of_revision(all->gathered, all->gathered_count, on_act, all);
    add_emptied(all);
    drop_gathered(all);
}

bool replay_is_busy(const struct fs *fs)
{
    const struct replay_queue *all = fs->replays;

    return all && (all->now || all->call || !TAILQ_EMPTY(&all->waiting) || rescan_is_busy(all->rescan));
}

static void replay_hear_again(struct fs *fs)
{
    if (fs->replays)
        drop_gathered(fs->replays);
}

static void replay_hear(struct fs *fs, const struct watch_batch *b)
{
    struct replay_queue *all = fs->replays;

    if (!all)
        return;
    for (size_t i = 0; i < b->file_count; i++) {
        if (all->gathered_count && b->files[i]->kv->mod_revision != all->gathered_rev)
            take_gathered(all);
        gather(all, b->files[i]);
    }
    if (!b->is_cut)
        take_gathered(all);
    if (!all->now && all->count)
        loop_timer_set(fs->loop, &all->timer, loop_now_ns(fs->loop)); /* when they are taken in */
}

/* ---- answers to the thread ---- */

static bool is_actor(fuse_req_t req)
{
    const struct replay_queue *all = fs_of(req)->replays;

    return all && fuse_req_ctx(req)->pid == replay_thread_id(all->actor);
}

/* An inode that nobody else gets: the next look-up of its name leads to what is really there. */
static struct ino *stand_in(struct fs *fs, bool is_dir)
{
    struct ino *i = ino_get(&fs->table, VIEW_PLAIN, is_dir ? INO_DIR : INO_FILE, slice_of("", 1));

    ino_unlink(&fs->table, i);
    return i;
}

static struct fuse_entry_param entry_of(struct fs *fs, struct ino *i)
{
    struct fuse_entry_param e = {.ino = i->id};

    state_fill_attr(fs, i, &e.attr);
    if (i->kind == INO_FILE) /* it stays what the kernel knows it as */
        e.attr.st_mode = (e.attr.st_mode & ~(mode_t)S_IFMT) | (i->told_link ? S_IFLNK : S_IFREG);
    fs_count_lookup(fs, i);
    return e;
}

static void reply_entry(fuse_req_t req, struct ino *i)
{
    struct fs *fs = fs_of(req);
    struct fuse_entry_param e;

    ino_hold(i);
    e = entry_of(fs, i);
    if (fuse_reply_entry(req, &e) < 0)
        i->lookups--;
    ino_release(&fs->table, i);
}

static bool is_place(struct fs *fs, const struct replay_path *p, fuse_ino_t parent, const char *name)
{
    const struct ino *dir = ino_by_id(&fs->table, parent);
    struct buf path = {0};
    bool is_it = dir && strcmp(name, p->name) == 0;

    if (is_it && !fs_is_top(fs, dir))
        ns_path_of(slice_of(ino_key(dir).data, ino_key(dir).len - 1), buf_slice(&fs->root), &path);
    else
        buf_append_byte(&path, '.');
    is_it = is_it && strcmp(buf_text(&path), p->dir) == 0;
    buf_fini(&path);
    return is_it;
}

/* A directory on the way to what goes may have gone, too, and who watches it is to hear of it. NULL: nobody does. */
static struct ino *on_the_way(struct fs *fs, const struct replay *r, fuse_ino_t parent, const char *name)
{
    const struct ino *dir = ino_by_id(&fs->table, parent);
    struct slice way = buf_slice(&r->way), from = dir ? ino_key(dir) : way;
    const uint8_t *end = way.len > from.len && slice_has_prefix(way, from) ? memchr(way.data + from.len, '/', way.len - from.len) : NULL;
    struct buf found = {0};
    bool is_it;

    if (!end)
        return NULL;
    ns_name_of(slice_of(way.data + from.len, (size_t)(end - way.data) - from.len), fs_is_top(fs, dir), &found);
    is_it = strcmp(buf_text(&found), name) == 0;
    buf_fini(&found);
    return is_it ? known(fs, INO_DIR, slice_of(way.data, (size_t)(end - way.data) + 1)) : NULL;
}

static void pass_by(fuse_req_t req, const struct replay *r, fuse_ino_t parent, const char *name)
{
    struct ino *dir = r->role.kind == ACTION_CREATE ? NULL : on_the_way(fs_of(req), r, parent, name);

    if (dir)
        reply_entry(req, dir);
    else
        wrapped.lookup(req, parent, name);
}

static void look_up(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct fs *fs = fs_of(req);
    struct replay *r = is_actor(req) ? fs->replays->now : NULL;
    const struct replay_job *role = r ? &r->role : NULL;

    if (!r || role->kind == ACTION_WRITE)
        wrapped.lookup(req, parent, name);
    else if (role->kind == ACTION_RENAME && r->replaced && is_place(fs, &role->to, parent, name))
        reply_entry(req, r->replaced);
    else if (role->kind == ACTION_CREATE ? is_place(fs, &role->at, parent, name)
                                         : role->kind == ACTION_RENAME && is_place(fs, &role->to, parent, name))
        fuse_reply_err(req, ENOENT);
    else if (!is_place(fs, &role->at, parent, name))
        pass_by(req, r, parent, name);
    else
        reply_entry(req, r->gone ? r->gone : stand_in(fs, role->is_dir));
}

static void make_dir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    if (is_actor(req))
        reply_entry(req, stand_in(fs_of(req), true));
    else
        wrapped.mkdir(req, parent, name, mode);
}

static void set_handle(struct fuse_file_info *fi)
{
    fi->fh = HANDLE;
    fi->direct_io = fi->keep_cache = fi->noflush = true; /* nothing that is cached is touched */
}

static void create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi)
{
    struct fs *fs = fs_of(req);
    struct fuse_entry_param e;
    struct ino *i;

    if (!is_actor(req)) {
        wrapped.create(req, parent, name, mode, fi);
        return;
    }
    i = stand_in(fs, false);
    ino_hold(i);
    e = entry_of(fs, i);
    set_handle(fi);
    if (fuse_reply_create(req, &e, fi) < 0)
        i->lookups--;
    ino_release(&fs->table, i);
}

static void open_file(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    if (!is_actor(req)) {
        wrapped.open(req, ino, fi);
        return;
    }
    set_handle(fi);
    fuse_reply_open(req, fi);
}

static void on_attributes(struct op *op, struct ino *i)
{
    (void)i;
    op_reply_attributes(op);
}

/* The answer is what is there. */
static void set_attributes_of(fuse_req_t req, fuse_ino_t ino, struct stat *attr, int to_set, struct fuse_file_info *fi)
{
    struct op *op;

    if (!is_actor(req)) {
        wrapped.setattr(req, ino, attr, to_set, fi);
        return;
    }
    op = op_on_inode(req, ino, "stat");
    if (op)
        op_find_attributes(op, on_attributes);
}

static void remove_file(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    if (is_actor(req))
        fuse_reply_err(req, 0);
    else
        wrapped.unlink(req, parent, name);
}

/* The kernel never again finds anything in a directory that it has removed: what gets that name, or has it by now, has to be another one. */
static void bury(struct fs *fs, struct ino *i)
{
    if (i && i->kind == INO_DIR)
        ino_unlink(&fs->table, i);
}

static void remove_dir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    if (!is_actor(req)) {
        wrapped.rmdir(req, parent, name);
        return;
    }
    bury(fs_of(req), fs_of(req)->replays->now->gone);
    fuse_reply_err(req, 0);
}

static void move(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t to, const char *new_name, unsigned flags)
{
    if (!is_actor(req)) {
        wrapped.rename(req, parent, name, to, new_name, flags);
        return;
    }
    bury(fs_of(req), fs_of(req)->replays->now->replaced);
    fuse_reply_err(req, 0);
}

static void flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    if (fi->fh == HANDLE)
        fuse_reply_err(req, 0);
    else
        wrapped.flush(req, ino, fi);
}

/* It comes later, and from nobody. */
static void release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    if (fi->fh == HANDLE)
        fuse_reply_err(req, 0);
    else
        wrapped.release(req, ino, fi);
}

void replay_wrap(struct fuse_lowlevel_ops *ops)
{
    wrapped = *ops;
    ops->lookup = look_up;
    ops->mkdir = make_dir;
    ops->create = create;
    ops->open = open_file;
    ops->setattr = set_attributes_of;
    ops->unlink = remove_file;
    ops->rmdir = remove_dir;
    ops->rename = move;
    ops->flush = flush;
    ops->release = release;
}

/* ---- beginning and end ---- */

/* On the thread. */
static void expire(void *arg, uint64_t dir_ino, const char *name)
{
    const struct replay_queue *all = arg;

    if (dir_ino)
        notify_kernel(all->fs->session, all->fs->teller.can_expire ? NOTICE_EXPIRE : NOTICE_NAME, dir_ino, slice_of_text(name));
}

static void wake(void *arg)
{
    struct replay_queue *all = arg;

    loop_wake_send(all->wake);
}

void replay_start(struct fs *fs, char *path)
{
    struct replay_queue *all = mem_zero(sizeof *all);
    struct replay_thread_conf conf = {.path = path, .expire = expire, .done = wake, .arg = all};

    all->fs = fs;
    TAILQ_INIT(&all->waiting);
    loop_timer_init(&all->timer, go_on, all);
    all->wake = loop_wake_new(fs->loop, on_done, all);
    all->actor = replay_thread_start(&conf);
    all->rescan = rescan_new(fs, on_missed, all);
    fs->replays = all;
}

void replay_stop(struct fs *fs)
{
    struct replay_queue *all = fs->replays;
    struct replay *r;

    if (!all)
        return;
    replay_thread_stop(all->actor);
    rescan_free(all->rescan);
    if (all->call)
        grpc_cancel(all->call);
    loop_timer_cancel(fs->loop, &all->timer);
    loop_wake_free(all->wake);
    replay_free(fs, all->now);
    while ((r = TAILQ_FIRST(&all->waiting))) {
        TAILQ_REMOVE(&all->waiting, r, link);
        replay_free(fs, r);
    }
    drop_gathered(all);
    free(all->gathered);
    free(all);
    fs->replays = NULL;
}

const struct subscriber inotify_subscriber = {
    .on_open = replay_hear_again,
    .on_established = replay_on_watch,
    .on_events = replay_hear,
    .on_gap = replay_on_gap,
    .on_own_write = on_own_write,
    .on_fallback_read = replay_on_offline_read,
};
