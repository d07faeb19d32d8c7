/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/machine_group.h"

#include "common/cleanup.h"
#include "common/options.h"
#include "ctl/admin/users.h"
#include "ctl/certs/identity.h"
#include "proto/certificates.h"

bool machine_group_has_named(const char *group, const char *machine, const char *key_id)
{
    char expected[TLS_NAME_BYTES];

    identity_name_in_group(group, key_id, expected);
    return *key_id && strcmp(machine, expected) == 0;
}

static void add_if_named(struct machine_group *g, const char *machine, const char *key_id)
{
    if (machine_group_has_named(g->name, machine, key_id))
        buf_printf(&g->users, CERT_USER_BEGIN "%s%c", machine, 0);
}

static void add_joining(void *arg, const char *name, const void *record)
{
    const Raftfs__InvitationRecord *v = record;

    if (!v->is_granted)
        add_if_named(arg, name, v->used_by);
}

static void add_joined(void *arg, const char *name, const void *record)
{
    const Raftfs__MachineRecord *m = record;

    for (size_t i = 0; m->role == RAFTFS__MACHINE_RECORD__ROLE__MOUNT_ONLY && i < m->n_key_ids; i++)
        add_if_named(arg, name, m->key_ids[i]);
}

/* A join turns the machine's invitation into its record, so this order of reads misses no machine. */
enum status machine_group_read(struct machine_group *g, struct client *c, const char *name, struct error *ret_error)
{
    *g = (struct machine_group){.name = name};
    registry_init(&g->registry, c);
    RETURN_IF_ERROR(registry_get(&g->registry, REGISTRY_GROUPS, name, &g->record, ret_error));
    RETURN_IF_ERROR(role_list_for_group(c, name, &g->roles, ret_error));
    g->exists = g->record || buf_len(&g->roles);
    if (!g->exists)
        return ST_OK;
    RETURN_IF_ERROR(registry_list(&g->registry, REGISTRY_INVITATIONS, add_joining, g, ret_error));
    return registry_list(&g->registry, REGISTRY_MACHINES, add_joined, g, ret_error);
}

void machine_group_fini(struct machine_group *g)
{
    if (g->name)
        registry_fini(&g->registry);
    buf_fini(&g->roles);
    buf_fini(&g->users);
}

enum status machine_group_delete_roles(const struct machine_group *g, struct error *ret_error)
{
    for (struct slice rest = buf_slice(&g->roles); rest.len;)
        RETURN_IF_ERROR(role_delete(g->registry.client, options_next_value(&rest), ret_error));
    return ST_OK;
}
