/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Telling the kernel what it may no longer cache. From a thread of its own: a notification waits for locks that requests hold
 * which only the main thread can answer, so sending it there would be a deadlock. Notices are delivered in order; one that waits
 * already is not queued twice. They are numbered, so that the main thread can tell what the kernel has not heard yet.
 */
#ifndef FSD_INODE_NOTIFY_H
#define FSD_INODE_NOTIFY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"

struct fuse_session;
struct loop_wake;
struct notifier;

enum notice_kind {
    NOTICE_ATTR,    /* attributes of an inode */
    NOTICE_LISTING, /* of a directory, with its attributes */
    NOTICE_EXPIRE,  /* a name is to be looked up again; who stands in it keeps his place */
    NOTICE_EXPIRE_RETRIED, /* NOTICE_EXPIRE for a kernel that gives up if a rename replaces the name while it waits for the lock */
    NOTICE_NAME,    /* a name is dropped: it is gone, or the kernel cannot expire */
    NOTICE_EXTEND,  /* drops a file's pages and raises its size; `name` holds a struct notice_extension */
};

struct notice_extension {
    uint64_t size, last_byte;
};

/* deliver: how a notice reaches the kernel; name is empty for inodes. */
typedef void (*notify_fn)(void *arg, enum notice_kind kind, uint64_t ino, struct slice name);
struct notifier *notifier_start(notify_fn deliver, void *arg);
/* Queue; its number. name: of an entry in directory ino, also one that is not there. */
uint64_t notifier_queue(struct notifier *n, enum notice_kind kind, uint64_t ino, struct slice name);
/* Delivers a notice about an inode on the calling thread. The caller makes sure that no request holds a lock that it waits for. */
void notifier_deliver(struct notifier *n, enum notice_kind kind, uint64_t ino);
/*
 * Call it at intervals. If one notice has waited for the lock of its directory since the last call, another thread takes over all notices
 * but the names in that directory. Returns whether a notice that was bypassed in this way still waits.
 */
bool notifier_bypass(struct notifier *n);
/* Returns whether this notice and all earlier ones have been delivered. */
bool notifier_is_done(const struct notifier *n, uint64_t number);
/* Returns whether this notice and all earlier ones have been delivered or bypassed. */
bool notifier_has_passed(const struct notifier *n, uint64_t number);
/* Wakes the loop when the notice is done, even if it already is. One number is awaited at a time: the lowest since the last wake-up. */
void notifier_await(struct notifier *n, uint64_t number, struct loop_wake *wake);
/*
 * Invalidates the attributes of all inodes with undelivered notices, on this thread. That waits for no lock in the kernel.
 * Returns the number of the last delivered notice.
 */
uint64_t notifier_flush_attributes(struct notifier *n);
/* After the session was unmounted, or a notification may wait for ever. NULL is fine. */
void notifier_stop(struct notifier *n);

/* deliver to the kernel; arg is the session. */
void notify_kernel(void *arg, enum notice_kind kind, uint64_t ino, struct slice name);
/*
 * Makes notify_kernel do nothing from now on, and waits briefly for calls in progress. Call it before the session's descriptor is closed,
 * because another thread could open a file with the same number.
 */
void notify_kernel_end(void);

#endif
