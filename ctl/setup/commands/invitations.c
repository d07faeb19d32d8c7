/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl invitations and raftctl invitations revoke. */
#include <stdio.h>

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
    table_add_text(t, slice_of_text(!left ? "used" : clock_wall_ns() / NS_PER_S > id.expires_s ? "expired" : "open"));
    table_add_time(t, id.expires_s);
    table_add_number(t, left);
}

static enum status run_list(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    struct registry registry;
    struct table t;
    enum status st;

    registry_init(&registry, call->client);
    table_init(&t, columns, sizeof columns / sizeof *columns, a->is_json);
    st = registry_list(&registry, REGISTRY_INVITATIONS, add_row, &t, ret_error);
    if (st == ST_OK)
        table_print(&t);
    table_fini(&t);
    registry_fini(&registry);
    return st;
}

static enum status run_revoke(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    const Raftfs__InvitationRecord *v = NULL;
    const char *name = a->words[0];
    struct registry registry;
    enum status st;

    registry_init(&registry, call->client);
    st = registry_get(&registry, REGISTRY_INVITATIONS, name, &v, ret_error);
    if (v) {
        registry_delete(&registry, REGISTRY_INVITATIONS, name);
        st = registry_commit(&registry, ret_error);
        if (st == ST_OK)
            printf("revoked the invitation for %s%s\n", name,
                   v->uses_max   ? "; machines that have joined keep their access until you remove them"
                   : *v->used_by ? "; the machine that has used it keeps its access until you remove it"
                                 : "");
    } else if (st == ST_OK) {
        st = error_set(ret_error, ST_NOT_FOUND, "there is no invitation for \"%s\"; see raftctl invitations", name);
    }
    registry_fini(&registry);
    return st;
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
