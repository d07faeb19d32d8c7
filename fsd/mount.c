/* SPDX-License-Identifier: Apache-2.0 */
/* The FUSE session on the loop, and the order in which things begin and end. */
#include "fsd/mount.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "fsd/access/mode_history.h"
#include "fsd/access/path_checks.h"
#include "fsd/cache/readahead.h"
#include "fsd/cache/state.h"
#include "fsd/client/blocked_calls.h"
#include "fsd/client/catch_up.h"
#include "fsd/client/fence.h"
#include "fsd/client/history.h"
#include "fsd/client/watch.h"
#include "fsd/contact.h"
#include "fsd/fuse/dispatch.h"
#include "fsd/fuse/handshake.h"
#include "fsd/fuse/read_only.h"
#include "fsd/guard.h"
#include "fsd/inotify/replay.h"
#include "fsd/locks/locks.h"
#include "fsd/mountpoint.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/offline/staleness.h"
#include "fsd/remount.h"
#include "fsd/system_log.h"
#include "fsd/tree/commit_txn.h"
#include "fsd/tree/setattr.h"
#include "fsd/tree/tree.h"
#include "fsd/views/forget.h"
#include "fsd/views/leases.h"
#include "fsd/views/watch_reader.h"
#include "fskeys/failover.h"
#include "fskeys/fuse_module.h"
#include "fskeys/machine_endpoints.h"
#include "net/socket/sd_notify.h"

#define CONNECT_TIMEOUT_NS (2 * NS_PER_S)
#define PATIENCE_NS (1 * NS_PER_S)       /* with a store that is silent, where there is another endpoint, or a tree that was kept */
#define PATIENCE_ALONE_NS (2 * NS_PER_S) /* where there is none */
#define PATIENCE_IDLE_NS (10 * NS_PER_S) /* where nobody waits but for changes, and nothing is kept */
#define FIRST_WATCH_NS_MAX (1 * NS_PER_S)
#define FIRST_POLL_NS_MAX (5 * NS_PER_S) /* enough for a failover */
#define KEEP_WAIT_NS_MAX (10 * NS_PER_S) /* for the previous mount to release the -o keep directory */
#define KEEP_RETRY_NS (10 * NS_PER_MS)
#define ANSWER_BYTES_MAX (512u << 20)
#define REQUESTS_PER_ROUND 64
#define LOOK_NS 30000 /* for the next request */
#define LOOK_REST 64  /* requests */
#define END_NS_MAX (30 * NS_PER_S) /* for the last commits, unless they make progress: service managers kill after 90 s */

struct mount {
    struct fs fs;
    const struct mount_conf *conf;
    bool ending; /* a signal said so */
    char *path;  /* of the directory, with -o inotify; else NULL */
    struct loop_watch *fuse_watch;
    struct failover *failover;
    struct loop_timer end; /* limits the last commits */

    /* Storage for the subjects that allocate none themselves. They are reached through fs. */
    struct store_state store;
    struct history history;
    struct op_queues ops;
    struct blocked_calls blocked;
    struct fences fences;
    struct cache_state cache;
    struct staleness staleness;
    struct mode_history mode_history;
    struct path_checks path_checks;
    struct tree_state tree;
    struct lease_holds lease_holds;
};

/* Each event reaches them in this order. */
static const struct subscriber *const subscribers[] = {
    &op_subscriber,
    &watch_subscriber,
    &failures_subscriber,
    &inotify_subscriber,
    &cache_subscriber,
    &mode_history_subscriber,
    &offline_cache_subscriber,
    &staleness_subscriber,
    &catch_up_subscriber,
    &locks_subscriber,
    &lease_holds_subscriber,
    &watch_reader_subscriber,
    &forget_subscriber,
    NULL,
};

/* ---- the session ---- */

/*
 * Who calls again and again sends the next request within microseconds. Looking for it as long saves going to sleep and being woken, which takes
 * longer than most answers. Not while the store is to answer; and if it was in vain, not for a while.
 */
static int receive(struct fs *fs, struct fuse_buf *request, bool served)
{
    static unsigned rest;
    int n = fuse_session_receive_buf(fs->session, request);
    int64_t end;

    rest -= rest && n > 0;
    if (n != -EAGAIN || !served || rest || fs->ops->count)
        return n;
    end = clock_monotonic_ns() + LOOK_NS;
    while (n == -EAGAIN && clock_monotonic_ns() < end)
        n = fuse_session_receive_buf(fs->session, request);
    if (n == -EAGAIN)
        rest = LOOK_REST;
    return n;
}

static void on_fuse(void *arg, int events)
{
    struct fs *fs = arg;
    static struct fuse_buf request; /* libfuse allocates it once */

    (void)events;
    for (int i = 0; i < REQUESTS_PER_ROUND && !fuse_session_exited(fs->session); i++) {
        int n = receive(fs, &request, i > 0);
        if (n == -EINTR)
            continue;
        if (n == -EAGAIN)
            return;
        if (n <= 0) {
            fuse_session_exit(fs->session); /* unmounted, or aborted */
            break;
        }
        fuse_session_process_buf(fs->session, &request);
        arena_reset(&fs->arena);
    }
    if (fuse_session_exited(fs->session))
        loop_stop(fs->loop);
}

static void on_signal(void *arg)
{
    struct mount *m = arg;

    m->ending = true;
    if (m->fs.session)
        fuse_session_exit(m->fs.session);
    loop_stop(m->fs.loop);
}

static void on_refused(void *arg)
{
    struct mount *m = arg;

    identity_renew(&m->fs);
}

static void on_state(void *arg, bool connected, unsigned endpoint)
{
    struct mount *m = arg;
    struct fs *fs = &m->fs;
    unsigned count, current;

    url_format(&grpc_channel_endpoints(fs->channel, &count, &current)[endpoint], fs->endpoint, sizeof fs->endpoint);
    if (connected)
        log_info("mount.connected", "connected to the store endpoint=%s", fs->endpoint);
    else if (!failover_has_returned(m->failover, grpc_channel_counters(fs->channel)->connections))
        log_warning("mount.connection_lost", "lost the connection to the store; serving cached data while reconnecting next=%s",
                    fs->endpoint);
    history_on_connection(fs, connected);
}

static void on_moved(void *arg)
{
    const struct fs *fs = arg;

    log_warning("mount.member_left", "the member is behind or has no space, so the mount moves to another; see raftctl status "
                "endpoint=%s", fs->endpoint);
}

/* The limits that the user has set do not wait for a member's backlog. */
static int64_t transfer_wait_ns(const struct fs *fs)
{
    int64_t fresh_ns = fs->options.max_staleness_ns / 2;

    return fs->options.idle_timeout_ns || (fresh_ns && fresh_ns < fs->options.timeout_ns / 2) ? fresh_ns : fs->options.timeout_ns / 2;
}

static void open_channel(struct mount *m, const struct grpc_channel_options *options)
{
    struct fs *fs = &m->fs;

    url_format(&options->endpoints[0], fs->endpoint, sizeof fs->endpoint);
    fs->channel = grpc_channel_new(options);
    m->failover = failover_new(&(struct failover_options){.loop = fs->loop,
                                                          .channel = fs->channel,
                                                          .key = buf_slice(&fs->root),
                                                          .timeout_ns = fs->options.timeout_ns,
                                                          .transfer_wait_ns = transfer_wait_ns(fs),
                                                          .moved_fn = on_moved,
                                                          .arg = fs});
    if (m->conf->follows_members)
        failover_follow_machine(m->failover);
}

/* libfuse prints what goes wrong; it belongs into the one line that we say. */
static char fuse_words[160];

static void on_fuse_words(enum fuse_log_level level, const char *format, va_list args) PRINTF_LIKE(2, 0);
static void on_fuse_words(enum fuse_log_level level, const char *format, va_list args)
{
    size_t len;

    (void)level;
    vsnprintf(fuse_words, sizeof fuse_words, format, args);
    len = strlen(fuse_words);
    if (len && fuse_words[len - 1] == '\n')
        fuse_words[len - 1] = 0;
}

static enum status open_session(struct mount *m, struct error *ret_error)
{
    const struct mount_conf *c = m->conf;
    struct fs *fs = &m->fs;
    struct buf options = {0};
    struct fuse_args args = FUSE_ARGS_INIT(0, NULL);
    struct fuse_lowlevel_ops ops = dispatch_handlers;
    enum status st = mountpoint_clear(c->dir, ret_error);

    if (st != ST_OK)
        return st;
    if (!realpath(c->dir, fs->mountpoint))
        snprintf(fs->mountpoint, sizeof fs->mountpoint, "%s", c->dir);
    remount_wrap(&ops, c);
    if (c->fs.inotify) {
        if (c->fs.read_only)
            read_only_wrap(&ops);
        replay_wrap(&ops);
        m->path = realpath(c->dir, NULL); /* now: to look it up later would ask us */
        if (!m->path)
            return error_set(ret_error, ST_IO, "%s: cannot resolve the absolute path, which -o inotify needs: %s", c->dir, strerror(errno));
    }
    buf_append_text(&options, "subtype=raftfs,fsname=");
    mount_escape_option(slice_of_text(c->source ? c->source : "none"), &options); /* as in fstab(5): "mount -a" compares */
    buf_append_text(&options, c->kernel_options);
    if (c->fs.read_only && !c->fs.inotify)
        buf_append_text(&options, ",ro");
    fuse_set_log_func(on_fuse_words);
    fuse_opt_add_arg(&args, "raftfs");
    fuse_opt_add_arg(&args, "-o");
    fuse_opt_add_arg(&args, buf_text(&options));
    buf_fini(&options);
    fs->session = fuse_session_new(&args, &ops, sizeof ops, fs);
    fuse_opt_free_args(&args);
    if (!fs->session)
        return error_set(ret_error, ST_IO, "%s: cannot create a FUSE session: %s", c->dir, fuse_words);
    fuse_module_load();
    if (fuse_session_mount(fs->session, c->dir) != 0)
        return error_set(ret_error, ST_IO, "%s: cannot mount: %s%s", c->dir,
                         *fuse_words ? fuse_words : "see the message from fusermount3 above",
                         c->has_labels ? "; a context needs root, SELinux enabled, and a policy that accepts it (see dmesg)" : "");
    st = handshake_serve(fs->session, ret_error);
    if (st != ST_OK) {
        fuse_session_unmount(fs->session);
        return st;
    }
    fcntl(fuse_session_fd(fs->session), F_SETFL, O_NONBLOCK);
    m->fuse_watch = loop_watch_new(fs->loop, fuse_session_fd(fs->session), on_fuse, fs);
    return ST_OK;
}

/* Whoever calls first finds files that can be mapped: that takes a watch. */
static void await_watch(const struct mount *m)
{
    const struct fs *fs = &m->fs;
    int64_t until = loop_now_ns(fs->loop) + FIRST_WATCH_NS_MAX;

    while (grpc_channel_is_connected(fs->channel) && !fs_watch_is_up(fs) && !fs->store->is_limited && !offline_cache_is_serving(fs) && !m->ending &&
           loop_now_ns(fs->loop) < until)
        loop_run_once(fs->loop, 1);
}

/* With -o max_staleness, reads fail until the first poll has confirmed the mount. */
static void await_confirmation(const struct mount *m)
{
    const struct fs *fs = &m->fs;
    int64_t until = loop_now_ns(fs->loop) + (offline_cache_has_tree(fs) ? FIRST_WATCH_NS_MAX : FIRST_POLL_NS_MAX);

    while (fs->store->is_stale && !offline_cache_is_serving(fs) && !m->ending && loop_now_ns(fs->loop) < until)
        loop_run_once(fs->loop, 1);
}

static void on_root_attributes(struct op *op, struct ino *root)
{
    (void)root;
    op_end(op);
}

/* The kernel checks the root's mode on the way to .status, which must be readable even if the store fails before the first call. */
static void prefetch_root_attributes(struct mount *m)
{
    struct fs *fs = &m->fs;
    struct op *op;

    if (!fs->options.kernel_checks || !grpc_channel_is_connected(fs->channel) || offline_cache_is_serving(fs))
        return;
    op = op_new(fs, NULL, "stat");
    op_set_ino(op, ino_by_id(&fs->table, INO_ROOT));
    op_find_attributes(op, on_root_attributes);
    while (fs->ops->count && !m->ending && grpc_channel_is_connected(fs->channel) && !offline_cache_is_serving(fs))
        loop_run_once(fs->loop, 1);
}

static void set_root(struct fs *fs)
{
    buf_append_text(&fs->root, fs->options.prefix);
    if (buf_len(&fs->root) && fs->root.data[fs->root.end - 1] != '/')
        buf_append_byte(&fs->root, '/');
}

/* It serves: tell whoever waits, and hold on to nothing of his, or a shell that reads our output would wait for ever. */
static void leave_terminal(int ready_fd)
{
    int null = open("/dev/null", O_RDWR | O_CLOEXEC), log = system_log_start();

    setsid(); /* not earlier: until the mount command ends, autofs blocks every process outside the automounter's process group */
    prctl(PR_SET_PDEATHSIG, 0);
    if (write(ready_fd, "", 1) != 1)
        log_warning("mount.parent_exited", "the mount command exited before the mount was ready; the mount stays active");
    for (int fd = STDIN_FILENO; null >= 0 && fd <= STDERR_FILENO; fd++)
        dup2(fd == STDERR_FILENO && log >= 0 ? log : null, fd);
    if (null >= 0)
        close(null);
    if (log >= 0)
        close(log);
    close(ready_fd);
}

static void fs_begin(struct mount *m)
{
    struct fs *fs = &m->fs;

    *fs = (struct fs){.options = m->conf->fs,
                      .loop = loop_new(),
                      .subscribers = subscribers,
                      .view_ops = dispatch_views,
                      .store = &m->store,
                      .history = &m->history,
                      .blocked = &m->blocked,
                      .fences = &m->fences,
                      .cache = &m->cache,
                      .staleness = &m->staleness,
                      .mode_history = &m->mode_history,
                      .path_checks = &m->path_checks,
                      .tree = &m->tree,
                      .lease_holds = &m->lease_holds};
    fs->mounted_ns = fs->store->fresh_ns = clock_wall_ns();
    TAILQ_INIT(&fs->blocked->all);
    failures_start(fs, &(struct missing_tls_options){.ca = m->conf->ca_file ? NULL : "-o cacert=FILE",
                                                     .cert = m->conf->cert_file ? NULL : "-o cert=FILE,key=FILE"});
    op_queues_init(fs, &m->ops);
    fs_watch_init(fs);
    commit_timer_init(fs);
    watch_readers_start(fs);
    locks_start(fs);
    arena_init(&fs->arena);
    set_root(fs);
    ino_table_init(&fs->table, buf_slice(&fs->root), VALUE_CACHE_BYTES_MAX);
    forget_start(fs);
    teller_init(&fs->teller, fs->loop, &fs->table);
}

static void fs_end(struct fs *fs)
{
    watch_readers_stop(fs);
    locks_stop(fs);
    readahead_release(fs);
    buf_fini(&fs->cache->early_events);
    mode_history_clear(fs);
    ino_table_fini(&fs->table);
    arena_fini(&fs->arena);
    restore_check_fini(&fs->store->past);
    buf_fini(&fs->root);
    op_queues_fini(fs);
    loop_free(fs->loop);
    fs_watch_fini(fs);
}

static void abort_stalled_commits(void *arg)
{
    struct mount *m = arg;
    int64_t expiry_ns = grpc_channel_expiry_ns(m->fs.channel, (struct grpc_timeout){.idle_ns = m->fs.options.idle_timeout_ns});

    if (loop_now_ns(m->fs.loop) < expiry_ns)
        loop_timer_set(m->fs.loop, &m->end, expiry_ns);
    else
        op_force_abort_all(&m->fs);
}

/*
 * Nobody is answered any more, but for those that wait already. What handles still hold is committed. A notice to the kernel may wait for a
 * caller whom nobody will answer: the connection ends before we wait for that notice.
 */
static void close_session(struct mount *m, struct guard *guard)
{
    struct fs *fs = &m->fs;

    loop_watch_free(m->fuse_watch);
    offline_cache_flush(fs);
    staleness_stop(fs);
    watch_stop(fs);
    op_abort_all(fs);
    blocked_calls_abort(fs);
    sized_replies_abort(fs);
    offline_cache_stop(fs); /* the next mount needs its directory, and the commits below can take long */
    locks_release_all(fs);
    loop_timer_init(&m->end, abort_stalled_commits, m);
    loop_timer_set(fs->loop, &m->end, loop_now_ns(fs->loop) + END_NS_MAX);
    commit_timer_flush(fs);
    loop_timer_cancel(fs->loop, &m->end);
    fs_close_handles(fs);
    op_drop_all(fs); /* closing a hold file starts to revoke its lease, but the loop has ended, and the holder may still run */
    history_stop(fs);
    notify_kernel_end();
    fuse_session_unmount(fs->session);
    guard_abort(guard);
    replay_stop(fs);
    teller_fini(&fs->teller);
    sized_replies_stop(fs);
    fuse_session_destroy(fs->session);
    guard_stop(guard);
}

static void on_tls_problem(void *arg, const char *text)
{
    (void)arg;
    log_warning("mount.tls_problem", "%s", text);
}

/* *ret_tls stays NULL where no endpoint needs it. */
static enum status open_tls(const struct mount_conf *c, struct tls_context **ret_tls, struct error *ret_error)
{
    struct tls_options options = {.cert_file = c->cert_file,
                                  .key_file = c->key_file,
                                  .ca_file = c->ca_file,
                                  .skips_peer_verify = c->skips_tls_verify,
                                  .protocols = {"h2"},
                                  .problem_fn = on_tls_problem};
    bool is_needed = false;

    for (unsigned i = 0; i < c->endpoint_count; i++)
        is_needed |= c->endpoints[i].tls;
    if (is_needed)
        return tls_context_new(&options, ret_tls, ret_error);
    if (c->cert_file || c->key_file || c->ca_file)
        return error_set(ret_error, ST_BAD_ARGUMENT, "-o cacert, cert and key need TLS: use an https:// endpoint, or remove them");
    if (c->skips_tls_verify)
        return error_set(ret_error, ST_BAD_ARGUMENT, "-o insecure_skip_tls_verify needs TLS: use an https:// endpoint, or remove it");
    return ST_OK;
}

/* umount(8) returns before raftfs has closed the cache, so the next mount may find it still in use. */
static enum status open_offline_cache(struct mount *m, struct slice certified, struct error *ret_error)
{
    const struct mount_conf *c = m->conf;
    const struct timespec pause = {.tv_nsec = KEEP_RETRY_NS};
    int64_t left_ns = KEEP_WAIT_NS_MAX;
    enum status st;

    while ((st = offline_cache_start(&m->fs, c->keep, identity_user(&c->identity, certified), ret_error)) == ST_BUSY && left_ns > 0) {
        nanosleep(&pause, NULL);
        left_ns -= KEEP_RETRY_NS;
    }
    return st;
}

static void serve(struct mount *m, int ready_fd)
{
    struct fs *fs = &m->fs;
    struct guard guard;
    struct systemd_readiness readiness = {0};

    identity_on_mounted(fs);
    guard_start(&guard, m->conf->dir);
    fs->teller.notifier = notifier_start(notify_kernel, fs->session);
    sized_replies_start(fs);
    if (m->path)
        replay_start(fs, m->path);
    staleness_start(fs);
    history_start(fs);
    watch_start(fs);
    await_watch(m);
    await_confirmation(m);
    prefetch_root_attributes(m);
    loop_watch_want(m->fuse_watch, LOOP_READ);
    if (ready_fd >= 0)
        leave_terminal(ready_fd);
    else
        systemd_readiness_start(&readiness, fs->loop);
    if (!m->ending)
        loop_run(fs->loop);
    systemd_readiness_stop(&readiness);
    close_session(m, &guard);
}

enum status mount_run(struct mount_conf *c, int ready_fd, struct error *ret_error)
{
    struct mount m = {.conf = c};
    struct fs *fs = &m.fs;
    bool has_fallback = c->endpoint_count > 1 || c->follows_members || c->keep;
    struct grpc_channel_options channel = {.endpoints = c->endpoints,
                                           .endpoint_count = c->endpoint_count,
                                           .message_bytes_max = ANSWER_BYTES_MAX,
                                           .connect_timeout_ns = CONNECT_TIMEOUT_NS,
                                           .probe_path = PATH_RANGE,
                                           .probe = slice_of_text(LIVENESS_PROBE),
                                           .patience_ns = has_fallback ? PATIENCE_NS : PATIENCE_ALONE_NS,
                                           .idle_patience_ns = c->keep ? PATIENCE_NS : PATIENCE_IDLE_NS,
                                           .fails_over = true,
                                           .on_state = on_state,
                                           .on_refused = on_refused,
                                           .arg = &m};
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP};
    struct loop_signal *signals[sizeof numbers / sizeof *numbers];
    struct buf certified = {0};
    int64_t until;
    enum status st = open_tls(c, &channel.tls, ret_error);

    if (st != ST_OK)
        return st;
    signal(SIGPIPE, SIG_IGN);
    fs_begin(&m);
    channel.loop = fs->loop;
    open_channel(&m, &channel);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) /* unmount: a mount without its daemon helps nobody */
        signals[i] = loop_signal_new(fs->loop, numbers[i], on_signal, &m);
    if (channel.tls)
        tls_context_get_name(channel.tls, &certified);
    if (c->keep)
        st = open_offline_cache(&m, buf_slice(&certified), ret_error);
    history_init(fs);
    until = st == ST_OK ? contact_await(fs, c, &m.ending) : 0;
    identity_start(fs, &c->identity, buf_slice(&certified));
    buf_fini(&certified);
    if (st == ST_OK)
        st = contact_store(fs, c, &m.ending, until, ret_error);
    if (st == ST_OK)
        st = open_session(&m, ret_error);
    if (st == ST_OK) {
        serve(&m, ready_fd);
    } else if (fs->session) {
        fuse_session_destroy(fs->session);
    }
    offline_cache_stop(fs);
    identity_stop(fs);
    forget_stop(fs);
    failures_stop(fs);
    failover_free(m.failover);
    grpc_channel_free(fs->channel);
    tls_context_free(channel.tls);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        loop_signal_free(signals[i]);
    fs_end(fs);
    return st;
}
