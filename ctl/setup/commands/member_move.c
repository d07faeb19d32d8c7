/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftctl member move. raftd restarts at the new address before the member list changes, because that change may need its vote. The
 * other members meanwhile reach it at the URL in its handshake. A replica may not change the list, so the signer does that for it.
 *
 * raftctl member rejoin asks the signer to add a replica again that a restore has dropped.
 */
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "ctl/setup/cluster/catch_up.h"
#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/commands/commands.h"
#include "ctl/setup/issuing/renewal.h"
#include "ctl/setup/issuing/signer_call.h"
#include "ctl/setup/machine/arguments.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/setup/machine/manager.h"
#include "ctl/setup/machine/member_config.h"

static const struct option_row rows[] = {
    {"floating", OPTION_BOOL, SETUP_FIELD(is_floating), "false", 0, 0, "Accept an ADDRESS that no interface of this machine has."},
    SETUP_TIMEOUT_ROW,
};

struct move {
    const struct setup_arguments *arguments;
    struct local_member local;
    struct host host;
    struct manager_job restart;
};

static void move_fini(struct move *m)
{
    manager_job_stop(&m->restart);
}

static enum status check_address(const struct host *host, struct error *ret_error)
{
    struct url_addresses addresses;
    struct url url;

    if (host_is_floating(host))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "no interface of this machine has %s; correct the address, or add --floating if the network forwards it here",
                         host->address);
    if (!host->has_host_name)
        return ST_OK;
    RETURN_IF_ERROR(url_parse(host->peer_url, &url, ret_error));
    return url_resolve(&url, &addresses, ret_error);
}

static enum status choose_address(struct move *m, struct error *ret_error)
{
    const char *address = m->arguments->words[0];
    enum status st;

    RETURN_IF_ERROR(member_config_read(&m->local, ret_error));
    if (!m->local.is_configured || !m->local.has_data || m->local.is_founding)
        return error_set(
            ret_error, ST_NOT_FOUND,
            "this machine is not a member that raftctl init or join has set up; run the command on the member whose address has changed");
    st = host_detect(m->local.host.name, address, &m->host, ret_error);
    if (st != ST_OK && !address)
        return error_set(ret_error, st,
                         "this machine does not have exactly one IPv4 address; give the ADDRESS at which other machines reach it");
    RETURN_IF_ERROR(st);
    return m->arguments->is_floating ? ST_OK : check_address(&m->host, ret_error);
}

static enum status register_address(struct client *c, void *arg, struct error *ret_error)
{
    struct move *m = arg;
    CLEANUP(member_set_fini) struct member_set members = {0};

    RETURN_IF_ERROR(manager_job_poll(&m->restart, false, ret_error));
    if (m->restart.is_pending) /* raftd becomes ready when it has a leader */
        return error_set(ret_error, ST_NO_LEADER,
                         "raftd has not found a quorum at %s; start the other members, check that they reach port " HOST_PEER_PORT
                         " there, and run the same command again; if the cluster was restored, join it again instead",
                         m->host.address);
    RETURN_IF_ERROR(member_set_read(&members, c, true, ret_error));
    for (size_t i = 0; i < members.count; i++)
        if (members.list[i]->id == members.connected_id)
            RETURN_IF_ERROR(cluster_move_member(c, members.list[i], &m->host, ret_error));
    return ST_OK;
}

static enum status run_move(struct command_call *call, struct error *ret_error)
{
    CLEANUP(move_fini) struct move m = {.arguments = call->conf};
    struct client_conf local = cluster_client_conf(HOST_LOCAL_URL, access(MACHINE_ROOT_CERT, F_OK) == 0);

    RETURN_IF_ERROR(machine_lock(MACHINE_SERVICE, ret_error));
    RETURN_IF_ERROR(choose_address(&m, ret_error));
    RETURN_IF_ERROR(member_config_write(&(struct member_config){.host = &m.host, .is_tiebreaker = m.local.is_tiebreaker}, ret_error));
    RETURN_IF_ERROR(renewal_run(&(struct renewal_options){.is_forced = true, .timeout_ns = m.arguments->timeout_ns}, ret_error));
    RETURN_IF_ERROR(manager_job_start(&m.restart, "restart", MACHINE_SERVICE, ret_error));
    RETURN_IF_ERROR(cluster_run(&local, m.arguments->timeout_ns, register_address, &m, ret_error));
    printf("member %s now runs at %s\nOn machines that know no other member, run: raftctl endpoints %s\n", m.host.name, m.host.address,
           m.host.address);
    return ST_OK;
}

const struct command member_move_command = {
    .name = "member move",
    .arguments = "[ADDRESS]",
    .summary = "Give the member on this machine a new address.",
    .details = "It keeps its data, and restarts. ADDRESS is needed if the machine has several. Repeat the command after a failure.",
    .example = "raftctl member move 10.0.0.5",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    COMMAND_ROWS(rows),
    .run_fn = run_move,
};

/* ---- raftctl member rejoin ---- */

static const struct option_row rejoin_rows[] = {SETUP_TIMEOUT_ROW};

struct rejoin {
    int64_t timeout_ns;
    struct local_member local;
    struct host host;
    struct credentials own;
    struct buf endpoints;
    struct member_progress goal;
};

static void rejoin_fini(struct rejoin *r)
{
    credentials_fini(&r->own);
    buf_fini(&r->endpoints);
}

static enum status check_replica(struct rejoin *r, const char *address, struct error *ret_error)
{
    struct identity id;

    RETURN_IF_ERROR(member_config_read(&r->local, ret_error));
    RETURN_IF_ERROR(credentials_load(&r->own, ret_error));
    if (!r->local.is_configured || !identity_read(buf_slice(&r->own.pairs[KIND_MOUNT].certificate), &id) || id.role != ROLE_REPLICA)
        return error_set(ret_error, ST_NOT_FOUND,
                         "this machine is not a replica that raftctl join has set up; any other member needs a new invitation");
    if (!address && !local_member_has_lost_address(&r->local))
        address = r->local.host.address;
    RETURN_IF_ERROR(host_detect(r->local.host.name, address, &r->host, ret_error));
    if (!r->local.has_data)
        RETURN_IF_ERROR(member_config_prepare(&r->host, &r->local, ret_error));
    if (r->local.has_data)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         MACHINE_DATA_DIR " holds data; if it is from before the restore, stop raftd, move " MACHINE_DATA_DIR
                                          "/member away, and run the same command again; otherwise run %s start raftd",
                         manager_get_command());
    return ST_OK;
}

/* The response may have certificates for the address, but the renewal below installs them, under its lock. */
static enum status request_membership(struct rejoin *r, struct error *ret_error)
{
    struct signer_call call = {.cluster = cluster_client_conf(buf_text(&r->endpoints), false),
                               .timeout_ns = r->timeout_ns,
                               .credentials = &r->own,
                               .certificate_count = role_certificate_count(ROLE_REPLICA)};
    const Raftfs__SignerResponse *response = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    raftfs__signer_request__init(&call.request);
    call.request.address = r->host.address;
    call.request.rejoins = true;
    RETURN_IF_ERROR(signer_call(&call, &arena, &response, ret_error));
    RETURN_IF_ERROR(member_config_write(&(struct member_config){.host = &r->host}, ret_error));
    return renewal_run(&(struct renewal_options){.timeout_ns = r->timeout_ns}, ret_error);
}

static enum status configure_replica(struct client *c, void *arg, struct error *ret_error)
{
    const Etcdserverpb__Member *self = NULL;
    struct rejoin *r = arg;
    CLEANUP(member_set_fini) struct member_set members = {0};
    CLEANUP(buf_fini) struct buf peers = {0};

    RETURN_IF_ERROR(member_set_read(&members, c, true, ret_error));
    RETURN_IF_ERROR(cluster_find_host(&members, &r->host, true, &self, ret_error));
    if (!self || *self->name)
        return error_set(
            ret_error, ST_OTHER_INCARNATION,
            "replica %s has lost its data or its membership since the restore; run raftctl member remove %s on a voting member, "
            "and get a new invitation",
            r->host.name, r->host.name);
    RETURN_IF_ERROR(cluster_get_progress(c, &r->goal, ret_error));
    r->goal.member_id = self->id;
    cluster_append_peers(&members, &r->host, self->id, &peers);
    return member_config_write(&(struct member_config){.host = &r->host, .initial_cluster = buf_text(&peers)}, ret_error);
}

static enum status run_rejoin(struct command_call *call, struct error *ret_error)
{
    const struct setup_arguments *a = call->conf;
    struct client_conf local = cluster_client_conf(HOST_LOCAL_URL, false), cluster;
    CLEANUP(rejoin_fini) struct rejoin r = {.timeout_ns = a->timeout_ns};

    RETURN_IF_ERROR(machine_lock(MACHINE_SERVICE, ret_error));
    RETURN_IF_ERROR(check_replica(&r, a->words[0], ret_error));
    RETURN_IF_ERROR(cluster_read_endpoints(&r.endpoints, ret_error));
    cluster = cluster_client_conf(buf_text(&r.endpoints), false);
    RETURN_IF_ERROR(request_membership(&r, ret_error));
    RETURN_IF_ERROR(cluster_run(&cluster, r.timeout_ns, configure_replica, &r, ret_error));
    RETURN_IF_ERROR(catch_up(&local, &r.goal, r.timeout_ns, ret_error));
    printf("%s is a replica again, and has caught up\n", r.host.name);
    return ST_OK;
}

const struct command member_rejoin_command = {
    .name = "member rejoin",
    .arguments = "[ADDRESS]",
    .summary = "Bring the replica on this machine back after a restore.",
    .details = "It needs no invitation. Stop raftd, and move /var/lib/raftd/member away first.",
    .example = "raftctl member rejoin",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    COMMAND_ROWS(rejoin_rows),
    .run_fn = run_rejoin,
};
