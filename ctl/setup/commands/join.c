/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftctl join. A voter adds itself as a learner, so an unused invitation changes no membership. It requests its promotion only when
 * its service is enabled, runs and has caught up, so the larger quorum exists from the first moment.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "ctl/client/rpc.h"
#include "ctl/setup/cluster/catch_up.h"
#include "ctl/setup/cluster/lost_rights.h"
#include "ctl/setup/commands/commands.h"
#include "ctl/setup/issuing/enroll.h"
#include "ctl/setup/issuing/renewal.h"
#include "ctl/setup/machine/arguments.h"
#include "ctl/setup/machine/client_config.h"
#include "ctl/setup/machine/credentials.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/setup/machine/member_config.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"
#include "raftd/datadir/data_dir.h"

#define READ_BYTES 16384

static const struct option_row rows[] = {SETUP_SAN_ROW, SETUP_NO_MOUNT_ROW, SETUP_TIMEOUT_ROW};

struct join {
    const Raftfs__Invitation *invitation;
    bool is_member, is_voter, is_tiebreaker; /* by the invitation; each implies the previous one */
    struct host host;
    struct local_member local;
    int64_t timeout_ns;
    struct member_progress goal;
    struct buf endpoints; /* for raftctl on this machine */
    size_t voter_count;   /* without this member */
};

/* Returns false with errno. */
static bool read_until_complete(int fd, struct buf *text)
{
    if (isatty(fd))
        fputs("Paste the invitation:\n", stderr);
    while (buf_len(text) < INVITATION_BYTES_MAX && !invitation_is_complete(buf_slice(text))) {
        ssize_t n = read(fd, buf_reserve(text, READ_BYTES), READ_BYTES);
        if (n <= 0)
            return n == 0;
        buf_commit(text, (size_t)n);
    }
    return true;
}

static enum status read_text(const char *path, struct buf *text, struct error *ret_error)
{
    bool is_stdin = !path || strcmp(path, "-") == 0;
    CLEANUP(close_cleanup) int opened = is_stdin ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    int fd = is_stdin ? STDIN_FILENO : opened;

    if (fd < 0 || !read_until_complete(fd, text))
        return error_set(ret_error, ST_IO, "%s: cannot read the invitation: %s", is_stdin ? "standard input" : path, strerror(errno));
    return ST_OK;
}

/* ---- this machine's files ---- */

/* Sets *ret_id if the member of this machine has never started, or still waits for its promotion. */
static enum status find_unfinished(const struct join *j, uint64_t *ret_id, struct error *ret_error)
{
    struct client_conf conf = cluster_client_conf(j->invitation->endpoints, false);
    CLEANUP(client_close) struct client client = {0};
    CLEANUP(member_set_fini) struct member_set members = {0};

    RETURN_IF_ERROR(client_open(&client, &conf, ret_error));
    RETURN_IF_ERROR(member_set_read(&members, &client, false, ret_error));
    for (size_t i = 0; i < members.count; i++) {
        const Etcdserverpb__Member *m = members.list[i];
        bool is_own =
            *m->name ? strcmp(m->name, j->local.host.name) == 0 : field_has_text(m->peerurls, m->n_peerurls, j->local.host.peer_url);

        if (is_own && m->islearner && (!*m->name || !m->isreplica))
            *ret_id = m->id;
    }
    return ST_OK;
}

/* member_config_prepare would advise raftctl member move, which works only after a complete join. */
static enum status check_earlier_join(const struct join *j, struct error *ret_error)
{
    struct error ignored; /* the command is refused in any case */
    uint64_t id = 0;

    if (!j->is_member || !j->local.is_configured || !j->local.has_data || local_member_is(&j->local, &j->host))
        return ST_OK;
    if (find_unfinished(j, &id, &ignored) != ST_OK || !id)
        return ST_OK;
    return member_config_refuse_unfinished(id, j->local.host.name, ret_error);
}

static enum status check_machine(struct join *j, struct error *ret_error)
{
    RETURN_IF_ERROR(member_config_read(&j->local, ret_error));
    RETURN_IF_ERROR(member_config_check_ca(&j->local, slice_of_text(j->invitation->ca_certificate), ret_error));
    RETURN_IF_ERROR(client_config_check_mount(ret_error));
    RETURN_IF_ERROR(check_earlier_join(j, ret_error));
    if (j->is_member)
        RETURN_IF_ERROR(member_config_prepare(&j->host, &j->local, ret_error));
    if (!j->is_member && j->local.is_configured && j->local.has_data)
        return error_set(ret_error, ST_BAD_ARGUMENT, "this machine is member %s, but the invitation is for a machine that only mounts",
                         j->local.host.name);
    return ST_OK;
}

static enum status set_up_mount(const struct join *j, const char *endpoints, struct error *ret_error)
{
    const struct mount_config mount = {
        .endpoints = endpoints, .prefix = j->invitation->prefix, .is_read_only = j->invitation->read_only, .has_member = j->is_member};

    return client_config_mount(&mount, ret_error);
}

/* ---- the membership ---- */

/* `self` is the member at this machine's address, or NULL. */
static enum status check_membership(const struct join *j, const Etcdserverpb__Member *self, struct error *ret_error)
{
    if (!self && j->local.has_data)
        return error_set(ret_error, ST_MEMBER_NOT_FOUND,
                         MACHINE_DATA_DIR
                         " holds the data of a member that was removed from the cluster; stop raftd, move " MACHINE_DATA_DIR
                         "/member away, and run the same command again");
    if (self && *self->name && !j->local.has_data && self->isreplica)
        return error_set(ret_error, ST_OTHER_INCARNATION,
                         "replica %s has run before, but its data is not in " MACHINE_DATA_DIR
                         "; run raftctl member remove %s on a voting member, and get a new invitation",
                         self->name, self->name);
    if (self && *self->name && !j->local.has_data)
        return error_set(ret_error, ST_OTHER_INCARNATION,
                         "member %s has run before, but its data is not in " MACHINE_DATA_DIR
                         "; get an invitation with raftctl member replace %s on another member",
                         self->name, self->name);
    return ST_OK;
}

static enum status write_member_config(const struct join *j, const struct member_set *members, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf list = {0};

    cluster_append_peers(members, &j->host, j->goal.member_id, &list);
    return member_config_write(
        &(struct member_config){.host = &j->host, .initial_cluster = buf_text(&list), .is_tiebreaker = j->is_tiebreaker}, ret_error);
}

static enum status find_self(struct join *j, struct client *c, struct member_set *members, const Etcdserverpb__Member **ret_self,
                             struct error *ret_error)
{
    RETURN_IF_ERROR(member_set_read(members, c, true, ret_error));
    j->local.has_data = data_dir_is_inhabited(MACHINE_DATA_DIR); /* an interrupted join may have started raftd only just now */
    RETURN_IF_ERROR(cluster_find_host(members, &j->host, !j->is_voter, ret_self, ret_error));
    return check_membership(j, *ret_self, ret_error);
}

static enum status register_member(struct client *c, void *arg, struct error *ret_error)
{
    struct join *j = arg;
    const Etcdserverpb__Member *self = NULL;
    CLEANUP(member_set_fini) struct member_set members = {0};

    RETURN_IF_ERROR(find_self(j, c, &members, &self, ret_error));
    if (!self && j->is_voter) {
        RETURN_IF_ERROR(cluster_add_learner(c, &j->host, false, ret_error));
        printf("added %s as a learner\n", j->host.name);
        member_set_fini(&members);
        RETURN_IF_ERROR(find_self(j, c, &members, &self, ret_error));
    }
    if (!self)
        return error_set(ret_error, ST_MEMBER_NOT_FOUND, "%s was removed from the cluster; get a new invitation", j->host.name);
    RETURN_IF_ERROR(cluster_get_progress(c, &j->goal, ret_error));
    j->goal.member_id = self->id;
    buf_clear(&j->endpoints);
    buf_append_text(&j->endpoints, HOST_LOCAL_URL);
    cluster_append_endpoints(&members, self, &j->endpoints);
    for (size_t i = 0; i < members.count; i++)
        j->voter_count += members.list[i] != self && !members.list[i]->islearner;
    return j->local.has_data ? ST_OK : write_member_config(j, &members, ret_error);
}

static enum status promote(struct client *c, void *arg, struct error *ret_error)
{
    const struct join *j = arg;
    CLEANUP(buf_fini) struct buf request = {0};
    enum status st;

    wire_uint(&request, PB_MEMBER_ID, j->goal.member_id);
    st = rpc_send(c, RPC_MEMBER_PROMOTE, buf_slice(&request), ret_error);
    return st == ST_MEMBER_NOT_LEARNER ? ST_OK : st;
}

static void print_voters(const struct join *j)
{
    size_t count = j->voter_count + 1;

    printf("%s is one of %zu voting members\n", j->host.name, count);
    if (count == 2)
        printf("Two members tolerate no failure: if either stops, writes stop. Add a third with raftctl invite.\n");
}

static enum status join_as_member(struct join *j, const struct client_conf *cluster, struct error *ret_error)
{
    struct client_conf local = cluster_client_conf(HOST_LOCAL_URL, j->is_voter);

    RETURN_IF_ERROR(cluster_run(cluster, j->timeout_ns, register_member, j, ret_error));
    RETURN_IF_ERROR(client_config_write(buf_text(&j->endpoints), j->is_voter, ret_error));
    RETURN_IF_ERROR(renewal_enable(ret_error));
    RETURN_IF_ERROR(catch_up(&local, &j->goal, j->timeout_ns, ret_error));
    printf("%s has caught up\n", j->host.name);
    if (j->is_voter) {
        RETURN_IF_ERROR(cluster_run(cluster, j->timeout_ns, promote, j, ret_error));
        print_voters(j);
    }
    return set_up_mount(j, HOST_LOCAL_URL, ret_error);
}

/* ---- a machine that only mounts ---- */

static enum status list_voters(struct client *c, void *arg, struct error *ret_error)
{
    struct join *j = arg;
    CLEANUP(member_set_fini) struct member_set members = {0};

    RETURN_IF_ERROR(member_set_read(&members, c, false, ret_error));
    cluster_append_endpoints(&members, NULL, &j->endpoints);
    return ST_OK;
}

static enum status join_to_mount(struct join *j, const struct client_conf *cluster, struct error *ret_error)
{
    RETURN_IF_ERROR(cluster_run(cluster, j->timeout_ns, list_voters, j, ret_error));
    RETURN_IF_ERROR(client_config_write(buf_text(&j->endpoints), false, ret_error));
    RETURN_IF_ERROR(renewal_enable(ret_error));
    return set_up_mount(j, buf_text(&j->endpoints), ret_error);
}

static enum status exchange_invitation(struct join *j, struct error *ret_error)
{
    CLEANUP(machine_rights_fini) struct machine_rights before = {0};

    machine_rights_read(j->invitation->endpoints, &before);
    RETURN_IF_ERROR(enroll(j->invitation, &j->host, &j->local, j->timeout_ns, ret_error));
    machine_rights_warn_of_loss(j->invitation->endpoints, &before);
    return ST_OK;
}

static enum status join(struct join *j, const struct command_call *call, struct error *ret_error)
{
    struct client_conf cluster = cluster_client_conf(j->invitation->endpoints, j->is_voter);
    struct identity id;

    RETURN_IF_ERROR(machine_lock(j->is_member ? MACHINE_SERVICE : MACHINE_RENEW_SERVICE, ret_error));
    RETURN_IF_ERROR(check_machine(j, ret_error));
    RETURN_IF_ERROR(client_config_apply_no_mount(call, ret_error));
    RETURN_IF_ERROR(exchange_invitation(j, ret_error));
    /* A signer names the machines of a group. */
    printf("installed the certificates of %s\n", credentials_read_identity(&id) ? id.machine : j->host.name);
    return j->is_member ? join_as_member(j, &cluster, ret_error) : join_to_mount(j, &cluster, ret_error);
}

static void join_fini(struct join *j)
{
    buf_fini(&j->endpoints);
}

static enum status run_join(struct command_call *call, struct error *ret_error)
{
    const struct setup_arguments *a = call->conf;
    Raftfs__Invitation *invitation = NULL;
    CLEANUP(join_fini) struct join j = {.timeout_ns = a->timeout_ns};
    CLEANUP(buf_fini) struct buf text = {0};
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(setup_check_sans(a, ret_error));
    RETURN_IF_ERROR(read_text(a->words[0], &text, ret_error));
    RETURN_IF_ERROR(invitation_decode(buf_slice(&text), &arena, &invitation, &j.host, ret_error));
    j.invitation = invitation;
    j.is_tiebreaker = invitation->role == RAFTFS__INVITATION__ROLE__TIEBREAKER;
    j.is_voter = j.is_tiebreaker || invitation->role == RAFTFS__INVITATION__ROLE__VOTER;
    j.is_member = invitation->role != RAFTFS__INVITATION__ROLE__MOUNT_ONLY;
    j.host.sans = a->san;
    if (a->san && !j.is_member)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, SETUP_SAN_NEEDS_MEMBER);
    RETURN_IF_ERROR(join(&j, call, ret_error));
    member_config_warn_of_sans(a->san);
    return ST_OK;
}

const struct command join_command = {
    .name = "join",
    .arguments = "[FILE]",
    .summary = "Set up this machine from an invitation.",
    .details = "FILE or standard input is the output of raftctl invite. Repeat the command after a failure.",
    .example = "raftctl join invitation.txt",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    COMMAND_ROWS(rows),
    .run_fn = run_join,
};
