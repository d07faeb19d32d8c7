/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/raftctl.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/mem.h"
#include "ctl/data/restore.h"
#include "raftd/api/services/backup_sum.h"
#include "raftd/convert/backup_info.h"
#include "raftd/datadir/data_dir.h"
#include "tests/sim/report.h"

mvcc_rev raftctl_save(struct buf *bytes)
{
    struct backup_sum sum;
    struct backup_file file;
    struct backup_info info = {0};
    struct error error = {0};
    mvcc_rev rev;

    backup_sum_begin(&sum);
    backup_sum_add(&sum, bytes, true);
    backup_sum_end(&sum);
    backup_file_adopt(&file, fmemopen(bytes->data + bytes->start, buf_len(bytes), "r"), "backup");
    SIM_ASSERT(backup_verify(&file, "", &info, &error) == ST_OK, "backups: a saved file is unreadable: %s", error.text);
    rev = info.revision;
    backup_info_fini(&info);
    backup_file_close(&file);
    return rev;
}

static void write_file(const char *path, struct slice bytes)
{
    FILE *file = fopen(path, "we");

    INVARIANT(file && fwrite(bytes.data, 1, bytes.len, file) == bytes.len && fclose(file) == 0);
}

uint64_t raftctl_restore(struct slice backup, const struct restore_order *order)
{
    struct conf conf = {.cluster_id = order->token, .member_id = order->member_id};
    char path[sizeof conf.data_dir];
    struct restore_options options = {.path = path, .conf = &conf, .bump_revision = order->bump, .random_seed = order->random_seed};
    struct data_dir dir;
    struct error error = {0};
    uint64_t id;

    snprintf(conf.data_dir, sizeof conf.data_dir, "%s", order->dir);
    snprintf(path, sizeof path, "%s.backup", order->dir);
    write_file(path, backup);
    members_copy(&conf.initial, order->founders);
    for (struct member *row = conf.initial.list; row < conf.initial.list + conf.initial.count; row++) {
        free(row->name);
        row->name = mem_text("restored"); /* --initial-cluster names every member */
    }
    SIM_ASSERT(backup_restore(&options, &error) == ST_OK && data_dir_look(&dir, order->dir, &error) == ST_OK,
               "backups: a saved file cannot be restored: %s", error.text);
    id = dir.cluster_id;
    data_dir_close(&dir);
    members_fini(&conf.initial);
    INVARIANT(unlink(path) == 0);
    return id;
}
