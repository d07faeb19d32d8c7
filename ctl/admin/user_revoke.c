/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl user revoke. It changes the roles that raftctl manages, and then reads all rights again to see whether any access is left. */
#include "ctl/admin/commands.h"
#include "ctl/admin/machine_group.h"
#include "ctl/admin/runner.h"
#include "ctl/admin/user_hosts.h"
#include "ctl/admin/users.h"
#include "ctl/certs/identity.h"
#include "ctl/rollout/hosts/report.h"
#include "ctl/tree/path.h"
#include "fskeys/ns.h"
#include "proto/certificates.h"
#include "proto/fields.h"

#include "common/cleanup.h"

struct directory_range {
    struct buf prefix, end;
};

struct revocation {
    struct client *client;
    struct directory_range files, reports;
    struct buf path;
    struct slice users; /* that lose the right; each name is followed by a NUL */
    bool keeps_read, has_changed;
    const char *holder; /* whose rights are being checked */
    enum status st;     /* the first failure of a callback */
    struct error *error;
};

static void revocation_fini(struct revocation *r)
{
    buf_fini(&r->files.prefix);
    buf_fini(&r->files.end);
    buf_fini(&r->reports.prefix);
    buf_fini(&r->reports.end);
    buf_fini(&r->path);
}

static bool is_endless(const Authpb__Permission *p)
{
    return p->range_end.len == 1 && !p->range_end.data[0];
}

static bool lies_within(const Authpb__Permission *p, const struct directory_range *d)
{
    return slice_has_prefix(slice_of_field(p->key), buf_slice(&d->prefix)) && !is_endless(p) &&
           slice_compare(slice_of_field(p->range_end), buf_slice(&d->end)) <= 0;
}

static bool overlaps(const Authpb__Permission *p, const struct directory_range *d)
{
    return lies_within(p, d) || (slice_compare(slice_of_field(p->key), buf_slice(&d->end)) < 0 &&
                                 (is_endless(p) || slice_compare(slice_of_field(p->range_end), buf_slice(&d->prefix)) > 0));
}

static bool is_unwanted(const struct revocation *r, const Authpb__Permission *p)
{
    return p && !(r->keeps_read && p->permtype == AUTHPB__PERMISSION__TYPE__READ);
}

static void revoke_right(void *arg, const char *role, const Authpb__Permission *p)
{
    struct revocation *r = arg;

    if (r->st != ST_OK || !is_unwanted(r, p) || !(lies_within(p, &r->files) || (!r->keeps_read && lies_within(p, &r->reports))))
        return;
    r->has_changed = true;
    if (r->keeps_read && p->permtype == AUTHPB__PERMISSION__TYPE__READWRITE)
        r->st = role_grant_range(r->client, role, slice_of_field(p->key), slice_of_field(p->range_end), true, r->error);
    else
        r->st = role_revoke_range(r->client, role, slice_of_field(p->key), slice_of_field(p->range_end), r->error);
}

static void check_right(void *arg, const char *role, const Authpb__Permission *p)
{
    struct revocation *r = arg;

    if (r->st != ST_OK || !role)
        return;
    if (strcmp(role, USER_ADMIN_ROLE) == 0)
        r->st = error_set(r->error, ST_BAD_ARGUMENT, "%s has the root role, which may do everything; remove the user instead", r->holder);
    else if (is_unwanted(r, p) && overlaps(p, &r->files))
        r->st = error_set(r->error, ST_BAD_ARGUMENT,
                          "%s can still %s %s, because the role %s has a right on \"%.*s\"; revoke that right too (see raftctl user list)",
                          r->holder, p->permtype == AUTHPB__PERMISSION__TYPE__READ ? "read" : "write", buf_text(&r->path), role,
                          (int)p->key.len, p->key.len ? (const char *)p->key.data : "");
}

static bool affects_machine(const struct revocation *r, const char *machine)
{
    for (struct slice rest = r->users; rest.len;) {
        struct slice user = slice_cut_at(&rest, 0);
        if (slice_strip_prefix(&user, slice_of_text(CERT_USER_BEGIN)) && slice_is(user, machine))
            return true;
    }
    return false;
}

/* A group's invitation, and its copy under the name of a joining machine, only assign the group's role. */
static bool grants_own_rights(const Raftfs__InvitationRecord *v, const char *machine)
{
    struct identity id;

    return !v->is_granted && !v->uses_max && identity_read(slice_of_field(v->certificate), &id) && strcmp(id.machine, machine) == 0;
}

/* An expired invitation counts too, because this machine's clock may be wrong. */
static void check_invitation(void *arg, const char *machine, const void *record)
{
    const Raftfs__InvitationRecord *v = record;
    struct revocation *r = arg;
    struct slice revoked = buf_slice(&r->files.prefix);

    if ((r->keeps_read && v->read_only) || !affects_machine(r, machine) || !grants_own_rights(v, machine))
        return;
    for (struct slice rest = slice_of_text(v->prefix); r->st == ST_OK && rest.len;) {
        struct slice prefix = slice_cut_at(&rest, ',');
        if (slice_has_prefix(prefix, revoked) || slice_has_prefix(revoked, prefix))
            r->st = error_set(r->error, ST_BAD_ARGUMENT,
                              "nothing was revoked, because an unused invitation gives access to %s; "
                              "first run raftctl invitations revoke %s",
                              buf_text(&r->path), machine);
    }
}

/* Takes the status of a listing, and returns the first failure, which may be that of a callback. */
static enum status first_failure(const struct revocation *r, enum status st)
{
    if (r->st != ST_OK)
        return r->st;
    return st == ST_USER_NOT_FOUND ? ST_OK : st; /* a machine that is joining has no user yet */
}

static enum status check_invitations(struct revocation *r)
{
    CLEANUP(registry_fini) struct registry registry = {0};

    registry_init(&registry, r->client);
    return first_failure(r, registry_list(&registry, REGISTRY_INVITATIONS, check_invitation, r, r->error));
}

/* Each name in `roles` and `users` is followed by a NUL. */
static enum status revoke_and_check(struct revocation *r, const char *name, struct slice roles, struct slice users)
{
    r->holder = name;
    r->users = users;
    RETURN_IF_ERROR(check_invitations(r));
    for (struct slice rest = roles; rest.len;)
        RETURN_IF_ERROR(first_failure(r, role_list_rights(r->client, options_next_value(&rest), revoke_right, r, r->error)));
    for (struct slice rest = roles; rest.len;)
        RETURN_IF_ERROR(first_failure(r, role_list_rights(r->client, options_next_value(&rest), check_right, r, r->error)));
    for (struct slice rest = users; rest.len;) {
        r->holder = options_next_value(&rest);
        RETURN_IF_ERROR(first_failure(r, user_list_rights(r->client, r->holder, check_right, r, r->error)));
    }
    if (!r->keeps_read)
        user_hosts_forget(r->client, buf_slice(&r->files.prefix), users, NULL);
    if (!r->has_changed) /* PATH may be mistyped */
        return error_set(r->error, ST_NOT_FOUND, "%s has no such right on %s; see raftctl user list", name, buf_text(&r->path));
    return ST_OK;
}

static enum status revoke_from_group(struct revocation *r, const char *name)
{
    CLEANUP(machine_group_fini) struct machine_group g = {0};

    RETURN_IF_ERROR(machine_group_read(&g, r->client, name, r->error));
    if (!g.exists)
        return error_set(r->error, ST_USER_NOT_FOUND, GROUP_MISSING_FORMAT, name);
    return revoke_and_check(r, name, buf_slice(&g.roles), buf_slice(&g.users));
}

static enum status revoke_from_user(struct revocation *r, const char *name)
{
    CLEANUP(buf_fini) struct buf role = {0};
    bool exists = false;

    RETURN_IF_ERROR(user_exists(r->client, name, &exists, r->error));
    if (!exists)
        return error_set(r->error, ST_USER_NOT_FOUND, USER_MISSING_FORMAT, name);
    buf_printf(&role, USER_OWN_ROLE_PREFIX "%s%c", name, 0);
    return revoke_and_check(r, name, buf_slice(&role), slice_of(name, strlen(name) + 1));
}

static enum status run_revoke(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    CLEANUP(revocation_fini) struct revocation r = {.client = call->client, .keeps_read = a->is_read_only, .error = ret_error};
    bool is_enforced = false;

    RETURN_IF_ERROR(path_to_prefix(a->words[1], &r.files.prefix, ret_error));
    buf_append_text(&r.reports.prefix, ROLLOUT_KEY_BEGIN);
    buf_append_slice(&r.reports.prefix, buf_slice(&r.files.prefix));
    ns_prefix_end(buf_slice(&r.files.prefix), &r.files.end);
    ns_prefix_end(buf_slice(&r.reports.prefix), &r.reports.end);
    key_to_path(buf_slice(&r.files.prefix), &r.path);
    RETURN_IF_ERROR((a->is_group ? revoke_from_group : revoke_from_user)(&r, a->words[0]));
    RETURN_IF_ERROR(users_are_enforced(r.client, &is_enforced, ret_error));
    if (!is_enforced)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "the right is revoked, but every client has full access until you run etcdctl auth enable");
    admin_print("%s %s may no longer %s %s", a->is_group ? "the machines of the group" : "user", a->words[0],
                r.keeps_read ? "write" : "read or write", buf_text(&r.path));
    return ST_OK;
}

static const struct option_row rows[] = {
    ADMIN_SWITCH("keep-read", is_read_only, "Revoke only the right to write."),
    ADMIN_GROUP_OPTION,
};
const struct command user_revoke_command = {
    .name = "user revoke",
    .arguments = "NAME PATH",
    .summary = "Revoke the rights of a user or a machine group on a directory.",
    .details = "The command fails if another right, such as one on a parent directory, still gives access to PATH.",
    .example = "raftctl user revoke --group web /certificates",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(rows),
    .run_fn = run_revoke,
};
