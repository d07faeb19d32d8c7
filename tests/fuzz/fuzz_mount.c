/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs a whole mount between a fake kernel that sends arbitrary requests (kernel.h) and a fake store that sends arbitrary responses
 * (store.h). No response of the store may end the mount or make it send an invalid reply to the kernel.
 *
 * mount_run is unmodified. The linker (--wrap) replaces the kernel, the network, the clock, the notification thread and the guard
 * process with the functions below, so every input is deterministic.
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "fsd/guard.h"
#include "fsd/inode/ino_check.h"
#include "fsd/mount.h"
#include "tests/fuzz/kernel.h"
#include "tests/fuzz/outside.h"
#include "tests/unit/temp_dir.h"

#define ITERATIONS 3 /* the kernel's request, the store's response, the mount's reply */
#define TIMEOUT_NS NS_PER_S
#define LEAVE_NS (5 * TIMEOUT_NS)
#define IDLE_NS (20 * NS_PER_MS)
#define NAME_BYTES 256
#define NOTIFIER_COUNT 2 /* for invalidations and for extensions; here they share one queue */

struct notice {
    enum notice_kind kind;
    uint64_t ino;
    size_t name_len;
    uint8_t name[NAME_BYTES];
};

struct waiter {
    struct loop_wake *wake;
    uint64_t awaited;
    bool is_waiting;
};

static struct {
    struct fuzz_kernel *kernel;
    struct notice *notices;
    size_t notice_count, notice_cap;
    uint64_t noticed; /* sequence number of the last delivered notification */
    struct waiter waiters[NOTIFIER_COUNT];
    void *session;
    const struct fs *fs; /* set by the first request */
} all;

/* ---- deferred kernel notifications ---- */

struct notifier *__wrap_notifier_start(notify_fn deliver, void *arg);
struct notifier *__wrap_notifier_start(notify_fn deliver, void *arg)
{
    INVARIANT(deliver == notify_kernel);
    all.session = arg;
    return NULL;
}

uint64_t __wrap_notifier_queue(struct notifier *n, enum notice_kind kind, uint64_t ino, struct slice name);
uint64_t __wrap_notifier_queue(struct notifier *n, enum notice_kind kind, uint64_t ino, struct slice name)
{
    struct notice *what;

    (void)n;
    INVARIANT(name.len < NAME_BYTES);
    all.notices = mem_grow(all.notices, &all.notice_cap, all.notice_count + 1, sizeof *what);
    what = &all.notices[all.notice_count++];
    *what = (struct notice){.kind = kind, .ino = ino, .name_len = name.len};
    put_bytes(what->name, name.data, name.len);
    return all.noticed + all.notice_count;
}

void __wrap_notifier_deliver(struct notifier *n, enum notice_kind kind, uint64_t ino);
void __wrap_notifier_deliver(struct notifier *n, enum notice_kind kind, uint64_t ino)
{
    (void)n;
    notify_kernel(all.session, kind, ino, slice_of(NULL, 0));
    fuzz_kernel_take(all.kernel);
}

uint64_t __wrap_notifier_flush_attributes(struct notifier *n);
uint64_t __wrap_notifier_flush_attributes(struct notifier *n)
{
    for (size_t i = 0; i < all.notice_count; i++)
        if (all.notices[i].kind == NOTICE_ATTR || all.notices[i].kind == NOTICE_LISTING)
            __wrap_notifier_deliver(n, NOTICE_ATTR, all.notices[i].ino);
    return all.noticed;
}

bool __wrap_notifier_is_done(const struct notifier *n, uint64_t number);
bool __wrap_notifier_is_done(const struct notifier *n, uint64_t number)
{
    (void)n;
    return number <= all.noticed;
}

bool __wrap_notifier_has_passed(const struct notifier *n, uint64_t number);
bool __wrap_notifier_has_passed(const struct notifier *n, uint64_t number)
{
    return __wrap_notifier_is_done(n, number);
}

bool __wrap_notifier_bypass(struct notifier *n);
bool __wrap_notifier_bypass(struct notifier *n)
{
    (void)n;
    return all.notice_count > 0;
}

static void wake_waiters(void)
{
    for (struct waiter *w = all.waiters; w < all.waiters + NOTIFIER_COUNT; w++)
        if (w->is_waiting && w->awaited <= all.noticed) {
            w->is_waiting = false;
            loop_wake_send(w->wake);
        }
}

void __wrap_notifier_await(struct notifier *n, uint64_t number, struct loop_wake *wake);
void __wrap_notifier_await(struct notifier *n, uint64_t number, struct loop_wake *wake)
{
    struct waiter *w = all.waiters;

    (void)n;
    while (w->wake && w->wake != wake) {
        w++;
        INVARIANT(w < all.waiters + NOTIFIER_COUNT);
    }
    if (!w->is_waiting || number < w->awaited)
        *w = (struct waiter){.wake = wake, .awaited = number, .is_waiting = true};
    wake_waiters();
}

void __wrap_notifier_stop(struct notifier *n);
void __wrap_notifier_stop(struct notifier *n)
{
    (void)n;
}

static void deliver_notices(void)
{
    for (size_t i = 0; i < all.notice_count; i++) {
        const struct notice *n = &all.notices[i];
        notify_kernel(all.session, n->kind, n->ino, slice_of(n->name, n->name_len));
        fuzz_kernel_take(all.kernel);
    }
    all.noticed += all.notice_count;
    all.notice_count = 0;
    wake_waiters();
}

/* ---- network, log, guard ---- */

void __wrap_log_write(enum log_level level, const char *room, const char *format, ...) PRINTF_LIKE(3, 4);
void __wrap_log_write(enum log_level level, const char *room, const char *format, ...)
{
    static char line[4096];
    va_list args;

    (void)level;
    (void)room;
    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
}

void __wrap_guard_start(struct guard *g, const char *dir);
void __wrap_guard_start(struct guard *g, const char *dir)
{
    (void)g;
    (void)dir;
}

void __wrap_guard_abort(const struct guard *g);
void __wrap_guard_abort(const struct guard *g)
{
    (void)g;
}

void __wrap_guard_stop(struct guard *g);
void __wrap_guard_stop(struct guard *g)
{
    (void)g;
}

/* ---- the kernel ---- */

static ssize_t read_request(int fd, void *data, size_t len, void *arg)
{
    ssize_t n = read(fd, data, len);

    all.fs = arg;
    if (n > 0)
        fuzz_kernel_heard(all.kernel, data, (size_t)n);
    return n;
}

static ssize_t write_reply(int fd, struct iovec *parts, int count, void *arg)
{
    ssize_t n = writev(fd, parts, count);

    (void)arg;
    fuzz_kernel_take(all.kernel);
    return n;
}

int __wrap_fuse_session_mount(struct fuse_session *session, const char *dir);
int __wrap_fuse_session_mount(struct fuse_session *session, const char *dir)
{
    static const struct fuse_custom_io io = {.read = read_request, .writev = write_reply};
    int fd;

    (void)dir;
    all.kernel = fuzz_kernel_new(&outside.in, &fd);
    return fuse_session_custom_io(session, &io, fd);
}

/* ---- loop iterations ---- */

void __real_loop_run_once(struct loop *l, int max_wait_ms);

static void iterate(struct loop *l)
{
    for (int i = 0; i < ITERATIONS; i++) {
        loop_run_once(l, 0);
        fuzz_store_run(outside.store);
    }
}

/* Replaces the call in which the mount would block. */
void __wrap_loop_run_once(struct loop *l, int max_wait_ms);
void __wrap_loop_run_once(struct loop *l, int max_wait_ms)
{
    if (max_wait_ms == 0) {
        __real_loop_run_once(l, 0);
        return;
    }
    outside.now_ns += IDLE_NS;
    iterate(l);
}

static void check_inodes(void)
{
    const char *rule = ino_table_check(&all.fs->table, SIZE_MAX);

    if (rule)
        invariant_broken(rule, __FILE__, __LINE__, __func__);
}

void __wrap_loop_run(struct loop *l);
void __wrap_loop_run(struct loop *l)
{
    static const int64_t pauses[] = {1, 10, 50, 100, 400, 1000, 5000};

    fuzz_kernel_take(all.kernel); /* the reply to INIT does not pass write_reply() */
    iterate(l);
    while (reader_left(&outside.in)) {
        uint8_t how = draw_u8(&outside.in);
        if (how < 190)
            fuzz_kernel_ask(all.kernel);
        else if (how < 220)
            fuzz_store_change(outside.store);
        else if (how < 240)
            outside.now_ns += pauses[how % 7] * NS_PER_MS;
        else
            deliver_notices();
        if (how % 4)
            iterate(l);
        if (all.fs)
            check_inodes();
    }
    for (int64_t end = outside.now_ns + LEAVE_NS; !fuzz_kernel_leave(all.kernel); loop_run_once(l, -1)) {
        INVARIANT(outside.now_ns < end); /* every request has a deadline, or waits for a notification */
        deliver_notices();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const prefixes[] = {"/", "/m/", ""};
    static const enum commit_mode modes[] = {COMMIT_AUTO, COMMIT_WRITE, COMMIT_CLOSE};
    struct mount_conf c = {.dir = "/mnt", .endpoint_count = 1};
    struct error error = {0};
    char dir[100];

    INVARIANT(temp_dir_make(dir, sizeof dir, "fuzz"));
    INVARIANT(url_parse("http://127.0.0.1:1", &c.endpoints[0], &error) == ST_OK);
    outside.in = reader_of(slice_of(data, size));
    outside.now_ns = 1000 * NS_PER_S;
    all.kernel = NULL;
    all.fs = NULL;
    all.noticed = 0;
    memset(all.waiters, 0, sizeof all.waiters);
    c.fs.prefix = prefixes[draw_below(&outside.in, 3)];
    c.fs.commit = modes[draw_below(&outside.in, 3)];
    c.fs.timeout_ns = TIMEOUT_NS;
    outside.store = fuzz_store_new(dir, c.fs.prefix, &outside.in);
    INVARIANT(mount_run(&c, -1, &error) == ST_OK || error.text[0]);
    if (all.kernel)
        fuzz_kernel_free(all.kernel);
    fuzz_store_free(outside.store);
    free(all.notices);
    all.notices = NULL;
    all.notice_count = all.notice_cap = 0;
    temp_dir_remove(dir);
    return 0;
}
