/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts a raftd backup to an etcd snapshot. The history is streamed. Memory holds the leases, the users, and the location of each
 * record that a delta builds on.
 */
#ifndef RAFTD_CONVERT_ETCD_EXPORT_H
#define RAFTD_CONVERT_ETCD_EXPORT_H

#include "raftd/convert/backup_file.h"

struct etcd_export_options {
    int fd;                      /* an empty regular file, open for reading and writing; it is not synced */
    const char *name;            /* of that file, for messages */
    const char *storage_version; /* see etcd_write_end */
    uint64_t memory_bytes;       /* the limit for the leases and the locations; 0: none */
    /* Optional. Runs after each MiB of records; its failure ends the conversion. */
    enum status (*check_fn)(void *arg, struct error *ret_error);
    void *arg;
};

/*
 * Reads the backup, a regular file, twice. Blocks, and may run on any thread. Fails like backup_verify or check_fn, or with ST_IO or
 * ST_OVER_MEMORY.
 */
enum status etcd_export(struct backup_file *backup, const struct etcd_export_options *options, mvcc_rev *ret_revision,
                        struct error *ret_error) MUST_CHECK;

#endif
