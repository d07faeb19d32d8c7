/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/page_cache.h"

#include <errno.h>

#include "common/clock.h"
#include "common/planted.h"
#include "fsd/cache/state.h"
#include "fsd/cache/torn.h"
#include "fsd/tree/tree.h"
#include "fsd/tree/watched_file.h"

#define STARTING_NS (100 * NS_PER_MS) /* a process that opens a file and does nothing delays other opens no longer */
#define BLOCKED_NS_MAX (2 * STARTING_NS)

static uint64_t size_of(const struct fh *fh)
{
    return blob_slice(fh->value).len;
}

/* Returns the handle whose content belongs into the pages. Readers of the page cache rely on them, also for read(2). */
static const struct fh *page_owner(const struct fh *fh)
{
    return fh->cached || !fh->ino->cached_readers ? fh : ino_cached_reader(fh->ino);
}

void page_cache_add_reader(struct fs *fs, struct ino *i)
{
    if (i->cached_readers++)
        return;
    i->grown = 0; /* the open drops the pages from before an append */
    if (i->lookups && i->kernel_size.most > i->value->len) {
        tell_attr_now(&fs->teller, i);
        i->is_shrinking = true;
    }
}

static void end_shrinking(struct fs *fs, struct ino *i)
{
    if (i->is_shrinking)
        sized_replies_resume(fs);
    i->is_shrinking = false;
}

void page_cache_remove_reader(struct fs *fs, struct ino *i)
{
    if (!--i->cached_readers)
        end_shrinking(fs, i);
}

/* Returns until when an extension has to wait for the new readers of a shrinking inode, or 0. own is the caller's handle, or NULL. */
static int64_t shrinking_until(const struct ino *i, const struct fh *own)
{
    const struct fh *fh;
    int64_t until_ns = 0;

    if (!i->is_shrinking || i->kernel_size.least >= i->size)
        return 0;
    TAILQ_FOREACH (fh, &i->readers, link) {
        bool is_same_thread = own && own->pid && own->pid == fh->pid;
        bool is_callers = fh == own || is_same_thread;
        if (fh->cached && !fh->pages.is_blocked && !is_callers)
            until_ns = fh->opened_ns + STARTING_NS;
    }
    return until_ns;
}

bool page_cache_delays_stat(const struct op *op)
{
    const struct fh *fh, *own = NULL;
    int64_t now = loop_now_ns(op->fs->loop);

    if (op->fh || !op->ino->is_shrinking || now >= op->begun_ns + BLOCKED_NS_MAX)
        return false;
    TAILQ_FOREACH (fh, &op->ino->readers, link)
        if (fh->pid && fh->pid == op_pid(op) && !fh->pages.is_blocked)
            own = fh;
    return now < shrinking_until(op->ino, own);
}

bool page_cache_may_extend(const struct fh *fh)
{
    if (fh->ino->pin && !fh->writable && fh->ino->pin->rev != fh->rev)
        return false;
    if (fh->blind || fh->truncates)
        return false;
    return size_of(fh) && page_owner(fh)->value == fh->value;
}

static int64_t later_start(const struct fh *fh, const struct fh *other, int64_t until_ns)
{
    bool is_other_thread = !fh->pid || other->pid != fh->pid;

    return is_other_thread && other->pages.starting_until_ns > until_ns ? other->pages.starting_until_ns : until_ns;
}

/* The writer of a generated file has no kernel_ino. */
static struct ino *opened_inode(const struct fh *fh)
{
    return fh->kernel_ino ? fh->kernel_ino : fh->ino;
}

static int64_t after_writer(const struct fh *fh, const struct fh *writer, int64_t now_ns, int64_t until_ns)
{
    return writer->pages.is_blocked && writer->opened_ns <= fh->opened_ns ? now_ns + STARTING_NS : later_start(fh, writer, until_ns);
}

/* A retry cannot be diverted to a private inode, and ends an old pin. Returns until when it waits for the pin's new readers. */
static int64_t after_pinned_readers(const struct fh *fh, int64_t until_ns)
{
    const struct fh *other;

    if (fh->writable || !fh->pid || !ino_has_old_pin(fh->ino))
        return until_ns;
    TAILQ_FOREACH (other, &fh->ino->readers, link) {
        if (other->pid == fh->pid || other->pages.is_blocked)
            continue;
        if (other->opened_ns + BLOCKED_NS_MAX > until_ns)
            until_ns = other->opened_ns + BLOCKED_NS_MAX;
    }
    return until_ns;
}

static bool expects_invalidation(const struct fs *fs, const struct ino *i)
{
    return !state_is_invalidated(fs, i) && !fs->teller.blocked_ns;
}

int64_t page_cache_blocked_until(const struct fs *fs, const struct fh *fh)
{
    const struct fh *other;
    int64_t now = loop_now_ns(fs->loop), until_ns = after_pinned_readers(fh, shrinking_until(fh->ino, fh));

    if (until_ns <= now && fh->ino->is_shrinking && expects_invalidation(fs, fh->ino))
        until_ns = now + NS_PER_MS; /* for the notices from before it began to shrink */
    if (fh->truncates)
        TAILQ_FOREACH (other, &opened_inode(fh)->readers, link)
            until_ns = later_start(fh, other, until_ns);
    if (!fh->writable)
        TAILQ_FOREACH (other, &fh->ino->writers, ino_link)
            until_ns = after_writer(fh, other, now, until_ns);
    if (!fh->truncates && !fh->ino->view->shows_tree) /* the writers of a generated file are in this list */
        TAILQ_FOREACH (other, &fh->ino->readers, link)
            if (other->truncates)
                until_ns = after_writer(fh, other, now, until_ns);
    if (until_ns > fh->opened_ns + BLOCKED_NS_MAX)
        until_ns = fh->opened_ns + BLOCKED_NS_MAX;
    return until_ns > now ? until_ns : 0;
}

static bool is_direct_reader(const struct fh *fh)
{
    return !fh->writable && !fh->cached;
}

/* The modes of a torn inode's newest content have yet to arrive. */
static bool may_have_become_private(const struct fs *fs, const struct fh *fh)
{
    return fs->options.kernel_checks && fh->uid && torn_is(fs, fh->ino);
}

void page_cache_begin(struct fs *fs, struct fh *fh)
{
    if (is_direct_reader(fh)) {
        if (!may_have_become_private(fs, fh))
            fh_take_newest(fh); /* the kernel's size may be that of the write that it has waited for */
        watched_file_open(fs, fh);
    }
    if (fs->splices_pages && (fh->truncates || is_direct_reader(fh)))
        fh->pages.starting_until_ns = loop_now_ns(fs->loop) + STARTING_NS;
}

void page_cache_settle(struct fs *fs, struct fh *fh)
{
    if (!fh->pages.starting_until_ns)
        return;
    fh->pages.starting_until_ns = 0;
    sized_replies_resume(fs);
}

/*
 * An invalidation causes the getattr that makes a handle trusted before its first read(2), and that tells renew_readers() what its
 * process knows. Only the first of the cached readers needs one. Another could make the kernel ignore the size that the first is reading.
 */
static bool needs_invalidation(const struct fs *fs, const struct fh *fh)
{
    const struct ino *i = fh->ino;

    if (!i->view->shows_tree || fh->creates)
        return false;
    if (!fh->cached)
        return fh->writable || page_cache_has_own_size(i, fh->pid);
    if (i->kernel_size.least < size_of(fh))
        return true;
    return i->cached_readers == 1 && (!fh->pages.is_trusted || !state_is_invalidated(fs, i));
}

/* The extension for another call may follow the one that this open has waited for. */
static bool has_waiting_notice(const struct fs *fs, const struct ino *i)
{
    return !state_is_invalidated(fs, i) || !notifier_is_done(fs->tree->sized_replies.notifier, i->extension);
}

/* While the inode is shrinking, the kernel may have yet to apply the reply that gave another reader the right size. */
static bool kernel_has_size(const struct fh *fh)
{
    const struct ino *i = fh->ino;

    return !i->is_shrinking && i->kernel_size.least == size_of(fh) && i->kernel_size.most == size_of(fh);
}

void page_cache_open(struct fs *fs, struct fuse_file_info *fi)
{
    struct fh *fh = fh_of(fi);
    struct ino *i = fh->ino;
    bool is_cached_with_size = fh->cached && kernel_has_size(fh);

    /* A program that writes a file knows its size without asking. execve(2) only maps it, and several processes may fault on one page. */
    fh->pages.is_trusted = fh->writable || fi->flags & OPENED_BY_EXEC || is_cached_with_size;
    fi->keep_cache = is_cached_with_size && i->page_rev == fh->rev;
    if (fh->writable || fh->truncates)
        page_cache_note_writer(fh);
    fh->has_invalidated = needs_invalidation(fs, fh);
    if (fh->has_invalidated)
        tell_attr_now(&fs->teller, i);
    fh->pages.later_op = fs->ops->started + 1;
    fh->pages.invalidations = has_waiting_notice(fs, i) ? UINT64_MAX : tell_count(i);
}

/* Returns whether no invalidation can have made the kernel ignore a reply for the handle. */
static bool is_undisturbed(const struct fh *fh)
{
    return fh->pages.invalidations == tell_count(fh->ino);
}

/* The kernel ignores a reply that follows an extension, so a direct reader gets none while the kernel's size may be too large. */
static bool has_outgrown_kernel(const struct fh *fh)
{
    const struct size_range *kernel = &fh->ino->kernel_size;

    return !fh->cached && kernel->least < size_of(fh) && kernel->most == size_of(fh);
}

/* All callers outside the PID namespace look alike, but an fstat(2) cannot begin before its open has returned. */
static bool may_be_for(const struct op *op, const struct fh *fh)
{
    if (op->fh)
        return fh == op->fh;
    if (!fh->pid && fh->pages.refusals == 1) /* its thread is still in a splice or a page fault */
        return false;
    return fh->pid == op_pid(op) && fh->pages.later_op && op->number >= fh->pages.later_op;
}

/* Returns whether the kernel is sure to store the size in op's reply, which is the first one for this reader. */
static bool settles_kernel_size(const struct op *op, const struct fh *fh)
{
    bool is_caller_known = op->fh || fh->pid;

    if (fh->pages.is_trusted || !fh->cached)
        return false;
    return is_undisturbed(fh) && is_caller_known;
}

const struct fh *page_cache_note_size(struct op *op, uint64_t size)
{
    struct ino *i = op->ino;
    struct fh *fh, *grown = NULL;

    size_range_include(&i->kernel_size, size);
    if (!i->view->shows_tree) /* each open of a generated file has other content, so even its size does not make the pages right */
        return NULL;
    TAILQ_FOREACH (fh, &i->readers, link) {
        if (!may_be_for(op, fh))
            continue;
        if (settles_kernel_size(op, fh))
            i->kernel_size.most = size;
        fh->pages.is_trusted = fh->pages.has_got_size = true;
        if (fh->pages.has_grown || (size == size_of(fh) && has_outgrown_kernel(fh)))
            grown = fh;
        fh->pages.has_grown = false;
    }
    return grown;
}

void page_cache_note_writer(const struct fh *fh)
{
    opened_inode(fh)->kernel_size = (struct size_range){0, UINT64_MAX};
    page_pin_drop(&opened_inode(fh)->pin);
}

static bool is_calm(const struct fs *fs, const struct fh *fh)
{
    const struct ino *i = fh->ino;

    if (!i->view->shows_tree)
        return false;
    if (fh->rev != i->mod_rev || !TAILQ_EMPTY(&i->writers))
        return false;
    return !i->changed_ns || loop_now_ns(fs->loop) - i->changed_ns >= CALM_NS;
}

static bool is_exact(const struct fs *fs, const struct fh *fh)
{
    const struct ino *i = fh->ino;

    if (i->pin && i->kernel_size.least == i->pin->value->len && i->kernel_size.most == i->pin->value->len)
        return true;
    if (i->kernel_size.least < size_of(fh) || !is_undisturbed(fh))
        return false;
    return fh->cached || is_calm(fs, fh);
}

/* A READ shows that the kernel has stored the reply to the handle's fstat(2). */
static void confirm_pinned_size(const struct fh *fh)
{
    struct ino *i = fh->ino;

    if (!i->pin || i->pin->has_moved)
        return;
    if (fh->seen && is_undisturbed(fh))
        i->kernel_size.most = i->pin->value->len;
}

/* The kernel takes the offset of such a read for the size, which is still too large, and ignores the short reads that are in flight. */
static bool starts_beyond_end(const struct fh *fh, const struct page_read_case *c)
{
    return c->offset > size_of(fh);
}

/* A short read sets the kernel's size to the end of its data. */
static bool corrects_size(const struct fh *owner, const struct page_read_case *c)
{
    return !starts_beyond_end(owner, c) && c->offset + c->bytes > size_of(owner);
}

static void note_pages(const struct fh *owner, const struct page_read_case *c)
{
    struct ino *i = owner->ino;
    bool caches_newest = owner->cached && i->linked && owner->rev == i->mod_rev;

    /* The open of a cached reader has dropped the pages of older revisions. */
    i->page_rev = caches_newest ? owner->rev : 0;
    i->has_pages = true;
    if (c->offset + c->bytes <= size_of(owner))
        return;
    size_range_include(&i->kernel_size, size_of(owner));
    if (owner->cached && is_undisturbed(owner) && corrects_size(owner, c))
        i->kernel_size.most = size_of(owner);
}

/* The other cached readers can splice these pages without a request, and cannot fall back to read(2) afterwards. */
static void share_pages(const struct ino *i)
{
    struct fh *fh;

    if (i->is_shrinking)
        return;
    TAILQ_FOREACH (fh, &i->readers, link)
        if (fh->cached && fh->pages.later_op)
            fh->pages.has_shared_pages = true;
}

/*
 * An append through this inode raises the kernel's size as soon as it returns, which would turn the last page's padding into data.
 * Returns the content that the append in flight produces, or NULL. The kernel's size hides the new bytes until then.
 */
static const struct blob *coming_content(const struct fh *owner)
{
    const struct file *f = owner->ino->file;

    if (!f || !f->coming || owner->writable || PLANTED(page_lacks_coming_append))
        return NULL;
    return slice_has_prefix(blob_slice(f->coming), blob_slice(owner->value)) ? f->coming : NULL;
}

static void reply_part(fuse_req_t req, const struct blob *content, const struct page_read_case *c)
{
    size_t at = c->offset < content->len ? (size_t)c->offset : content->len, left = content->len - at;

    fuse_reply_buf(req, (const char *)content->data + at, c->bytes < left ? (size_t)c->bytes : left);
}

bool page_cache_would_refuse(const struct fs *fs, const struct fh *fh)
{
    struct page_reads unrefused = {.is_trusted = fh->pages.is_trusted, .has_shared_pages = fh->pages.has_shared_pages};
    struct page_read_case c = {.is_stream = fh->is_stream, .is_exact = !fs->splices_pages || is_exact(fs, fh)};

    return !page_reads_admit(&unrefused, &c);
}

bool page_cache_read(fuse_req_t req, const struct fuse_file_info *fi, size_t size, off_t off)
{
    struct fs *fs = fs_of(req);
    struct fh *fh = fh_of(fi);
    struct page_read_case c = {.offset = (uint64_t)off, .bytes = size, .pid = fuse_req_ctx(req)->pid, .is_stream = fh->is_stream};
    struct fuse_file_info owner = *fi;
    const struct blob *content;

    confirm_pinned_size(fh);
    if (fi->lock_owner) { /* the kernel names the caller only if it reads into the caller's memory */
        page_cache_settle(fs, fh);
        return false;
    }
    c.is_beyond_end = starts_beyond_end(fh, &c);
    c.is_exact = !fs->splices_pages || (is_exact(fs, fh) && !c.is_beyond_end);
    c.is_shrinking = fs->splices_pages && fh->cached && fh->ino->is_shrinking;
    if (!page_reads_admit(&fh->pages, &c)) {
        fuse_reply_err(req, EINVAL);
        return true;
    }
    if (fh->ino->pin)
        watched_file_read_pages(fh, c.offset);
    owner.fh = (uintptr_t)page_owner(fh);
    note_pages(fh_of(&owner), &c);
    if (corrects_size(fh_of(&owner), &c) || fh->ino->kernel_size.most <= size_of(fh_of(&owner)))
        end_shrinking(fs, fh->ino);
    share_pages(fh->ino);
    content = fh->ino->pin ? fh->ino->pin->value : coming_content(fh_of(&owner));
    if (!content) {
        fh->ops->read(req, &owner, size, off);
        return true;
    }
    fh->begun = true;
    reply_part(req, content, &c);
    return true;
}
