/* SPDX-License-Identifier: Apache-2.0 */
/* Handles and files. */
#include "fsd/inode/fh.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec.h"
#include "common/invariant.h"
#include "common/mem.h"

#define REV_OVERTAKEN (-1)  /* no key has this revision */

void fh_set_value(struct fh *fh, struct blob *value, int64_t rev)
{
    struct blob *old = fh->value;

    fh->value = blob_ref(value);
    fh->rev = rev;
    blob_unref(old);
}

void fh_join(struct fh *fh, struct file *f)
{
    fh->file = f;
    file_ref(f);
    TAILQ_INSERT_TAIL(&f->handles, fh, link);
}

void file_mark_removed(struct file_table *t, struct file *f)
{
    const struct fh *fh, *newest = NULL;

    TAILQ_FOREACH (fh, &f->handles, link) /* after a directory's rename all revisions are 0, and the last handle is the newest */
        if (!newest || fh->rev >= newest->rev)
            newest = fh;
    file_end(t, f, FILE_REMOVED);
    f->is_exclusive = f->is_staged = false;
    if (newest) {
        blob_unref(f->own);
        f->own = blob_ref(newest->value); /* what is held comes on top of it */
    }
}

void fh_put(struct buf *value, uint64_t offset, struct slice data)
{
    uint64_t end = offset + data.len;

    if (end > buf_len(value)) {
        size_t more = (size_t)(end - buf_len(value));
        memset(buf_reserve(value, more), 0, more);
        buf_commit(value, more);
    }
    if (data.len)
        memcpy(value->data + value->start + offset, data.data, data.len);
}

void file_hold(struct fh *fh, uint64_t offset, struct slice data)
{
    if (fh->truncates && !fh->file->truncate)
        file_truncate(fh);
    held_write_append(&fh->file->held, &(struct held_write){.offset = offset, .data = data});
    fh->awaits = FH_HELD;
    fh->write_error = 0;
    fh->wrote |= FH_HELD;
    fh->file->held_change.set &= ~(unsigned)ATTRIBUTE_MTIME;
}

void file_acknowledge_last(struct fh *fh, size_t len)
{
    held_write_acknowledge_last(&fh->file->held, len);
    fh->awaits = 0;
    fh->owes = true;
}

void file_drop_last(struct file *f, size_t len)
{
    INVARIANT(buf_len(&f->held) >= HELD_WRITE_HEAD_BYTES + len);
    f->held.end -= HELD_WRITE_HEAD_BYTES + len;
}

void file_truncate(struct fh *fh)
{
    struct fh *other;

    buf_clear(&fh->file->held);
    TAILQ_FOREACH(other, &fh->file->handles, link)
        other->wrote &= ~(unsigned)FH_HELD;
    fh->file->truncate = true;
    fh->file->truncated_rev = fh->rev;
    fh->file->truncated_ns = fh->opened_ns;
    fh->truncates = true;
}

void file_truncated(struct file *f)
{
    struct fh *fh;

    f->truncate = false;
    TAILQ_FOREACH(fh, &f->handles, link)
        fh->truncates = false;
}

void file_begin_move(struct file *f, int64_t mod_rev)
{
    if (f->truncated_rev != mod_rev)
        f->truncated_rev = REV_OVERTAKEN;
}

void file_end_move(struct file *f, int64_t mod_rev)
{
    if (f->truncated_rev != REV_OVERTAKEN)
        f->truncated_rev = mod_rev;
}

void file_review_truncation(struct file *f)
{
    const struct fh *fh, *last = NULL;

    TAILQ_FOREACH (fh, &f->handles, link)
        last = fh->truncates ? fh : last;
    f->truncate = f->truncate && last;
    if (last && last->opened_ns != f->truncated_ns) {
        f->truncated_rev = last->rev;
        f->truncated_ns = last->opened_ns;
    }
}

bool fh_is_fresh(const struct fh *fh, int64_t now_ns)
{
    return fh->blind && (!fh->file->identity.create_rev || now_ns - fh->opened_ns < FRESH_NS);
}

void file_fail_held(struct file *f, int error)
{
    struct fh *fh;

    buf_clear(&f->held);
    TAILQ_FOREACH (fh, &f->handles, link) {
        if (fh->wrote & FH_HELD && fh->owes)
            fh->error = error;
        if (fh->awaits & FH_HELD)
            fh->write_error = error;
        fh->wrote &= ~(unsigned)FH_HELD;
    }
}

bool file_truncates_with_data(const struct file *f)
{
    const struct fh *fh;

    TAILQ_FOREACH (fh, &f->handles, link)
        if (fh->truncates && fh->wrote & FH_FLYING)
            return true;
    return false;
}

int64_t file_new_lease(const struct file *f)
{
    const struct fh *fh;
    int64_t lease = 0;

    TAILQ_FOREACH (fh, &f->handles, link)
        if (fh->new_lease && (file_has_name(f) || fh->wrote))
            lease = fh->new_lease;
    return lease;
}

bool file_differs(const struct file *f)
{
    return f->truncate || buf_len(&f->held) || f->coming || f->own;
}

/* Returns the content that the held writes apply to. */
static struct slice base_of_held(const struct file *f, struct slice committed)
{
    if (f->coming)
        return blob_slice(f->coming);
    if (f->truncate)
        return slice_of(NULL, 0);
    return f->own ? blob_slice(f->own) : committed;
}

uint64_t file_visible_size(const struct file *f, struct slice base)
{
    return held_writes_size(buf_slice(&f->held), base_of_held(f, base).len);
}

struct slice file_visible(const struct file *f, struct slice base, struct buf *scratch)
{
    struct reader r = reader_of(buf_slice(&f->held));

    base = base_of_held(f, base);
    if (!buf_len(&f->held))
        return base;
    buf_clear(scratch);
    buf_append_slice(scratch, base);
    while (reader_left(&r)) {
        struct held_write w = held_write_read(&r);
        fh_put(scratch, w.offset == OFFSET_END ? buf_len(scratch) : w.offset, w.data);
    }
    return buf_slice(scratch);
}

struct slice fh_visible(const struct fh *fh, struct buf *scratch)
{
    return fh->file ? file_visible(fh->file, blob_slice(fh->value), scratch) : blob_slice(fh->value);
}

void file_take_held(struct file *f, struct buf *ret_writes)
{
    struct fh *fh;

    *ret_writes = f->held;
    f->held = (struct buf){0};
    TAILQ_FOREACH (fh, &f->handles, link) {
        fh->wrote = fh->wrote & FH_HELD ? FH_FLYING : 0;
        fh->awaits = fh->awaits & FH_HELD ? FH_FLYING : 0;
    }
}

void file_keep_acknowledged(struct file *f, struct slice writes)
{
    struct reader r = reader_of(writes);
    struct buf kept = {0};
    struct fh *fh;

    while (reader_left(&r)) {
        struct held_write w = held_write_read(&r);
        if (w.is_acknowledged)
            held_write_append(&kept, &w);
    }
    buf_append_slice(&kept, buf_slice(&f->held));
    buf_fini(&f->held);
    f->held = kept;
    TAILQ_FOREACH (fh, &f->handles, link)
        if (fh->owes && fh->wrote & FH_FLYING)
            fh->wrote = FH_HELD;
}

bool file_holds_other_writes(const struct fh *fh)
{
    const struct fh *other;

    TAILQ_FOREACH (other, &fh->file->handles, link)
        if (other != fh && other->wrote & FH_HELD)
            return true;
    return false;
}

void file_drop_own_writes(struct fh *fh)
{
    if (file_holds_other_writes(fh))
        return;
    buf_clear(&fh->file->held);
    fh->wrote &= ~(unsigned)FH_HELD;
}

void fh_settle(struct fh *fh, const struct fh *by, int error)
{
    if (fh->awaits & FH_FLYING)
        fh->write_error = fh == by ? 0 : error;
    fh->awaits &= ~(unsigned)FH_FLYING;
    if (error && fh->wrote & FH_FLYING && fh->owes) {
        fh->error = error;
        fh->told = fh == by;
    }
    if (fh == by || fh->wrote & FH_FLYING)
        fh->failed = error;
    fh->wrote &= ~(unsigned)FH_FLYING;
    fh->owes = fh->owes && fh->wrote;
}

void file_settle(struct file *f, const struct fh *by, int error)
{
    struct fh *fh;

    TAILQ_FOREACH (fh, &f->handles, link)
        fh_settle(fh, by, error);
}

int fh_tell_error(struct fh *fh)
{
    int error = fh->told ? 0 : fh->error;

    fh->told = true;
    return error;
}

bool fh_made_in_vain(const struct fh *fh)
{
    const struct file *f = fh->file;

    return fh->made && fh->failed == EFBIG && !fh->wrote && f->state == FILE_STORED && fh->rev == f->identity.create_rev &&
           fh == TAILQ_FIRST(&f->handles) && !TAILQ_NEXT(fh, link);
}
