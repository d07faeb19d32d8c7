/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/device.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "fsd/fs.h"
#include "tests/mountsim/task.h"
#include "tests/mountsim/world.h"

#define MINOR 38
#define CAPABLE                                                                                                                            \
    (FUSE_ASYNC_READ | FUSE_POSIX_LOCKS | FUSE_ATOMIC_O_TRUNC | FUSE_BIG_WRITES | FUSE_DONT_MASK | FUSE_FLOCK_LOCKS |                      \
     FUSE_AUTO_INVAL_DATA | FUSE_DO_READDIRPLUS | FUSE_READDIRPLUS_AUTO | FUSE_PARALLEL_DIROPS | FUSE_MAX_PAGES)
#define WAKE_NS_MAX (50 * NS_PER_MICROSECOND) /* until a process runs again and takes its reply */

struct waiter {
    LIST_ENTRY(waiter) link;
    uint64_t unique;
    bool is_answered;
    int error;
    struct buf reply;
    void (*done_fn)(void *arg); /* NULL: a task waits */
    void *arg;
};

static struct {
    int fds[2]; /* the mount's end, which is always readable, and the other */
    struct buf unread;
    uint64_t unique;
    unsigned unstored_replies;
    LIST_HEAD(, waiter) waiters;
    int (*notice_fn)(int code, struct slice body);
    const struct fs *fs;
} all = {.fds = {-1, -1}};

static const char *const opcode_names[] = {
    [FUSE_LOOKUP] = "LOOKUP",      [FUSE_FORGET] = "FORGET",   [FUSE_GETATTR] = "GETATTR", [FUSE_SETATTR] = "SETATTR",
    [FUSE_MKDIR] = "MKDIR",        [FUSE_SYMLINK] = "SYMLINK", [FUSE_UNLINK] = "UNLINK",   [FUSE_RMDIR] = "RMDIR",
    [FUSE_OPEN] = "OPEN",          [FUSE_READ] = "READ",       [FUSE_WRITE] = "WRITE",     [FUSE_RELEASE] = "RELEASE",
    [FUSE_FLUSH] = "FLUSH",        [FUSE_INIT] = "INIT",       [FUSE_OPENDIR] = "OPENDIR", [FUSE_RELEASEDIR] = "RELEASEDIR",
    [FUSE_SETLKW] = "SETLKW",      [FUSE_CREATE] = "CREATE",   [FUSE_RENAME2] = "RENAME",  [FUSE_READDIRPLUS] = "READDIRPLUS",
    [FUSE_INTERRUPT] = "INTERRUPT"};

static void append_name(struct buf *out, const char *name)
{
    if (name)
        buf_append(out, name, strlen(name) + 1);
}

static uint64_t queue(const struct caller *c, const struct request *r)
{
    struct fuse_in_header head = {.opcode = r->opcode, .nodeid = r->node, .uid = c->uid, .gid = c->uid, .pid = (uint32_t)c->pid};
    size_t at = buf_len(&all.unread);

    all.unique += 2;
    head.unique = all.unique;
    buf_append(&all.unread, &head, sizeof head);
    buf_append_slice(&all.unread, r->head);
    append_name(&all.unread, r->name);
    append_name(&all.unread, r->name2);
    buf_append_slice(&all.unread, r->data);
    head.len = (uint32_t)(buf_len(&all.unread) - at);
    memcpy(all.unread.data + all.unread.start + at, &head, sizeof head);
    world.activity++;
    return head.unique;
}

static ssize_t read_request(int fd, void *data, size_t size, void *arg)
{
    uint32_t len;

    (void)fd;
    all.fs = arg;
    if (!buf_len(&all.unread)) {
        errno = EAGAIN;
        return -1;
    }
    memcpy(&len, buf_slice(&all.unread).data, sizeof len);
    INVARIANT(len <= size);
    memcpy(data, buf_slice(&all.unread).data, len);
    buf_consume(&all.unread, len);
    return len;
}

static void take_reply(const struct fuse_out_header *head, struct slice body)
{
    struct waiter *w;

    LIST_FOREACH (w, &all.waiters, link)
        if (w->unique == head->unique)
            break;
    if (!w)
        return; /* to an INTERRUPT */
    LIST_REMOVE(w, link);
    if (w->done_fn) {
        w->done_fn(w->arg);
        free(w);
        return;
    }
    w->is_answered = true;
    all.unstored_replies++;
    w->error = -head->error;
    buf_append_slice(&w->reply, body);
    task_wake(w, draw_chance(world.plan.late_percent) ? draw_time_ns(NS_PER_MICROSECOND, WAKE_NS_MAX) : 0);
}

ssize_t device_write(const struct iovec *parts, int count)
{
    CLEANUP(buf_fini) struct buf message = {0};
    struct fuse_out_header head;
    int error = 0;

    for (int i = 0; i < count; i++)
        buf_append(&message, parts[i].iov_base, parts[i].iov_len);
    memcpy(&head, buf_slice(&message).data, sizeof head);
    world.activity++;
    if (head.unique)
        take_reply(&head, slice_behind(buf_slice(&message), sizeof head));
    else
        error = all.notice_fn(head.error, slice_behind(buf_slice(&message), sizeof head));
    if (!error)
        return head.len;
    errno = error;
    return -1;
}

/* The handshake captures the reply to INIT with a pipe in the place of the descriptor. */
static ssize_t write_reply(int fd, struct iovec *parts, int count, void *arg)
{
    struct fuse_out_header head;

    (void)arg;
    memcpy(&head, parts[0].iov_base, sizeof head);
    if (head.unique != 2)
        return device_write(parts, count);
    for (int i = 0; i < count; i++)
        INVARIANT(write(fd, parts[i].iov_base, parts[i].iov_len) == (ssize_t)parts[i].iov_len);
    return head.len;
}

int device_open(struct fuse_session *session, int (*notice_fn)(int code, struct slice body))
{
    static const struct fuse_custom_io io = {.read = read_request, .writev = write_reply};
    const struct fuse_init_in init = {.major = FUSE_KERNEL_VERSION, .minor = MINOR, .max_readahead = 1u << 17, .flags = CAPABLE};

    INVARIANT(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, all.fds) == 0 && write(all.fds[1], "", 1) == 1);
    all.notice_fn = notice_fn;
    all.unique = 0;
    device_send(&(struct request){.opcode = FUSE_INIT, .head = slice_of(&init, sizeof init)}, NULL, NULL);
    return fuse_session_custom_io(session, &io, all.fds[0]);
}

void device_close(void)
{
    INVARIANT(LIST_EMPTY(&all.waiters));
    close(all.fds[1]); /* libfuse has closed the other end */
    all.fds[0] = all.fds[1] = -1;
    all.fs = NULL;
    buf_fini(&all.unread);
}

const struct fs *device_mount(void)
{
    return all.fs;
}

bool device_has_fd(int fd)
{
    return fd == all.fds[0];
}

int device_call(const struct caller *c, const struct request *r, struct buf *ret_reply)
{
    struct waiter w = {.unique = queue(c, r)};
    int64_t signal_ns = c->signal_ns ? c->signal_ns : INT64_MAX;

    TRACE("        %d %s %u %s", c->pid, opcode_names[r->opcode], (unsigned)(r->node % 1000), r->name ? r->name : "");
    LIST_INSERT_HEAD(&all.waiters, &w, link);
    while (!w.is_answered) {
        task_wait(&w, signal_ns);
        if (w.is_answered || world.now_ns < signal_ns)
            continue;
        queue(c, &(struct request){.opcode = FUSE_INTERRUPT, .head = slice_of(&w.unique, sizeof w.unique)});
        signal_ns = INT64_MAX;
    }
    all.unstored_replies--;
    if (w.error)
        TRACE("        %d %s: %s", c->pid, opcode_names[r->opcode], strerrorname_np(w.error));
    if (ret_reply) {
        buf_fini(ret_reply);
        *ret_reply = w.reply;
    } else {
        buf_fini(&w.reply);
    }
    return w.error;
}

int device_call_fixed(const struct caller *c, const struct request *r, void *ret_reply, size_t size)
{
    CLEANUP(buf_fini) struct buf reply = {0};
    int error = device_call(c, r, &reply);

    if (error)
        return error;
    INVARIANT(buf_len(&reply) == size);
    memcpy(ret_reply, buf_slice(&reply).data, size);
    return 0;
}

void device_send(const struct request *r, void (*done_fn)(void *arg), void *arg)
{
    uint64_t unique = queue(&(struct caller){0}, r);
    struct waiter *w;

    TRACE("        %s %u", opcode_names[r->opcode], (unsigned)(r->node % 1000));
    if (!done_fn)
        return;
    w = mem_zero(sizeof *w);
    *w = (struct waiter){.unique = unique, .done_fn = done_fn, .arg = arg};
    LIST_INSERT_HEAD(&all.waiters, w, link);
}

bool device_has_unstored_reply(void)
{
    return all.unstored_replies > 0;
}

bool device_has_release(void)
{
    const struct waiter *w;

    LIST_FOREACH (w, &all.waiters, link)
        if (w->done_fn)
            return true;
    return false;
}

bool device_is_idle(void)
{
    return LIST_EMPTY(&all.waiters) && !buf_len(&all.unread);
}
