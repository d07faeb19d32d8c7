/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/views/virtual_dir.h"

#include <dirent.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <sys/stat.h>

#include "common/mem.h"

/* ---- directories: the kernel sends one readdir at a time per handle ---- */

struct virtual_dir {
    struct open_dir open; /* must be first */
    struct ino *ino;      /* referenced */
    struct buf entries;   /* for each entry: d_type, name, NUL */
    size_t size;          /* of the current readdir request */
    off_t off;            /* of that request: a byte offset in entries */
    bool plus;
    virtual_list_fn list;
};

static struct virtual_dir *dir_of(const struct fuse_file_info *fi)
{
    return (struct virtual_dir *)(uintptr_t)fi->fh;
}

void virtual_dir_add(struct virtual_dir *d, mode_t type, struct slice name)
{
    buf_append_byte(&d->entries, IFTODT(type));
    buf_append_slice(&d->entries, name);
    buf_append_byte(&d->entries, 0);
}

void virtual_dir_reply(struct op *op, const struct virtual_dir *d)
{
    const struct buf *b = &d->entries;
    char *out = mem_alloc(d->size + 1);
    size_t at = (size_t)d->off, used = 0;

    while (at < buf_len(b)) {
        const char *entry = (const char *)b->data + b->start + at;
        struct fuse_entry_param e = {.attr = {.st_mode = DTTOIF((mode_t)*entry), .st_ino = at + 2}};
        size_t next = at + strlen(entry) + 1;
        size_t need = d->plus ? fuse_add_direntry_plus(op->req, out + used, d->size - used, entry + 1, &e, (off_t)next)
                              : fuse_add_direntry(op->req, out + used, d->size - used, entry + 1, &e.attr, (off_t)next);
        if (need > d->size - used)
            break;
        used += need;
        at = next;
    }
    fuse_reply_buf(op->req, out, used);
    free(out);
    op_end(op);
}

static void dir_close(struct fs *fs, struct open_dir *open)
{
    struct virtual_dir *d = (struct virtual_dir *)open;

    LIST_REMOVE(open, link);
    buf_fini(&d->entries);
    ino_release(&fs->table, d->ino);
    free(d);
}

static void dir_read(fuse_req_t req, size_t size, off_t off, struct fuse_file_info *fi, bool plus)
{
    struct op *op = op_new(fs_of(req), req, "readdir");
    struct virtual_dir *d = dir_of(fi);

    if (!op)
        return;
    op_set_parent(op, d->ino);
    d->size = size;
    d->off = off;
    d->plus = plus;
    if (off) {
        virtual_dir_reply(op, d);
        return;
    }
    buf_clear(&d->entries);
    d->list(op, d);
}

void virtual_dir_open(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi, virtual_list_fn list)
{
    struct virtual_dir *d = mem_zero(sizeof *d);

    d->open.read = dir_read;
    d->open.close = dir_close;
    d->list = list;
    LIST_INSERT_HEAD(&fs_of(req)->tree->open_dirs, &d->open, link);
    d->ino = dir;
    ino_hold(dir);
    fi->fh = (uintptr_t)d;
    if (fuse_reply_open(req, fi) < 0)
        dir_close(fs_of(req), &d->open);
}

/* ---- files ---- */

struct fh *virtual_handle_new(struct op *op, const struct fh_ops *ops)
{
    struct fh *fh = mem_zero(sizeof *fh);

    fh->ops = ops;
    fh->pid = op_pid(op);
    fh->ino = op->ino;
    ino_hold(fh->ino);
    TAILQ_INSERT_TAIL(&fh->ino->readers, fh, link);
    return fh;
}

void virtual_file_open(struct op *op, struct slice text)
{
    struct fh *fh = virtual_handle_new(op, &tree_fh_ops);
    struct fuse_file_info fi = {.direct_io = true, .fh = (uintptr_t)fh};

    file_info_skip_flush(&fi);
    fh->value = blob_new(text);
    sized_reply_open(op, &fi);
}

void virtual_readlink(struct op *op)
{
    op_fail(op, EINVAL);
}

void virtual_restrict_root(const struct fs *fs, const struct ino *i, struct stat *attr)
{
    if (!fs->options.private_views || i->kind != INO_DIR || !fs_is_top(fs, i))
        return;
    attr->st_uid = getuid();
    attr->st_mode &= ~(mode_t)(S_IRWXG | S_IRWXO);
}

void virtual_read_only_attr(const struct fs *fs, const struct ino *i, struct stat *attr)
{
    if (!S_ISLNK(attr->st_mode))
        attr->st_mode &= ~(mode_t)(S_IWUSR | S_IWGRP | S_IWOTH);
    virtual_restrict_root(fs, i, attr);
}
