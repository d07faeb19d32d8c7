/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/user_hosts.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "ctl/admin/users.h"
#include "ctl/certs/registry.h"
#include "ctl/rollout/hosts/fleet.h"
#include "ctl/tree/path.h"
#include "proto/certificates.h"

/* A voter syncs as root, so only its name identifies it. A host of one file has the name MACHINE:FILE. */
static bool is_host_of(const struct host *h, struct slice users, const char *member)
{
    struct slice name = h->name;

    while (users.len)
        if (slice_equal(slice_cut_at(&users, 0), h->user))
            return true;
    return member && slice_is(h->user, USER_ADMIN_ROLE) && slice_is(slice_cut_at(&name, ':'), member);
}

static enum status forget_hosts(struct client *c, struct slice prefix, struct slice users, const char *member, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf name = {0};
    CLEANUP(fleet_fini) struct fleet f = {0};

    RETURN_IF_ERROR(fleet_read(&f, c, prefix, FLEET_RANGE, ret_error));
    for (const struct host *h = f.hosts; h < f.hosts + f.count; h++) {
        bool is_forgotten = false;
        if (is_host_of(h, users, member))
            RETURN_IF_ERROR(fleet_forget_listed(c, h, &is_forgotten, ret_error));
        if (!is_forgotten)
            continue;
        buf_clear(&name);
        escape_name(h->name, &name);
        buf_append_text(&name, " from the hosts of ");
        key_to_shell_path(h->prefix, &name);
        fprintf(stderr, "raftctl: removed %s\n", buf_text(&name));
    }
    return ST_OK;
}

void user_hosts_forget(struct client *c, struct slice prefix, struct slice users, const char *member)
{
    struct error why;

    if (forget_hosts(c, prefix, users, member, &why) != ST_OK)
        fprintf(stderr, "raftctl: warning: its hosts may still be listed; remove them with raftctl rollout --forget: %s\n", why.text);
}

/* A report's name continues with :FILE for one file, and with ~USER if several machines have the same host name. */
static bool has_name(const struct host *h, const char *name)
{
    struct slice rest = h->name;

    return slice_strip_prefix(&rest, slice_of_text(name)) && (!rest.len || rest.data[0] == ':' || rest.data[0] == '~');
}

/* Hosts choose their own names, so a name counts only if every report agrees on its user. */
static enum status find_reporter(struct client *c, const char *name, struct buf *user, struct error *ret_error)
{
    CLEANUP(fleet_fini) struct fleet f = {0};

    RETURN_IF_ERROR(fleet_read(&f, c, slice_of_text("/"), FLEET_RANGE, ret_error));
    for (size_t i = 0; i < f.count; i++) {
        const struct host *h = &f.hosts[i];
        if (!h->user.len || !has_name(h, name))
            continue;
        if (!buf_len(user))
            buf_append_slice(user, h->user);
        else if (!slice_equal(buf_slice(user), h->user))
            return error_set(ret_error, ST_BAD_ARGUMENT, "the name %s is used by %s and by %.*s; give the user that raftctl rollout shows",
                             name, buf_text(user), (int)h->user.len, (const char *)h->user.data);
    }
    return ST_OK;
}

enum status user_hosts_find_machine(struct client *c, const char *name, struct buf *user, struct error *ret_error)
{
    const Raftfs__MachineRecord *m = NULL;
    const char *machine = name;
    CLEANUP(registry_fini) struct registry r = {0};

    registry_init(&r, c);
    RETURN_IF_ERROR(registry_get(&r, REGISTRY_MACHINES, name, &m, ret_error));
    if (m)
        buf_printf(user, CERT_USER_BEGIN "%s", name);
    if (!m || m->role == RAFTFS__MACHINE_RECORD__ROLE__MOUNT_ONLY)
        RETURN_IF_ERROR(find_reporter(c, name, user, ret_error));
    if (!m && slice_has_prefix(buf_slice(user), slice_of_text(CERT_USER_BEGIN))) {
        machine = buf_text(user) + strlen(CERT_USER_BEGIN);
        RETURN_IF_ERROR(registry_get(&r, REGISTRY_MACHINES, machine, &m, ret_error));
    }
    if (m && m->role != RAFTFS__MACHINE_RECORD__ROLE__MOUNT_ONLY)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s is a member; run raftctl member remove %s", name, machine);
    if (buf_len(user) && !slice_is(buf_slice(user), name) && (!m || registry_is_shared_name(m)))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s logs in as %s, which other hosts may use too; to withdraw them all, remove that user", name, buf_text(user));
    return ST_OK;
}
