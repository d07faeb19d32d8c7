/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftctl endpoints: stores the current members in raftctl.env, where raftctl, mounts and syncs find them. The member list is read
 * linearizably, so a member that was removed or cut off cannot bring back an old one.
 */
#include <poll.h>
#include <stdio.h>

#include "common/clock.h"
#include "ctl/setup/client_config.h"
#include "ctl/setup/cluster.h"
#include "ctl/setup/commands.h"
#include "ctl/setup/member_config.h"

#define PAUSE_MIN_MS 1000
#define PAUSE_PER_MEMBER_MS 500 /* a cluster with many replicas has many machines that poll, and a long list */
#define PAUSE_MAX_MS 30000
#define POLL_MS 50
#define URL_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:/[]" /* root's shell may source the file */

struct arguments {
    const char *words[1];
    bool watches;
};

static const struct option_row rows[] = {
    {"watch", OPTION_BOOL, offsetof(struct arguments, watches), "false", 0, 0, "Keep running, as raftfs-members.service does."},
};

struct refresh {
    const char *hint; /* the URL of the member to use instead of the stored ones, or NULL */
    struct local_member local;
    bool is_local_stalled; /* the local member accepts connections, but has not returned the list */
    size_t member_count;

    /* The connection stays open from one round to the next. */
    struct client client;
    struct client_conf conf;
    char url[MEMBER_URL_BYTES_MAX];
};

/* ---- reading the members ---- */

static void disconnect(struct refresh *r)
{
    client_close(&r->client);
    r->client = (struct client){0};
}

static bool is_connected(const struct refresh *r)
{
    return r->client.channel && grpc_channel_is_connected(r->client.channel);
}

/* Fails at once if the member refuses the connection, whereas a request would wait until its timeout. */
static enum status connect_to(struct refresh *r, const char *url, struct error *ret_error)
{
    int64_t start_ns = clock_monotonic_ns();
    enum status st;

    if (is_connected(r) && strcmp(url, r->url) == 0)
        return ST_OK;
    disconnect(r);
    snprintf(r->url, sizeof r->url, "%s", url);
    r->conf = cluster_client_conf(r->url, false);
    st = client_open(&r->client, &r->conf, ret_error);
    while (st == ST_OK && !is_connected(r)) {
        if (grpc_channel_is_refused(r->client.channel) || clock_monotonic_ns() - start_ns > r->conf.timeout_ns)
            return client_explain(&r->client, ST_UNREACHABLE, slice_of(NULL, 0), ret_error);
        loop_run_once(r->client.loop, POLL_MS);
    }
    return st;
}

/* Call member_set_fini only after a success. */
static enum status read_members(struct refresh *r, const struct url *endpoint, struct member_set *members, struct error *ret_error)
{
    char url[sizeof r->url];
    enum status st;

    url_format(endpoint, url, sizeof url);
    st = connect_to(r, url, ret_error);
    if (st == ST_OK) {
        st = member_set_read(members, &r->client, true, ret_error);
        if (st != ST_OK)
            member_set_fini(members);
    }
    if (strcmp(url, HOST_LOCAL_URL) == 0)
        r->is_local_stalled = st != ST_OK && is_connected(r);
    if (st != ST_OK)
        disconnect(r);
    return st;
}

/* ---- choosing the endpoints ---- */

static void add_url(struct machine_endpoints *e, const char *text)
{
    struct error ignored;
    struct url url;

    if (!text[strspn(text, URL_CHARACTERS)] && url_parse(text, &url, &ignored) == ST_OK && url.tls && !url.is_unix)
        machine_endpoints_add(e, &url);
}

static bool is_local(const struct refresh *r, const struct member_set *members, const Etcdserverpb__Member *m)
{
    if (strcmp(r->url, HOST_LOCAL_URL) == 0) /* while it moves, its configuration and the list have different addresses */
        return m->id == members->connected_id;
    return r->local.is_configured && m->n_peerurls && strcmp(m->peerurls[0], r->local.host.peer_url) == 0;
}

/*
 * The order is: the local member, the one that has responded, the other voters, and learners, which are about to become voters. A
 * stalled local member comes last. A stopped one stays first, because a refused connection costs no time.
 */
enum rank { RANK_LOCAL, RANK_RESPONDER, RANK_VOTER, RANK_LEARNER, RANK_STALLED, RANK_UNUSED };

static enum rank rank_member(const struct refresh *r, const struct member_set *members, const Etcdserverpb__Member *m)
{
    if (is_local(r, members, m))
        return r->is_local_stalled ? RANK_STALLED : RANK_LOCAL;
    if (m->isreplica || !m->n_clienturls)
        return RANK_UNUSED;
    if (m->islearner)
        return RANK_LEARNER;
    return m->id == members->connected_id ? RANK_RESPONDER : RANK_VOTER;
}

static void choose_endpoints(const struct refresh *r, const struct member_set *members, struct machine_endpoints *chosen)
{
    for (enum rank rank = RANK_LOCAL; rank < RANK_UNUSED; rank++)
        for (size_t i = 0; i < members->count; i++) {
            const Etcdserverpb__Member *m = members->list[i];
            if (rank_member(r, members, m) == rank)
                add_url(chosen, is_local(r, members, m) ? HOST_LOCAL_URL : m->clienturls[0]);
        }
    if (!url_is_local(&r->client.endpoints[0]) || !chosen->count) /* the advertised URLs may be out of this machine's reach */
        add_url(chosen, r->url);
}

static enum status find_endpoints(struct refresh *r, const struct machine_endpoints *stored, struct machine_endpoints *chosen,
                                  struct error *ret_error)
{
    struct machine_endpoints candidates = {0};
    struct member_set members;
    enum status st = ST_UNREACHABLE;

    if (r->hint || r->local.is_configured)
        add_url(&candidates, r->hint ? r->hint : HOST_LOCAL_URL);
    for (unsigned i = 0; !r->hint && i < stored->count; i++)
        machine_endpoints_add(&candidates, &stored->list[i]);
    for (unsigned i = 0; st != ST_OK && i < candidates.count; i++)
        st = read_members(r, &candidates.list[i], &members, ret_error);
    if (st != ST_OK) {
        struct error cause = *ret_error;
        return r->hint ? st
                       : error_set(ret_error, st, "cannot list the members (if all have new addresses, run raftctl endpoints ADDRESS): %s",
                                   cause.text);
    }
    choose_endpoints(r, &members, chosen);
    r->member_count = members.count;
    member_set_fini(&members);
    return ST_OK;
}

/* ---- the command ---- */

static enum status refresh(struct refresh *r, bool prints_unchanged, struct error *ret_error)
{
    struct machine_endpoints stored, chosen = {0};
    struct buf text = {0};
    enum status st = machine_endpoints_read(&stored, ret_error);
    bool has_changed;

    if (st == ST_OK && !client_config_is_managed())
        st = error_set(ret_error, ST_BAD_ARGUMENT,
                       CLIENT_DEFAULTS_FILE " is maintained by hand; to have it updated, add the line \"# Written by raftctl\"");
    if (st == ST_OK)
        st = member_config_read(&r->local, ret_error);
    if (st == ST_OK)
        st = find_endpoints(r, &stored, &chosen, ret_error);
    if (st != ST_OK)
        return st;
    for (unsigned i = 0; i < chosen.count; i++) {
        char url[sizeof r->url];
        url_format(&chosen.list[i], url, sizeof url);
        buf_printf(&text, "%s%s", i ? "," : "", url);
    }
    has_changed = !machine_endpoints_equal(&stored, &chosen);
    if (has_changed)
        st = client_config_set_endpoints(&stored, buf_text(&text), ret_error);
    if (st == ST_OK && (has_changed || prints_unchanged))
        printf("%s%s\n", prints_unchanged ? "" : "updated the endpoints: ", buf_text(&text));
    fflush(stdout);
    buf_fini(&text);
    return st;
}

/* Serves the connection meanwhile, so that a member that shuts down does not wait for it. */
static void pause_between_rounds(struct refresh *r)
{
    int64_t pause_ms = PAUSE_MIN_MS + (int64_t)r->member_count * PAUSE_PER_MEMBER_MS;
    int64_t end_ns = clock_monotonic_ns() + (pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS) * NS_PER_MS;

    for (int left_ms; (left_ms = (int)((end_ns - clock_monotonic_ns()) / NS_PER_MS)) > 0;)
        if (is_connected(r))
            loop_run_once(r->client.loop, left_ms);
        else
            poll(NULL, 0, left_ms);
}

static _Noreturn void watch(struct refresh *r)
{
    for (enum status last = ST_OK;; pause_between_rounds(r)) {
        struct error error = {0};
        enum status st = refresh(r, false, &error);
        if (st == last || st == ST_STALE)
            continue;
        fprintf(stderr, "raftctl: %s\n", st == ST_OK ? "the endpoints are up to date again" : error.text);
        last = st;
    }
}

static enum status run_endpoints(struct command_call *call, struct error *ret_error)
{
    const struct arguments *a = call->conf;
    struct host host = {0};
    struct refresh r = {.hint = a->words[0] ? host.client_url : NULL};
    enum status st = r.hint ? host_parse("member", a->words[0], &host, ret_error) : ST_OK;

    if (st != ST_OK)
        return st;
    if (a->watches && r.hint)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--watch takes no ADDRESS; run raftctl endpoints ADDRESS first");
    if (a->watches)
        watch(&r);
    st = refresh(&r, true, ret_error);
    if (st == ST_STALE) /* the service has made the same update */
        st = refresh(&r, true, ret_error);
    disconnect(&r);
    return st;
}

const struct command endpoints_command = {
    .name = "endpoints",
    .arguments = "[ADDRESS]",
    .summary = "Update and print the members that this machine uses.",
    .details = "raftfs-members.service does this by itself. Give the ADDRESS of a member if all known addresses are outdated.",
    .example = "raftctl endpoints 10.0.0.5",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct arguments),
    COMMAND_ROWS(rows),
    .run_fn = run_endpoints,
};
