/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/cache/open_files.h"

#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/cache/torn.h"

static int64_t known_rev_of(const struct ino *i)
{
    return i->mod_rev > i->attributes_rev ? i->mod_rev : i->attributes_rev;
}

/* An inode without an identity stands for a pending file, or for none. */
static bool stands_for(const struct ino *i, const struct file *f)
{
    return i->create_rev ? !ino_is_other_file(i, f->identity) : file_is_pending(f);
}

struct file *open_file_of(const struct fs *fs, const struct ino *i)
{
    struct file *f;

    if (i->file)
        return i->file;
    if (i->removed || i->kind != INO_FILE || !view_is_writable(i->view))
        return NULL;
    f = file_find(&fs->table.files, ino_key(i));
    return f && stands_for(i, f) ? f : NULL;
}

struct file *open_file_get(struct fs *fs, struct ino *i)
{
    struct file_table *t = &fs->table.files;
    struct file *f = open_file_of(fs, i);
    bool has_name = i->create_rev && !i->removed;

    if (f) {
        file_ref(f);
        return f;
    }
    if (has_name)
        open_file_observe(fs, ino_key(i), ino_identity(i), known_rev_of(i));
    has_name = has_name && !file_find(t, ino_key(i));
    if (!has_name && i->linked)
        state_detach(fs, i); /* a later file of the name must not get this inode */
    f = file_new(t, ino_key(i), has_name ? FILE_STORED : FILE_LOST, i->create_rev ? ino_identity(i) : FILE_IDENTITY_UNKNOWN,
                 known_rev_of(i));
    f->attributes_rev = i->attributes.rev;
    return f;
}

struct file *open_file_create(struct fs *fs, struct slice key, int64_t rev)
{
    open_file_lose(fs, file_find(&fs->table.files, key));
    return file_new(&fs->table.files, key, FILE_PENDING, (struct file_identity){0}, rev);
}

void open_file_leave(struct fs *fs, struct file *f)
{
    for (const struct view *view = view_next(NULL); view; view = view_next(view)) {
        struct ino *i = ino_find(&fs->table, view, INO_FILE, file_key(f));
        if (!i || i->file != f)
            continue;
        i->file = NULL;
        file_unref(&fs->table.files, f);
    }
}

void open_file_observe(struct fs *fs, struct slice key, struct file_identity identity, int64_t rev)
{
    struct file *f = file_find(&fs->table.files, key);

    if (!f || rev < f->known_rev)
        return;
    /* The key of a pending file may come from its own commit in flight. */
    if (file_is_pending(f) && f->coming)
        return;
    if (!file_identity_equal(f->identity, identity))
        open_file_lose(fs, f);
}

void open_file_lose(struct fs *fs, struct file *f)
{
    bool has_detached = false;

    if (!f || !file_has_name(f))
        return;
    file_ref(f);
    file_end(&fs->table.files, f, FILE_LOST);
    for (const struct view *view = view_next(NULL); view; view = view_next(view)) {
        struct ino *i = ino_find(&fs->table, view, INO_FILE, file_key(f));
        if (!i || i->file != f)
            continue;
        ino_hold(i);
        state_detach(fs, i);
        ino_release(&fs->table, i);
        has_detached = true;
    }
    if (has_detached || !f->identity.create_rev)
        state_name_changed(fs, file_key(f));
    file_unref(&fs->table.files, f);
}

/* Returns whether another client has taken the name of f before its creation, and f's first write would go to that client's file. */
static bool is_overtaken_creation(const struct file *f)
{
    const struct fh *fh;

    if (f->state != FILE_LOST || f->identity.create_rev || f->is_exclusive)
        return false;
    TAILQ_FOREACH (fh, &f->handles, link)
        if (!fh->blind)
            return false;
    return !TAILQ_EMPTY(&f->handles);
}

static struct copy_modes modes_of(const struct fs *fs, const struct ino *i)
{
    struct stat attr;

    attr_fill_owner(fs, i, attr_belong(i) ? &i->attributes : NULL, &attr);
    return (struct copy_modes){attr.st_mode, attr.st_uid, attr.st_gid};
}

/* Returns whether the inode got its attributes after the handle's content had been overwritten. */
static bool has_overwritten_content(const struct fh *fh, const struct ino *i)
{
    if (fh->rev >= i->mod_rev || fh->rev >= i->attributes.rev)
        return false;
    return !slice_has_prefix(blob_slice(i->value), blob_slice(fh->value));
}

/* Call it after the file has been marked as removed, while its inodes still have the name. */
static void note_last_modes(struct fs *fs, struct file *f, struct slice key)
{
    const struct ino *newest = NULL;
    const struct fh *fh;

    for (const struct view *view = view_next(NULL); view; view = view_next(view)) {
        const struct ino *i = ino_find(&fs->table, view, INO_FILE, key);
        if (i && (!newest || known_rev_of(i) > known_rev_of(newest)))
            newest = i;
    }
    if (!newest)
        return;
    if (newest->attributes_rev && !torn_is(fs, newest))
        f->own_modes = modes_of(fs, newest);
    TAILQ_FOREACH (fh, &f->handles, link)
        if (fh->value == f->own && has_overwritten_content(fh, newest))
            f->own_modes = (struct copy_modes){S_IFREG | S_IRUSR | S_IWUSR, fh->uid, fh->gid};
}

void open_file_note_modes(const struct fs *fs, const struct ino *i)
{
    i->file->own_modes = modes_of(fs, i);
}

bool open_file_may_expose_copy(const struct fs *fs, const struct ino *i, uid_t user)
{
    const struct file *f = i->file;
    struct copy_modes shown;

    if (!f || file_has_name(f) || !file_differs(f))
        return false;
    if (!f->own_modes.mode)
        return i->retired;
    if (user == f->own_modes.uid)
        return false;
    shown = modes_of(fs, i);
    return shown.mode != f->own_modes.mode || shown.uid != f->own_modes.uid || shown.gid != f->own_modes.gid;
}

void open_file_remove(struct fs *fs, struct file *f, struct slice key)
{
    struct file_table *t = &fs->table.files;
    struct file *other;

    LIST_FOREACH (other, &t->all, link)
        if (is_overtaken_creation(other) && slice_equal(file_key(other), key))
            file_mark_removed(t, other);
    f = f ? f : file_find(t, key);
    if (f) {
        file_mark_removed(t, f);
        note_last_modes(fs, f, key);
    }
    /* The descriptors of an inode can still change it in memory. */
    for (const struct view *view = view_next(NULL); view; view = view_next(view)) {
        struct ino *i = ino_find(&fs->table, view, INO_FILE, key);
        if (!i || i->file || !ino_is_open(i))
            continue;
        i->file = f ? f : file_new(t, key, FILE_REMOVED, ino_identity(i), 0);
        if (f)
            file_ref(f);
    }
    state_removed(fs, key);
}
