/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl member replace. Standard output gets only the invitation. */
#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/admin/removal.h"
#include "ctl/certs/envelope.h"
#include "ctl/client/rpc.h"
#include "ctl/setup/commands/commands.h"
#include "ctl/setup/commands/invite.h"
#include "ctl/setup/machine/member_config.h"
#include "proto/report.h"

#define REPORTS_MAX 3u /* before a connected member that does not respond counts as down */

static const struct option_row replace_rows[] = {SETUP_TIMEOUT_ROW};

static bool responds_directly(const Etcdserverpb__Member *m)
{
    struct client_conf conf;
    struct member_progress progress = {0};
    CLEANUP(client_close) struct client client = {0};
    struct error ignored;

    if (!m->n_clienturls)
        return false;
    conf = cluster_client_conf(m->clienturls[0], true);
    return client_open(&client, &conf, &ignored) == ST_OK && cluster_get_progress(&client, &progress, &ignored) == ST_OK &&
           progress.member_id == m->id;
}

/* Asks the cluster too, because a firewall may keep only this machine from the member's client URL. */
static enum status check_running(struct client *c, struct arena *a, const Etcdserverpb__Member *m, bool *ret_is_running,
                                 struct error *ret_error)
{
    const char *state = STATE_UNRESPONSIVE;

    for (unsigned i = 0; i < REPORTS_MAX && report_is(state, STATE_UNRESPONSIVE); i++) {
        const Raftfs__ClusterReport *report = NULL;
        const Raftfs__MemberReport *row;
        RETURN_IF_ERROR(rpc_call(c, RPC_REPORT, slice_of(NULL, 0), a, &report, ret_error));
        row = report_find_member(report, report_id(a, m->id));
        state = row ? row->state : STATE_UNKNOWN;
    }
    *ret_is_running = report_is(state, STATE_UP) || responds_directly(m);
    loop_run_once(c->loop, 0); /* timeouts start from the loop's time */
    return ST_OK;
}

/* Gives the successor the role of the removed member, and denies that member's keys. */
static enum status withdraw_predecessor(struct client *c, struct invite *v, bool was_member, struct error *ret_error)
{
    Raftfs__MachineRecord__Role role = RAFTFS__MACHINE_RECORD__ROLE__UNKNOWN;
    struct local_member local = {0};

    RETURN_IF_ERROR(removal_get_role(c, v->host.name, &role, ret_error));
    RETURN_IF_ERROR(member_config_read(&local, ret_error));
    if (role == RAFTFS__MACHINE_RECORD__ROLE__MOUNT_ONLY || role == RAFTFS__MACHINE_RECORD__ROLE__REPLICA)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s was not a voter; use raftctl invite for it", v->host.name);
    if (role == RAFTFS__MACHINE_RECORD__ROLE__TIEBREAKER)
        v->role = RAFTFS__INVITATION__ROLE__TIEBREAKER;
    if (role == RAFTFS__MACHINE_RECORD__ROLE__UNKNOWN && was_member)
        removal_warn_of_unknown_keys(v->host.name);
    /* A machine that replaces its own member still needs its keys to invite. The signer denies them at the join. */
    return strcmp(local.host.name, v->host.name) == 0 ? ST_OK : removal_deny_keys(c, v->host.name, ret_error);
}

/* Takes the successor's address from the old member, unless it is known. Checks that no other member has that address. */
static enum status choose_successor(struct invite *v, struct member_set *members, const Etcdserverpb__Member *old, struct error *ret_error)
{
    struct url url = {0};

    if (!*v->host.address && old->n_peerurls)
        RETURN_IF_ERROR(url_parse(old->peerurls[0], &url, ret_error));
    if (!*v->host.address)
        RETURN_IF_ERROR(host_parse(v->arguments.words[0], url.host, &v->host, ret_error));
    for (size_t i = 0; i < members->count; i++) {
        const struct member_set other = {.list = &members->list[i], .count = 1};
        const Etcdserverpb__Member *ignored;
        if (members->list[i] != old)
            RETURN_IF_ERROR(cluster_find_host(&other, &v->host, false, &ignored, ret_error));
    }
    return ST_OK;
}

static enum status refuse_running(const struct invite *v, bool keeps_address, struct error *ret_error)
{
    const char *name = v->host.name;

    if (keeps_address)
        return error_set(
            ret_error, ST_BAD_ARGUMENT,
            "member %s is running; to replace it, stop raftd there first; to finish its raftctl join, use raftctl invite %s %s", name, name,
            v->host.address);
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "member %s is running; to replace it, stop raftd there first; to change only its address, run raftctl member move %s "
                     "there",
                     name, v->host.address);
}

static enum status remove_member(struct client *c, struct invite *v, struct member_set *members, const Etcdserverpb__Member *old,
                                 struct error *ret_error)
{
    bool is_running = false, keeps_address;

    RETURN_IF_ERROR(choose_successor(v, members, old, ret_error));
    keeps_address = field_has_text(old->peerurls, old->n_peerurls, v->host.peer_url);
    RETURN_IF_ERROR(check_running(c, &members->arena, old, &is_running, ret_error));
    if (old->isreplica)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s is a replica; run raftctl member remove %s, and invite it again with --replica",
                         v->host.name, v->host.name);
    if (is_running && !old->islearner)
        return refuse_running(v, keeps_address, ret_error);
    if (is_running && keeps_address) /* the successor itself, whose raftctl join was interrupted */
        return ST_OK;
    RETURN_IF_ERROR(member_remove(members, c, old, ret_error));
    fprintf(stderr, "raftctl: removed member %s; if raftctl join fails, continue with raftctl member replace %s %s\n", v->host.name,
            v->host.name, v->host.address);
    return withdraw_predecessor(c, v, true, ret_error);
}

/* Finds the learner that a join with a wrong address has left. It has no name, because it has never been reached. */
static enum status find_misaddressed(struct client *c, const struct invite *v, const struct member_set *members,
                                     const Etcdserverpb__Member **ret_member, struct error *ret_error)
{
    for (size_t i = 0; i < members->count; i++) {
        const Etcdserverpb__Member *m = members->list[i];
        CLEANUP(buf_fini) struct buf machine = {0};

        if (*m->name || !m->islearner || m->isreplica || field_has_text(m->peerurls, m->n_peerurls, v->host.peer_url))
            continue;
        RETURN_IF_ERROR(removal_find_machine(c, members, m, &machine, ret_error));
        if (slice_is(buf_slice(&machine), v->host.name))
            *ret_member = m;
    }
    return ST_OK;
}

static enum status remove_predecessor(struct client *c, void *arg, struct error *ret_error)
{
    struct invite *v = arg;
    const Etcdserverpb__Member *old = NULL;
    CLEANUP(member_set_fini) struct member_set members = {0};

    RETURN_IF_ERROR(member_set_read(&members, c, true, ret_error));
    for (size_t i = 0; i < members.count; i++)
        if (strcmp(members.list[i]->name, v->host.name) == 0)
            old = members.list[i];
    if (!old && *v->host.address)
        RETURN_IF_ERROR(find_misaddressed(c, v, &members, &old, ret_error));
    if (old)
        return remove_member(c, v, &members, old, ret_error);
    if (!*v->host.address)
        return error_set(ret_error, ST_MEMBER_NOT_FOUND, "the cluster has no member %s; if it is already removed, add its ADDRESS",
                         v->host.name);
    fprintf(stderr, "raftctl: the cluster has no member %s to remove\n", v->host.name);
    return withdraw_predecessor(c, v, false, ret_error);
}

static enum status run_member_replace(struct command_call *call, struct error *ret_error)
{
    const struct setup_arguments *a = call->conf;
    CLEANUP(invite_close) struct invite v = {.arguments = *a, .role = RAFTFS__INVITATION__ROLE__VOTER};

    buf_append_text(&v.prefix, "/");
    RETURN_IF_ERROR(host_parse(v.arguments.words[0], v.arguments.words[1], &v.host, ret_error));
    RETURN_IF_ERROR(invite_open(&v, ret_error));
    RETURN_IF_ERROR(cluster_run(&v.cluster, v.arguments.timeout_ns, remove_predecessor, &v, ret_error));
    return invite(&v, ret_error);
}

const struct command member_replace_command = {
    .name = "member replace",
    .arguments = "NAME [ADDRESS]",
    .summary = "Remove a lost member, and invite its successor.",
    .details = "The voting member NAME must not be running. ADDRESS is the old member's by default.",
    .example = "raftctl member replace c 10.0.0.4 | ssh 10.0.0.4 raftctl join",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    COMMAND_ROWS(replace_rows),
    .run_fn = run_member_replace,
};
