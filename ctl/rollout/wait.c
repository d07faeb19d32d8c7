/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/wait.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/escape.h"
#include "ctl/rollout/contested.h"
#include "ctl/rollout/fleet.h"
#include "ctl/rollout/poll.h"
#include "ctl/tree/path.h"

#define POLL_MIN_NS (50 * NS_PER_MS)
#define CONTESTED_NS (10 * NS_PER_S) /* how long another publisher gets for its rollback */
#define LISTED_HOSTS_MAX 20

struct waiter {
    struct client *client;
    struct slice prefix;
    struct publication *publication;
    struct tree_version wanted; /* the state since which the live files are unchanged; read_rev is 0 until it has been read */
    bool is_compared;           /* the live files are those of `wanted` */
    enum verdict verdict;
    struct fleet fleet;
    struct status_line progress;
};

static void append_path_word(struct slice prefix, struct buf *out)
{
    escape_shell_word(slice_of(prefix.data, prefix.len > 1 ? prefix.len - 1 : prefix.len), out);
}

static enum status fail_without_hosts(struct slice prefix, struct error *ret_error)
{
    struct buf path = {0};

    append_path_word(prefix, &path);
    error_set(ret_error, ST_NOT_FOUND,
              "no running host syncs %s, so there is nothing to wait for; start raftctl sync %s DIR, or omit --wait", buf_text(&path),
              buf_text(&path));
    buf_fini(&path);
    return ST_NOT_FOUND;
}

enum status rollout_check_hosts(struct client *c, struct slice prefix, struct error *ret_error)
{
    const struct tree_version unseen = {.read_rev = INT64_MAX, .changed_rev = INT64_MAX}; /* makes every running host pending */
    struct fleet f;
    enum status st = fleet_read(&f, c, prefix, &unseen, ret_error);

    if (st == ST_OK && f.state_counts[HOST_MISSING] == f.count)
        st = fail_without_hosts(prefix, ret_error);
    fleet_fini(&f);
    return st;
}

/* If one of the files has changed since w->wanted, finds the live ones, and judges the hosts by the tree as it is now. */
static enum status follow_files(struct waiter *w, struct error *ret_error)
{
    struct tree_version now;
    bool was_touched = false;
    enum status st =
        publication_was_touched(w->publication, w->client, w->wanted.read_rev + 1, w->fleet.reports.rev, &was_touched, ret_error);

    if (st != ST_OK || !was_touched)
        return st;
    st = fleet_read_version(w->client, w->prefix, w->fleet.reports.rev, &now, ret_error);
    if (st == ST_OK)
        st = publication_compare(w->publication, w->client, now.read_rev, ret_error);
    if (st != ST_OK)
        return st;
    w->wanted = now;
    if (!w->fleet.state_counts[HOST_REJECTED] && w->publication->live_count == w->publication->count)
        fleet_judge(&w->fleet, &now);
    return ST_OK;
}

/* The history is read only when the reports alone would end the wait. */
static enum status poll_hosts(struct waiter *w, bool is_last, struct error *ret_error)
{
    struct publication *p = w->publication;
    const size_t *counts = w->fleet.state_counts;
    enum status st = w->wanted.read_rev ? ST_OK : fleet_read_version(w->client, w->prefix, p->rev, &w->wanted, ret_error);

    if (st == ST_OK && !w->is_compared && w->wanted.read_rev != p->rev) /* p->rev was compacted */
        st = publication_compare(p, w->client, w->wanted.read_rev, ret_error);
    if (st != ST_OK)
        return st;
    w->is_compared = true;
    fleet_fini(&w->fleet);
    st = fleet_read(&w->fleet, w->client, w->prefix, &w->wanted, ret_error);
    fleet_ignore(&w->fleet, p->ignored_hosts, p->ignored_count);
    if (st == ST_OK && (is_last || verdict_of(counts, p->live_count, p->count) != VERDICT_OPEN))
        st = follow_files(w, ret_error);
    w->verdict = verdict_of(counts, p->live_count, p->count);
    return st;
}

static void show_progress(struct waiter *w)
{
    const size_t *counts = w->fleet.state_counts;
    struct buf line = {0};

    buf_printf(&line, "waiting: applied on %zu of %zu host%s", counts[HOST_APPLIED], w->fleet.count, w->fleet.count == 1 ? "" : "s");
    if (counts[HOST_MISSING])
        buf_printf(&line, ", %zu missing", counts[HOST_MISSING]);
    if (counts[HOST_MODIFIED])
        buf_printf(&line, ", %zu modified", counts[HOST_MODIFIED]);
    status_line_show(&w->progress, buf_text(&line), "");
    buf_fini(&line);
}

/* Polls until the outcome is known or the time is up. Fails if the last poll did. */
static enum status poll_until_decided(struct waiter *w, int64_t timeout_ns, struct error *ret_error)
{
    struct loop *loop = w->client->loop;
    int64_t deadline_ns = loop_now_ns(loop) + timeout_ns, contested_ns = 0;

    for (;;) {
        int64_t start_ns = loop_now_ns(loop);
        enum status st = poll_hosts(w, start_ns >= deadline_ns, ret_error);
        bool is_decided = st == ST_OK ? w->verdict != VERDICT_OPEN && w->verdict != VERDICT_CONTESTED : !poll_can_retry(st);
        if (st != ST_OK || w->verdict != VERDICT_CONTESTED)
            contested_ns = 0;
        else if (!contested_ns)
            contested_ns = loop_now_ns(loop);
        if (is_decided || start_ns >= deadline_ns || (contested_ns && start_ns - contested_ns >= CONTESTED_NS))
            return st;
        if (st == ST_OK)
            show_progress(w);
        poll_pause(w->client, start_ns, POLL_MIN_NS);
    }
}

/* The other publisher reads the list after its rollback is rejected. So either it finds the entry, or the last poll finds the rejection. */
static enum status hand_over(struct waiter *w, struct error *ret_error)
{
    struct error failure;

    if (contested_add(w->client, w->prefix, w->publication->rev, &failure) != ST_OK)
        fprintf(stderr, "raftctl: warning: the rollback of another writer may bring the rejected files back; publish good ones: %s\n",
                failure.text);
    return poll_hosts(w, true, ret_error);
}

static enum status fail_rejected(const struct waiter *w, struct error *ret_error)
{
    const struct host *h = w->fleet.hosts;
    size_t others = w->fleet.state_counts[HOST_REJECTED] - 1;
    struct buf hosts = {0};

    while (h->state != HOST_REJECTED)
        h++;
    w->publication->accepted_rev = h->report.rev;
    escape_name(h->name, &hosts);
    if (others)
        buf_printf(&hosts, " and %zu other host%s", others, others == 1 ? "" : "s");
    error_set(ret_error, ST_BAD_ARGUMENT, "host %s rejected revision %" PRId64 ": %.*s", buf_text(&hosts), w->publication->rev,
              (int)h->report.error.len, (const char *)h->report.error.data);
    buf_fini(&hosts);
    return ST_BAD_ARGUMENT;
}

static void list_unfinished(const struct fleet *f)
{
    struct buf name = {0};
    size_t listed = 0;

    for (size_t i = 0; i < f->count && listed < LISTED_HOSTS_MAX; i++) {
        if (f->hosts[i].state == HOST_APPLIED)
            continue;
        buf_clear(&name);
        escape_name(f->hosts[i].name, &name);
        fprintf(stderr, "%s: %s, last reported revision %" PRId64 "\n", buf_text(&name), host_state_name(f->hosts[i].state),
                f->hosts[i].report.rev);
        listed++;
    }
    buf_fini(&name);
}

static enum status fail_incomplete(const struct waiter *w, struct error *ret_error)
{
    const size_t *counts = w->fleet.state_counts;
    struct buf path = {0}, reason = {0};

    list_unfinished(&w->fleet);
    append_path_word(w->prefix, &path);
    if (counts[HOST_PENDING])
        buf_printf(&reason, "%zu did not finish in time and %zu %s missing; see raftctl rollout %s", counts[HOST_PENDING],
                   counts[HOST_MISSING], counts[HOST_MISSING] == 1 ? "is" : "are", buf_text(&path));
    else if (counts[HOST_MODIFIED])
        buf_printf(&reason, "%zu %s files that were modified on the host; raftctl rollout %s names them", counts[HOST_MODIFIED],
                   counts[HOST_MODIFIED] == 1 ? "has" : "have", buf_text(&path));
    else
        buf_printf(&reason, "%zu %s missing; to drop a retired host, run raftctl rollout %s --forget HOST", counts[HOST_MISSING],
                   counts[HOST_MISSING] == 1 ? "is" : "are", buf_text(&path));
    error_set(ret_error, ST_DEADLINE, "revision %" PRId64 " stays published, but only %zu of %zu hosts have applied it: %s",
              w->publication->rev, counts[HOST_APPLIED], w->fleet.count, buf_text(&reason));
    buf_fini(&path);
    buf_fini(&reason);
    return ST_DEADLINE;
}

static enum status fail_replaced(const struct waiter *w, struct error *ret_error)
{
    const struct publication *p = w->publication;
    const struct published_file *f = p->files;
    struct buf file = {0}, path = {0};

    while (f->is_live)
        f++;
    key_to_path(f->line.key, &file);
    append_path_word(w->prefix, &path);
    error_set(ret_error, ST_STALE, "revision %" PRId64 " is %s in effect: %s was rolled back or overwritten; see raftctl log %s", p->rev,
              p->live_count ? "only partly" : "no longer", buf_text(&file), buf_text(&path));
    buf_fini(&file);
    buf_fini(&path);
    return ST_STALE;
}

static enum status conclude(const struct waiter *w, struct error *ret_error)
{
    const struct fleet *f = &w->fleet;

    if (!f->count)
        return fail_without_hosts(w->prefix, ret_error);
    if (w->verdict == VERDICT_REJECTED)
        return fail_rejected(w, ret_error);
    if (w->publication->live_count < w->publication->count)
        return fail_replaced(w, ret_error);
    if (w->verdict != VERDICT_APPLIED)
        return fail_incomplete(w, ret_error);
    printf("revision %" PRId64 ": applied on %zu host%s\n", w->publication->rev, f->count, f->count == 1 ? "" : "s");
    return ST_OK;
}

enum status rollout_wait(struct client *c, struct publication *p, int64_t timeout_ns, bool *ret_is_rejected, struct error *ret_error)
{
    struct waiter w = {.client = c, .prefix = p->prefix, .publication = p};
    enum status st;

    fflush(stdout);
    loop_run_once(c->loop, 0); /* updates the loop's time */
    st = poll_until_decided(&w, timeout_ns, ret_error);
    status_line_end(&w.progress);
    if (st == ST_OK && w.verdict == VERDICT_CONTESTED && p->is_own)
        st = hand_over(&w, ret_error);
    *ret_is_rejected = st == ST_OK && w.verdict == VERDICT_REJECTED;
    if (st == ST_OK)
        st = conclude(&w, ret_error);
    fflush(stdout); /* in a log of both streams, the caller's error comes last */
    fleet_fini(&w.fleet);
    return st;
}

enum status rollout_wait_current(struct client *c, struct slice prefix, int64_t timeout_ns, struct error *ret_error)
{
    struct publication p;
    struct listing l;
    bool is_rejected;
    enum status st = listing_read(&l, c, prefix, 0, ret_error);

    publication_init(&p, prefix);
    publication_of_listing(&p, &l);
    listing_fini(&l);
    if (st == ST_OK)
        st = rollout_wait(c, &p, timeout_ns, &is_rejected, ret_error);
    publication_fini(&p);
    return st;
}
