/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides how to serve an open(2) whose inode cannot be used: the name leads to another inode now (sharing.h), or the key was deleted.
 *
 * If raftfs replies ESTALE, the kernel looks the name up again and repeats the open, but only once per system call. The first attempt
 * therefore always gets ESTALE, and the second has to be served with what is there. Pure.
 */
#ifndef FSD_INODE_ESTALE_H
#define FSD_INODE_ESTALE_H

#include <stdbool.h>
#include <stdint.h>

enum open_attempt {
    ATTEMPT_FIRST,
    ATTEMPT_SAME_INODE,  /* the retry came with the same inode, so the caller has no name for it, as with /proc/self/fd/N */
    ATTEMPT_OTHER_INODE, /* the retry came with another inode, which was current when the kernel looked it up */
    ATTEMPT_UNKNOWN,     /* the caller's PID is unknown, so this may be the first attempt of another caller */
};

struct stale_open {
    enum open_attempt attempt;
    bool is_deleted;      /* the store has no such key; otherwise the name leads to another inode */
    bool writes;          /* or truncates */
    bool is_blind;        /* write-only with O_APPEND or O_TRUNC, so the old content does not matter */
    bool has_content;     /* the content of the kernel's inode is still in memory */
    bool accepts_writers; /* the kernel's inode is retired while its file exists, or has been opened for writing before */
    bool needs_newest;    /* the inode is an earlier revision of its file, which no descriptor explains or the view must not show */
};

enum stale_action {
    STALE_RETRY,        /* reply ESTALE, and expect the second attempt */
    STALE_FAIL,         /* reply ESTALE, which reaches the caller */
    STALE_NOT_FOUND,    /* reply ENOENT */
    STALE_OPEN_INODE,   /* open the kernel's inode as it is */
    STALE_OPEN_BY_NAME, /* open whatever the name leads to now */
};

/* Classifies an open of inode ino. retried_ino is the inode for which this PID last got STALE_RETRY, or 0. pid is 0 if unknown. */
enum open_attempt estale_attempt(uint64_t retried_ino, uint64_t ino, int32_t pid);

enum stale_action estale_decide(const struct stale_open *c);

#endif
