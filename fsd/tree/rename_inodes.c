/* SPDX-License-Identifier: Apache-2.0 */
/* Moves inodes and open files to their new keys after a rename. Their cached state may predate the rename, so it is invalidated. */
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/mem.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/cache/torn.h"
#include "fsd/tree/rename.h"
#include "fsd/tree/resolve.h"

/* Temporary key for one side of RENAME_EXCHANGE. It is outside every mount's prefix. */
static const char exchange_key[] = "\0exchanged";

static bool is_at(struct slice key, struct slice name)
{
    return slice_has_prefix(key, name) && (key.len == name.len || key.data[name.len] == '/');
}

/* Returns whether i moves with the name. Inodes of read-only views do not. */
static bool moves_with(const struct ino *i, struct slice name)
{
    return i->linked && view_is_writable(i->view) && is_at(ino_key(i), name);
}

static void replace_prefix(struct slice key, struct slice from, struct slice to, struct buf *ret_key)
{
    buf_clear(ret_key);
    buf_append_slice(ret_key, to);
    buf_append(ret_key, key.data + from.len, key.len - from.len);
}

/* ---- overwritten keys, which keep their create revision ---- */

void rename_note_created(struct op *op, struct slice key, int64_t create_rev)
{
    struct buf *b = &rename_of(op)->created;
    uint8_t *p = buf_reserve(b, 16 + key.len);

    put_bytes(put_le64(put_le64(p, (uint64_t)create_rev), key.len), key.data, key.len);
    buf_commit(b, 16 + key.len);
}

/* Returns the key's create revision after the rename. */
static int64_t create_rev_of(const struct op *op, struct slice key)
{
    struct reader r = reader_of(buf_slice(&rename_of(op)->created));

    while (reader_left(&r)) {
        int64_t rev = (int64_t)read_le64(&r);
        uint64_t len = read_le64(&r);
        if (slice_equal(read_slice(&r, len), key))
            return rev;
    }
    return op->rev;
}

/* ---- moving inodes ---- */

void renamed_inodes_init(struct renamed_inodes *r, struct op *op)
{
    struct slice from = buf_slice(&op->key), to = buf_slice(&rename_of(op)->to);
    struct ino *i, *next;

    *r = (struct renamed_inodes){.table = &op->fs->table};
    HASH_ITER (by_id, r->table->ids, i, next) {
        if (!moves_with(i, from) && !moves_with(i, to))
            continue;
        r->list = mem_grow(r->list, &r->cap, r->count + 1, sizeof(struct ino *));
        r->list[r->count++] = i;
        ino_hold(i);
    }
}

void renamed_inodes_fini(struct renamed_inodes *r)
{
    for (size_t n = 0; n < r->count; n++)
        ino_release(r->table, r->list[n]);
    free(r->list);
}

/* Detaches the inodes of other views, because the kernel moves the dentries of only one view. */
static void detach_other_views(struct fs *fs, const struct renamed_inodes *r, const struct view *view, struct slice name)
{
    for (size_t n = 0; n < r->count; n++)
        if (r->list[n]->view != view && moves_with(r->list[n], name))
            state_moved_elsewhere(fs, r->list[n]);
}

static void move_keys(struct fs *fs, const struct renamed_inodes *r, const struct view *view, struct slice from, struct slice to)
{
    CLEANUP(buf_fini) struct buf key = {0};
    struct file *f, *after;

    for (size_t n = 0; n < r->count; n++) {
        struct ino *i = r->list[n];
        if (i->view != view || !moves_with(i, from))
            continue;
        replace_prefix(ino_key(i), from, to, &key);
        ino_set_key(&fs->table, i, buf_slice(&key));
    }
    HASH_ITER (by_key, fs->table.files.named, f, after) {
        if (!is_at(file_key(f), from))
            continue;
        replace_prefix(file_key(f), from, to, &key);
        file_set_key(&fs->table.files, f, buf_slice(&key));
    }
}

/* Leaves page cache readers on their old inode, and gives the name a new one, which replaces it in the list. Must run before the move. */
static void retire_readers(struct fs *fs, struct renamed_inodes *r, struct slice name)
{
    for (size_t n = 0; n < r->count; n++) {
        struct ino *i = r->list[n];
        if (!i->cached_readers || !moves_with(i, name))
            continue;
        state_retire_readers(fs, i);
        r->list[n] = i->heir;
        ino_hold(i->heir);
        ino_release(&fs->table, i);
    }
}

/* Removes what the rename replaces: an empty directory, and entries whose deletion the watch has not reported yet. */
static void remove_target(struct fs *fs, const struct renamed_inodes *r, struct slice name)
{
    struct file *f, *after;

    for (size_t n = 0; n < r->count; n++) {
        const struct ino *i = r->list[n];
        if (!moves_with(i, name))
            continue;
        if (i->kind == INO_FILE)
            state_removed(fs, ino_key(i));
        else
            state_directory_removed(fs, ino_key(i));
    }
    HASH_ITER (by_key, fs->table.files.named, f, after)
        if (is_at(file_key(f), name))
            file_end(&fs->table.files, f, FILE_LOST); /* another client has removed or moved it, so its handles are stale */
}

/* A transaction does not move stamps. */
static void refresh_identity(struct op *op, struct ino *dir)
{
    const struct rename *m = rename_of(op);
    struct dir_keys *seen = &dir->identity.seen;
    bool is_top = slice_equal(ino_key(dir), buf_slice(&m->to_end)) || slice_equal(ino_key(dir), buf_slice(&op->end));
    bool has_stamp = m->has_moved_stamps && (seen->stamp_rev || is_top);

    if (!seen->rev)
        return;
    seen->rev = op->rev;
    seen->marker_rev = seen->marker_rev ? create_rev_of(op, ino_key(dir)) : 0;
    seen->stamp_rev = has_stamp ? op->rev : 0;
    seen->is_made = seen->stamp_rev && (seen->is_made || is_top);
}

static struct file_identity moved_identity(const struct op *op, struct slice key, struct file_identity before)
{
    int64_t create_rev = create_rev_of(op, key);

    return (struct file_identity){create_rev, create_rev == op->rev ? before.id : rename_of(op)->file_id};
}

static void refresh_ino(struct op *op, struct ino *i)
{
    struct fs *fs = op->fs;

    i->attributes_known = false;
    if (i->kind == INO_DIR) {
        refresh_identity(op, i);
        tell_listing(&fs->teller, i);
        return;
    }
    ino_set_identity(i, moved_identity(op, ino_key(i), ino_identity(i)));
    i->mod_rev = op->rev;
    torn_await_attributes(i, op->rev); /* its attributes name the old create revision, and an offline cache may have no newer ones */
    i->page_rev = 0;
    i->known = false;
    ino_set_value(&fs->table, i, NULL);
    state_content_changed(fs, ino_key(i));
}

static void refresh(struct op *op, const struct renamed_inodes *r, struct slice name)
{
    struct fs *fs = op->fs;
    struct file *f, *after;
    struct fh *fh;

    for (size_t n = 0; n < r->count; n++)
        if (r->list[n]->view == op->parent->view && moves_with(r->list[n], name))
            refresh_ino(op, r->list[n]);
    HASH_ITER (by_key, fs->table.files.named, f, after) {
        if (!is_at(file_key(f), name))
            continue;
        if (!file_is_pending(f))
            file_set_stored(&fs->table.files, f, moved_identity(op, file_key(f), f->identity), op->rev);
        file_end_move(f, op->rev);
        TAILQ_FOREACH (fh, &f->handles, link)
            fh->rev = 0; /* the handle's content is no base for the next write */
    }
}

void rename_moved(struct op *op, struct renamed_inodes *r)
{
    struct fs *fs = op->fs;
    struct rename *m = rename_of(op);
    const struct view *view = op->parent->view;
    struct slice from = buf_slice(&op->key), to = buf_slice(&m->to), temporary = slice_of(exchange_key, sizeof exchange_key - 1);

    op_name_changed(op, buf_slice(&op->end), op->rev);
    op_name_changed(op, buf_slice(&m->to_end), op->rev);
    if (fs->teller.loses_invalidations) /* a directory that returns to an earlier name would get its absent names of then back */
        absent_names_clear(&fs->table.absent);
    retire_readers(fs, r, from);
    detach_other_views(fs, r, view, from);
    if (rename_exchanges(op)) {
        detach_other_views(fs, r, view, to);
        retire_readers(fs, r, to);
        move_keys(fs, r, view, from, temporary);
        move_keys(fs, r, view, to, from);
        move_keys(fs, r, view, temporary, to);
        refresh(op, r, from);
    } else {
        remove_target(fs, r, to);
        move_keys(fs, r, view, from, to);
    }
    refresh(op, r, to);
}

void rename_forget_moved(struct op *op)
{
    struct slice names[] = {buf_slice(&op->key), buf_slice(&rename_of(op)->to)};
    CLEANUP(renamed_inodes_fini) struct renamed_inodes inodes = {0};

    renamed_inodes_init(&inodes, op);
    for (size_t n = 0; n < sizeof names / sizeof *names; n++) {
        remove_target(op->fs, &inodes, names[n]);
        state_name_changed(op->fs, names[n]);
    }
}
