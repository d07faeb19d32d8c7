/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Open handles, and what they write into their file (file.h). A handle reads one revision, its value. Writes are held in the file, in
 * order, until the commit policy (commit.h) says that they become a transaction.
 *
 * Pure: nothing here asks the store or the kernel.
 */
#ifndef FSD_INODE_FH_H
#define FSD_INODE_FH_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/buf.h"
#include "common/limits.h"
#include "common/slice.h"
#include "common/status.h"
#include "fsd/inode/failure_reason.h"
#include "fsd/inode/file.h"
#include "fsd/inode/held_write.h"
#include "fsd/inode/page_reads.h"
#include "fskeys/attributes.h"
#include "fskeys/blob.h"

#define VALUE_BYTES_MAX (64u << 20)        /* of a value that is written here: EFBIG beyond, whatever the server takes */
#define HELD_BYTES_MAX (4u * REQUEST_BYTES_MAX) /* uncommitted of one file, overwritten or not; beyond, it is committed */

struct ino;
struct fh;
struct fh_ops;
struct watch_reader;
struct fs;
struct lease_file;
struct lock;

/* Writes of a handle: in file->held; in a commit under way. */
enum { FH_HELD = 1, FH_FLYING = 2 };

struct fh {
    struct ino *ino;
    struct file *file;  /* of those that write; else NULL */
    struct blob *value; /* what reads give: one revision; of those that write: the newest committed here */
    int64_t rev;        /* of value */
    int64_t old_rev;    /* the store's revision before this handle first changed an existing file; 0: it has not; -1: the file is new */
    bool writable, append, sync;
    bool blind;         /* opened to replace the content or to append to it, not to read it; cleared by its first commit */
    bool creates;       /* opened by a create request, for which the kernel has checked the directory */
    struct ino *directory; /* of those that write: where it was opened; held; may be NULL */
    struct {
        mode_t mode;
        uid_t uid;
        gid_t gid;
    } opened; /* the file at the open (fsd/tree/late_open.h) */
    int64_t opened_ns;
    uint16_t generation; /* of its inode's st_ino at the open */
    int64_t new_lease;  /* of a handle that opened a pending file: the next commit attaches the file to it; 0: none */
    bool cached;        /* reads go through the page cache: counted in ino->cached_readers */
    bool is_stream;     /* reads consume its content; `value` only gives it a size */
    bool has_invalidated; /* its open has invalidated the kernel's attributes */
    struct page_reads pages;
    bool seen, begun;   /* its opener asked for the size; somebody has read: from then on its revision stays */
    bool told_newer;    /* ... and its opener heard of another size since: whoever starts over reads what he heard of */
    bool is_at_end;     /* its last read returned nothing */
    bool polls_end;     /* its opener has asked for the size after such a read, as tail -f does */
    int32_t pid;        /* its opener */
    int32_t process;    /* of its last fcntl(2) lock, or else of its opener; 0: not determined yet; -1: unknown */
    uint32_t uid, gid;  /* likewise */
    int32_t holder;     /* the process under whose lock that one acted (fence.h); 0: none */
    bool truncates;     /* opened with O_TRUNC: it commits file->truncate, and sets that again if it was dropped for lack of data */
    bool made;          /* its opener made the file */
    bool stages_at_mtime; /* setting the mtime stages the file, once; writes commit as usual (fsd/tree/staging.h) */
    bool is_aside;      /* he came by another path than the plain one (op_after_invalidation) */
    int failed;         /* an errno: a commit failed, and what it promised is not kept behind its caller's back */
    unsigned wrote;     /* FH_* */
    unsigned awaits;    /* FH_*: of the write whose call has not returned */
    int write_error;    /* of the commit of another call that has taken that write along */
    bool owes;          /* writes were answered that are not committed yet */
    int error;          /* one of those is lost: no write is taken any more, for none may come behind the gap */
    bool told;          /* ... and a call has said so */
    struct failure_reason reason; /* of its last failed commit, or of the loss of its file */
    const struct fh_ops *ops;
    union { /* the view's part; ops says which */
        struct watch_reader *watch_reader;
        struct lease_file *lease;
    };
    uint64_t fence_epoch; /* of its oldest uncommitted write, or of the open (fence.h) */
    void (*drop_locks)(struct fs *fs, const struct fh *fh); /* called at its end; NULL until a lock is requested through it */
    struct lock *lock;         /* flock(2): that it has, or waits for */
    uint64_t lock_owner;       /* its number there; 0: it never asked */
    struct ino *kernel_ino;    /* of those that write: the inode that the kernel has opened, which may be an earlier one than `ino`; held */
    TAILQ_ENTRY(fh) ino_link;  /* in kernel_ino->writers */
    TAILQ_ENTRY(fh) link; /* in file->handles, or of those that do not write, in ino->readers */
};

/* Moves an open handle to another revision, and takes a reference to its value. */
void fh_set_value(struct fh *fh, struct blob *value, int64_t rev);
/* Keep a write for later. OFFSET_END: at the end, wherever that is by then. */
void file_hold(struct fh *fh, uint64_t offset, struct slice data);
/* Records that the call of the last write, of len bytes, returns before its commit. */
void file_acknowledge_last(struct fh *fh, size_t len);
/* Forget the last one, of len bytes: it was refused. */
void file_drop_last(struct file *f, size_t len);
/* A truncation: what was held before it does not matter any more. */
void file_truncate(struct fh *fh);
/* It is in the store: no handle that is open by now has to see to it any more, nor to one that comes later. */
void file_truncated(struct file *f);
/* Call it when a handle has left f. The truncation becomes that of the last remaining handle that has opened with O_TRUNC, if any. */
void file_review_truncation(struct file *f);
/*
 * A blind handle is fresh for this long, or for ever if it has opened a file that was never stored. It might as well have been opened
 * later, so its first commit may go to whatever has the name by then (fsd/tree/late_open.h).
 */
#define FRESH_NS 1000000000LL
bool fh_is_fresh(const struct fh *fh, int64_t now_ns);
/* Returns whether the handle can change no file any more. */
static inline bool fh_is_lost(const struct fh *fh, int64_t now_ns)
{
    return fh->file->state == FILE_LOST && !fh_is_fresh(fh, now_ns);
}
/* Makes the handle a writer of f, with a reference. */
void fh_join(struct fh *fh, struct file *f);
/* Ends f as FILE_REMOVED. Its handles keep the last content. */
void file_mark_removed(struct file_table *t, struct file *f);
/* Records the revision that a rename moves. If the open that truncates f has not seen it, the truncation stays overtaken afterwards. */
void file_begin_move(struct file *f, int64_t mod_rev);
void file_end_move(struct file *f, int64_t mod_rev);
/* Drops the held writes, and gives their handles the error. */
void file_fail_held(struct file *f, int error);
/* Returns whether the commit in flight has writes of a handle that has opened the file with O_TRUNC. */
bool file_truncates_with_data(const struct file *f);
/* Returns the lease that the next commit attaches the file to, or 0. */
int64_t file_new_lease(const struct file *f);
/* Has it a content that is not in the store, or not there yet? */
bool file_differs(const struct file *f);
/* Its content as this mount sees it; base: the newest committed. scratch: room for it, if it has to be made. */
struct slice file_visible(const struct file *f, struct slice base, struct buf *scratch);
struct slice fh_visible(const struct fh *fh, struct buf *scratch);
/* Returns the length of file_visible() without building the content. */
uint64_t file_visible_size(const struct file *f, struct slice base);
/* What is held goes on its way into *ret_writes, empty before; its end, an errno or 0, is told to the handles, but for by. */
void file_take_held(struct file *f, struct buf *ret_writes);
void file_settle(struct file *f, const struct fh *by, int error);
void fh_settle(struct fh *fh, const struct fh *by, int error);
/* Holds the acknowledged writes of a failed commit again, for the next one. Call it before file_settle(). */
void file_keep_acknowledged(struct file *f, struct slice writes);
/* Returns whether the handle's file holds writes of another handle. */
bool file_holds_other_writes(const struct fh *fh);
/* Drops the held writes if they are all of this handle. */
void file_drop_own_writes(struct fh *fh);
/* The errno with which fsync(2) or close(2) tells, once, that a write is lost; 0: none is, or somebody was told. */
int fh_tell_error(struct fh *fh);
/* Its opener made the file, nobody else has it open to write, and nothing is in it because that would have been too large. */
bool fh_made_in_vain(const struct fh *fh);
/* Data at an offset of a value; a hole before it reads as zeros. */
void fh_put(struct buf *value, uint64_t offset, struct slice data);

#endif
