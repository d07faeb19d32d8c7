/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl invitations and raftctl invitations revoke. */
#include <stdio.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "ctl/admin/runner.h"
#include "ctl/certs/identity.h"
#include "ctl/certs/registry.h"
#include "ctl/client/table.h"
#include "ctl/setup/commands/commands.h"

static const struct table_column columns[] = {
    {"NAME", "name", false},       {"ROLE", "role", false},   {"ADDRESS", "address", false}, {"PREFIX", "prefix", false},
    {"WRITE", "may_write", false}, {"STATE", "state", false}, {"EXPIRES", "expires", false}, {"LEFT", "uses_left", true},
};

static void add_row(void *arg, const char *name, const void *record)
{
    const Raftfs__InvitationRecord *v = record;
    struct table *t = arg;
    uint32_t left = v->uses_max ? v->uses_max - v->use_count : !*v->used_by;
    struct identity id;

    if (!identity_read(slice_of_field(v->certificate), &id))
        return;
    table_add_text(t, slice_of_text(name));
    table_add_text(t, slice_of_text(role_name(id.role)));
    if (*v->address)
        table_add_text(t, slice_of_text(v->address));
    else
        table_add_unknown(t);
    table_add_text(t, slice_of_text(v->prefix));
    table_add_bool(t, !v->read_only);
    if (left)
        table_add_text(t, slice_of_text(clock_wall_ns() / NS_PER_S > id.expires_s ? "expired" : "open"));
    else
        table_add_text(t, slice_of_text("used"));
    table_add_time(t, id.expires_s);
    table_add_number(t, left);
}

static enum status run_list(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    CLEANUP(registry_fini) struct registry registry = {0};
    CLEANUP(table_fini) struct table t = {0};

    registry_init(&registry, call->client);
    table_init(&t, columns, COUNT_OF(columns), a->is_json);
    RETURN_IF_ERROR(registry_list(&registry, REGISTRY_INVITATIONS, add_row, &t, ret_error));
    table_print(&t);
    return ST_OK;
}

static const char *describe_kept_access(const Raftfs__InvitationRecord *v)
{
    if (v->uses_max)
        return "; machines that have joined keep their access until you remove them";
    return *v->used_by ? "; the machine that has used it keeps its access until you remove it" : "";
}

static enum status run_revoke(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    const Raftfs__InvitationRecord *v = NULL;
    const char *name = a->words[0];
    CLEANUP(registry_fini) struct registry registry = {0};

    registry_init(&registry, call->client);
    RETURN_IF_ERROR(registry_get(&registry, REGISTRY_INVITATIONS, name, &v, ret_error));
    if (!v)
        return error_set(ret_error, ST_NOT_FOUND, "there is no invitation for \"%s\"; see raftctl invitations", name);
    registry_delete(&registry, REGISTRY_INVITATIONS, name);
    RETURN_IF_ERROR(registry_commit(&registry, ret_error));
    printf("revoked the invitation for %s%s\n", name, describe_kept_access(v));
    return ST_OK;
}

const struct command invitations_command = {
    .name = "invitations",
    .summary = "List the invitations.",
    .example = "raftctl invitations --json",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(admin_json_rows),
    .run_fn = run_list,
};

const struct command invitations_revoke_command = {
    .name = "invitations revoke",
    .arguments = "NAME",
    .summary = "Revoke the invitation for a machine.",
    .example = "raftctl invitations revoke web1",
    COMMAND_CONF(struct admin_args),
    .run_fn = run_revoke,
};
