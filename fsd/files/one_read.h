/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Below .linearizable/ each call asks the cluster, and the kernel keeps nothing. But several requests of the kernel may be one read:
 *
 *     a look-up, and the stat that it was made for;
 *     a listing, and the first stat of each of its names by the same process, within READ_REUSE_NS of the listing's beginning. The kernel looks the
 *     directory up again for each of them.
 *
 * So an inode remembers who was told of it, until he asks. The look-up for such a stat brings attributes that the kernel may believe for a tick of its
 * clock, which is enough for the call; and it is told to forget them before anybody else gets an answer.
 *
 * A directory whose name was not asked for, because its lister goes through the names in it, may be gone or a link by now. So when he looks for
 * something else there, it is asked for after all. Pure.
 */
#ifndef FSD_FILES_ONE_READ_H
#define FSD_FILES_ONE_READ_H

#include <stdbool.h>
#include <stdint.h>

#define READ_REUSE_NS 100000000LL

/* After so many names of its listing in a row somebody is believed to go on with them: so often is the directory asked for. */
#define READ_REUSE_STREAK 8u

/* A process that the kernel does not name (pid 0) is told nothing. */
struct reusable_read {
    int64_t at_ns; /* it began */
    int32_t pid;   /* 0: nobody, or he has asked */
};

struct read_reuse {
    struct reusable_read by_listing; /* of its name */
    struct reusable_read by_lookup;
    struct reusable_read listed; /* a directory: what is in it */
    bool believed;          /* the kernel may do without the stat that follows the look-up */
    unsigned row;           /* so many of its names were looked up, one after the other */
    int32_t trusts;         /* ... this process, whose look-up of the directory itself was answered because of that */
};

static inline bool was_told(const struct reusable_read *t, int32_t pid, int64_t now_ns)
{
    return pid && t->pid == pid && now_ns - t->at_ns < READ_REUSE_NS;
}

/* Is a look-up of it part of a read that was answered already? */
static inline bool read_reuse_for_lookup(struct read_reuse *r, int32_t pid, int64_t now_ns)
{
    bool is_name = was_told(&r->by_listing, pid, now_ns), is_way = !is_name && r->row >= READ_REUSE_STREAK && was_told(&r->listed, pid, now_ns);

    if (is_name)
        r->by_listing.pid = 0;
    if (is_way || r->trusts == pid)
        r->trusts = is_way ? pid : 0;
    return is_name || is_way;
}

/* Is a stat of it? */
static inline bool read_reuse_for_getattr(struct read_reuse *r, int32_t pid, int64_t now_ns)
{
    bool told = was_told(&r->by_lookup, pid, now_ns);

    r->by_lookup.pid = 0;
    return told;
}

/* A name in this directory was looked up; told: it was part of that read. */
static inline void read_reuse_count_lookup(struct read_reuse *r, bool told)
{
    r->row = told ? r->row + 1 : 0;
}

/* Did he come to this directory by a name that was not asked for? Once. */
static inline bool read_reuse_was_unchecked(struct read_reuse *r, int32_t pid)
{
    if (!pid || r->trusts != pid)
        return false;
    r->trusts = r->listed.pid = 0;
    return true;
}

#endif
