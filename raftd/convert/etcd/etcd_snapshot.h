/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a snapshot of etcd 3.4 to 3.7, or the database file of a stopped member, into an import (mvcc/transfer.h). The leases with their
 * keys, the users and the roles are held in memory; the history is streamed (etcd_history.h).
 *
 * Functions fail with ST_CORRUPT, ST_BAD_ARGUMENT (not supported), ST_BUSY, ST_IO or ST_NO_SPACE. Their messages name the file.
 */
#ifndef RAFTD_CONVERT_ETCD_ETCD_SNAPSHOT_H
#define RAFTD_CONVERT_ETCD_ETCD_SNAPSHOT_H

#include <sys/stat.h>

#include "auth/auth.h"
#include "common/progress.h"
#include "mvcc/transfer.h"
#include "net/tls/digest.h"
#include "raftd/convert/etcd/bolt_reader.h"

/* Needs no cleanup. */
struct etcd_snapshot {
    /* Set by the caller. */
    const char *path;
    int fd; /* a regular file */
    struct progress *progress;
    /* Set by etcd_snapshot_open. */
    struct stat stat;
    struct bolt_reader bolt;
    enum etcd_hash { ETCD_HASH_VALID, ETCD_HASH_MISSING, ETCD_HASH_WRONG } hash; /* the SHA-256 trailer */
    uint8_t digest[DIGEST_SHA256_BYTES];                                         /* computed, of the file without the trailer */
};

/* Everything but the records and the leases themselves. Initialize with zeros. */
struct etcd_contents {
    char version[16]; /* etcd's cluster version, such as "3.5"; empty if the file has none */
    mvcc_rev revision, compact_revision;
    uint64_t key_count, lease_count, records_bytes;
    struct buf lease_summary; /* see leases_encode_summary */
    struct auth auth;
    uint64_t dropped_grants; /* see etcd_auth_read */
    bool has_corrupt_alarm;
};

/* Checks the meta pages and the trailer. A missing trailer is no error, nor is a wrong one with skip_hash_check. */
enum status etcd_snapshot_open(struct etcd_snapshot *s, bool skip_hash_check, struct error *ret_error) MUST_CHECK;
/* Adds the records and leases to the import, but does not finish it. May be called again. Free `contents` even after a failure. */
enum status etcd_snapshot_read(struct etcd_snapshot *s, const char *label, struct mvcc_import *import, struct etcd_contents *contents,
                               struct error *ret_error) MUST_CHECK;
void etcd_contents_fini(struct etcd_contents *contents);

#endif
