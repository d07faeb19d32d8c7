/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What those who have a file open share, and what they do not. The kernel has one size and one set of pages for an inode, whoever has
 * it open; a handle reads one revision, and the next one may be of another. So:
 *
 *     a quiet file is read through the page cache: all who read it share one revision, and nobody writes through its inode;
 *     a file that changes while it is open is served past the cache, each handle from the revision that it holds;
 *     whoever changes a file that others read through the cache is sent to an inode of its own, and those keep theirs.
 *
 * Pure: the tables below are all there is to decide.
 */
#ifndef FSD_INODE_SHARING_H
#define FSD_INODE_SHARING_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"

/* ---- who opens it, and who has it open ---- */

struct open_case {
    bool writes;  /* or truncates */
    bool plain;   /* not below .linearizable/, where nothing is cached */
    bool linked;  /* its name leads to this inode */
    bool known;   /* its newest revision is here, and the watch tells of the next one */
    bool awaited; /* somebody who was sent back is about to open it */
    bool written; /* somebody here has it open for writing */
    bool cached;  /* somebody reads it through the page cache */
};

enum open_how {
    OPEN_CACHED, /* through the page cache */
    OPEN_DIRECT, /* past it: every read is answered from the handle's revision */
    OPEN_RETRY,   /* not through this inode: the kernel is to look the name up again */
};
enum open_how sharing_open(const struct open_case *c);

/* ---- what changed, and who reads it through the cache ---- */

enum change_how {
    CHANGE_IN_PLACE,  /* nobody's pages matter */
    CHANGE_GROWS, /* what anybody has read stays: they see the file grow, once the kernel has dropped the last page */
    CHANGE_NEW_INODE,  /* they keep this inode as it is, the name gets another one */
};
enum change_how sharing_change(bool cached, bool only_grows);

/* ---- who was sent to look a name up again ---- */

/*
 * The kernel does that once in a call, not twice: whoever comes back must be served. So nobody begins to read the file through the cache
 * before he is back.
 *
 * The kernel does not say who calls from another PID namespace (raftfs in a container, and its mount used outside of it): pid is 0 then. All
 * of them count as one, who is awaited until his time is over, whoever was served meanwhile.
 */
#define OPEN_RETRY_BUCKETS 256u /* keys share them by their hash: then one is read past the cache for nothing */
#define OPEN_RETRY_WAYS 4u
#define OPEN_RETRY_NS 1000000000LL /* who is not back by then does not come */

struct open_retries {
    struct {
        int64_t at_ns;
        uint64_t ino; /* from this one; 0: nobody */
        int32_t pid;
    } slots[OPEN_RETRY_BUCKETS][OPEN_RETRY_WAYS];
};

void open_retries_add(struct open_retries *s, struct slice key, int32_t pid, uint64_t ino, int64_t now_ns);
/* Is he back? From which inode he was sent; 0: he was not. */
uint64_t open_retries_find(const struct open_retries *s, struct slice key, int32_t pid, int64_t now_ns);
bool open_retries_pending(const struct open_retries *s, struct slice key, int64_t now_ns);
void open_retries_remove(struct open_retries *s, struct slice key, int32_t pid);

#endif
