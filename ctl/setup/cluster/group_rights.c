/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/cluster/group_rights.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "common/options.h"
#include "ctl/admin/grants.h"
#include "ctl/setup/cluster/rights_list.h"
#include "ctl/tree/path.h"

static enum status read_role(const struct machine_group *g, const char *prefix, bool is_read_only, struct buf *rights,
                             struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};

    role_name_for_group(&(struct user_spec){.group = g->name, .prefix = slice_of_text(prefix), .is_read_only = is_read_only}, &role);
    return role_list_rights(g->registry.client, buf_text(&role), rights_list_add, rights, ret_error);
}

/* Any of the roles may be the latest, so a restricted one is assumed if there is one. */
static enum status guess_latest(const struct machine_group *g, struct buf *rights, struct error *ret_error)
{
    for (struct slice rest = buf_slice(&g->roles); rest.len;) {
        buf_clear(rights);
        RETURN_IF_ERROR(role_list_rights(g->registry.client, options_next_value(&rest), rights_list_add, rights, ret_error));
        if (!rights_list_covers(buf_slice(rights), slice_of_text("r/")))
            break;
    }
    return ST_OK;
}

/* Lists what the group's latest invitation gives now. The invitation itself comes first, because release 0.6.0 writes no record. */
static enum status read_latest(const struct machine_group *g, struct buf *rights, struct error *ret_error)
{
    const Raftfs__InvitationRecord *v = NULL;
    CLEANUP(registry_fini) struct registry registry = {0};

    registry_init(&registry, g->registry.client);
    RETURN_IF_ERROR(registry_get(&registry, REGISTRY_INVITATIONS, g->name, &v, ret_error));
    if (v && v->uses_max)
        return read_role(g, v->prefix, v->read_only, rights, ret_error);
    if (g->record)
        return read_role(g, g->record->prefix, g->record->read_only, rights, ret_error);
    return guess_latest(g, rights, ret_error);
}

enum status group_rights_check_unrestricted(const struct machine_group *g, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf rights = {0}, paths = {0};

    RETURN_IF_ERROR(read_latest(g, &rights, ret_error));
    if (!g->exists || rights_list_covers(buf_slice(&rights), slice_of_text("r/")))
        return ST_OK;
    for (struct slice rest = buf_slice(&rights); rest.len;) {
        buf_append_text(&paths, buf_len(&paths) ? ", " : "");
        key_to_shell_path(slice_behind(slice_cut_at(&rest, 0), 1), &paths);
    }
    return error_set(ret_error, ST_USER_EXISTS,
                     "the machine group %s has restricted rights (%s); repeat its --prefix, or give it all keys with --prefix /", g->name,
                     buf_len(&paths) ? buf_text(&paths) : "none");
}

/* Prints a line for each of the rights that `known` does not cover. */
static void name_others(const char *group, const struct buf *rights, const struct buf *known, const char *verb, const char *advice)
{
    CLEANUP(buf_fini) struct buf path = {0};

    for (struct slice rest = buf_slice(rights); rest.len;) {
        struct slice right = slice_cut_at(&rest, 0);
        if (rights_list_covers(buf_slice(known), right))
            continue;
        buf_clear(&path);
        key_to_shell_path(slice_behind(right, 1), &path);
        fprintf(stderr, "raftctl: warning: machines that join %s %s %s %s, %s\n", group, verb, right.data[0] == 'w' ? "write" : "read",
                buf_text(&path), advice);
    }
}

static enum status name_changes(const struct machine_group *g, const struct user_spec *spec, const struct buf *before,
                                struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0}, invited = {0}, now = {0};

    for (struct slice rest = spec->prefix; rest.len;) {
        struct slice prefix = slice_cut_at(&rest, ',');
        buf_printf(&invited, "%c%.*s%c", spec->is_read_only ? 'r' : 'w', (int)prefix.len, (const char *)prefix.data, 0);
    }
    role_name_for_group(spec, &role);
    RETURN_IF_ERROR(role_list_rights(g->registry.client, buf_text(&role), rights_list_add, &now, ret_error));
    name_others(g->name, &invited, before, "may now", "and so may those that have joined with the same options");
    name_others(g->name, &now, &invited, "may also", "which was granted earlier; see raftctl user revoke --group");
    name_others(g->name, before, &now, "may no longer", "unless you run raftctl user grant --group");
    return ST_OK;
}

enum status group_rights_set(struct machine_group *g, const struct user_spec *spec, bool has_open_invitation, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf before = {0}, prefix = {0};
    Raftfs__GroupRecord record;

    RETURN_IF_ERROR(read_latest(g, &before, ret_error));
    if (!has_open_invitation && !buf_len(&g->users))
        RETURN_IF_ERROR(machine_group_delete_roles(g, ret_error));
    RETURN_IF_ERROR(user_ensure_group(g->registry.client, spec, ret_error));
    if (g->exists)
        RETURN_IF_ERROR(name_changes(g, spec, &before, ret_error));
    buf_append_slice(&prefix, spec->prefix);
    raftfs__group_record__init(&record);
    record.prefix = field_of_text(buf_text(&prefix));
    record.read_only = spec->is_read_only;
    registry_update(&g->registry, REGISTRY_GROUPS, g->name, g->record, &record);
    return registry_commit(&g->registry, ret_error);
}
