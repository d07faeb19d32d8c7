/* SPDX-License-Identifier: Apache-2.0 */
/* What a backup holds, and the data directory of a member of a new cluster that begins with it. */
#ifndef CTL_DATA_RESTORE_H
#define CTL_DATA_RESTORE_H

#include "common/error.h"
#include "raftd/config/conf.h"

struct restore_order {
    const char *path;        /* of the backup */
    const struct conf *conf; /* as the member will be started. Its data directory must hold no member */
    /* The store's revision will be higher by so much than the backup's, and nothing before it can be read; 0: it is the backup's. */
    int64_t bump_revision;
};

/* Prints a line for each thing that an operator may want to know. */
enum status backup_describe(const char *path, struct error *ret_error) MUST_CHECK;
enum status backup_restore(const struct restore_order *order, struct error *ret_error) MUST_CHECK;

#endif
