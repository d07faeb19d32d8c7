/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftctl member move. raftd restarts at the new address before the member list changes, because that change may need its vote. The
 * other members meanwhile reach it at the URL in its handshake. A replica may not change the list, so the signer does that for it.
 */
#include <stdio.h>
#include <unistd.h>

#include "ctl/setup/arguments.h"
#include "ctl/setup/cluster.h"
#include "ctl/setup/commands.h"
#include "ctl/setup/machine.h"
#include "ctl/setup/member_config.h"
#include "ctl/setup/renewal.h"

static const struct option_row rows[] = {
    {"floating", OPTION_BOOL, SETUP_FIELD(is_floating), "false", 0, 0, "Accept an ADDRESS that no interface of this machine has."},
    SETUP_TIMEOUT_ROW,
};

struct move {
    const struct setup_arguments *arguments;
    struct local_member local;
    struct host host;
    struct machine_job restart;
};

static enum status choose_address(struct move *m, struct error *ret_error)
{
    const char *address = m->arguments->words[0];
    enum status st = member_config_read(&m->local, ret_error);

    if (st != ST_OK)
        return st;
    if (!m->local.is_configured || !m->local.has_data || m->local.is_founding)
        return error_set(
            ret_error, ST_NOT_FOUND,
            "this machine is not a member that raftctl init or join has set up; run the command on the member whose address has changed");
    st = host_detect(m->local.host.name, address, &m->host, ret_error);
    if (st != ST_OK && !address)
        return error_set(ret_error, st,
                         "this machine does not have exactly one IPv4 address; give the ADDRESS at which other machines reach it");
    if (st == ST_OK && !m->arguments->is_floating && host_is_floating(&m->host))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "no interface of this machine has %s; correct the address, or add --floating if the network forwards it here",
                         m->host.address);
    if (st == ST_OK && !m->arguments->is_floating && m->host.has_host_name) {
        struct url_addresses addresses;
        struct url url;
        st = url_parse(m->host.peer_url, &url, ret_error);
        return st == ST_OK ? url_resolve(&url, &addresses, ret_error) : st;
    }
    return st;
}

static enum status register_address(struct client *c, void *arg, struct error *ret_error)
{
    struct move *m = arg;
    struct member_set members;
    enum status st = machine_job_poll(&m->restart, false, ret_error);

    if (st != ST_OK)
        return st;
    if (m->restart.pid) /* raftd becomes ready when it has a leader */
        return error_set(ret_error, ST_NO_LEADER,
                         "raftd has not found a quorum at %s; start the other members, check that they reach port " HOST_PEER_PORT
                         " there, and run the same command again",
                         m->host.address);
    st = member_set_read(&members, c, true, ret_error);
    for (size_t i = 0; st == ST_OK && i < members.count; i++)
        if (members.list[i]->id == members.connected_id)
            st = cluster_move_member(c, members.list[i], &m->host, ret_error);
    member_set_fini(&members);
    return st;
}

static enum status run_move(struct command_call *call, struct error *ret_error)
{
    struct move m = {.arguments = call->conf};
    struct client_conf local = cluster_client_conf(HOST_LOCAL_URL, access(MACHINE_ROOT_CERT, F_OK) == 0);
    enum status st = machine_lock(ret_error);

    if (st == ST_OK)
        st = choose_address(&m, ret_error);
    if (st == ST_OK)
        st = member_config_write(&(struct member_config){.host = &m.host, .is_tiebreaker = m.local.is_tiebreaker}, ret_error);
    if (st == ST_OK)
        st = renewal_run(&(struct renewal_options){.is_forced = true, .timeout_ns = m.arguments->timeout_ns}, ret_error);
    if (st == ST_OK)
        st = machine_job_start(&m.restart, "restart", MACHINE_SERVICE, ret_error);
    if (st == ST_OK)
        st = cluster_run(&local, m.arguments->timeout_ns, register_address, &m, ret_error);
    machine_job_stop(&m.restart);
    if (st == ST_OK)
        printf("member %s now runs at %s\nOn machines that know no other member, run: raftctl endpoints %s\n", m.host.name, m.host.address,
               m.host.address);
    return st;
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
