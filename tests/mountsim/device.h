/* SPDX-License-Identifier: Apache-2.0 */
/* /dev/fuse in memory: carries the simulated kernel's requests to libfuse, and its replies and notifications back. */
#ifndef TESTS_MOUNTSIM_DEVICE_H
#define TESTS_MOUNTSIM_DEVICE_H

#include <linux/fuse.h>
#include <stdbool.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "common/buf.h"

struct fs;
struct fuse_session;

/* The process that makes a system call. */
struct caller {
    int32_t pid;
    uid_t uid;
    int64_t signal_ns; /* when a signal interrupts its wait; 0: never */
};

struct request {
    uint32_t opcode;
    uint64_t node;
    struct slice head;        /* the fixed arguments */
    const char *name, *name2; /* or NULL */
    struct slice data;
};

/* Connects a new session, and sends INIT. notice_fn gets each notification, on the stack of its sender, and returns 0 or an errno. */
int device_open(struct fuse_session *session, int (*notice_fn)(int code, struct slice body));
void device_close(void);
/* Returns the mount that has read from the device, or NULL. */
const struct fs *device_mount(void);
/* Returns whether fd is the mount's end. */
bool device_has_fd(int fd);
/* Takes a reply or a notification from the mount. */
ssize_t device_write(const struct iovec *parts, int count);

/* Sends a request, and makes the task wait for its reply. Returns 0 or an errno. ret_reply may be NULL. */
int device_call(const struct caller *c, const struct request *r, struct buf *ret_reply);
/* Like device_call(), for a reply of a fixed size. */
int device_call_fixed(const struct caller *c, const struct request *r, void *ret_reply, size_t size);
/* Sends a request for which no process waits. done_fn gets arg at the reply; NULL: the request has none. */
void device_send(const struct request *r, void (*done_fn)(void *arg), void *arg);
/* Returns whether a process has a reply, but has yet to run and store it. */
bool device_has_unstored_reply(void);
/* Returns whether the RELEASE of a file or directory has no reply yet. */
bool device_has_release(void);
/* Returns whether every request has been read and answered. */
bool device_is_idle(void);

#endif
