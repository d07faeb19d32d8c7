/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/issuing/renewal.h"

#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/units.h"
#include "ctl/certs/bundle.h"
#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/issuing/signer_call.h"
#include "ctl/setup/machine/arguments.h"
#include "ctl/setup/machine/manager.h"
#include "ctl/setup/machine/member_config.h"

#define ROUNDS_MAX 4 /* a change is reported by the next round, which may bring another change */

struct renewal {
    struct renewal_options options;
    struct credentials own;
    struct local_member local;
    struct identity mount;
    struct machine_terms terms; /* points into `local` and `mount` */
    bool has_changed;           /* in this round */
};

/* The certificates of release 0.3.0 have no role. As in that release, raftctl renew on a voter does not need the member's data. */
static enum machine_role infer_role(const struct renewal *r)
{
    if (!r->local.is_configured)
        return ROLE_MOUNT_ONLY;
    if (buf_len(&r->own.ca.key) && (r->local.has_data || (r->options.is_forced && strcmp(r->mount.machine, r->local.host.name) == 0)))
        return ROLE_VOTER;
    return r->local.has_data ? ROLE_REPLICA : ROLE_MOUNT_ONLY;
}

static enum status read_machine(struct renewal *r, struct error *ret_error)
{
    struct machine_terms *t = &r->terms;

    RETURN_IF_ERROR(credentials_load(&r->own, ret_error));
    RETURN_IF_ERROR(member_config_read(&r->local, ret_error));
    if (!identity_read(buf_slice(&r->own.pairs[KIND_MOUNT].certificate), &r->mount))
        r->mount = (struct identity){.lifetime_s = LIFETIME_DEFAULT_S};
    *t = (struct machine_terms){r->mount.machine, r->local.host.address, r->mount.role,
                                r->options.lifetime_s ? r->options.lifetime_s : r->mount.lifetime_s, NULL};
    r->local.host.sans = r->options.sans;
    if (t->role == ROLE_UNKNOWN)
        t->role = infer_role(r);
    if (t->role != ROLE_MOUNT_ONLY && !r->local.is_configured)
        return error_set(ret_error, ST_NOT_FOUND, MACHINE_CLUSTER_ENV " is missing; finish raftctl init or raftctl join first");
    if (t->role == ROLE_MOUNT_ONLY && r->options.sans)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, SETUP_SAN_NEEDS_MEMBER);
    if (t->role == ROLE_VOTER)
        t->name = r->local.host.name;
    if (!*t->name)
        return error_set(ret_error, ST_NOT_FOUND, MACHINE_MOUNT_CERT " is missing or damaged; join with a new invitation");
    return ST_OK;
}

static void print_change(const struct renewal *r, bool has_certificates)
{
    CLEANUP(buf_fini) struct buf text = {0};

    if (has_certificates)
        buf_printf(&text, "renewed the certificates of %s for %s; new connections use them", r->terms.name,
                   units_format_seconds(r->terms.lifetime_s).text);
    else
        buf_printf(&text, "updated the CA files of %s", r->terms.name);
    if (r->options.is_service)
        log_notice(has_certificates ? "agent.renewed" : "agent.ca_updated", "%s", buf_text(&text));
    else
        puts(buf_text(&text));
}

static enum status renew_locally(struct renewal *r, struct error *ret_error)
{
    struct slice ca = bundle_find_for_key(buf_slice(&r->own.ca.certificate), buf_slice(&r->own.ca.key));
    bool is_due = r->options.is_forced;

    for (enum certificate_kind kind = 0; !is_due && kind < KIND_COUNT; kind++) {
        struct slice certificate = buf_slice(&r->own.pairs[kind].certificate);
        is_due = identity_is_due(certificate, kind, &r->terms, clock_wall_ns() / NS_PER_S) || !tls_has_issuer(certificate, ca);
    }
    if (!is_due)
        return ST_OK;
    RETURN_IF_ERROR(credentials_certify_voter(&r->local.host, r->terms.lifetime_s, ret_error));
    print_change(r, true);
    return credentials_load(&r->own, ret_error);
}

static enum status call_signer(struct renewal *r, struct error *ret_error)
{
    struct signer_call call = {.client = r->options.client,
                               .timeout_ns = r->options.timeout_ns,
                               .credentials = &r->own,
                               .certificate_count = role_certificate_count(r->terms.role)};
    const Raftfs__SignerResponse *response = NULL;
    CLEANUP(buf_fini) struct buf endpoints = {0}, sans = {0};
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(cluster_read_endpoints(&endpoints, ret_error));
    call.cluster = cluster_client_conf(r->options.endpoints ? r->options.endpoints : buf_text(&endpoints), false);
    raftfs__signer_request__init(&call.request);
    call.request.address = field_of_text(r->terms.address);
    call.request.is_forced = r->options.is_forced;
    call.request.lifetime_s = r->options.lifetime_s;
    if (r->terms.role != ROLE_MOUNT_ONLY)
        RETURN_IF_ERROR(credentials_choose_sans(&r->local.host, &sans, ret_error));
    call.sans = buf_text(&sans);
    RETURN_IF_ERROR(signer_call(&call, &arena, &response, ret_error));
    RETURN_IF_ERROR(credentials_install(&r->own, response, &r->has_changed, ret_error));
    if (response->n_certificates || r->has_changed)
        print_change(r, response->n_certificates > 0);
    return ST_OK;
}

static enum status run_round(struct renewal *r, struct error *ret_error)
{
    r->has_changed = false;
    RETURN_IF_ERROR(read_machine(r, ret_error));
    if (r->terms.role == ROLE_VOTER)
        RETURN_IF_ERROR(renew_locally(r, ret_error));
    if (r->terms.role != ROLE_VOTER || !r->options.is_forced)
        RETURN_IF_ERROR(call_signer(r, ret_error));
    r->options.is_forced = false;
    r->options.lifetime_s = 0;
    r->options.sans = NULL;
    return ST_OK;
}

static void renewal_fini(struct renewal *r)
{
    credentials_fini(&r->own);
}

enum status renewal_run(const struct renewal_options *options, struct error *ret_error)
{
    CLEANUP(close_cleanup) int lock = -1;
    CLEANUP(renewal_fini) struct renewal r = {.options = *options};

    RETURN_IF_ERROR(credentials_lock(&lock, ret_error));
    for (unsigned i = 0; i < ROUNDS_MAX && (i == 0 || r.has_changed); i++)
        RETURN_IF_ERROR(run_round(&r, ret_error));
    return ST_OK;
}

/* Both are stopped first, because a running service cannot write to directories that were created after its start. */
enum status renewal_enable(struct error *ret_error)
{
    RETURN_IF_ERROR(manager_do("stop", MACHINE_RENEW_SERVICE, ret_error));
    RETURN_IF_ERROR(manager_do("stop", MACHINE_SIGNER_SERVICE, ret_error));
    if (access(MACHINE_CA_KEY, F_OK) == 0)
        RETURN_IF_ERROR(manager_do("enable", MACHINE_SIGNER_SERVICE, ret_error));
    return manager_do("enable", MACHINE_RENEW_SERVICE, ret_error);
}
