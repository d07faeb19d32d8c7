/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/data/stopped_member.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/limits.h"

enum status stopped_member_become_owner(const char *path, struct user_ids *ret_before, struct error *ret_error)
{
    struct stat st;

    *ret_before = (struct user_ids){geteuid(), getegid()};
    if (ret_before->uid != 0 || stat(path, &st) < 0 || st.st_uid == 0)
        return ST_OK;
    if (setegid(st.st_gid) < 0 || seteuid(st.st_uid) < 0)
        return error_set(ret_error, ST_IO, "%s: cannot switch to the directory's owner (uid %u): %s; run raftctl as that user", path,
                         st.st_uid, strerror(errno));
    return ST_OK;
}

/* If this fails, the process goes on with fewer rights, and the next access reports that. */
void stopped_member_restore_user(const struct user_ids *before)
{
    if (seteuid(before->uid) == 0)
        (void)!setegid(before->gid);
}

static void on_keys_read(void *arg, uint64_t records, uint64_t total)
{
    struct progress *progress = arg;

    progress->in_percent = true;
    progress_update(progress, "reading keys", records, total);
}

void stopped_member_look(struct data_dir *dir, struct progress *progress, struct storage *ret_storage, struct storage_findings *ret_found)
{
    *ret_storage = (struct storage){.dir = dir,
                                    .keeps_entries = true,
                                    .store_options = {.memtable_bytes = MEMTABLE_BYTES,
                                                      .seal_entries = SEAL_ENTRIES_MAX,
                                                      .progress_fn = on_keys_read,
                                                      .progress_arg = progress},
                                    .wal_options = {.cluster_id = dir->cluster_id, .member_id = dir->member_id}};
    storage_look(ret_storage, ret_found);
}
