/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A private store is imported through a backup, because its own data directory names a Unix socket as the founder's peer URL. A
 * temporary raftd serves that backup on a socket that no mount knows, so no write can come after it.
 */
#include "ctl/setup/cluster/import.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <grp.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/rng.h"
#include "common/subprocess.h"
#include "ctl/certs/bundle.h"
#include "ctl/certs/registry.h"
#include "ctl/config/rollback.h"
#include "ctl/data/restore.h"
#include "ctl/data/save.h"
#include "ctl/rollout/plan/keep_lease.h"
#include "ctl/rollout/plan/plan.h"
#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/machine/credentials.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/tree/path.h"
#include "fskeys/private_store.h"
#include "proto/pending.h"
#include "raftd/datadir/data_dir.h"

#define WORK_DIR MACHINE_DATA_DIR "/import"
#define WORK_BACKUP WORK_DIR "/embedded.backup"
#define WORK_DATA WORK_DIR "/data"
#define PROOF "/member/restored" /* inside member/, so that one rename commits the data and its proof */
#define BUMP_COMMENT "# The import had --bump-revision="
#define START_NS (3600 * NS_PER_S) /* a large store loads for minutes; the wait ends earlier if raftd exits */
#define OPEN_DIRS_MAX 8
#define CHANGES_PER_TXN 64 /* half of the default --max-txn-ops */

/* ---- a private store ---- */

static bool is_directory(const char *path)
{
    struct stat file;

    return stat(path, &file) == 0 && S_ISDIR(file.st_mode);
}

static enum status locate_store(const char *home, struct private_store *s, struct error *ret_error)
{
    bool fits = strlen(home) < sizeof s->home;

    *s = (struct private_store){0};
    if (fits) {
        snprintf(s->data_dir, sizeof s->data_dir, "%s/data", home);
        snprintf(s->client_url, sizeof s->client_url, "unix://%s/export.sock", home);
        snprintf(s->peer_url, sizeof s->peer_url, "unix://%s/peer.sock", home);
    }
    if (!fits || !data_dir_is_inhabited(s->data_dir))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "--from %s: not a private store; give the directory that raftctl embedded status shows, or a backup file", home);
    if (private_store_is_locked(s))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "--from %s: the private store is running, and could accept writes after the copy; unmount it, and run raftctl "
                         "embedded stop as its owner",
                         home);
    return ST_OK;
}

enum status import_check(const char *source, struct error *ret_error)
{
    struct private_store store;

    return is_directory(source) ? locate_store(source, &store, ret_error) : ST_OK;
}

/* Runs in the child. The cluster version is held, so that the release that made the store can still open it. */
static void exec_raftd(const struct private_store *s, const struct stat *owner, pid_t parent)
{
    char cluster[sizeof PRIVATE_STORE_NAME + sizeof s->peer_url], *no_variables[] = {NULL};
    /* clang-format off */
    const char *argv[] = {"raftd", "--name", PRIVATE_STORE_NAME, "--data-dir", s->data_dir, "--initial-cluster", cluster,
                          "--listen-client-urls", s->client_url, "--advertise-client-urls", s->client_url,
                          "--listen-peer-urls", s->peer_url, "--initial-advertise-peer-urls", s->peer_url,
                          "--hold-cluster-version", "--log-level", "error", NULL};
    /* clang-format on */

    snprintf(cluster, sizeof cluster, PRIVATE_STORE_NAME "=%s", s->peer_url);
    if (chdir("/") == 0 && setgroups(0, NULL) == 0 && setgid(owner->st_gid) == 0 && setuid(owner->st_uid) == 0 &&
        prctl(PR_SET_PDEATHSIG, SIGTERM) == 0 && getppid() == parent)
        execvpe(argv[0], (char **)(uintptr_t)argv, no_variables);
    fprintf(stderr, "raftctl: cannot run raftd: %s\n", strerror(errno));
    _exit(1);
}

static enum status save_backup(struct client *c, void *arg, struct error *ret_error)
{
    struct subprocess *raftd = arg;
    struct member_set members;
    enum status st = member_set_read(&members, c, true, ret_error); /* returns when the store has applied its whole log */

    member_set_fini(&members);
    if (st != ST_OK && subprocess_has_ended(raftd))
        return error_set(ret_error, ST_IO, "cannot open the private store; see the message of raftd above");
    if (st == ST_USER_EMPTY)
        return error_set(ret_error, st, "the private store needs a login; save a backup with raftctl snapshot save, and give it to --from");
    RETURN_IF_ERROR(st);
    return backup_save(c, WORK_BACKUP, true, ret_error);
}

static enum status export_store(const char *home, struct error *ret_error)
{
    struct private_store store = {0};
    struct client_conf conf = cluster_client_conf(store.client_url, true);
    struct stat owner;
    struct subprocess raftd = {.command = "raftd --name " PRIVATE_STORE_NAME, .limit_s = SUBPROCESS_LONG_S};
    struct error hang;
    pid_t parent = getpid();
    enum status st;

    RETURN_IF_ERROR(locate_store(home, &store, ret_error));
    raftd.pid = stat(store.data_dir, &owner) < 0 ? -1 : fork();
    if (raftd.pid < 0)
        return error_set(ret_error, ST_IO, "%s: cannot start the private store: %s", home, strerror(errno));
    if (raftd.pid == 0)
        exec_raftd(&store, &owner, parent);
    st = cluster_run(&conf, START_NS, save_backup, &raftd, ret_error);
    if (subprocess_stop(&raftd, &hang) != ST_OK)
        fprintf(stderr, "raftctl: warning: %s\n", hang.text);
    return st;
}

/* ---- the proof ---- */

static void append_proof(const char *source, int64_t bump_revision, struct buf *out)
{
    buf_append_text(out, "# The data was imported from ");
    escape_name(slice_of_text(source), out);
    buf_append_text(out, ".\n");
    if (bump_revision >= 0)
        buf_printf(out, BUMP_COMMENT "%" PRId64 ".\n", bump_revision);
}

static enum status write_proof(const char *source, int64_t bump_revision, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0};

    append_proof(source, bump_revision, &text);
    return machine_write(WORK_DATA PROOF, buf_slice(&text), MACHINE_ROOT, ret_error);
}

/* Up to release 0.7.0, the file was empty, and cluster.env got the lines before the import began. They prove nothing without the file. */
enum status import_read_proof(const char *source, struct import_proof *proof, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0}, line = {0};
    struct stat file;
    const char *bump;

    if (lstat(MACHINE_DATA_DIR PROOF, &file) < 0 || !S_ISREG(file.st_mode))
        return ST_OK;
    RETURN_IF_ERROR(machine_read(file.st_size ? MACHINE_DATA_DIR PROOF : MACHINE_CLUSTER_ENV, &text, ret_error));
    append_proof(source, -1, &line);
    proof->is_from_source = strstr(buf_text(&text), buf_text(&line)) != NULL;
    bump = strstr(buf_text(&text), BUMP_COMMENT);
    proof->bump_revision = bump ? strtoll(bump + strlen(BUMP_COMMENT), NULL, 10) : -1;
    if (proof->is_from_source && !file.st_size)
        append_proof(source, proof->bump_revision, &proof->comments);
    return ST_OK;
}

/* ---- the data directory ---- */

static uid_t raftd_uid; /* nftw passes no argument to its callback */
static gid_t raftd_gid;

static int change_owner(const char *path, const struct stat *file, int kind, struct FTW *position)
{
    CLEANUP(close_cleanup) int fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);

    (void)file, (void)kind, (void)position;
    if (fd < 0 || fchown(fd, raftd_uid, raftd_gid) < 0)
        return -1;
    return fsync(fd); /* or the rename could reach the disk first */
}

static int remove_file(const char *path, const struct stat *file, int kind, struct FTW *position)
{
    (void)file, (void)kind, (void)position;
    return remove(path);
}

static bool remove_work_dir(void)
{
    return nftw(WORK_DIR, remove_file, OPEN_DIRS_MAX, FTW_PHYS | FTW_DEPTH | FTW_MOUNT) == 0 || errno == ENOENT;
}

/* The token is random, so that clients also notice a second restore of the same backup. raftd ignores the token of restored data. */
static enum status restore(const char *backup, const struct host *host, int64_t bump_revision, struct error *ret_error)
{
    CLEANUP(conf_fini) struct conf conf = {0};
    static const char data[] = WORK_DATA;
    char cluster[sizeof host->name + sizeof host->peer_url], token[sizeof "ffffffffffffffff"], *no_variables[] = {NULL};
    /* clang-format off */
    const char *argv[] = {"raftd", "--name", host->name, "--data-dir", data, "--initial-advertise-peer-urls", host->peer_url,
                          "--initial-cluster", cluster, "--initial-cluster-token", token};
    /* clang-format on */

    snprintf(cluster, sizeof cluster, "%s=%s", host->name, host->peer_url);
    snprintf(token, sizeof token, "%" PRIx64, rng_seed_from_system());
    RETURN_IF_ERROR(conf_parse(&conf, COUNT_OF(argv), (char **)(uintptr_t)argv, no_variables, ret_error));
    RETURN_IF_ERROR(conf_check_self(&conf, ret_error));
    return backup_restore(&(struct restore_options){.path = backup, .conf = &conf, .bump_revision = bump_revision}, ret_error);
}

static enum status move_into_place(struct error *ret_error)
{
    if (nftw(WORK_DATA, change_owner, OPEN_DIRS_MAX, FTW_PHYS | FTW_DEPTH) != 0 ||
        rename(WORK_DATA "/member", MACHINE_DATA_DIR "/member") < 0)
        return error_set(ret_error, ST_IO, "cannot move the imported data to " MACHINE_DATA_DIR "/member: %s", strerror(errno));
    return machine_sync_dir(MACHINE_DATA_DIR, ret_error);
}

/* The data directory belongs to root during the import, so that the user raftd cannot put a link in the place of WORK_DIR. */
static bool make_work_dir(void)
{
    return (mkdir(MACHINE_DATA_DIR, 0700) == 0 || errno == EEXIST) && chown(MACHINE_DATA_DIR, 0, 0) == 0 &&
           chmod(MACHINE_DATA_DIR, 0700) == 0 && remove_work_dir() && mkdir(WORK_DIR, 0700) == 0;
}

enum status import_clean_up(struct error *ret_error)
{
    struct stat dir;

    RETURN_IF_ERROR(machine_find_account(&raftd_uid, &raftd_gid, ret_error));
    if (stat(MACHINE_DATA_DIR, &dir) < 0)
        return ST_OK;
    if (dir.st_uid != 0) { /* a service manager has given the files to raftd, which could now redirect their removal with a link */
        if (access(WORK_DIR, F_OK) == 0)
            fputs("raftctl: an interrupted import has left " WORK_DIR ", which you can delete\n", stderr);
        return ST_OK;
    }
    if (!remove_work_dir())
        fprintf(stderr, "raftctl: warning: cannot remove " WORK_DIR ": %s\n", strerror(errno));
    if (chown(MACHINE_DATA_DIR, raftd_uid, raftd_gid) < 0)
        return error_set(ret_error, ST_IO, MACHINE_DATA_DIR ": cannot give the directory to the user raftd: %s", strerror(errno));
    return machine_sync_dir(MACHINE_DATA_DIR "/..", ret_error);
}

enum status import_stage(const char *source, const struct host *host, int64_t bump_revision, struct error *ret_error)
{
    bool is_store = is_directory(source);

    RETURN_IF_ERROR(machine_find_account(&raftd_uid, &raftd_gid, ret_error));
    if (!make_work_dir())
        return error_set(ret_error, ST_IO, WORK_DIR ": cannot create an empty directory: %s", strerror(errno));
    if (is_store)
        RETURN_IF_ERROR(export_store(source, ret_error));
    RETURN_IF_ERROR(restore(is_store ? WORK_BACKUP : source, host, bump_revision, ret_error));
    return write_proof(source, bump_revision, ret_error);
}

enum status import_commit(const char *source, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf shown = {0};

    RETURN_IF_ERROR(move_into_place(ret_error));
    RETURN_IF_ERROR(import_clean_up(ret_error));
    escape_name(slice_of_text(source), &shown);
    printf("copied the data of %s, which you can delete when you no longer need it\n", buf_text(&shown));
    return ST_OK;
}

/* ---- the records of the old cluster ---- */

struct update {
    const struct host *host;
    struct credentials own;
    struct registry read, changes;
    unsigned change_count;
    enum status status;
    struct error *error;
};

static void update_fini(struct update *u)
{
    registry_fini(&u->read);
    registry_fini(&u->changes);
    credentials_fini(&u->own);
}

static void count_change(struct update *u)
{
    if (++u->change_count % CHANGES_PER_TXN == 0 && u->status == ST_OK)
        u->status = registry_commit(&u->changes, u->error);
}

static void update_machine(void *arg, const char *name, const void *record)
{
    Raftfs__MachineRecord m = *(const Raftfs__MachineRecord *)record;
    struct update *u = arg;

    if (strcmp(name, u->host->name) != 0) {
        m.is_missing = true;
        m.seen_s = clock_wall_ns() / NS_PER_S; /* for raftctl user prune, the age of the backup is no silence */
        registry_update(&u->changes, REGISTRY_MACHINES, name, record, &m);
        count_change(u);
        return;
    }
    for (size_t i = 0; i < m.n_key_ids; i++)
        if (!credentials_has_key(&u->own, m.key_ids[i]) && !field_has_text(m.key_ids, i, m.key_ids[i])) {
            registry_put(&u->changes, REGISTRY_DENIED, m.key_ids[i], slice_of_text(name));
            count_change(u);
        }
    registry_delete(&u->changes, REGISTRY_MACHINES, name); /* this machine's first report creates it again */
    count_change(u);
}

/* The CA files may have been saved during a rotation that the backup does not know, or the other way round. */
static enum status update_rotation(struct update *u, struct error *ret_error)
{
    bool has_next = buf_len(&u->own.next_ca.certificate) > 0;
    struct slice bundle = buf_slice(&u->own.ca.certificate), key = buf_slice(&u->own.ca.key);
    struct slice newest = has_next ? buf_slice(&u->own.next_ca.certificate) : bundle_find_for_key(bundle, key);
    Raftfs__Rotation *stored = NULL, rotation;
    CLEANUP(buf_fini) struct buf held = {0}, value = {0};
    char id[TLS_KEY_ID_BYTES];

    credentials_append_held_cas(&u->own, &held);
    RETURN_IF_ERROR(registry_get_rotation(&u->read, buf_slice(&held), &stored, ret_error));
    if (stored)
        return ST_OK;
    if (!tls_get_key_id(newest, id))
        return error_set(ret_error, ST_BAD_ARGUMENT, AUTHORITY_CANNOT_SIGN);
    raftfs__rotation__init(&rotation);
    rotation.phase = has_next ? RAFTFS__ROTATION__PHASE__TRUST : RAFTFS__ROTATION__PHASE__REISSUE;
    rotation.id = id;
    rotation.certificate = field_of_slice(newest);
    rotation.retired_ids = authority_list_others(bundle, id, &u->read.read.arena, &rotation.n_retired_ids);
    if (!rotation.n_retired_ids)
        registry_delete(&u->changes, REGISTRY_ROTATION, "");
    else if (envelope_encode(&rotation.base, &key, 1, &value))
        registry_put(&u->changes, REGISTRY_ROTATION, "", buf_slice(&value));
    else
        return error_set(ret_error, ST_BAD_ARGUMENT, AUTHORITY_CANNOT_SIGN);
    return ST_OK;
}

enum status import_update_registry(struct client *c, const struct host *host, struct error *ret_error)
{
    CLEANUP(update_fini) struct update u = {.host = host, .error = ret_error};

    registry_init(&u.read, c);
    registry_init(&u.changes, c);
    RETURN_IF_ERROR(credentials_load(&u.own, ret_error));
    RETURN_IF_ERROR(registry_list(&u.read, REGISTRY_MACHINES, update_machine, &u, ret_error));
    RETURN_IF_ERROR(u.status);
    if (u.change_count) {
        registry_delete(&u.changes, REGISTRY_INVITATIONS, NULL); /* they may have been used or revoked since the backup */
        RETURN_IF_ERROR(update_rotation(&u, ret_error));
    }
    return registry_commit(&u.changes, ret_error);
}

/* ---- the rollouts of the old cluster ---- */

static enum status handle_pending(struct client *c, Mvccpb__KeyValue *pending, bool cancels, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0};
    struct slice prefix;
    int64_t seconds, rev = 0;
    enum status st;

    if (!pending_parse(key_of(pending), &prefix, &seconds))
        return ST_OK;
    key_to_shell_path(prefix, &path);
    if (!cancels) {
        printf("the backup has an unconfirmed publication, which will be rolled back unless you run raftctl confirm %s\n", buf_text(&path));
        return ST_OK;
    }
    st = rollback_cancel(c, prefix, &pending, 1, false, &rev, ret_error);
    if (rev) {
        rollback_discard(c, pending);
        printf("canceled the rollback of the backup's unconfirmed publication to %s\n", buf_text(&path));
    }
    return st;
}

static enum status revoke_if_plan(struct client *c, const Mvccpb__KeyValue *kv, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};
    struct slice prefix;
    enum status st;

    if (!kv->lease || !staging_parse(key_of(kv), &prefix))
        return ST_OK;
    plan_key(prefix, PART_PLAN, &key);
    if (!slice_equal(key_of(kv), buf_slice(&key)))
        return ST_OK;
    st = rpc_revoke_lease(c, kv->lease, ret_error);
    return st == ST_LEASE_NOT_FOUND ? ST_OK : st; /* the plans of one rollout share a lease */
}

/* A plan of release 0.5.0 or earlier names no cluster, so its canaries would load the candidate again. */
static enum status revoke_plans(struct client *c, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set staged = {0};

    key_set_init(&staged);
    staged.is_keys_only = true;
    RETURN_IF_ERROR(listing_read_prefix(&staged, c, slice_of(STAGING_BEGIN, sizeof STAGING_BEGIN - 1), ret_error));
    for (size_t i = 0; i < staged.count; i++)
        RETURN_IF_ERROR(revoke_if_plan(c, staged.list[i], ret_error));
    return ST_OK;
}

enum status import_update_rollouts(struct client *c, bool keeps_host_files, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set pending = {0};

    key_set_init(&pending);
    RETURN_IF_ERROR(revoke_plans(c, ret_error));
    RETURN_IF_ERROR(rollback_read_pending(c, slice_of(NULL, 0), &pending, ret_error));
    for (size_t i = 0; i < pending.count; i++)
        RETURN_IF_ERROR(handle_pending(c, pending.list[i], keeps_host_files, ret_error));
    return keep_lease_set(c, keeps_host_files, ret_error);
}
