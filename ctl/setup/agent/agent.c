/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The agent has two tasks: it lists the members, and it reports to a signer, which renews the certificates if they are due. Events make a
 * task wanted: a response of the watch, a lost connection, a changed file or a date. A task that fails stays wanted, and is repeated after
 * a growing pause. Neither task depends on the success of the other.
 */
#include "ctl/setup/agent/agent.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/rng.h"
#include "ctl/certs/convergence.h"
#include "ctl/client/retry.h"
#include "ctl/setup/agent/member_link.h"
#include "ctl/setup/issuing/renewal.h"
#include "ctl/setup/machine/credentials.h"
#include "proto/certificates.h"
#include "proto/certificates.pb-c.h"

#define TICK_MS 1000 /* between two looks at the files and the wall clock */
#define PAUSE_MIN_NS NS_PER_S
#define LIST_PAUSE_MAX_NS (10 * NS_PER_S)
#define REPORT_PAUSE_MAX_NS (60 * NS_PER_S)
#define RETRIES_PER_LIFETIME 20
#define WATCHED_LIST_NS (60 * NS_PER_S)  /* a member that has fallen behind keeps the watch, but fails this linearizable read */
#define UNWATCHED_LIST_NS (2 * NS_PER_S) /* while there is no watch, or the local member is out of use */

struct task {
    bool is_wanted;
    struct backoff backoff;
    struct error reported;
};

struct agent {
    unsigned duties;
    struct member_link link;
    struct grpc_request *watch;
    uint32_t members_digest, removed_digest;
    int64_t rotation_revision;
    struct task list, report;
    int64_t listed_ns, reported_s;
    int64_t certificate_change_ns, client_ca_change_ns, member_ca_change_ns, endpoints_change_ns;
    struct identity mount;
    bool is_left_to_signer; /* this is a voter, and the CA's key is hidden from this process */
    struct rng rng;
};

/* ---- tasks ---- */

static bool task_is_ready(const struct task *t)
{
    return t->is_wanted && clock_monotonic_ns() >= t->backoff.due_ns;
}

static void task_hasten(struct task *t)
{
    t->is_wanted = true;
    t->backoff = (struct backoff){0};
}

static void task_retry(struct task *t, struct rng *rng, int64_t pause_max_ns)
{
    backoff_double(&t->backoff, PAUSE_MIN_NS, pause_max_ns);
    backoff_spread(&t->backoff, clock_monotonic_ns(), rng_below(rng, INT64_MAX));
    t->is_wanted = true;
}

bool agent_note_result(struct error *last, const struct error *result)
{
    bool differs = strcmp(result->text, last->text) != 0;

    *last = *result;
    return differs;
}

/* ---- the members ---- */

static void on_marks(void *arg, struct slice message)
{
    Raftfs__ClusterMarks *marks = raftfs__cluster_marks__unpack(NULL, message.len, message.data);
    struct agent *a = arg;

    if (!marks || marks->members_digest != a->members_digest)
        task_hasten(&a->list);
    if (!marks || marks->rotation_revision != a->rotation_revision || marks->removed_digest != a->removed_digest)
        task_hasten(&a->report);
    if (!marks)
        return;
    a->members_digest = marks->members_digest;
    a->removed_digest = marks->removed_digest;
    a->rotation_revision = marks->rotation_revision;
    raftfs__cluster_marks__free_unpacked(marks, NULL);
}

/* After a lost connection the cluster may be one from a backup, whose record of this machine is outdated. */
static void on_watch_end(void *arg, enum status st, struct slice message, struct slice text)
{
    struct agent *a = arg;

    (void)message, (void)text;
    a->watch = NULL;
    if (st == ST_CANCELED)
        return;
    a->link.has_lost_leader = st == ST_NO_LEADER;
    task_retry(&a->list, &a->rng, PAUSE_MIN_NS);
    if (!a->report.is_wanted)
        task_retry(&a->report, &a->rng, PAUSE_MIN_NS);
}

static void list_members(struct agent *a)
{
    struct error error = {0};
    enum status st;

    a->list.is_wanted = false;
    st = member_link_refresh(&a->link, a->duties & AGENT_ENDPOINTS ? ENDPOINTS_FOLLOW : ENDPOINTS_CONNECT, &error);
    a->listed_ns = clock_monotonic_ns();
    if (st == ST_OK)
        error = (struct error){0};
    if (st != ST_STALE && (a->duties & AGENT_ENDPOINTS) && agent_note_result(&a->list.reported, &error)) {
        if (st == ST_OK)
            log_notice("agent.endpoints_recovered", "the endpoints are up to date again");
        else
            log_warning("agent.endpoints_failed", "%s", error.text);
    }
    if (st != ST_OK) {
        task_retry(&a->list, &a->rng, LIST_PAUSE_MAX_NS);
        return;
    }
    if (a->list.backoff.delay_ns) /* the cluster is back */
        task_hasten(&a->report);
    a->list.backoff.delay_ns = 0;
    if (!a->watch) {
        a->watch = grpc_stream_open(a->link.client.channel, CERT_WATCH_PATH, true, on_marks, on_watch_end, a);
        grpc_stream_send(a->watch, slice_of(NULL, 0));
        grpc_stream_end(a->watch);
    }
}

/* ---- the certificates ---- */

static bool is_due(const struct agent *a)
{
    int64_t now_s = clock_wall_ns() / NS_PER_S;

    return now_s >= a->mount.due_s || now_s < a->mount.begins_s;
}

static void read_certificate(struct agent *a)
{
    bool was_left = a->is_left_to_signer;

    if (!credentials_read_identity(&a->mount))
        a->mount = (struct identity){.lifetime_s = LIFETIME_DEFAULT_S};
    a->is_left_to_signer = a->mount.role == ROLE_VOTER && access(MACHINE_CA_KEY, F_OK) < 0;
    if (a->is_left_to_signer && !was_left && (a->duties & AGENT_CERTIFICATES))
        log_info("agent.left_to_signer", "raftfs-signer.service renews the certificates of this voter; see the log of that service");
}

static bool lacks_removed_keys(const struct agent *a)
{
    CLEANUP(buf_fini) struct buf bundle = {0};
    struct error ignored;

    return a->watch && a->removed_digest && machine_read(MACHINE_CLIENT_CA, &bundle, &ignored) == ST_OK &&
           convergence_digest_removed_keys(buf_slice(&bundle)) != a->removed_digest;
}

/* The endpoints that the administrator has chosen may all be replicas, and the last list may come from a member that was removed. */
static void list_signer_endpoints(struct agent *a, struct buf *out)
{
    struct machine_endpoints all, listed;
    struct error ignored;

    if (machine_endpoints_read(&all, &ignored) != ST_OK)
        all.count = 0;
    if (url_parse_list(buf_text(&a->link.listed), listed.list, MACHINE_ENDPOINTS_MAX, &listed.count, &ignored) != ST_OK)
        listed.count = 0;
    for (unsigned i = 0; i < listed.count; i++)
        machine_endpoints_add(&all, &listed.list[i]);
    machine_endpoints_format(all.list, all.count, out);
}

static void report(struct agent *a)
{
    struct renewal_options options = {.is_service = true};
    CLEANUP(buf_fini) struct buf endpoints = {0};
    struct error error = {0};
    int64_t pause_max_ns;

    if (member_link_is_connected(&a->link))
        options.client = &a->link.client;
    list_signer_endpoints(a, &endpoints);
    options.endpoints = buf_len(&endpoints) ? buf_text(&endpoints) : NULL;
    a->report.is_wanted = false;
    a->reported_s = clock_wall_ns() / NS_PER_S;
    if (renewal_run(&options, &error) == ST_OK)
        error = (struct error){0};
    if (agent_note_result(&a->report.reported, &error)) {
        if (*error.text)
            log_warning("agent.renewal_failed", "cannot renew or report the certificates: %s", error.text);
        else
            log_notice("agent.renewal_recovered", "the renewal works again");
    }
    read_certificate(a);
    pause_max_ns = a->mount.lifetime_s * NS_PER_S / RETRIES_PER_LIFETIME;
    if (*error.text || is_due(a) || lacks_removed_keys(a)) /* the signer's clock or its member may be behind */
        task_retry(&a->report, &a->rng, pause_max_ns < REPORT_PAUSE_MAX_NS ? pause_max_ns : REPORT_PAUSE_MAX_NS);
    else
        a->report.backoff.delay_ns = 0;
}

/* ---- the loop ---- */

static bool has_changed(const char *path, int64_t *change_ns)
{
    struct stat file;
    int64_t before_ns = *change_ns;

    *change_ns = stat(path, &file) == 0 ? file.st_ctim.tv_sec * NS_PER_S + file.st_ctim.tv_nsec : -1;
    return *change_ns != before_ns;
}

static void notice_events(struct agent *a)
{
    if (has_changed(MACHINE_MOUNT_CERT, &a->certificate_change_ns)) {
        read_certificate(a);
        task_hasten(&a->report);
    }
    a->report.is_wanted |= has_changed(MACHINE_CLIENT_CA, &a->client_ca_change_ns);
    a->report.is_wanted |= has_changed(MACHINE_CA, &a->member_ca_change_ns);
    if (has_changed(CLIENT_DEFAULTS_FILE, &a->endpoints_change_ns)) {
        a->list.is_wanted = true;
        a->list.backoff.due_ns = 0;
    }
    if (is_due(a) || llabs(clock_wall_ns() / NS_PER_S - a->reported_s) >= REPORT_INTERVAL_S)
        a->report.is_wanted = true;
    if (clock_monotonic_ns() - a->listed_ns >= (a->watch && !member_link_uses_fallback(&a->link) ? WATCHED_LIST_NS : UNWATCHED_LIST_NS))
        a->list.is_wanted = true;
}

/* A due certificate comes first, because the quorum may depend on it. */
_Noreturn void agent_run(unsigned duties)
{
    struct agent a = {.duties = duties, .rng = {rng_seed_from_system()}};

    for (;;) {
        bool may_report;
        notice_events(&a);
        may_report = (duties & AGENT_CERTIFICATES) && !a.is_left_to_signer;
        if (may_report && task_is_ready(&a.report) && is_due(&a))
            report(&a);
        if (task_is_ready(&a.list))
            list_members(&a);
        if (may_report && task_is_ready(&a.report))
            report(&a);
        if (a.link.client.loop)
            loop_run_once(a.link.client.loop, task_is_ready(&a.list) ? 0 : TICK_MS);
        else
            poll(NULL, 0, TICK_MS);
    }
}
