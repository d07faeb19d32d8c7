/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether a handle may fill the kernel's page cache. Pure.
 *
 * A page read is a READ that the kernel sends for its cache. Since Linux 6.5, sendfile(2) and splice(2) use that cache even for a handle
 * with direct I/O. They stop at the size that the kernel has, and unlike read(2) they never refresh it. Two rules give them a whole value:
 *
 * - An open returns only when the kernel's size is at least that of the handle's content (fsd/tree/sized_reply.h). If it is larger, a
 *   short page read corrects it, unless an invalidation overtakes that read.
 * - A page read that could give a wrong result is refused with EINVAL, on which programs fall back to read(2). Linux 6.19 to 7.2
 *   report EIO instead, so raftfs refuses copy_file_range(2) before it reads a page (page_cache_would_refuse()).
 *
 * A read(2) through the page cache cannot fall back, and returns zeros if the kernel's size is too large. An inode whose first cached
 * reader may find such a size is shrinking, until a page read shows that the kernel has corrected it. Meanwhile it gets no invalidation,
 * which would make the kernel ignore the correction. It needs none, because the kernel caches neither its attributes nor its last page.
 *
 * A page fault cannot fall back, and its request looks the same. But the kernel asks three times for the page of a fault, and only twice
 * for that of a splice. So the third request for a page is always served. So is the request of a second thread, because the faults of
 * several threads interleave. Neither rule applies beyond the end of the file, where a fault gets SIGBUS anyway.
 */
#ifndef FSD_INODE_PAGE_READS_H
#define FSD_INODE_PAGE_READS_H

#include <stdbool.h>
#include <stdint.h>

/* Handles with direct I/O share an inode across revisions. A file that has not changed for this long is unlikely to change in a splice. */
#define CALM_NS 1000000000LL

/* The kernel may ignore a reply that has a size, or apply it late. So raftfs knows only a range for an inode's size in the kernel. */
struct size_range {
    uint64_t least, most;
};

static inline void size_range_include(struct size_range *r, uint64_t size)
{
    r->least = size < r->least ? size : r->least;
    r->most = size > r->most ? size : r->most;
}

/* The state of one handle. */
struct page_reads {
    bool is_trusted;           /* this module admits all its reads: the kernel has its size, or its process has asked for it or mapped it */
    bool has_got_size;         /* a getattr for it has been answered, as before each read(2) of a shrinking inode */
    bool has_grown;            /* it has moved to a larger revision since the kernel's size was last extended for it */
    int64_t starting_until_ns; /* see page_cache_blocked_until(); 0: it has got going, or its open is still blocked */
    bool is_blocked;           /* its open waits for other handles */
    bool has_read_pages;       /* of a pinned inode (fsd/tree/watched_file.h) */
    bool has_shared_pages;     /* another handle has filled pages since its open, so a splice may be in the middle of the file */
    bool has_looked_up;        /* its thread has looked the name up since the open, so a getattr may be for the name */
    uint64_t later_op;         /* the lowest number of an op that began after the reply to its open; 0: there is no reply yet */
    uint64_t invalidations;    /* tell_count() of its inode at the open */
    uint64_t refused_from, refused_to;
    int32_t refused_pid;
    unsigned refusals; /* consecutive ones, each within the range of the one before */
};

struct page_read_case {
    uint64_t offset, bytes;
    int32_t pid;    /* of the calling thread */
    bool is_stream; /* the handle has no content at offsets */
    bool is_exact;  /* the kernel's size is the handle's or will be after a short read, and no other content is about to share the inode */
    bool is_beyond_end;
    bool is_shrinking; /* a splice through this handle may see a size that is larger than its content */
};

/* Returns whether to serve the read, and updates the handle's state. */
bool page_reads_admit(struct page_reads *p, const struct page_read_case *c);

#endif
