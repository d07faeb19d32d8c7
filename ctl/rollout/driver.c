/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/driver.h"

#include <inttypes.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/escape.h"
#include "common/mem.h"
#include "common/units.h"
#include "ctl/rollout/candidate.h"
#include "ctl/rollout/plan_store.h"
#include "net/tls/digest.h"
#include "proto/staging.h"
#include "proto/wire.h"

#define POLL_NS (50 * NS_PER_MS)
#define SOAK_POLL_NS (250 * NS_PER_MS)
#define RENEWALS_PER_TTL 6
#define TICKETS_PER_TXN 100 /* etcd allows 128 operations by default */
#define REASON_BYTES_MAX 600
#define NO_END slice_of(NULL, 0)

void driver_fini(struct driver *d)
{
    if (d->first.hosts)
        fleet_fini(&d->first);
    if (d->fleet.hosts)
        fleet_fini(&d->fleet);
    free(d->waves.hosts);
    free(d->logged_roles);
    free(d->ignored);
}

/* ---- messages ---- */

static void append_fault(const struct wave_host *h, struct buf *out)
{
    static const char *const texts[] = {[FAULT_NONE] = "failed before the rollout was resumed",
                                        [FAULT_MISSING] = "is missing",
                                        [FAULT_REJECTED] = "rejected it: ",
                                        [FAULT_UNHEALTHY] = "is unhealthy: ",
                                        [FAULT_OLD] = "cannot take part in waves; it needs raftctl 0.4.0, and read access to the plan",
                                        [FAULT_SILENT] = "did not answer within --wait-timeout",
                                        [FAULT_LEFT] = "lost the store, and went back to the proven version"};
    struct slice detail = h->fault == FAULT_REJECTED    ? h->seen->report.error
                          : h->fault == FAULT_UNHEALTHY ? h->seen->report.health_error
                                                        : NO_END;

    buf_append_text(out, "host ");
    escape_name(h->name, out);
    buf_printf(out, " %s", h->fault == FAULT_REJECTED && h->role != ROLE_FAILED ? "rejects the current revision: " : texts[h->fault]);
    escape_name(slice_of(detail.data, detail.len < REASON_BYTES_MAX ? detail.len : REASON_BYTES_MAX), out);
}

/* Lists the hosts that were skipped or have failed since the last call. *ret_failure gets the first that failed. */
static void log_roles(struct driver *d, struct buf *ret_failure)
{
    struct buf text = {0};

    for (size_t i = 0; i < d->waves.count; i++) {
        const struct wave_host *h = &d->waves.hosts[i];
        if (h->role == d->logged_roles[i] || (h->role != ROLE_SKIPPED && h->role != ROLE_FAILED))
            continue;
        d->logged_roles[i] = h->role;
        buf_clear(&text);
        append_fault(h, &text);
        status_line_end(&d->line);
        fprintf(stderr, "%s: %s\n", h->role == ROLE_SKIPPED ? "skipped" : "failed", buf_text(&text));
        if (h->role == ROLE_FAILED && !buf_len(ret_failure))
            buf_append_slice(ret_failure, buf_slice(&text));
    }
    buf_fini(&text);
}

static int64_t soak_left_s(const struct driver *d)
{
    int64_t left_ns = d->waves.since_ns + d->options->soak_ns - loop_now_ns(d->client->loop);

    return left_ns > 0 ? (left_ns + NS_PER_S - 1) / NS_PER_S : 0;
}

static void show_progress(struct driver *d)
{
    const struct waves *w = &d->waves;
    size_t admitted = waves_count(w, ROLE_ADMITTED);
    struct buf text = {0}, detail = {0};

    buf_printf(&text, "wave %zu of %zu: %zu of %zu hosts, ", w->wave + 1, d->options->count, admitted, w->eligible_count);
    if (w->phase == WAVE_SOAKING) {
        buf_append_text(&text, "soaking");
        buf_printf(&detail, ", %s left", units_format_seconds(soak_left_s(d)).text);
    } else {
        buf_append_text(&text, w->phase == WAVE_APPLYING ? "applying" : "checking health");
        buf_printf(&detail, ", waiting for %zu", admitted - waves_count_answered(w));
    }
    status_line_show(&d->line, buf_text(&text), buf_text(&detail));
    buf_fini(&text);
    buf_fini(&detail);
}

/* ---- writes ---- */

/* Sends and clears a transaction. *ret_rev is 0 if a condition failed. */
static enum status send_txn(struct driver *d, struct buf *request, int64_t *ret_rev, struct error *ret_error)
{
    const Etcdserverpb__TxnResponse *result = NULL;
    struct arena arena;
    enum status st;

    arena_init(&arena);
    st = rpc_call(d->client, RPC_TXN, buf_slice(request), &arena, &result, ret_error);
    *ret_rev = st == ST_OK && result->succeeded ? result->header->revision : 0;
    arena_fini(&arena);
    buf_clear(request);
    return st;
}

static void add_condition(const struct driver *d, enum plan_part part, int64_t rev, struct buf *request)
{
    struct buf key = {0};

    plan_key(d->prefix, part, &key);
    txn_if_mod(request, buf_slice(&key), rev);
    buf_fini(&key);
}

static void add_put(const struct driver *d, enum plan_part part, struct slice value, struct buf *request)
{
    struct buf key = {0};

    plan_key(d->prefix, part, &key);
    txn_put(request, TXN_THEN, buf_slice(&key), value, d->plan.lease);
    buf_fini(&key);
}

static enum status renew_lease(struct driver *d, struct error *ret_error)
{
    int64_t now_ns = loop_now_ns(d->client->loop);
    struct buf request = {0};
    enum status st;

    if (d->renewed_ns && now_ns - d->renewed_ns < d->plan.hold_s * NS_PER_S / RENEWALS_PER_TTL)
        return ST_OK;
    wire_int(&request, 1, d->plan.lease);
    st = rpc_send(d->client, RPC_LEASE_KEEP_ALIVE, buf_slice(&request), ret_error);
    if (st == ST_OK)
        d->renewed_ns = now_ns;
    buf_fini(&request);
    return st;
}

/* Adds up to TICKETS_PER_TXN tickets from the host `first` on, and returns the index after the last one. */
static size_t add_tickets(const struct driver *d, size_t first, struct buf *request)
{
    struct buf key = {0}, value = {0};
    size_t end = first;

    for (size_t count = 0; end < d->waves.count && count < TICKETS_PER_TXN; end++) {
        const struct wave_host *h = &d->waves.hosts[end];
        if (!h->needs_ticket)
            continue;
        plan_ticket_key(d->prefix, h->name, &key);
        buf_clear(&value);
        ticket_encode(d->plan.id, h->role == ROLE_ADMITTED ? TICKET_ADMITTED : TICKET_WITHDRAWN, &value);
        txn_put(request, TXN_THEN, buf_slice(&key), buf_slice(&value), d->plan.lease);
        count++;
    }
    buf_fini(&key);
    buf_fini(&value);
    return end;
}

/* Lists the hosts in [first, end) that get their first ticket. Returns false, and adds nothing, if there are none. */
static bool add_host_list(const struct driver *d, size_t first, size_t end, struct buf *request)
{
    struct buf key = {0}, names = {0};

    for (const struct wave_host *h = d->waves.hosts + first; h < d->waves.hosts + end; h++)
        if (h->needs_ticket && !h->ticket_rev) {
            buf_append_slice(&names, h->name);
            buf_append_byte(&names, '/');
        }
    if (!buf_len(&names))
        return false;
    plan_host_list_key(d->prefix, &d->plan, d->host_list_count, &key);
    txn_put(request, TXN_THEN, buf_slice(&key), buf_slice(&names), d->plan.lease);
    buf_fini(&key);
    buf_fini(&names);
    return true;
}

/* Writes the tickets that are due, and the progress if it has changed. What fails is written after the next poll. */
static enum status write_changes(struct driver *d, struct error *ret_error)
{
    struct waves *w = &d->waves;
    struct plan_progress p = {(int64_t)w->wave + 1, (int64_t)d->options->count, (int64_t)waves_count(w, ROLE_ADMITTED),
                              (int64_t)w->eligible_count, d->soak_end_s};
    struct buf request = {0}, value = {0};
    enum status st = ST_OK;
    int64_t rev = 1;

    plan_progress_encode(&p, &value);
    for (size_t first = 0; st == ST_OK && rev;) {
        bool has_list;
        size_t end;
        while (first < w->count && !w->hosts[first].needs_ticket)
            first++;
        if (first == w->count && memcmp(&p, &d->progress, sizeof p) == 0)
            break;
        add_condition(d, PART_PLAN, d->plan.id, &request);
        add_condition(d, PART_DRIVER, d->driver_rev, &request);
        add_put(d, PART_PROGRESS, buf_slice(&value), &request);
        end = add_tickets(d, first, &request);
        has_list = add_host_list(d, first, end, &request);
        st = send_txn(d, &request, &rev, ret_error);
        d->host_list_count += rev && has_list;
        for (; rev && first < end; first++) {
            w->hosts[first].ticket_rev = w->hosts[first].needs_ticket ? rev : w->hosts[first].ticket_rev;
            w->hosts[first].needs_ticket = false;
        }
        if (rev)
            d->progress = p;
    }
    buf_fini(&request);
    buf_fini(&value);
    return st;
}

/* ---- starting and resuming ---- */

static enum status mark_canaries(struct driver *d, struct error *ret_error)
{
    for (struct slice rest = d->canaries; rest.len;) {
        struct slice name = slice_cut_at(&rest, 0);
        const struct host *found = fleet_find(&d->first, name);
        struct wave_host *h = found ? &d->waves.hosts[found - d->first.hosts] : NULL;
        struct buf text = {0};
        if (!h)
            return error_set(ret_error, ST_NOT_FOUND, "--canary: no host named \"%s\" syncs this PATH; raftctl rollout lists the hosts",
                             (const char *)name.data);
        h->is_canary = true;
        if (d->plan.id || waves_obstacle(found) == FAULT_NONE)
            continue;
        h->fault = waves_obstacle(found);
        append_fault(h, &text);
        error_set(ret_error, ST_BAD_ARGUMENT, "--canary: choose another one, because %s", buf_text(&text));
        buf_fini(&text);
        return ST_BAD_ARGUMENT;
    }
    return ST_OK;
}

static enum status read_tickets(struct driver *d, struct error *ret_error)
{
    struct slice *keys = mem_alloc((d->waves.count + 1) * sizeof *keys);
    struct key_set tickets;
    struct buf key = {0};
    enum status st;

    key_set_init(&tickets);
    for (size_t i = 0; i < d->waves.count; i++) {
        plan_ticket_key(d->prefix, d->waves.hosts[i].name, &key);
        keys[i] = arena_copy(&tickets.arena, buf_slice(&key));
    }
    st = key_set_read_each(&tickets, d->client, keys, d->waves.count, ret_error);
    for (struct wave_host *h = d->waves.hosts; h < d->waves.hosts + d->waves.count; h++) {
        const Mvccpb__KeyValue *kv;
        enum ticket t;
        plan_ticket_key(d->prefix, h->name, &key);
        kv = key_set_find(&tickets, buf_slice(&key));
        t = ticket_decode(d->plan.id, kv);
        h->ticket_rev = t == TICKET_NONE ? 0 : kv->mod_revision;
        h->role = t == TICKET_ADMITTED ? ROLE_ADMITTED : t == TICKET_WITHDRAWN ? ROLE_FAILED : ROLE_WAITING;
    }
    key_set_fini(&tickets);
    buf_fini(&key);
    free(keys);
    return st;
}

static bool has_any_candidate(const struct driver *d)
{
    for (const struct host *h = d->first.hosts; h < d->first.hosts + d->first.count; h++)
        if (h->is_alive && h->report.candidate)
            return true;
    return false;
}

/* A host that is still returning from a stopped rollout would be skipped as unhealthy, and a second host would get a bad change. */
static enum status read_returned_hosts(struct driver *d, struct error *ret_error)
{
    int64_t deadline_ns = loop_now_ns(d->client->loop) + d->options->answer_ns;

    for (;;) {
        int64_t start_ns = loop_now_ns(d->client->loop);
        enum status st = fleet_read(&d->first, d->client, d->prefix, &d->base, ret_error);
        if (st != ST_OK || d->plan.id || !has_any_candidate(d) || start_ns >= deadline_ns) {
            status_line_end(&d->line);
            return st;
        }
        fleet_fini(&d->first);
        status_line_show(&d->line, "waiting for hosts to return from an earlier rollout", "");
        poll_pause(d->client, start_ns, POLL_NS);
    }
}

/* The report of an ephemeral host vanishes with the host, which the candidate may have brought down. */
static enum status read_host_lists(struct driver *d, struct error *ret_error)
{
    struct buf key = {0};
    struct key_set lists;
    enum status st;

    key_set_init(&lists);
    for (;; d->host_list_count++) {
        plan_host_list_key(d->prefix, &d->plan, d->host_list_count, &key);
        st = key_set_read(&lists, d->client, buf_slice(&key), NO_END, ret_error);
        if (st != ST_OK || lists.count == d->host_list_count)
            break;
        fleet_add_missing(&d->first, value_of(lists.list[d->host_list_count]));
    }
    key_set_fini(&lists);
    buf_fini(&key);
    return st;
}

static enum status read_hosts(struct driver *d, struct error *ret_error)
{
    enum status st = read_returned_hosts(d, ret_error);

    if (st == ST_OK && d->plan.id)
        st = read_host_lists(d, ret_error);
    d->waves =
        (struct waves){.options = d->options, .hosts = mem_zero((d->first.count + 1) * sizeof *d->waves.hosts), .count = d->first.count};
    d->logged_roles = mem_zero((d->first.count + 1) * sizeof *d->logged_roles);
    for (size_t i = 0; i < d->first.count; i++)
        d->waves.hosts[i] = (struct wave_host){.name = d->first.hosts[i].name, .seen = &d->first.hosts[i]};
    return st == ST_OK ? mark_canaries(d, ret_error) : st;
}

static enum status take_over(struct driver *d, struct error *ret_error)
{
    struct buf request = {0}, next_list = {0};
    enum status st;

    plan_host_list_key(d->prefix, &d->plan, d->host_list_count, &next_list);
    txn_if_mod(&request, buf_slice(&next_list), 0);
    buf_fini(&next_list);
    add_condition(d, PART_PLAN, d->plan.id, &request);
    add_put(d, PART_DRIVER, NO_END, &request);
    st = send_txn(d, &request, &d->driver_rev, ret_error);
    buf_fini(&request);
    if (st == ST_OK && !d->driver_rev)
        return error_set(ret_error, ST_BUSY, "the rollout of these files has just ended or begun a wave; run the command again");
    return st == ST_OK ? read_tickets(d, ret_error) : st;
}

static enum status upload(struct driver *d, struct slice bytes, struct error *ret_error)
{
    const Etcdserverpb__LeaseGrantResponse *granted = NULL;
    struct buf request = {0}, key = {0};
    enum status st;
    int64_t rev;

    wire_int(&request, 1, d->plan.hold_s);
    st = rpc_call(d->client, RPC_LEASE_GRANT, buf_slice(&request), &d->first.reports.arena, &granted, ret_error);
    d->plan.lease = st == ST_OK ? granted->id : 0;
    buf_clear(&request);
    for (; st == ST_OK && bytes.len; d->plan.chunk_count++) {
        size_t len = bytes.len < CANDIDATE_CHUNK_BYTES ? bytes.len : CANDIDATE_CHUNK_BYTES;
        staging_key(d->prefix, d->plan.lease, (uint32_t)d->plan.chunk_count, &key);
        txn_put(&request, TXN_THEN, buf_slice(&key), slice_of(bytes.data, len), d->plan.lease);
        bytes = slice_behind(bytes, len);
        st = send_txn(d, &request, &rev, ret_error);
        if (st == ST_OK)
            st = renew_lease(d, ret_error);
    }
    buf_fini(&request);
    buf_fini(&key);
    return st;
}

static void append_publisher(struct buf *out)
{
    const struct passwd *account = getpwuid(geteuid());
    char host[HOST_NAME_MAX + 1] = "";

    gethostname(host, sizeof host - 1);
    if (account)
        escape_name(slice_of_text(account->pw_name), out);
    else
        buf_printf(out, "%ju", (uintmax_t)geteuid());
    buf_append_byte(out, '@');
    escape_name(slice_of_text(host), out);
}

/* It replaces a plan with the mod revision old_rev, which is no longer in effect. */
static enum status create_plan(struct driver *d, struct slice bytes, struct slice digest, int64_t old_rev, struct error *ret_error)
{
    struct buf request = {0}, value = {0}, by = {0};
    struct plan p;
    enum status st;

    d->plan = (struct plan){.changed_rev = d->base.changed_rev, .key_count = d->base.key_count, .hold_s = d->hold_s};
    st = upload(d, bytes, ret_error);
    append_publisher(&by);
    p = d->plan;
    p.by = buf_slice(&by);
    p.what = d->what;
    p.digest = digest;
    plan_encode(&p, &value);
    add_condition(d, PART_PLAN, old_rev, &request);
    add_put(d, PART_PLAN, buf_slice(&value), &request);
    add_put(d, PART_DRIVER, NO_END, &request);
    if (st == ST_OK)
        st = send_txn(d, &request, &d->plan.id, ret_error);
    d->driver_rev = d->plan.id;
    if (st == ST_OK && !d->plan.id && (st = plan_check_none(d->client, d->prefix, &d->base, ret_error)) == ST_OK)
        st = error_set(ret_error, ST_BUSY, "another rollout began at the same time; run the command again");
    if (st != ST_OK && d->plan.lease)
        plan_discard(d->client, d->plan.lease);
    buf_fini(&request);
    buf_fini(&value);
    buf_fini(&by);
    return st;
}

static enum status start(struct driver *d, struct slice bytes, bool is_dry_run, struct error *ret_error)
{
    uint8_t sha256[DIGEST_SHA256_BYTES];
    struct buf digest = {0}, failure = {0};
    struct stored_plan old;
    enum status st = stored_plan_read(&old, d->client, d->prefix, 0, ret_error);

    digest_sha256(bytes, sha256);
    for (size_t i = 0; i < sizeof sha256; i++)
        buf_printf(&digest, "%02x", sha256[i]);
    if (st == ST_PERMISSION_DENIED)
        error_set(ret_error, st,
                  "--waves: permission denied for the plan. With authentication, waves need raftd 0.3.0 or later, or the "
                  "root role for the publisher and the hosts");
    if (st == ST_OK && plan_is_current(&old.plan, &d->base)) {
        d->plan = old.plan;
        d->plan.by = d->plan.what = d->plan.digest = NO_END;
        st = slice_equal(old.plan.digest, buf_slice(&digest)) ? ST_OK : stored_plan_refuse(&old, d->prefix, ret_error);
    }
    if (st == ST_OK)
        st = read_hosts(d, ret_error);
    if (st == ST_OK && d->plan.id && !is_dry_run && (st = take_over(d, ret_error)) == ST_OK)
        fputs("resuming the rollout of these files\n", stderr);
    if (st == ST_OK) {
        waves_start(&d->waves, loop_now_ns(d->client->loop));
        log_roles(d, &failure);
    }
    if (st == ST_OK && !d->plan.id && !d->waves.eligible_count)
        st = error_set(ret_error, ST_NOT_FOUND, "no host can prove the change, so nothing was published; repair one, or omit --waves");
    if (st == ST_OK && !d->plan.id && !is_dry_run)
        st = create_plan(d, bytes, buf_slice(&digest), old.plan_rev, ret_error);
    d->waves.id = d->plan.id;
    stored_plan_fini(&old);
    buf_fini(&digest);
    buf_fini(&failure);
    return st;
}

/* ---- running and ending ---- */

static enum status read_reports(struct driver *d, struct error *ret_error)
{
    enum status st;

    if (d->fleet.hosts)
        fleet_fini(&d->fleet);
    st = fleet_read(&d->fleet, d->client, d->prefix, &d->base, ret_error);
    for (size_t i = 0; i < d->waves.count; i++)
        d->waves.hosts[i].seen = fleet_find(&d->fleet, d->waves.hosts[i].name);
    return st;
}

/* Returns how many running hosts may still have the candidate. One that is in its check has no report of it yet. */
static size_t count_unreturned(const struct driver *d, int64_t end_rev)
{
    size_t count = 0;

    for (const struct wave_host *h = d->waves.hosts; h < d->waves.hosts + d->waves.count; h++) {
        bool may_be_checking = h->ticket_rev && h->fault != FAULT_SILENT && h->seen && h->seen->report.seen_rev < end_rev;
        count += h->seen && h->seen->is_alive && (h->seen->report.candidate == d->plan.id || may_be_checking);
    }
    return count;
}

/* Deletes the plan, waits for the hosts, and fails with the reason. */
static enum status stop(struct driver *d, const char *reason, struct error *ret_error)
{
    int64_t deadline_ns = loop_now_ns(d->client->loop) + d->options->answer_ns, rev = 0;
    size_t left = 1;
    struct error failure;
    enum status st;

    status_line_end(&d->line);
    while ((st = plan_delete(d->client, d->prefix, PART_DRIVER, d->driver_rev, &rev, &failure)) != ST_OK && poll_can_retry(st) &&
           loop_now_ns(d->client->loop) < deadline_ns)
        poll_pause(d->client, loop_now_ns(d->client->loop), SOAK_POLL_NS);
    if (rev)
        plan_discard(d->client, d->plan.lease);
    while ((st == ST_OK || poll_can_retry(st)) && left && loop_now_ns(d->client->loop) < deadline_ns) {
        int64_t start_ns = loop_now_ns(d->client->loop);
        st = read_reports(d, &failure);
        left = st == ST_OK ? count_unreturned(d, rev) : 1;
        if (left)
            poll_pause(d->client, start_ns, POLL_NS);
    }
    return error_set(ret_error, ST_STALE, "the rollout stopped in wave %zu of %zu: %s; nothing was published, and %s", d->waves.wave + 1,
                     d->options->count, reason,
                     left ? "not all hosts have returned yet; see raftctl rollout" : "the running hosts are back on the proven version");
}

/* Sets *ret_reason if the rollout has ended for a reason other than its hosts. Call it after the reports are read, which it may explain. */
static enum status check_plan(struct driver *d, struct buf *ret_reason, struct error *ret_error)
{
    struct stored_plan s;
    struct listing l;
    enum status st = listing_read(&l, d->client, d->prefix, 0, ret_error);
    struct tree_version tree = l.version;

    listing_fini(&l);
    if (st != ST_OK)
        return st;
    st = stored_plan_read(&s, d->client, d->prefix, 0, ret_error);
    if (st == ST_OK && s.plan.id == d->plan.id && s.driver_rev != d->driver_rev)
        st = error_set(ret_error, ST_STALE, "another raftctl publish of the same files has taken over this rollout");
    else if (st == ST_OK && !plan_is_current(&d->plan, &tree))
        buf_append_text(ret_reason, "another writer changed the directory (see raftctl log)");
    else if (st == ST_OK && s.plan.id != d->plan.id)
        buf_append_text(ret_reason, "it was aborted, or its lease expired");
    stored_plan_fini(&s);
    return st;
}

/* Sets *ret_reason if the rollout must stop. */
static enum status poll_once(struct driver *d, struct buf *ret_reason, struct error *ret_error)
{
    int64_t start_ns = loop_now_ns(d->client->loop);
    enum status st = renew_lease(d, ret_error);

    if (st == ST_OK)
        st = read_reports(d, ret_error);
    if (st == ST_OK)
        st = check_plan(d, ret_reason, ret_error);
    if (st != ST_OK || buf_len(ret_reason))
        return st;
    waves_step(&d->waves, d->waves.phase == WAVE_APPLYING ? loop_now_ns(d->client->loop) : start_ns);
    log_roles(d, ret_reason);
    if (d->waves.phase == WAVE_STOPPED && !buf_len(ret_reason))
        buf_append_text(ret_reason, "too many hosts had failed or were unfit before it was resumed");
    if (d->waves.phase == WAVE_STOPPED)
        return ST_OK;
    buf_clear(ret_reason);
    if (d->waves.phase != WAVE_SOAKING || !d->soak_end_s)
        d->soak_end_s = d->waves.phase == WAVE_SOAKING ? clock_wall_ns() / NS_PER_S + soak_left_s(d) : 0;
    if (d->waves.phase != WAVE_PROVEN)
        show_progress(d);
    return d->waves.phase == WAVE_PROVEN ? ST_OK : write_changes(d, ret_error);
}

static enum status run(struct driver *d, struct error *ret_error)
{
    int64_t contact_ns = loop_now_ns(d->client->loop);
    struct buf reason = {0};
    enum status st;

    for (;;) {
        int64_t start_ns = loop_now_ns(d->client->loop);
        st = poll_once(d, &reason, ret_error);
        if (st == ST_OK)
            contact_ns = start_ns;
        if (st == ST_OK ? buf_len(&reason) || d->waves.phase == WAVE_PROVEN
                        : !(poll_can_retry(st) || st == ST_LEASE_NOT_FOUND) || start_ns - contact_ns > d->plan.hold_s * NS_PER_S)
            break;
        if (st != ST_OK || d->waves.phase != WAVE_SOAKING || soak_left_s(d))
            poll_pause(d->client, start_ns, d->waves.phase == WAVE_SOAKING && soak_left_s(d) > 1 ? SOAK_POLL_NS : POLL_NS);
    }
    status_line_end(&d->line);
    if (st == ST_OK && buf_len(&reason))
        st = stop(d, buf_text(&reason), ret_error);
    buf_fini(&reason);
    return st;
}

enum status driver_prove(struct driver *d, const struct tree_version *base, const struct step_list *steps, bool is_dry_run,
                         struct error *ret_error)
{
    struct buf bytes = {0};
    enum status st = fleet_read_version(d->client, d->prefix, base->read_rev, &d->base, ret_error);

    d->base = (struct tree_version){base->read_rev, base->changed_rev, base->key_count, d->base.cluster_id};
    candidate_encode(steps, &bytes);
    if (st == ST_OK && buf_len(&bytes) > CANDIDATE_BYTES_MAX)
        st = error_set(ret_error, ST_REQUEST_TOO_LARGE, "--waves: the changed files take more than %u MiB; publish them in several steps",
                       CANDIDATE_BYTES_MAX >> 20);
    if (st == ST_OK)
        st = start(d, buf_slice(&bytes), is_dry_run, ret_error);
    buf_fini(&bytes);
    if (st == ST_OK && !is_dry_run)
        st = run(d, ret_error);
    d->ignored = mem_alloc((d->waves.count + 1) * sizeof *d->ignored);
    for (size_t i = 0; i < d->waves.count; i++) {
        const struct wave_host *h = &d->waves.hosts[i];
        enum wave_fault fault = h->role == ROLE_WAITING && st == ST_OK ? waves_obstacle(h->seen) : h->fault;
        if (h->role == ROLE_FAILED || (fault != FAULT_NONE && fault != FAULT_OLD))
            d->ignored[d->ignored_count++] = h->name;
    }
    return st;
}

enum status driver_skip_missing(struct driver *d, const struct tree_version *base, struct error *ret_error)
{
    enum status st = fleet_read(&d->first, d->client, d->prefix, base, ret_error);
    struct buf text = {0};

    d->ignored = mem_alloc((d->first.count + 1) * sizeof *d->ignored);
    for (const struct host *h = d->first.hosts; h < d->first.hosts + d->first.count; h++) {
        if (h->is_alive)
            continue;
        d->ignored[d->ignored_count++] = h->name;
        buf_clear(&text);
        append_fault(&(struct wave_host){.name = h->name, .fault = FAULT_MISSING}, &text);
        fprintf(stderr, "skipped: %s\n", buf_text(&text));
    }
    buf_fini(&text);
    return st;
}

void driver_add_promotion(const struct driver *d, struct changes *ch)
{
    struct buf key = {0};

    plan_key(d->prefix, PART_DRIVER, &key);
    step_list_if_rev(&ch->head, buf_slice(&key), NO_END, d->driver_rev);
    plan_key(d->prefix, PART_PLAN, &key);
    step_list_if_rev(&ch->head, buf_slice(&key), NO_END, d->plan.id);
    step_list_delete(&ch->head, buf_slice(&key));
    buf_fini(&key);
}

void driver_abandon(struct driver *d)
{
    struct error ignored;
    int64_t rev = 0;

    if (plan_delete(d->client, d->prefix, PART_DRIVER, d->driver_rev, &rev, &ignored) == ST_OK && rev)
        plan_discard(d->client, d->plan.lease);
}

enum status driver_end(struct driver *d, bool is_promoted, struct error *ret_error)
{
    struct buf reason = {0};
    enum status st = is_promoted ? ST_OK : check_plan(d, &reason, ret_error);

    if (is_promoted)
        plan_discard(d->client, d->plan.lease);
    else if (st == ST_OK)
        st = stop(d, buf_len(&reason) ? buf_text(&reason) : "another publication is waiting for confirmation", ret_error);
    buf_fini(&reason);
    return st;
}
