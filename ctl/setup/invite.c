/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl invite. Standard output gets only the invitation. */
#include "ctl/setup/invite.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "common/file.h"
#include "ctl/admin/users.h"
#include "ctl/setup/commands.h"
#include "ctl/tree/path.h"

static const struct option_row invite_rows[] = {
    {"mount-only", OPTION_BOOL, SETUP_FIELD(is_mount_only), "false", 0, 0, "Invite a machine that mounts the keys and runs no member."},
    {"replica", OPTION_BOOL, SETUP_FIELD(is_replica), "false", 0, 0, "Invite a member that has all data and does not vote."},
    {"prefix", OPTION_TEXT, SETUP_FIELD(prefix), "/", 0, 0, "PATH\tKey prefix that a machine other than a voter mounts and has rights on."},
    {"read-write", OPTION_BOOL, SETUP_FIELD(is_read_write), "false", 0, 0, "Allow that machine to write. Voters always may."},
    SETUP_DAYS_ROW,
    SETUP_TIMEOUT_ROW,
};

enum status invite_open(struct invite *v, struct error *ret_error)
{
    enum status st = authority_load(&v->ca, ret_error);
    const char *endpoints;

    if (st == ST_OK)
        st = env_file_read(&v->defaults, CLIENT_DEFAULTS_FILE, ret_error);
    endpoints = env_file_get(&v->defaults, "ETCDCTL_ENDPOINTS");
    v->cluster = cluster_client_conf(endpoints ? endpoints : HOST_LOCAL_URL, true);
    return st;
}

void invite_close(struct invite *v)
{
    key_pair_fini(&v->ca);
    env_file_fini(&v->defaults);
    buf_fini(&v->prefix);
    buf_fini(&v->endpoints);
}

static bool is_voter(const struct invite *v)
{
    return v->role == RAFTFS__INVITATION__ROLE__VOTER;
}

static bool is_read_only(const struct invite *v)
{
    return !is_voter(v) && !v->arguments.is_read_write;
}

/* Creates the user of the machine's mount, adds a replica, and collects the endpoints. */
static enum status prepare_cluster(struct client *c, void *arg, struct error *ret_error)
{
    struct invite *v = arg;
    const struct user_spec user = {.name = v->host.user, .prefix = buf_slice(&v->prefix), .is_read_only = is_read_only(v)};
    const Etcdserverpb__Member *member = NULL;
    struct member_set members;
    bool has_user = false;
    enum status st = member_set_read(&members, c, true, ret_error);

    if (st == ST_OK)
        st = cluster_find_host(&members, &v->host, v->arguments.is_replica, &member, ret_error);
    if (st == ST_OK && !is_voter(v))
        st = user_exists(c, user.name, &has_user, ret_error);
    if (st == ST_OK)
        st = user_ensure(c, &user, ret_error);
    if (st == ST_OK && v->arguments.is_replica && !member) /* a replica has no right to add itself */
        st = cluster_add_learner(c, &v->host, true, ret_error);
    if (st == ST_OK && has_user)
        fprintf(stderr, "raftctl: the user %s already exists, and keeps any rights that it has on other prefixes\n", user.name);
    if (st == ST_OK)
        cluster_append_endpoints(&members, NULL, &v->endpoints);
    member_set_fini(&members);
    return st;
}

static char *text_of(struct buf *b)
{
    return (char *)(uintptr_t)buf_text(b); /* protobuf-c's fields are not const */
}

static enum status print_invitation(struct invite *v, struct error *ret_error)
{
    Raftfs__Invitation invitation;
    struct key_pair mount = {0}, member = {0};
    struct buf text = {0};
    int days = (int)v->arguments.days;
    enum status st = is_voter(v) ? ST_OK : authority_issue(&v->ca, v->host.user, NULL, days, &mount, ret_error);

    if (st == ST_OK && v->role == RAFTFS__INVITATION__ROLE__REPLICA)
        st = authority_issue(&v->ca, NULL, v->host.address, days, &member, ret_error);
    raftfs__invitation__init(&invitation);
    invitation.role = v->role;
    invitation.name = v->host.name;
    invitation.address = v->host.address;
    invitation.endpoints = text_of(&v->endpoints);
    invitation.prefix = text_of(&v->prefix);
    invitation.read_only = is_read_only(v);
    invitation.ca_certificate = text_of(&v->ca.certificate);
    if (is_voter(v))
        invitation.ca_key = text_of(&v->ca.key);
    invitation.mount_certificate = text_of(&mount.certificate);
    invitation.mount_key = text_of(&mount.key);
    invitation.member_certificate = text_of(&member.certificate);
    invitation.member_key = text_of(&member.key);
    invitation_encode(&invitation, &text);
    if (st == ST_OK && !file_write_all(STDOUT_FILENO, buf_text(&text), buf_len(&text)))
        st = error_set(ret_error, ST_IO, "cannot write the invitation: %s", strerror(errno));
    if (st == ST_OK && isatty(STDOUT_FILENO))
        fprintf(stderr, "Run raftctl join on %s, and paste the text above. Keep it secret: it gives %s.\n", v->host.name,
                is_voter(v) ? "full control of the cluster" : "access to the cluster");
    key_pair_fini(&mount);
    key_pair_fini(&member);
    buf_fini(&text);
    return st;
}

enum status invite(struct invite *v, struct error *ret_error)
{
    enum status st = cluster_run(&v->cluster, v->arguments.timeout_ns, prepare_cluster, v, ret_error);

    return st == ST_OK ? print_invitation(v, ret_error) : st;
}

static enum status check_arguments(struct invite *v, struct error *ret_error)
{
    const struct setup_arguments *a = &v->arguments;
    enum status st = path_to_prefix(a->prefix, &v->prefix, ret_error);

    v->role = a->is_mount_only ? RAFTFS__INVITATION__ROLE__MOUNT_ONLY
              : a->is_replica  ? RAFTFS__INVITATION__ROLE__REPLICA
                               : RAFTFS__INVITATION__ROLE__VOTER;
    if (st != ST_OK)
        return st;
    if (a->is_mount_only && a->is_replica)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--mount-only and --replica exclude each other; remove one");
    if (!a->is_mount_only && !a->words[1])
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "a member needs an ADDRESS: raftctl invite NAME (ADDRESS [--replica] | --mount-only)");
    if (is_voter(v) && (buf_len(&v->prefix) > 1 || a->days != AUTHORITY_DAYS))
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "a voting member has all rights and issues its own certificates; remove --prefix and --days, or add --mount-only");
    if (!invitation_is_valid_prefix(buf_slice(&v->prefix)))
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--prefix %s: a mount unit cannot take a prefix with a blank, a quote, a control character or any of ,%%\\*?[",
                         a->prefix);
    return host_parse(a->words[0], a->is_mount_only ? NULL : a->words[1], &v->host, ret_error);
}

static enum status run_invite(struct command_call *call, struct error *ret_error)
{
    struct invite v = {.arguments = *(const struct setup_arguments *)call->conf};
    enum status st = check_arguments(&v, ret_error);

    if (st == ST_OK)
        st = invite_open(&v, ret_error);
    if (st == ST_OK)
        st = invite(&v, ret_error);
    invite_close(&v);
    return st;
}

const struct command invite_command = {
    .name = "invite",
    .arguments = "NAME [ADDRESS]",
    .summary = "Print an invitation for another machine.",
    .details = "ADDRESS is required without --mount-only. The invitation contains private keys: pass it through ssh.",
    .example = "raftctl invite b 10.0.0.2 | ssh b raftctl join",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    COMMAND_ROWS(invite_rows),
    .run_fn = run_invite,
};
