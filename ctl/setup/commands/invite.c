/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl invite. Standard output gets only the invitation. */
#include "ctl/setup/commands/invite.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/file.h"
#include "common/units.h"
#include "ctl/admin/removal.h"
#include "ctl/admin/users.h"
#include "ctl/certs/registry.h"
#include "ctl/setup/cluster/group_rights.h"
#include "ctl/setup/commands/commands.h"
#include "ctl/tree/path.h"
#include "proto/certificates.h"
#include "proto/wire.h"

#define VALID_DEFAULT_S (3 * 3600LL)
#define GROUP_USES_MAX 1000000
#define GROUP_NAME_BYTES_MAX (HOST_NAME_BYTES_MAX - 1 - GROUP_KEY_DIGITS)
#define EXPIRED_DELETES_MAX 16 /* per invitation, to stay far below --max-txn-ops */

static const struct option_row invite_rows[] = {
    {"mount-only", OPTION_BOOL, SETUP_FIELD(is_mount_only), "false", 0, 0, "Invite a machine that mounts the keys and runs no member."},
    {"replica", OPTION_BOOL, SETUP_FIELD(is_replica), "false", 0, 0, "Invite a member that has all data and does not vote."},
    {"tiebreaker", OPTION_BOOL, SETUP_FIELD(is_tiebreaker), "false", 0, 0,
     "Invite a voter that avoids leading, and does not get the CA's key."},
    {"prefix", OPTION_VALUES, SETUP_FIELD(prefixes), "/", 0, 0,
     "PATH\tKey prefix that a machine other than a voter has rights on. It mounts the last one."},
    {"read-write", OPTION_BOOL, SETUP_FIELD(is_read_write), "false", 0, 0, "Allow that machine to write. Voters always may."},
    {"valid", OPTION_SECONDS, SETUP_FIELD(valid_s), "3h", 1, 365 * DAY_S, "DURATION\tHow long the invitation can be used."},
    {"uses", OPTION_NUMBER, SETUP_FIELD(uses), NULL, 1, GROUP_USES_MAX,
     "With --mount-only: let this many machines join. NAME is their machine group, and each gets a name of its own."},
    SETUP_LIFETIME_ROWS,
    SETUP_TIMEOUT_ROW,
};

enum status invite_open(struct invite *v, struct error *ret_error)
{
    RETURN_IF_ERROR(authority_load(&v->ca, ret_error));
    RETURN_IF_ERROR(cluster_read_endpoints(&v->own_endpoints, ret_error));
    v->cluster = cluster_client_conf(buf_text(&v->own_endpoints), true);
    return ST_OK;
}

void invite_close(struct invite *v)
{
    key_pair_fini(&v->ca);
    key_pair_fini(&v->credential);
    buf_fini(&v->own_endpoints);
    buf_fini(&v->prefix);
    buf_fini(&v->endpoints);
}

static bool is_voter(const struct invite *v)
{
    return v->role == RAFTFS__INVITATION__ROLE__VOTER || v->role == RAFTFS__INVITATION__ROLE__TIEBREAKER;
}

static bool is_read_only(const struct invite *v)
{
    return !is_voter(v) && !v->arguments.is_read_write;
}

/* ---- a name that is in use ---- */

struct root_search {
    bool needs_write, is_found;
};

/* Looks for at least the rights of this invitation on the prefix "/", in the user's own role. */
static void find_root_prefix(void *arg, const char *role, const Authpb__Permission *p)
{
    struct root_search *s = arg;

    s->is_found |= p && slice_has_prefix(slice_of_text(role), slice_of_text(USER_OWN_ROLE_PREFIX)) &&
                   slice_is(slice_of_field(p->key), "/") && slice_is(slice_of_field(p->range_end), "0") &&
                   (!s->needs_write || p->permtype == AUTHPB__PERMISSION__TYPE__READWRITE);
}

static enum status check_user(const struct invite *v, struct client *c, bool *ret_exists, struct error *ret_error)
{
    struct root_search all_keys = {.needs_write = is_voter(v)};

    RETURN_IF_ERROR(user_exists(c, v->host.user, ret_exists, ret_error));
    if (!*ret_exists)
        return user_check_name(c, v->host.user, ret_error);
    if (!is_voter(v) && v->has_prefix)
        return ST_OK;
    RETURN_IF_ERROR(user_list_rights(c, v->host.user, find_root_prefix, &all_keys, ret_error));
    if (all_keys.is_found)
        return ST_OK;
    if (is_voter(v))
        return error_set(ret_error, ST_USER_EXISTS,
                         "%s has restricted rights, and a voter has all; choose another name, or run raftctl user remove %s", v->host.name,
                         v->host.user);
    return error_set(ret_error, ST_USER_EXISTS,
                     "%s has restricted rights (see raftctl user list); repeat its --prefix, or give it all keys with --prefix /",
                     v->host.name);
}

static enum status finish_group_removal(const struct invite *v, struct client *c, struct error *ret_error)
{
    const Raftfs__GroupRecord *group = NULL;
    CLEANUP(registry_fini) struct registry registry = {0};

    registry_init(&registry, c);
    RETURN_IF_ERROR(registry_get(&registry, REGISTRY_GROUPS, v->host.name, &group, ret_error));
    return group && group->is_withdrawn ? removal_remove_group(c, v->host.name, ret_error) : ST_OK;
}

static bool has_expired(const Raftfs__InvitationRecord *record)
{
    struct identity id;

    return !identity_read(slice_of_field(record->certificate), &id) || clock_wall_ns() / NS_PER_S > id.expires_s;
}

static enum status check_records(const struct invite *v, struct registry *registry, bool *ret_is_open, struct error *ret_error)
{
    const Raftfs__InvitationRecord *earlier = NULL;
    const Raftfs__MachineRecord *machine = NULL;
    const char *name = v->host.name;

    RETURN_IF_ERROR(registry_get(registry, REGISTRY_MACHINES, name, &machine, ret_error));
    if (machine && (int)machine->role != (int)v->role)
        return error_set(ret_error, ST_MEMBER_EXISTS,
                         "%s is a machine with another role than %s; choose another name, or first run raftctl member remove %s "
                         "or, if it is not a member, raftctl user remove %s",
                         name, role_name((enum machine_role)v->role), name, v->host.user);
    RETURN_IF_ERROR(registry_get(registry, REGISTRY_INVITATIONS, name, &earlier, ret_error));
    if (earlier && !earlier->is_granted && !has_expired(earlier) && !v->has_prefix && strcmp(earlier->prefix, "/") != 0)
        return error_set(ret_error, ST_USER_EXISTS,
                         "the open invitation for %s has restricted rights; repeat --prefix %s%s, or run raftctl invitations revoke %s",
                         name, strchr(earlier->prefix, ',') ? "for each of " : "", earlier->prefix, name);
    if (earlier && !earlier->is_granted && !earlier->uses_max && !v->has_prefix && strcmp(earlier->prefix, "/") != 0)
        fprintf(stderr, "raftctl: warning: the expired invitation for %s was restricted to %s, and this one gives all keys\n", name,
                earlier->prefix);
    *ret_is_open = earlier && earlier->use_count < earlier->uses_max && !has_expired(earlier);
    return ST_OK;
}

static struct user_spec describe_group(const struct invite *v)
{
    return (struct user_spec){.group = v->host.name, .prefix = buf_slice(&v->prefix), .has_commas = true, .is_read_only = is_read_only(v)};
}

/* An invitation without --uses is checked too, because it replaces that of the group. */
static enum status prepare_group(const struct invite *v, struct client *c, bool has_open_invitation, struct error *ret_error)
{
    const struct user_spec spec = describe_group(v);
    CLEANUP(machine_group_fini) struct machine_group g = {0};

    RETURN_IF_ERROR(machine_group_read(&g, c, spec.group, ret_error));
    if (!v->has_prefix)
        RETURN_IF_ERROR(group_rights_check_unrestricted(&g, ret_error));
    if (v->arguments.uses)
        RETURN_IF_ERROR(group_rights_set(&g, &spec, has_open_invitation, ret_error));
    return ST_OK;
}

/* ---- the invitation ---- */

struct sweep {
    struct registry *registry;
    const char *kept_name;
    unsigned count;
};

/* A group's invitation stays while it has uses left: this clock may be wrong, and machines depend on it for months. */
static void delete_if_expired(void *arg, const char *name, const void *record)
{
    const Raftfs__InvitationRecord *v = record;
    struct sweep *s = arg;

    if (s->count < EXPIRED_DELETES_MAX && strcmp(name, s->kept_name) != 0 && v->use_count >= v->uses_max && has_expired(v)) {
        registry_delete(s->registry, REGISTRY_INVITATIONS, name);
        s->count++;
    }
}

static enum status store_invitation(struct invite *v, struct client *c, struct error *ret_error)
{
    Raftfs__InvitationRecord record;
    CLEANUP(registry_fini) struct registry registry = {0};
    struct sweep sweep = {.registry = &registry, .kept_name = v->host.name};
    bool is_open = false;

    raftfs__invitation_record__init(&record);
    record.certificate = field_of_slice(buf_slice(&v->credential.certificate));
    record.address = v->host.address;
    record.prefix = field_of_text(buf_text(&v->prefix));
    record.read_only = is_read_only(v);
    record.lifetime_s = setup_get_lifetime_s(&v->arguments, LIFETIME_DEFAULT_S);
    record.uses_max = (uint32_t)v->arguments.uses;
    record.used_by = field_of_text(record.uses_max ? "a group" : "");
    registry_init(&registry, c);
    registry_update(&registry, REGISTRY_INVITATIONS, v->host.name, NULL, &record);
    RETURN_IF_ERROR(check_records(v, &registry, &is_open, ret_error));
    if (!is_voter(v))
        RETURN_IF_ERROR(prepare_group(v, c, is_open, ret_error));
    RETURN_IF_ERROR(registry_list(&registry, REGISTRY_INVITATIONS, delete_if_expired, &sweep, ret_error));
    return registry_commit(&registry, ret_error);
}

/* The user and the membership change only when the invitation is used (grant.c). */
static enum status prepare_cluster(struct client *c, void *arg, struct error *ret_error)
{
    struct invite *v = arg;
    const Etcdserverpb__Member *member = NULL;
    CLEANUP(member_set_fini) struct member_set members = {0};
    bool has_user = false;

    RETURN_IF_ERROR(member_set_read(&members, c, true, ret_error));
    RETURN_IF_ERROR(cluster_find_host(&members, &v->host, v->arguments.is_replica, &member, ret_error));
    RETURN_IF_ERROR(removal_finish(c, v->host.user, ret_error));
    RETURN_IF_ERROR(finish_group_removal(v, c, ret_error));
    if (!v->arguments.uses)
        RETURN_IF_ERROR(check_user(v, c, &has_user, ret_error));
    RETURN_IF_ERROR(store_invitation(v, c, ret_error));
    if (has_user && !is_voter(v))
        fprintf(stderr, "raftctl: the user %s already exists, and keeps any rights that it has on other prefixes%s\n", v->host.user,
                v->arguments.is_mount_only ? "; earlier machines with this name keep their access until you remove that user" : "");
    cluster_append_endpoints(&members, NULL, &v->endpoints);
    return ST_OK;
}

static enum status print_invitation(struct invite *v, int64_t valid_s, struct error *ret_error)
{
    const char *comma = strrchr(buf_text(&v->prefix), ',');
    Raftfs__Invitation invitation;
    CLEANUP(buf_fini) struct buf text = {0};

    raftfs__invitation__init(&invitation);
    invitation.role = v->role;
    invitation.name = v->host.name;
    invitation.address = v->host.address;
    invitation.endpoints = field_of_text(buf_text(&v->endpoints));
    invitation.prefix = field_of_text(comma ? comma + 1 : buf_text(&v->prefix));
    invitation.read_only = is_read_only(v);
    invitation.is_for_group = v->arguments.uses > 0;
    invitation.ca_certificate = field_of_text(buf_text(&v->ca.certificate));
    invitation.certificate = field_of_text(buf_text(&v->credential.certificate));
    invitation.key = field_of_text(buf_text(&v->credential.key));
    invitation_encode(&invitation, &text);
    if (!file_write_all(STDOUT_FILENO, buf_text(&text), buf_len(&text)))
        return error_set(ret_error, ST_IO, "cannot write the invitation: %s", strerror(errno));
    if (isatty(STDOUT_FILENO))
        fprintf(stderr, "Run raftctl join on %s within %s, and paste the text above. Keep it secret until then: it gives %s.\n",
                v->host.name, units_format_seconds(valid_s).text, is_voter(v) ? "full control of the cluster" : "access to the cluster");
    return ST_OK;
}

enum status invite(struct invite *v, struct error *ret_error)
{
    struct tls_subject subject = {.common_name = CERT_INVITATION_NAME,
                                  .unit = v->host.name,
                                  .title = role_name((enum machine_role)v->role),
                                  .lifetime_s = v->arguments.valid_s ? v->arguments.valid_s : VALID_DEFAULT_S};

    tls_make_key(&v->credential.key);
    subject.key = buf_slice(&v->credential.key);
    if (!tls_issue(&subject, buf_slice(&v->ca.certificate), buf_slice(&v->ca.key), &v->credential.certificate))
        return error_set(ret_error, ST_BAD_ARGUMENT, AUTHORITY_CANNOT_SIGN);
    RETURN_IF_ERROR(cluster_run(&v->cluster, v->arguments.timeout_ns, prepare_cluster, v, ret_error));
    return print_invitation(v, subject.lifetime_s, ret_error);
}

static enum status join_prefixes(struct slice paths, struct buf *prefixes, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf prefix = {0};

    while (paths.len) {
        const char *path = options_next_value(&paths);
        buf_clear(&prefix);
        RETURN_IF_ERROR(path_to_prefix(path, &prefix, ret_error));
        if (!invitation_is_valid_prefix(buf_slice(&prefix)))
            return error_set(ret_error, ST_NOT_UNDERSTOOD,
                             "--prefix %s: a mount unit cannot take a prefix with a blank, a quote, a control character or any of ,%%\\*?[",
                             path);
        buf_printf(prefixes, "%s%s", buf_len(prefixes) ? "," : "", buf_text(&prefix));
    }
    return ST_OK;
}

static Raftfs__Invitation__Role choose_role(const struct setup_arguments *a)
{
    if (a->is_mount_only)
        return RAFTFS__INVITATION__ROLE__MOUNT_ONLY;
    if (a->is_replica)
        return RAFTFS__INVITATION__ROLE__REPLICA;
    return a->is_tiebreaker ? RAFTFS__INVITATION__ROLE__TIEBREAKER : RAFTFS__INVITATION__ROLE__VOTER;
}

static enum status check_arguments(struct invite *v, struct error *ret_error)
{
    const struct setup_arguments *a = &v->arguments;

    RETURN_IF_ERROR(join_prefixes(a->prefixes, &v->prefix, ret_error));
    v->role = choose_role(a);
    if (a->is_mount_only + a->is_replica + a->is_tiebreaker > 1)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--mount-only, --replica and --tiebreaker exclude each other; keep one");
    if (a->uses && !a->is_mount_only)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--uses needs --mount-only; invite each member by itself");
    if (a->uses && strlen(a->words[0]) > GROUP_NAME_BYTES_MAX)
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "\"%s\": the NAME of a machine group has at most %d characters; choose a shorter one", a->words[0],
                         GROUP_NAME_BYTES_MAX);
    if (!a->is_mount_only && !a->words[1])
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "a member needs an ADDRESS: raftctl invite NAME (ADDRESS [--replica | --tiebreaker] | --mount-only)");
    if (is_voter(v) && buf_len(&v->prefix) > 1)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "a voting member has all rights; remove --prefix, or add --mount-only");
    return host_parse(a->words[0], a->is_mount_only ? NULL : a->words[1], &v->host, ret_error);
}

static enum status run_invite(struct command_call *call, struct error *ret_error)
{
    const struct setup_arguments *a = call->conf;
    CLEANUP(invite_close) struct invite v = {.arguments = *a, .has_prefix = command_has_option(call, "prefix")};

    RETURN_IF_ERROR(check_arguments(&v, ret_error));
    if (a->uses) {
        const struct user_spec group = describe_group(&v);
        RETURN_IF_ERROR(role_check_group_length(&group, ret_error));
    }
    RETURN_IF_ERROR(invite_open(&v, ret_error));
    return invite(&v, ret_error);
}

const struct command invite_command = {
    .name = "invite",
    .arguments = "NAME [ADDRESS]",
    .summary = "Print an invitation for another machine.",
    .details = "ADDRESS is required without --mount-only. The invitation works once, or as often as --uses says.\n"
               "It is secret until then: pass it through ssh.",
    .example = "raftctl invite b 10.0.0.2 | ssh b raftctl join",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    COMMAND_ROWS(invite_rows),
    .run_fn = run_invite,
};
