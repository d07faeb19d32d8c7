/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Creates the data directory of a cluster's first member from a source: a backup, an etcd snapshot, or the directory of a stopped
 * private store. The source keeps its data. Sources are absolute paths.
 */
#ifndef CTL_SETUP_CLUSTER_IMPORT_H
#define CTL_SETUP_CLUSTER_IMPORT_H

#include <stdint.h>

#include "ctl/client/client.h"
#include "ctl/setup/machine/host.h"

/* Rejects a directory that is not a private store, or whose store is running. */
enum status import_check(const char *source, struct error *ret_error) MUST_CHECK;
/* Blocks until the data is in a temporary directory. Each import gets a new cluster ID. Call import_clean_up after a failure. */
enum status import_stage(const char *source, const struct host *host, int64_t bump_revision, struct error *ret_error) MUST_CHECK;
/* Moves the staged data into place, where it appears completely or not at all. Call import_clean_up after a failure. */
enum status import_commit(const char *source, struct error *ret_error) MUST_CHECK;
/* Removes the temporary files of an import, also of an interrupted one, and gives the data directory to the user raftd. */
enum status import_clean_up(struct error *ret_error) MUST_CHECK;

/* Where the member's data came from. */
struct import_proof {
    bool is_from_source;
    int64_t bump_revision; /* -1: release 0.5.0 or earlier did not record it */
    struct buf comments;   /* of an import by release 0.7.0 or earlier: the lines that cluster.env must keep; the caller frees them */
};
/* Fills a zeroed proof. */
enum status import_read_proof(const char *source, struct import_proof *proof, struct error *ret_error) MUST_CHECK;

/*
 * Adapts what the imported store says about machines to the new cluster, whose only member is `host`: denies the earlier keys of that
 * name, marks all other machines as missing, revokes the invitations, and makes the rotation match this machine's CA files. It changes
 * nothing in a store without such records. No signer may run meanwhile. Safe to repeat.
 */
enum status import_update_registry(struct client *c, const struct host *host, struct error *ret_error) MUST_CHECK;
/*
 * Ends the rollouts in waves, and sets whether hosts keep their files (ctl/rollout/plan/keep_lease.h). If they do, it cancels the pending
 * rollbacks, which would count as publications; otherwise it names them. It needs the user root and authentication. Safe to repeat.
 */
enum status import_update_rollouts(struct client *c, bool keeps_host_files, struct error *ret_error) MUST_CHECK;

#endif
