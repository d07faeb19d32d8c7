/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftctl member move. raftd restarts at the new address before the member list changes, because that change may need its vote. The
 * other members meanwhile reach it at the URL in its handshake. A replica may not change the list, so the signer does that for it.
 */
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/commands/commands.h"
#include "ctl/setup/issuing/renewal.h"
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
    struct member_progress own = {0};
    enum status st;

    RETURN_IF_ERROR(manager_job_poll(&m->restart, false, ret_error));
    if (m->restart.is_pending) /* raftd becomes ready when it has a leader */
        return error_set(ret_error, ST_NO_LEADER,
                         "raftd has not found a quorum at %s; start the other members, check that they reach port " HOST_PEER_PORT
                         " there, and run the same command again; if the cluster was restored, join it again instead",
                         m->host.address);
    st = member_set_read(&members, c, true, ret_error);
    if (st == ST_NOT_FOR_LEARNER) {
        RETURN_IF_ERROR(cluster_get_progress(c, &own, ret_error));
        return member_config_refuse_unfinished(own.member_id, m->host.name, ret_error);
    }
    RETURN_IF_ERROR(st);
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
