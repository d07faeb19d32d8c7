/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl member rejoin asks the signer to add a replica again that a restore has dropped. */
#include <stdio.h>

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
