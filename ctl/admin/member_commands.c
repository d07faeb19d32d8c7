/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl member list, remove and transfer. */
#include <inttypes.h>

#include "common/cleanup.h"
#include "ctl/admin/commands.h"
#include "ctl/admin/members.h"
#include "ctl/admin/removal.h"
#include "ctl/admin/runner.h"

static const char *role_of(const struct member_set *m, const Etcdserverpb__Member *member)
{
    if (member->islearner)
        return member->isreplica ? "replica" : "learner";
    return member->id == m->leader_id ? "leader" : "voter";
}

static void add_urls(struct table *t, char *const *urls, size_t count)
{
    CLEANUP(buf_fini) struct buf text = {0};

    for (size_t i = 0; i < count; i++)
        buf_printf(&text, "%s%s", i ? "," : "", urls[i]);
    admin_add_text(t, buf_slice(&text));
}

static enum status list_members(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    static const struct table_column columns[] = {{"NAME", "name", false},
                                                  {"ID", "id", false},
                                                  {"ROLE", "role", false},
                                                  {"PEER URLS", "peer_urls", false},
                                                  {"CLIENT URLS", "client_urls", false}};
    CLEANUP(member_set_fini) struct member_set m = {0};
    CLEANUP(table_fini) struct table t = {0};

    RETURN_IF_ERROR(member_set_read(&m, call->client, false, ret_error));
    table_init(&t, columns, COUNT_OF(columns), a->is_json);
    for (size_t i = 0; i < m.count; i++) {
        const Etcdserverpb__Member *member = m.list[i];
        admin_add_text(&t, slice_of_text(member->name));
        table_add_id(&t, member->id);
        table_add_text(&t, slice_of_text(role_of(&m, member)));
        add_urls(&t, member->peerurls, member->n_peerurls);
        add_urls(&t, member->clienturls, member->n_clienturls);
    }
    table_print(&t);
    return ST_OK;
}

static enum status remove_member(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;

    return removal_remove_member(call->client, a->words[0], ret_error);
}

static enum status transfer_leadership(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    const Etcdserverpb__Member *member = NULL;
    CLEANUP(member_set_fini) struct member_set m = {0};

    RETURN_IF_ERROR(member_set_read(&m, call->client, true, ret_error));
    RETURN_IF_ERROR(member_set_find(&m, a->words[0], &member, ret_error));
    RETURN_IF_ERROR(member_transfer(&m, call->client, member, ret_error));
    admin_print("member %s (%" PRIx64 ") is the leader", *member->name ? member->name : "without a name", member->id);
    return ST_OK;
}

const struct command member_list_command = {
    .name = "member list",
    .summary = "List the members.",
    .example = "raftctl member list --json",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(admin_json_rows),
    .run_fn = list_members,
};

const struct command member_remove_command = {
    .name = "member remove",
    .arguments = "MEMBER",
    .summary = "Remove a member, by name or ID.",
    .details = "The removal is permanent. The cluster then refuses the certificates that it gave that machine.",
    .example = "raftctl member remove c",
    COMMAND_CONF(struct admin_args),
    .run_fn = remove_member,
};

const struct command member_transfer_command = {
    .name = "member transfer",
    .arguments = "MEMBER",
    .summary = "Make a member the leader.",
    .details = "MEMBER is a name or an ID.",
    .example = "raftctl member transfer b",
    COMMAND_CONF(struct admin_args),
    .run_fn = transfer_leadership,
};
