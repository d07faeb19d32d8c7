/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/bootstrap.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "common/cleanup.h"
#include "common/log.h"
#include "common/rng.h"
#include "raftd/cluster/join.h"
#include "raftd/datadir/wal_dir.h"
#include "raftd/state/members/cluster_version.h"
#include "raftd/sandbox/privileges.h"

static enum status join_cluster(const struct conf *conf, struct data_dir *dir, struct tls_context *tls, struct error *ret_error)
{
    struct join_answer response = {0};
    enum status st = join_ask(conf, tls, &response, ret_error);

    if (st == ST_OK)
        st = data_dir_begin(dir, response.cluster_id, response.member_id, &response.founders, ret_error);
    members_fini(&response.founders);
    return st;
}

/* Checks the stored identity against the --initial-* flags. */
static enum status check_identity(const struct conf *conf, const struct data_dir *dir, struct error *ret_error)
{
    /* A cluster that was restored from a backup has a cluster id of its own. */
    bool differs = dir->member_id != conf->member_id || (dir->cluster_id != conf->cluster_id && !dir->is_restored);

    RETURN_IF_ERROR(data_dir_check_owner(dir, conf->member_id, ret_error));
    if (conf->tells_cluster && !conf->join && differs)
        log_warning("server.initial_flags_ignored",
                    "the --initial-* flags are ignored, because they differ from those that created the data directory; change peer URLs "
                    "with etcdctl member update, or use an empty directory for a new member path=%s",
                    conf->data_dir);
    return ST_OK;
}

static void log_version_hold(const struct data_dir *dir)
{
    if (dir->initial.level >= LEVEL_NOW)
        log_warning("cluster.hold_too_late",
                    "--hold-cluster-version has no effect: this member already requires the highest cluster version that it supports "
                    "cluster_version=%u",
                    dir->initial.level);
    else
        log_notice("cluster.version_held_by_flag",
                   "--hold-cluster-version: the cluster version is not raised while this member runs with the flag");
}

/* Runs before the sandbox would deny it. A failure does not stop the member; the first backup reports the problem again. */
static void make_backup_dir(const char *path)
{
    if (*path && mkdir(path, 0700) < 0 && errno != EEXIST)
        log_warning("backup.directory_failed", "cannot create the backup directory; create it or correct --backup-dir path=%s why=\"%s\"",
                    path, strerror(errno));
}

static enum status open_wal_dir(const struct conf *conf, struct data_dir *dir, struct error *ret_error)
{
    bool is_ignored = false;
    enum status st = wal_dir_open(dir, conf->flags.wal_dir, &is_ignored, ret_error);

    if (is_ignored)
        log_warning("storage.wal_dir_unused",
                    "--wal-dir has no effect, because the log is in the data directory; to use it, stop raftd and move the log's files "
                    "there from=%s to=%s",
                    dir->wal_path, conf->flags.wal_dir);
    return st;
}

enum status bootstrap_member(const struct conf *conf, struct data_dir *dir, struct certificates *certificates, struct error *ret_error)
{
    bool has_auto_tls = conf->flags.client_tls.auto_tls || conf->flags.peer_tls.auto_tls;

    if (!data_dir_is_inhabited(conf->data_dir))
        RETURN_IF_ERROR(conf_check_self(conf, ret_error));
    /* Certificates come first, so that a bad file leaves the disk unchanged. Generated ones need the data directory. */
    if (!has_auto_tls)
        RETURN_IF_ERROR(certificates_open(certificates, conf, ret_error));
    RETURN_IF_ERROR(data_dir_open(dir, conf->data_dir, rng_seed_from_system(), ret_error));
    RETURN_IF_ERROR(open_wal_dir(conf, dir, ret_error));
    if (has_auto_tls)
        RETURN_IF_ERROR(certificates_open(certificates, conf, ret_error));
    make_backup_dir(conf->flags.backup_dir);
    privileges_drop(conf, dir->has_wal_fd ? dir->wal_path : NULL);
    if (*dir->privacy.restricted)
        log_notice("server.data_dir_restricted", "other users could access the data directory; removed their permissions path=%s",
                   dir->privacy.restricted);
    if (*dir->privacy.exposed)
        log_warning("server.data_dir_exposed",
                    "other users can read or replace the data; unless only this member uses the volume, chown the directory to raftd's "
                    "user and run chmod 700 on it path=%s",
                    dir->privacy.exposed);
    if (conf->flags.hold_cluster_version)
        log_version_hold(dir);
    return ST_OK;
}

enum status bootstrap_identity(const struct conf *conf, struct data_dir *dir, const struct certificates *certificates,
                               struct error *ret_error)
{
    if (!dir->is_new)
        RETURN_IF_ERROR(check_identity(conf, dir, ret_error));
    else if (conf->join)
        RETURN_IF_ERROR(join_cluster(conf, dir, certificates->peer_dialer, ret_error));
    else
        RETURN_IF_ERROR(data_dir_begin(dir, conf->cluster_id, conf->member_id, &conf->initial, ret_error));
    return wal_dir_claim(dir, ret_error);
}
