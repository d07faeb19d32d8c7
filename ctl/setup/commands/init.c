/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl init. No other machine can connect until authentication is enabled: either the CA is new, or raftd is hidden. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "ctl/admin/grants.h"
#include "ctl/admin/users.h"
#include "ctl/data/restore.h"
#include "ctl/rollout/plan/keep_lease.h"
#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/cluster/import.h"
#include "ctl/setup/commands/commands.h"
#include "ctl/setup/issuing/renewal.h"
#include "ctl/setup/machine/arguments.h"
#include "ctl/setup/machine/client_config.h"
#include "ctl/setup/machine/credentials.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/setup/machine/manager.h"
#include "ctl/setup/machine/member_config.h"

#define REPLACE_DATA "stop raftd and move " MACHINE_DATA_DIR "/member away"

static const struct option_row rows[] = {
    {"from", OPTION_TEXT, SETUP_FIELD(from), "", 0, 0,
     "PATH\tStart with the data of a stopped private store (its directory), a backup or an etcd snapshot."},
    {"bump-revision", OPTION_NUMBER, SETUP_FIELD(bump_revision), "0", 0, RESTORE_BUMP_MAX,
     "With --from: skip this many revisions, and discard the history."},
    {"keep-host-files", OPTION_BOOL, SETUP_FIELD(keeps_host_files), "true", 0, 0,
     "With --from: hosts keep their files until the next publication. With false, they load the imported ones at once."},
    SETUP_SAN_ROW,
    SETUP_NO_MOUNT_ROW,
    SETUP_LIFETIME_ROWS,
    SETUP_TIMEOUT_ROW,
};

struct init {
    struct setup_arguments arguments;
    char *source; /* the absolute path of --from, or NULL */
    const char *sans;
    struct host host;
    struct local_member local;
    struct import_proof proof;
    struct key_pair ca;
    char token[TLS_KEY_ID_BYTES]; /* gives clusters with the same addresses different IDs */
    bool is_hidden;               /* as chosen by the run that created the data */
    bool has_keep_option;         /* --keep-host-files was given */
    bool keeps_host_files;        /* a repetition without that option continues as the import began */
};

static enum status choose_host(struct init *i, struct error *ret_error)
{
    const char *name = i->arguments.words[0], *address = i->arguments.words[1];

    if (!address && local_member_has_lost_address(&i->local))
        return error_set(ret_error, ST_BAD_ARGUMENT, MACHINE_CLUSTER_ENV " is for member %s at %s, but no interface has that address; %s",
                         i->local.host.name, i->local.host.address,
                         i->local.has_data && !i->local.is_founding ? "run raftctl member move, which keeps the data"
                                                                    : "add this machine's NAME and ADDRESS to the command");
    if (i->local.is_configured)
        return host_parse(name ? name : i->local.host.name, address ? address : i->local.host.address, &i->host, ret_error);
    return host_detect(name, address, &i->host, ret_error);
}

/* The data is imported only once. The choice of --keep-host-files stays open for as long as raftd is hidden. */
static enum status check_imported(struct init *i, struct error *ret_error)
{
    RETURN_IF_ERROR(import_read_proof(i->source, &i->proof, ret_error));
    if (!i->proof.is_from_source)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         MACHINE_DATA_DIR " already holds data that is not from %s; to replace it, " REPLACE_DATA, i->source);
    if (i->proof.bump_revision >= 0 && i->proof.bump_revision != i->arguments.bump_revision)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "the data was already imported with --bump-revision %" PRId64
                         "; give that number or, to import it again, " REPLACE_DATA,
                         i->proof.bump_revision);
    if (!i->has_keep_option || i->local.is_hidden || i->local.keeps_host_files == i->arguments.keeps_host_files)
        return ST_OK;
    if (i->local.keeps_host_files)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "the data was already imported, and hosts keep their files; omit --keep-host-files=false; to make the hosts load "
                         "the backup's files, run raftctl leases revoke " KEEP_LEASE_NAME);
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "the data was already imported without --keep-host-files, so hosts may have loaded it; omit that option or, to "
                     "import it again, " REPLACE_DATA);
}

static enum status check_data(struct init *i, struct error *ret_error)
{
    if (i->local.has_data && i->source)
        return check_imported(i, ret_error);
    if (!i->local.has_data && !i->source && i->local.is_configured && !i->local.is_founding)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "this machine belongs to a cluster, but has no data; use raftctl join, or raftctl init --from BACKUP if no member "
                         "is left; for an empty new cluster, unmount /mnt/raftfs, and move " MACHINE_SERVER_DIR " and " CLIENT_DIR " away");
    return i->source ? import_check(i->source, ret_error) : ST_OK;
}

static enum status check_machine(struct init *i, struct error *ret_error)
{
    RETURN_IF_ERROR(member_config_read(&i->local, ret_error));
    RETURN_IF_ERROR(choose_host(i, ret_error));
    RETURN_IF_ERROR(client_config_check_mount(ret_error));
    RETURN_IF_ERROR(member_config_prepare(&i->host, &i->local, ret_error));
    RETURN_IF_ERROR(check_data(i, ret_error));
    return authority_load_or_create(&i->ca, ret_error);
}

static enum status write_member_config(struct init *i, bool is_founding, struct error *ret_error)
{
    const struct member_config config = {.host = &i->host,
                                         .token = i->token,
                                         .comments = buf_text(&i->proof.comments),
                                         .creates_cluster = is_founding && !i->source,
                                         .keeps_host_files = i->keeps_host_files,
                                         .is_hidden = is_founding && i->is_hidden,
                                         .is_founding = is_founding};

    return member_config_write(&config, ret_error);
}

/* The files may be copies of another machine's, whose keys the backup denies or a later removal will deny. */
static enum status discard_keys(struct error *ret_error)
{
    for (size_t kind = 0; kind < KIND_COUNT; kind++) {
        RETURN_IF_ERROR(machine_remove(credential_files[kind].key, ret_error));
        RETURN_IF_ERROR(machine_remove(credential_files[kind].staged_key, ret_error));
    }
    return ST_OK;
}

static enum status write_locked_files(struct init *i, struct error *ret_error)
{
    CLEANUP(close_cleanup) int lock = -1;

    RETURN_IF_ERROR(credentials_lock(&lock, ret_error));
    if (i->source)
        RETURN_IF_ERROR(discard_keys(ret_error));
    RETURN_IF_ERROR(credentials_certify_voter(&i->host, setup_get_lifetime_s(&i->arguments, LIFETIME_DEFAULT_S), ret_error));
    RETURN_IF_ERROR(client_config_write(HOST_LOCAL_URL, true, ret_error));
    return write_member_config(i, true, ret_error);
}

static enum status write_files(struct init *i, struct error *ret_error)
{
    RETURN_IF_ERROR(authority_install(buf_slice(&i->ca.certificate), buf_slice(&i->ca.key), true, ret_error));
    RETURN_IF_ERROR(write_locked_files(i, ret_error));
    printf("installed the CA and the certificates of %s\n", i->host.name);
    return ST_OK;
}

static enum status stage_and_commit(struct init *i, bool was_member, struct error *ret_error)
{
    RETURN_IF_ERROR(import_stage(i->source, &i->host, i->arguments.bump_revision, ret_error));
    if (was_member)
        RETURN_IF_ERROR(write_files(i, ret_error));
    return import_commit(i->source, ret_error);
}

/*
 * A member keeps its settings and keys until the data is staged, so that it can return to its old data after a failure. Any other machine
 * needs the settings first, or raftd could found an empty cluster after a reboot.
 */
static enum status import_source(struct init *i, struct error *ret_error)
{
    bool was_member = i->local.is_configured && !i->local.is_founding;
    enum status st;

    if (!was_member)
        RETURN_IF_ERROR(write_files(i, ret_error));
    st = stage_and_commit(i, was_member, ret_error);
    if (st != ST_OK)
        (void)!import_clean_up(&(struct error){0}); /* the first failure is the one to report */
    return st;
}

static enum status prepare_store(struct client *c, void *arg, struct error *ret_error)
{
    const struct init *i = arg;

    RETURN_IF_ERROR(user_ensure(c, &(struct user_spec){.name = "root", .is_admin = true}, ret_error));
    RETURN_IF_ERROR(import_update_registry(c, &i->host, ret_error));
    RETURN_IF_ERROR(user_ensure(c, &(struct user_spec){.name = i->host.user, .prefix = slice_of_text("/")}, ret_error));
    RETURN_IF_ERROR(users_enforce(c, ret_error));
    return i->source || i->is_hidden ? import_update_rollouts(c, i->keeps_host_files, ret_error) : ST_OK;
}

/* raftd is hidden until the store checks permissions, and says whether the hosts keep their files. */
static enum status open_to_clients(struct init *i, struct error *ret_error)
{
    if (i->is_hidden)
        RETURN_IF_ERROR(manager_do("stop", MACHINE_SERVICE, ret_error));
    /* From here on, a raftd that has lost its data fails to start. It would otherwise found a second cluster, without users. */
    RETURN_IF_ERROR(write_member_config(i, false, ret_error));
    return i->is_hidden ? manager_do("enable", MACHINE_SERVICE, ret_error) : ST_OK;
}

static void print_result(const struct init *i)
{
    printf("started member %s at %s, with TLS and authentication\n", i->host.name, i->host.address);
    if (i->keeps_host_files)
        puts("hosts keep their files until you publish their directory again; to make them all load the backup's files instead, run "
             "raftctl leases revoke " KEEP_LEASE_NAME);
    else if (i->source)
        puts("hosts that run raftctl sync now load the backup's files, and lose later changes");
}

static enum status found_cluster(struct init *i, struct error *ret_error)
{
    struct client_conf local = cluster_client_conf(i->is_hidden ? MEMBER_HIDDEN_URL : HOST_LOCAL_URL, true);

    INVARIANT(tls_get_key_id(buf_slice(&i->ca.certificate), i->token));
    if (i->local.has_data)
        RETURN_IF_ERROR(import_clean_up(ret_error));
    else if (i->source)
        RETURN_IF_ERROR(import_source(i, ret_error));
    else
        RETURN_IF_ERROR(write_files(i, ret_error));
    /* No machine may report or join before prepare_store has run. */
    RETURN_IF_ERROR(manager_do("stop", MACHINE_SIGNER_SERVICE, ret_error));
    RETURN_IF_ERROR(manager_do("enable", MACHINE_SERVICE, ret_error));
    RETURN_IF_ERROR(cluster_run(&local, i->arguments.timeout_ns, prepare_store, i, ret_error));
    RETURN_IF_ERROR(open_to_clients(i, ret_error));
    print_result(i);
    return ST_OK;
}

static enum status init(struct init *i, const struct command_call *call, struct error *ret_error)
{
    RETURN_IF_ERROR(machine_lock(MACHINE_SERVICE, ret_error));
    RETURN_IF_ERROR(check_machine(i, ret_error));
    RETURN_IF_ERROR(client_config_apply_no_mount(call, ret_error));
    i->host.sans = i->sans;
    if (i->local.has_data && !i->has_keep_option)
        i->keeps_host_files = i->local.keeps_host_files;
    else
        i->keeps_host_files = i->source && i->arguments.keeps_host_files;
    i->is_hidden = i->local.has_data ? i->local.is_hidden : i->keeps_host_files || access(MACHINE_CA_KEY, F_OK) == 0;
    if (i->source && i->local.has_data && !i->local.is_founding)
        fputs("raftctl: the data was imported earlier, and stays as it is now; to import it again, " REPLACE_DATA "\n", stderr);
    if (!i->local.has_data || i->local.is_founding) {
        RETURN_IF_ERROR(found_cluster(i, ret_error));
    } else {
        printf("this machine is already member %s at %s\n", i->host.name, i->host.address);
        RETURN_IF_ERROR(manager_do("enable", MACHINE_SERVICE, ret_error));
    }
    if (i->sans && i->local.has_data)
        RETURN_IF_ERROR(renewal_run(&(struct renewal_options){.is_forced = true, .sans = i->sans}, ret_error));
    RETURN_IF_ERROR(renewal_enable(ret_error));
    /* The first report shows that the signer works, which every join needs. */
    if (renewal_run(&(struct renewal_options){.timeout_ns = i->arguments.timeout_ns}, ret_error) != ST_OK)
        fprintf(stderr, "raftctl: warning: %s\n", ret_error->text);
    RETURN_IF_ERROR(client_config_mount(&(struct mount_config){.endpoints = HOST_LOCAL_URL, .prefix = "/", .has_member = true}, ret_error));
    printf("To add a machine: raftctl invite NAME ADDRESS | ssh ADDRESS raftctl join\n");
    return ST_OK;
}

static void init_fini(struct init *i)
{
    key_pair_fini(&i->ca);
    buf_fini(&i->proof.comments);
    free(i->source);
}

static enum status run_init(struct command_call *call, struct error *ret_error)
{
    CLEANUP(init_fini) struct init i = {.arguments = *(const struct setup_arguments *)call->conf};

    RETURN_IF_ERROR(setup_check_sans(&i.arguments, ret_error));
    i.sans = i.arguments.san;
    if (i.arguments.bump_revision && !*i.arguments.from)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--bump-revision needs --from BACKUP");
    i.has_keep_option = command_has_option(call, "keep-host-files");
    if (i.has_keep_option && !*i.arguments.from)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--keep-host-files needs --from BACKUP");
    if (*i.arguments.from) {
        i.source = realpath(i.arguments.from, NULL);
        if (!i.source)
            return error_set(ret_error, ST_NOT_FOUND, "--from %s: %s", i.arguments.from, strerror(errno));
    }
    RETURN_IF_ERROR(init(&i, call, ret_error));
    member_config_warn_of_sans(i.sans);
    return ST_OK;
}

const struct command init_command = {
    .name = "init",
    .arguments = "[NAME] [ADDRESS]",
    .summary = "Create a cluster on this machine, and mount it.",
    .details = "The cluster has TLS and users, and the mount is /mnt/raftfs. Repeat the command after a failure.\n"
               "NAME is the short host name by default. ADDRESS is needed if the machine has several.",
    .example = "raftctl init a 10.0.0.1",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    COMMAND_ROWS(rows),
    .run_fn = run_init,
};
