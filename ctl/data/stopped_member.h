/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the files of a stopped member for reading, for raftctl check and raftctl snapshot salvage. */
#ifndef CTL_DATA_STOPPED_MEMBER_H
#define CTL_DATA_STOPPED_MEMBER_H

#include <sys/types.h>

#include "common/progress.h"
#include "raftd/datadir/storage.h"

struct user_ids {
    uid_t uid;
    gid_t gid;
};

/*
 * Switches from root to the owner of the directory, because raftd's files are accessible only to their owner. Sets *ret_before in any
 * case.
 */
enum status stopped_member_become_owner(const char *path, struct user_ids *ret_before, struct error *ret_error) MUST_CHECK;
void stopped_member_restore_user(const struct user_ids *before);
/* Runs storage_look on a directory that data_dir_look has opened. The caller closes ret_storage->store and frees the findings. */
void stopped_member_look(struct data_dir *dir, struct progress *progress, struct storage *ret_storage, struct storage_findings *ret_found);

#endif
