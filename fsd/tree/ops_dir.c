/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Directories: opening, reading, with what is known of the files in them. Who reads one reads one listing from its beginning to
 * rewinddir(3), whatever comes and goes meanwhile.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/limits.h"
#include "common/mem.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/listed_inodes.h"
#include "fsd/cache/state.h"
#include "fsd/client/dir_guard.h"
#include "fsd/client/permitted.h"
#include "fsd/client/watch.h"
#include "fsd/offline/offline_reads.h"
#include "fsd/tree/overtaken_name.h"
#include "fsd/tree/resolve.h"
#include "fsd/tree/tree.h"

#define DOTS 2               /* "." and ".." come first; with -o views, the root's views behind them */
#define PLUS_ENTRY_BYTES 160 /* what an entry with attributes takes at least, in an answer to the kernel */
/* So many names come with their inodes, at the beginning of a listing and behind a name that was looked up. */
#define INODES_RUN 131072u
#define INODES_RUN_VALUES 1024u /* where sizes cost values */
#define LONG_LISTING 4096u      /* with more names than this so far, waiting for the rest does not count against a timeout */

struct dir {
    struct open_dir open; /* first */
    struct ino *ino;
    bool cached;              /* reads through the kernel's cache */
    int64_t opened_rev;       /* at which the directory had its name; 0: unknown, or used up by the first listing */
    struct listing *listing;  /* that it reads, counted; NULL: none yet */
    size_t inodes_until, run; /* the names before it come with their inodes; how many at once */
    struct ino **seen;        /* held until the answer that needs them is out */
    size_t seen_count, seen_cap;
    void (*escape)(struct slice name, struct buf *out);
    struct buf name; /* the last one that is not called as in the tree */
};

static struct dir *dir_of(const struct fuse_file_info *fi)
{
    return (struct dir *)(uintptr_t)fi->fh;
}

struct reading { /* op->own */
    struct dir *dir;
    size_t size;
    off_t offset;
    bool plus;   /* with room for inodes */
    bool inodes; /* and with those */
};

static struct reading *reading_of(const struct op *op)
{
    return op->own;
}

static size_t fixed_count(const struct fs *fs, const struct dir *d)
{
    return DOTS + (fs->options.views && d->ino->view == VIEW_PLAIN && fs_is_top(fs, d->ino) ? VIEW_NAMES : 0);
}

/* ---- places: the listing's number, and how many entries stand before ---- */

static off_t place_of(const struct listing *l, size_t at)
{
    return (off_t)l->number << 32 | (off_t)at;
}

static bool is_place_in(const struct listing *l, off_t place)
{
    return l && l->is_loaded && place >> 32 == (off_t)l->number;
}

static size_t place_index(off_t place)
{
    return (uint32_t)place;
}

/* ---- open and close ---- */

/* l may be NULL. */
static void dir_take(struct dir *d, struct listing *l)
{
    if (l)
        listing_ref(l)->cached_readers += d->cached;
    if (d->listing)
        d->listing->cached_readers -= d->cached;
    listing_unref(d->listing);
    d->listing = l;
}

static void dir_close(struct fs *fs, struct open_dir *open)
{
    struct dir *d = (struct dir *)open;

    LIST_REMOVE(open, link);
    dir_take(d, NULL);
    d->ino->open_dirs--;
    d->ino->listing_readers -= d->cached;
    ino_release(&fs->table, d->ino);
    free(d->seen);
    buf_fini(&d->name);
    free(d);
}

static void read_dir(fuse_req_t req, size_t size, off_t off, struct fuse_file_info *fi, bool plus);

void tree_opendir(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi)
{
    if (read_reuse_was_unchecked(&dir->read_reuse, (int32_t)fuse_req_ctx(req)->pid) || dir->identity.is_replaced)
        fuse_reply_err(req, ESTALE);
    else
        tree_open_listing(req, dir, fi, NULL);
}

void tree_open_listing(fuse_req_t req, struct ino *i, struct fuse_file_info *fi, void (*escape)(struct slice name, struct buf *out))
{
    struct fs *fs = fs_of(req);
    struct dir *d;
    struct listing *kept;

    if (ns_is_too_deep(ino_key(i))) {
        fuse_reply_err(req, ENAMETOOLONG);
        return;
    }
    d = mem_zero(sizeof *d);
    d->escape = escape;
    d->open.read = read_dir;
    d->open.close = dir_close;
    LIST_INSERT_HEAD(&fs->tree->open_dirs, &d->open, link);
    d->ino = i;
    ino_hold(i);
    d->opened_rev = i->linked && !fs_is_top(fs, i) ? i->identity.seen.rev : 0; /* the root is never replaced */
    if (d->opened_rev && i->identity.seen.stamp_rev && i->known && fs_watch_rev(fs) > d->opened_rev)
        d->opened_rev = fs_watch_rev(fs); /* the watch would have reported another stamp */
    fi->fh = (uintptr_t)d;
    kept = listing_cache_find(&fs->table.kept, i);
    /*
     * The kernel may keep the listing of the plain tree; it is told when that is no longer true. Not a large one: it has no inodes, and each name
     * would be looked up.
     */
    fi->cache_readdir = d->cached = (i->view->rev || (i->view->local && fs_watch_is_up(fs))) && !(kept && kept->count > INODES_RUN);
    i->open_dirs++;
    i->was_listed = true;
    i->listing_readers += d->cached;
    dir_take(d, kept);
    fi->keep_cache = d->cached && d->listing && state_is_invalidated(fs, i);
    if (fuse_reply_open(req, fi) < 0)
        dir_close(fs, &d->open);
}

void fs_fsyncdir(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi)
{
    (void)ino;
    (void)datasync;
    (void)fi;
    fuse_reply_err(req, 0); /* names are committed when the call that made them returns */
}

/* ---- entries ---- */

static const char *name_of(struct dir *d, const struct child *c)
{
    const char *name = child_name(d->listing, c);

    if (!d->escape)
        return name;
    buf_clear(&d->name);
    d->escape(slice_of_text(name), &d->name);
    return buf_text(&d->name);
}

static size_t add_entry(struct op *op, char *out, size_t room, const struct child *c, off_t next, bool with_inode)
{
    struct fs *fs = op->fs;
    struct dir *d = reading_of(op)->dir;
    const char *name = name_of(d, c);
    struct fuse_entry_param e = {.attr = {.st_mode = listed_type(fs, d->ino, d->listing, c)}};
    struct buf key = {0};
    struct ino *i;
    size_t need;

    listed_key(d->ino, d->listing, c, &key);
    e.attr.st_ino = ino_number(d->ino->view, listed_kind(c), buf_slice(&key), c->dir ? 0 : c->create_rev, listed_file_id(fs, d->listing, c));
    i = with_inode ? listed_inode(fs, d->ino, d->listing, c) : NULL;
    buf_fini(&key);
    if (!reading_of(op)->plus)
        return fuse_add_direntry(op->req, out, room, name, &e.attr, next);
    if (i) {
        e.ino = i->id;
        state_fill_attr(fs, i, &e.attr);
        offline_reads_note_entry(fs, i);
        if (i->known) {
            e.entry_timeout = overtaken_name_defers(fs, i) ? 0 : fs_name_timeout(fs, i);
            e.attr_timeout = state_attr_timeout(fs, i);
        } else if (!i->view->local) {
            bool is_current = c->dir || i->mod_rev >= c->mod_rev; /* a listing does not update a file that has readers */
            i->read_reuse.by_listing = (struct reusable_read){d->listing->requested_ns, is_current ? op_pid(op) : 0};
        }
    }
    need = fuse_add_direntry_plus(op->req, out, room, name, &e, next);
    if (i && need <= room) {
        fs_count_lookup(fs, i); /* an entry with an inode is one */
        i->parent_id = d->ino->id;
        teller_note(&fs->teller, tell_hash(d->ino->id, slice_of_text(name)));
    }
    if (i)
        ino_release(&fs->table, i);
    return need;
}

/* Nobody counts them: who enters one looks it up. */
static size_t add_fixed(struct op *op, char *out, size_t room, size_t at, off_t next)
{
    const struct ino *dir = reading_of(op)->dir->ino;
    const struct view *view = at < DOTS ? NULL : &views[at - DOTS + 1];
    struct fuse_entry_param e = {.attr = {.st_mode = S_IFDIR}};
    char name[32];

    e.attr.st_ino = view ? ino_number(view, INO_DIR, ino_key(dir), 0, 0) : ino_stable_number(dir);
    snprintf(name, sizeof name, ".%s", view ? view->name : at ? "." : "");
    return reading_of(op)->plus ? fuse_add_direntry_plus(op->req, out, room, name, &e, next)
                                : fuse_add_direntry(op->req, out, room, name, &e.attr, next);
}

/*
 * The end of a listing is an empty answer, and the kernel keeps what it was told before. Where it may not, the answer is too short
 * to be an entry: the end for who reads, and for nobody else.
 */
static void reply_end(struct op *op)
{
    const struct dir *d = reading_of(op)->dir;
    const struct listing *l = d->listing;
    bool kept = l->dir && l->cached_readers == d->ino->listing_readers;

    fuse_reply_buf(op->req, "", kept ? 0 : 1);
    op_end(op);
}

/* From where it is read, as many as fit. */
static void reply_listing(struct op *op)
{
    const struct reading *r = reading_of(op);
    const struct listing *l = r->dir->listing;
    size_t room = r->size, used = 0, fixed = fixed_count(op->fs, r->dir), end = l->count + fixed, at = place_index(r->offset);
    char *out;

    if (at >= end) {
        reply_end(op);
        return;
    }
    out = mem_alloc(room + 1);
    for (; at < end; at++) {
        off_t next = place_of(l, at + 1);
        size_t need = at < fixed ? add_fixed(op, out + used, room - used, at, next)
                                 : add_entry(op, out + used, room - used, &l->children[at - fixed], next, r->inodes);
        if (need > room - used)
            break;
        used += need;
    }
    fuse_reply_buf(op->req, out, used);
    free(out);
    op_end(op);
}

/* ---- what the listing does not tell of what is about to be shown, in one transaction: values, for their sizes, and first keys ---- */

/* It stays known until the answer is out. Takes the hold. */
static void note_seen(struct dir *d, struct ino *i)
{
    d->seen = mem_grow(d->seen, &d->seen_cap, d->seen_count + 1, sizeof(struct ino *));
    d->seen[d->seen_count++] = i;
}

/* The child that a key is below; empty: it is no directory. */
static struct slice child_directory(const struct dir *d, const Mvccpb__KeyValue *kv)
{
    size_t at = ino_key(d->ino).len;
    const uint8_t *slash = kv->key.len > at ? memchr(kv->key.data + at, '/', kv->key.len - at) : NULL;

    return slash ? slice_of(kv->key.data, (size_t)(slash - kv->key.data) + 1) : slice_of(NULL, 0);
}

static void take_first_key(struct fs *fs, struct dir *d, struct slice directory, const Mvccpb__KeyValue *first)
{
    size_t at = ino_key(d->ino).len;
    struct ino *i = ino_get(&fs->table, d->ino->view, INO_DIR, directory);

    ino_hold(i);
    listed_take_directory(fs, i, d->listing, slice_of(directory.data + at, directory.len - at - 1), first);
    note_seen(d, i);
}

static void on_values(struct op *op, enum status st, struct slice answer)
{
    struct fs *fs = op->fs;
    struct dir *d = reading_of(op)->dir;
    Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, answer);

    /* Whatever could not be had is looked up by the kernel, one by one. */
    if (!r || op_is_behind(op, d->ino->view, r->header)) {
        reply_listing(op);
        return;
    }
    for (size_t n = 0; n < r->n_responses; n++) {
        const Mvccpb__KeyValue *kv = txn_kv(r, n);
        struct slice directory;
        if (!kv)
            continue;
        directory = child_directory(d, kv);
        if (directory.len) {
            take_first_key(fs, d, directory, kv);
            continue;
        }
        note_seen(d, listed_take(fs, d->ino->view, kv, slice_of(kv->key.data, kv->key.len), true, op->rev));
    }
    reply_listing(op);
}

/* How many questions were written into op->request. */
static size_t ask_for_values(struct op *op)
{
    struct fs *fs = op->fs;
    struct dir *d = reading_of(op)->dir;
    size_t place = place_index(reading_of(op)->offset), fixed = fixed_count(fs, d), at = place > fixed ? place - fixed : 0, asked = 0;
    size_t end = at + reading_of(op)->size / PLUS_ENTRY_BYTES;
    struct buf key = {0};

    buf_clear(&op->request);
    for (; at < d->listing->count && at < end && asked < TXN_OPS_MAX - DIR_GUARD_RANGES; at++) {
        const struct child *c = &d->listing->children[at];
        struct range_args a = {.rev = d->ino->view->rev, .serializable = op_reads_locally(op, d->ino->view)};
        listed_key(d->ino, d->listing, c, &key);
        a.key = buf_slice(&key);
        if (c->dir) {
            ns_prefix_end(a.key, &op->key2);
            a = (struct range_args){.key = a.key,
                                    .end = buf_slice(&op->key2),
                                    .limit = 1,
                                    .rev = d->listing->rev,
                                    .serializable = a.serializable,
                                    .keys_only = true};
        }
        if (listed_is_looked_up_later(d->ino, c) || (c->dir && permitted_is_partial(fs, a.key)) || (c->value && d->listing->has_sizes) ||
            listed_is_enough(d->listing, c, ino_find(&fs->table, d->ino->view, listed_kind(c), a.key)))
            continue;
        txn_range(&op->request, TXN_THEN, &a);
        asked++;
    }
    buf_fini(&key);
    return asked;
}

/*
 * An inode saves its look-up, and takes memory here and in the kernel. So behind the first ones of a large directory only those who look names up
 * get them. Where sizes cost values, that begins with the second answer.
 */
static bool wants_inodes(const struct reading *r)
{
    struct dir *d = r->dir;
    size_t at = place_index(r->offset);

    if (!at) {
        d->run = d->listing->has_sizes ? INODES_RUN : INODES_RUN_VALUES;
        d->inodes_until = d->listing->has_sizes ? INODES_RUN : 1;
    } else if (d->ino->looked_up) {
        d->inodes_until = at + d->run;
        d->run *= 2;
    }
    d->ino->looked_up = false;
    return r->plus && at < d->inodes_until && d->ino->linked;
}

static void show(struct op *op)
{
    struct reading *r = reading_of(op);
    bool is_of_lost_history = r->dir->listing->restore_count != op->fs->table.kept.restore_count;

    r->inodes = wants_inodes(r) && !is_of_lost_history; /* its revisions would hide those of the restored store */
    if (r->inodes && ask_for_values(op))
        op_call(op, PATH_TXN, true, on_values);
    else
        reply_listing(op);
}

/* ---- reading ---- */

/* However it ended. */
static void end_reading(struct op *op)
{
    struct fs *fs = op->fs;
    struct dir *d = reading_of(op)->dir;
    struct listing *l = d->listing;

    while (d->seen_count)
        ino_release(&fs->table, d->seen[--d->seen_count]);
    if (l->is_loaded || op->listing.list != l)
        return;
    if (l->dir)
        listing_cache_drop(&fs->table.kept, d->ino);
    dir_take(d, NULL);
}

static void on_listed(struct op *op, int error)
{
    struct dir *d = reading_of(op)->dir;
    struct listing *l = d->listing;
    int64_t opened_rev = d->opened_rev;

    d->opened_rev = 0;
    if (error == ESTALE && opened_rev) { /* the kernel does not retry a readdir, so it gets the directory as it was at the open */
        state_directory_replaced(op->fs, d->ino);
        op->listing.rev = opened_rev;
        listing_fetch(op, l, on_listed);
        return;
    }
    if (error) {
        op_fail(op, error);
        return;
    }
    listing_set_loaded(op);
    d->ino->read_reuse.listed = (struct reusable_read){l->requested_ns, op_pid(op)};
    d->ino->read_reuse.streak = 0;
    show(op);
}

/* As it is now: at the beginning, and where a place is from a listing that nobody reads any more. */
static void begin(struct op *op)
{
    struct listing_cache *k = &op->fs->table.kept;
    struct dir *d = reading_of(op)->dir;
    struct listing *l = listing_cache_find(k, d->ino);

    if (l && l->is_loaded) {
        dir_take(d, l);
        show(op);
        return;
    }
    if (l && l->count > LONG_LISTING)
        op->deadline_ns = loop_now_ns(op->fs->loop) + op->fs->options.timeout_ns;
    if (l && loop_now_ns(op->fs->loop) < op_expiry_ns(op)) { /* another call is fetching it, and drops it on failure */
        dir_take(d, l);
        op_pause(op, begin);
        return;
    }
    dir_take(d, listing_cache_new_listing(k));
    listing_unref(d->listing); /* it is the reader's */
    if (!l && (d->ino->view->local || d->ino->view->rev))
        listing_cache_insert(k, d->ino, d->listing);
    listing_fetch(op, d->listing, on_listed);
}

static void read_dir(fuse_req_t req, size_t size, off_t off, struct fuse_file_info *fi, bool plus)
{
    struct dir *d = dir_of(fi);
    struct op *op = op_new(fs_of(req), req, "readdir");

    if (!op)
        return;
    *(struct reading *)op_own(op, sizeof(struct reading)) = (struct reading){.dir = d, .size = size, .offset = off, .plus = plus};
    op->on_end = end_reading;
    op_set_parent(op, d->ino);
    if (off && is_place_in(d->listing, off))
        show(op);
    else
        begin(op);
}
