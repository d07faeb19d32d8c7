/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/data/export.h"

#include <inttypes.h>
#include <stddef.h>
#include <sys/stat.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "ctl/data/output_file.h"
#include "raftd/convert/etcd_export.h"

static enum status export_to(struct backup_file *backup, const char *path, struct error *ret_error)
{
    CLEANUP(output_file_close) struct output_file output = {.fd = -1, .dir_fd = -1};
    CLEANUP(buf_fini) struct buf shown = {0};
    mvcc_rev revision = 0;

    RETURN_IF_ERROR(output_file_open(&output, path, ret_error));
    RETURN_IF_ERROR(etcd_export(backup, &(struct etcd_export_options){.fd = output.fd, .name = path}, &revision, ret_error));
    progress_end(&backup->progress);
    RETURN_IF_ERROR(output_file_verify_backup(&output, ret_error));
    RETURN_IF_ERROR(output_file_commit(&output, ret_error));
    escape_name(slice_of_text(path), &shown);
    printf("%s: exported at revision %" PRId64 "; restore it with etcdutl snapshot restore\n"
           "An etcd snapshot has no authors or commit times; keep the backup if you need them.\n",
           buf_text(&shown), revision);
    return ST_OK;
}

static bool is_backup_itself(const struct backup_file *f, const char *path, const char *suffix)
{
    CLEANUP(buf_fini) struct buf name = {0};
    struct stat a, b;

    buf_printf(&name, "%s%s", path, suffix);
    return fstat(fileno(f->file), &a) == 0 && stat(buf_text(&name), &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

static enum status validate_paths(const struct backup_file *f, const char *path, struct error *ret_error)
{
    if (f->is_etcd)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: this is already an etcd snapshot; restore it with etcdutl snapshot restore",
                         f->path);
    if (!f->is_regular)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: cannot export from a pipe or device; copy the backup to a regular file first",
                         f->path);
    if (is_backup_itself(f, path, "") || is_backup_itself(f, path, OUTPUT_FILE_SUFFIX))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: writing this file would overwrite the backup; choose another name", path);
    return output_file_validate(path, ret_error);
}

enum status backup_export(const char *backup_path, const char *path, struct error *ret_error)
{
    CLEANUP(backup_file_close) struct backup_file backup = {0};

    RETURN_IF_ERROR(backup_file_open(&backup, backup_path, false, ret_error));
    RETURN_IF_ERROR(validate_paths(&backup, path, ret_error));
    return export_to(&backup, path, ret_error);
}

/* ---- the command ---- */

struct export_conf {
    const char *words[2];
};

static enum status run_export(struct command_call *call, struct error *ret_error)
{
    const struct export_conf *conf = call->conf;

    return backup_export(conf->words[0], conf->words[1], ret_error);
}

const struct command export_command = {
    .name = "snapshot export",
    .arguments = "BACKUP FILE",
    .summary = "Convert a backup to an etcd snapshot.",
    .details = "Keys, history, revisions, leases, users and roles are kept. Authors and commit times are not.",
    .example = "raftctl snapshot export backup.db etcd.db",
    .kind = COMMAND_LOCAL,
    COMMAND_CONF(struct export_conf),
    .run_fn = run_export,
};
