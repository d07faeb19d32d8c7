/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl member list, remove and transfer. */
#include <inttypes.h>

#include "ctl/admin/commands.h"
#include "ctl/admin/members.h"
#include "ctl/admin/runner.h"

static const char *role_of(const struct member_set *m, const Etcdserverpb__Member *member)
{
    if (member->islearner)
        return member->isreplica ? "replica" : "learner";
    return member->id == m->leader_id ? "leader" : "voter";
}

static void add_urls(struct table *t, char *const *urls, size_t count)
{
    struct buf text = {0};

    for (size_t i = 0; i < count; i++)
        buf_printf(&text, "%s%s", i ? "," : "", urls[i]);
    admin_add_text(t, buf_slice(&text));
    buf_fini(&text);
}

static enum status list_members(const struct admin_args *a, struct client *c, struct error *ret_error)
{
    static const struct table_column columns[] = {{"NAME", "name", false},
                                                  {"ID", "id", false},
                                                  {"ROLE", "role", false},
                                                  {"PEER URLS", "peer_urls", false},
                                                  {"CLIENT URLS", "client_urls", false}};
    struct member_set m;
    struct table t;
    enum status st = member_set_read(&m, c, false, ret_error);

    table_init(&t, columns, COUNT_OF(columns), a->is_json);
    for (size_t i = 0; i < m.count; i++) {
        const Etcdserverpb__Member *member = m.list[i];
        admin_add_text(&t, slice_of_text(member->name));
        table_add_id(&t, member->id);
        table_add_text(&t, slice_of_text(role_of(&m, member)));
        add_urls(&t, member->peerurls, member->n_peerurls);
        add_urls(&t, member->clienturls, member->n_clienturls);
    }
    if (st == ST_OK)
        table_print(&t);
    table_fini(&t);
    member_set_fini(&m);
    return st;
}

typedef enum status (*member_change_fn)(const struct member_set *m, struct client *c, const Etcdserverpb__Member *member,
                                        struct error *ret_error);

static enum status change_member(const char *name, struct client *c, member_change_fn change_fn, const char *result,
                                 struct error *ret_error)
{
    const Etcdserverpb__Member *member = NULL;
    struct member_set m;
    enum status st = member_set_read(&m, c, true, ret_error);

    if (st == ST_OK)
        st = member_set_find(&m, name, &member, ret_error);
    if (st == ST_OK)
        st = change_fn(&m, c, member, ret_error);
    if (st == ST_OK)
        admin_print("member %s (%" PRIx64 ") %s", *member->name ? member->name : "without a name", member->id, result);
    member_set_fini(&m);
    return st;
}

static enum status remove_member(const struct admin_args *a, struct client *c, struct error *ret_error)
{
    return change_member(a->words[0], c, member_remove, "was removed", ret_error);
}

static enum status transfer_leadership(const struct admin_args *a, struct client *c, struct error *ret_error)
{
    return change_member(a->words[0], c, member_transfer, "is the leader", ret_error);
}

enum status member_list_command(int argc, char **argv, struct error *ret_error)
{
    static const struct option_row rows[] = {ADMIN_JSON_OPTION};
    static const struct admin_command command = {.usage = "member list",
                                                 .description = "List the members, as the connected member knows them.",
                                                 .rows = rows,
                                                 .row_count = COUNT_OF(rows),
                                                 .run_fn = list_members};

    return admin_run(&command, argc, argv, ret_error);
}

enum status member_remove_command(int argc, char **argv, struct error *ret_error)
{
    static const struct admin_command command = {.usage = "member remove MEMBER",
                                                 .description = "Remove the member with this name or ID from the cluster for good.",
                                                 .word_count_min = 1,
                                                 .word_count_max = 1,
                                                 .run_fn = remove_member};

    return admin_run(&command, argc, argv, ret_error);
}

enum status member_transfer_command(int argc, char **argv, struct error *ret_error)
{
    static const struct admin_command command = {.usage = "member transfer MEMBER",
                                                 .description = "Make the member with this name or ID the leader.",
                                                 .word_count_min = 1,
                                                 .word_count_max = 1,
                                                 .run_fn = transfer_leadership};

    return admin_run(&command, argc, argv, ret_error);
}
