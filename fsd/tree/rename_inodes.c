/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What stands at a name, and all below it, stands at another one now: the kernel's numbers and the open handles go with it. What is known of it
 * may be older than what was moved, so it is asked for again.
 */
#include <stdlib.h>

#include "common/codec.h"
#include "common/mem.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/tree/rename.h"
#include "fsd/tree/resolve.h"

/* Where one half of an exchange is while the other one moves: outside of every mount. */
static const char between[] = "\0exchanged";

static bool is_at(struct slice key, struct slice name)
{
    return slice_has_prefix(key, name) && (key.len == name.len || key.data[name.len] == '/');
}

/* What follows a name, and what shows it as it was, stays where it is. */
static bool stands_at(const struct ino *i, struct slice name)
{
    return i->linked && view_is_written(i->view) && is_at(ino_key(i), name);
}

static void renamed(struct slice key, struct slice from, struct slice to, struct buf *ret_key)
{
    buf_clear(ret_key);
    buf_append_slice(ret_key, to);
    buf_append(ret_key, key.data + from.len, key.len - from.len);
}

/* ---- keys that were put over others ---- */

void rename_note_created(struct op *op, struct slice key, int64_t create_rev)
{
    struct buf *b = &rename_of(op)->created;
    uint8_t *p = buf_reserve(b, 16 + key.len);

    put_bytes(put_le64(put_le64(p, (uint64_t)create_rev), key.len), key.data, key.len);
    buf_commit(b, 16 + key.len);
}

/* The creating revision that the store has for it now. */
static int64_t created_at(const struct op *op, struct slice key)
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

static void note_replaced(const struct op *op)
{
    struct reader r = reader_of(buf_slice(&rename_of(op)->created));

    while (reader_left(&r)) {
        uint64_t len;
        read_le64(&r);
        len = read_le64(&r);
        ino_note_replaced(&op->fs->table, read_slice(&r, len), op->rev);
    }
}

/* ---- one name to another ---- */

/* The kernel has moved the names of one view. */
static void leave_other_views(struct fs *fs, const struct view *view, struct slice name)
{
    struct ino *i, *next, **held = NULL;
    size_t count = 0, cap = 0;

    HASH_ITER (by_id, fs->table.ids, i, next) {
        if (i->view == view || !stands_at(i, name))
            continue;
        held = mem_grow(held, &cap, count + 1, sizeof *held);
        held[count++] = i;
        ino_hold(i);
    }
    for (size_t n = 0; n < count; n++) {
        state_moved_elsewhere(fs, held[n]);
        ino_release(&fs->table, held[n]);
    }
    free(held);
}

static void move_keys(struct fs *fs, const struct view *view, struct slice from, struct slice to)
{
    struct buf key = {0};
    struct ino *i, *next;
    struct file *f, *after;

    HASH_ITER (by_id, fs->table.ids, i, next) {
        if (i->view != view || !stands_at(i, from))
            continue;
        renamed(ino_key(i), from, to, &key);
        ino_set_key(&fs->table, i, buf_slice(&key));
    }
    HASH_ITER (by_key, fs->table.files.files, f, after) {
        if (!is_at(file_key(f), from))
            continue;
        renamed(file_key(f), from, to, &key);
        file_set_key(&fs->table.files, f, buf_slice(&key));
    }
    buf_fini(&key);
}

/* Those who read it through the page cache keep that inode, and its name gets another one: before it moves. */
static void retire_readers(struct fs *fs, struct slice name)
{
    struct ino *i, *next;

    HASH_ITER (by_id, fs->table.ids, i, next)
        if (i->cached_readers && stands_at(i, name))
            state_retire_readers(fs, i);
}

static struct ino *find_ino(const struct fs *fs, struct slice name)
{
    struct ino *i, *next;

    HASH_ITER (by_id, fs->table.ids, i, next)
        if (stands_at(i, name))
            return i;
    return NULL;
}

/* What a rename replaces: an empty directory, and what this mount has not yet heard to be gone. */
static void clear(struct fs *fs, struct slice name)
{
    struct file *f, *after;
    struct ino *i;

    while ((i = find_ino(fs, name))) {
        ino_hold(i);
        if (i->kind == INO_FILE)
            state_removed(fs, ino_key(i));
        else
            state_directory_removed(fs, ino_key(i));
        ino_release(&fs->table, i);
    }
    HASH_ITER (by_key, fs->table.files.files, f, after)
        if (is_at(file_key(f), name))
            file_mark_gone(&fs->table.files, f);
}

static void refresh_ino(struct op *op, struct ino *i)
{
    struct fs *fs = op->fs;

    i->attributes_known = false;
    if (i->kind == INO_DIR) {
        tell_listing(&fs->teller, i);
        return;
    }
    i->create_rev = created_at(op, ino_key(i));
    i->birth_rev = ino_birth(&fs->table, ino_key(i), i->create_rev);
    i->mod_rev = op->rev;
    i->page_rev = 0;
    i->known = false;
    ino_set_value(&fs->table, i, NULL);
    state_content_changed(fs, ino_key(i));
}

static void refresh(struct op *op, struct slice name)
{
    struct fs *fs = op->fs;
    struct ino *i, *next;
    struct file *f, *after;
    struct fh *fh;

    HASH_ITER (by_id, fs->table.ids, i, next)
        if (stands_at(i, name))
            refresh_ino(op, i);
    HASH_ITER (by_key, fs->table.files.files, f, after) {
        if (!is_at(file_key(f), name))
            continue;
        f->create_rev = created_at(op, file_key(f));
        TAILQ_FOREACH (fh, &f->handles, link)
            fh->rev = 0; /* and is not what the next change is made to */
    }
}

void rename_moved(struct op *op)
{
    struct fs *fs = op->fs;
    struct rename *m = rename_of(op);
    const struct view *view = op->parent->view;
    struct slice from = buf_slice(&op->key), to = buf_slice(&m->to), aside = slice_of(between, sizeof between - 1);

    note_replaced(op);
    op_name_changed(op, buf_slice(&op->end), op->rev);
    op_name_changed(op, buf_slice(&m->to_end), op->rev);
    retire_readers(fs, from);
    leave_other_views(fs, view, from);
    if (rename_exchanges(op)) {
        leave_other_views(fs, view, to);
        retire_readers(fs, to);
        move_keys(fs, view, from, aside);
        move_keys(fs, view, to, from);
        move_keys(fs, view, aside, to);
        refresh(op, from);
    } else {
        clear(fs, to);
        move_keys(fs, view, from, to);
    }
    refresh(op, to);
}
