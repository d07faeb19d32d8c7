/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Produces a snapshot in etcd's format for the Snapshot call. A bbolt file begins with pages that are known last, so it cannot be streamed.
 * A spool writes a backup to a temporary file, converts that to a second one, and then returns the second in parts.
 *
 * One worker thread does the file operations of all spools. The files are unlinked when they are created, so a crash frees their space.
 * A spool fails rather than take disk space whose lack would make the member compact its history or reject writes.
 */
#ifndef RAFTD_API_SERVICES_ETCD_SPOOL_H
#define RAFTD_API_SERVICES_ETCD_SPOOL_H

#include "raftd/api/core/context.h"

struct etcd_spool;

/* Starts a snapshot; needs api_enable_etcd_snapshots. ready_fn is as for backup_begin. */
struct etcd_spool *etcd_spool_begin(struct api *a, const char *storage_version, void (*ready_fn)(void *arg), void *arg);
/* Appends up to 1 MiB, or nothing if the caller has to wait for ready_fn. *ret_remaining is 0 only after the last bytes. */
enum status etcd_spool_step(struct etcd_spool *s, struct buf *out, uint64_t *ret_remaining, struct error *ret_error) MUST_CHECK;
/* Works like backup_is_unconfirmed, from the first bytes on. */
bool etcd_spool_is_unconfirmed(const struct etcd_spool *s);
void etcd_spool_end(struct etcd_spool *s); /* accepts NULL */
/* Stops the worker thread, after all spools have ended. */
void etcd_spools_fini(struct api *a);

#endif
