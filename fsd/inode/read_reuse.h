/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets several FUSE requests share one linearizable read. Below .linearizable/ every system call goes to the cluster and the kernel
 * caches nothing, but these requests count as one read:
 *
 * - a lookup, and the stat that it was made for;
 * - a listing, and the first stat of each listed name by the same process within READ_REUSE_NS of the listing's start. The kernel looks
 *   the directory up again for each of these.
 *
 * An inode therefore remembers which process its last read was for, until that process uses it. The lookup for such a stat returns
 * attributes that are valid for one kernel tick, which is enough for the call. They are invalidated before any other process gets a
 * reply.
 *
 * While a process walks through a listing, lookups of the directory itself are not checked with the cluster, so it may have been
 * removed or replaced by a link. If the process then looks up any other name in it, the directory is checked after all. Pure.
 */
#ifndef FSD_INODE_READ_REUSE_H
#define FSD_INODE_READ_REUSE_H

#include <stdbool.h>
#include <stdint.h>

#define READ_REUSE_NS 100000000LL

/* After this many consecutive lookups of listed names, the process is assumed to go on, and the directory's lookup is skipped. */
#define READ_REUSE_STREAK 8u

/* A read that one process may reuse. A process that the kernel does not identify (pid 0) never does. */
struct reusable_read {
    int64_t at_ns; /* when the read started */
    int32_t pid;   /* 0: none, or already used */
};

struct read_reuse {
    struct reusable_read by_listing; /* the listing that contained this inode */
    struct reusable_read by_lookup;
    struct reusable_read listed; /* of a directory: its own listing */
    bool may_skip_getattr;       /* the kernel may skip the getattr after the lookup */
    unsigned streak;             /* consecutive lookups of names from the listing */
    int32_t unchecked_pid;       /* the process whose lookup of this directory was not checked */
};

static inline bool is_reusable_by(const struct reusable_read *t, int32_t pid, int64_t now_ns)
{
    return pid && t->pid == pid && now_ns - t->at_ns < READ_REUSE_NS;
}

/* Returns whether a lookup of this inode can reuse an earlier read. */
static inline bool read_reuse_for_lookup(struct read_reuse *r, int32_t pid, int64_t now_ns)
{
    bool is_name = is_reusable_by(&r->by_listing, pid, now_ns),
         is_parent = !is_name && r->streak >= READ_REUSE_STREAK && is_reusable_by(&r->listed, pid, now_ns);

    if (is_name)
        r->by_listing.pid = 0;
    if (is_parent || r->unchecked_pid == pid)
        r->unchecked_pid = is_parent ? pid : 0;
    return is_name || is_parent;
}

/* Returns whether a getattr of this inode can reuse the read of its lookup. */
static inline bool read_reuse_for_getattr(struct read_reuse *r, int32_t pid, int64_t now_ns)
{
    bool is_reused = is_reusable_by(&r->by_lookup, pid, now_ns);

    r->by_lookup.pid = 0;
    return is_reused;
}

/* Counts a lookup of a name in this directory. */
static inline void read_reuse_count_lookup(struct read_reuse *r, bool is_reused)
{
    r->streak = is_reused ? r->streak + 1 : 0;
}

/* Returns, once, whether the process reached this directory by an unchecked lookup. */
static inline bool read_reuse_was_unchecked(struct read_reuse *r, int32_t pid)
{
    if (!pid || r->unchecked_pid != pid)
        return false;
    r->unchecked_pid = r->listed.pid = 0;
    return true;
}

/*
 * Each path walk through .revisions/N reads the store, because N may have been compacted. A process that has made READ_REUSE_STREAK of
 * these reads in a row is assumed to be scanning the revision, and reuses each further one for READ_REUSE_NS from its response.
 */
struct revision_checks {
    struct reusable_read last;
    unsigned streak;
};

static inline void revision_checks_record(struct revision_checks *c, int32_t pid, int64_t now_ns)
{
    c->streak = c->last.pid == pid ? c->streak + 1 : 1;
    c->last = (struct reusable_read){now_ns, pid};
}

static inline bool revision_checks_are_reusable(const struct revision_checks *c, int32_t pid, int64_t now_ns)
{
    return c->streak >= READ_REUSE_STREAK && is_reusable_by(&c->last, pid, now_ns);
}

#endif
