/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the reports of all syncing hosts from this member's store, and keeps the verdict (hosts.h) on each directory.
 *
 * A "pass" visits every directory that has reports, in batches of a few milliseconds. It scans the index for the versions of the
 * directory's files and reports, and parses the reports only if one of the two has changed. Passes run only on request. After a pass the
 * census pauses like a heavy write (node_pause_ns), and reports get the last result meanwhile.
 */
#ifndef RAFTD_REPORT_CENSUS_H
#define RAFTD_REPORT_CENSUS_H

#include "net/event/loop.h"
#include "raftd/node/node.h"
#include "raftd/report/hosts.h"

#define CENSUS_BYTES_MAX (8u << 20)     /* of a result. Beyond half of it, directories list no hosts */
#define CENSUS_RESERVE_BYTES (2u << 20) /* of these, only for directories that raise an alert */
#define CENSUS_PREFIX_BYTES_MAX 1024u   /* a longer directory is not examined */
#define CENSUS_VERSIONS_MAX 16u         /* of one directory that are compared; missing hosts with further ones count as outdated */

struct census;

/* done_fn is called from the loop when a pass ends that census_request has left running. */
struct census *census_new(struct loop *loop, struct node *node, void (*done_fn)(void *arg), void *arg);
void census_free(struct census *c);
/* Starts a pass, unless one is running, the census pauses or the store is unchanged. A short pass ends within the call. */
void census_request(struct census *c);
bool census_is_running(const struct census *c);
/* Adds the last result to a diagnosed report, and says if hosts are missing from it. The report borrows it until the loop runs again. */
void census_add_to_report(const struct census *c, struct arena *a, Raftfs__ClusterReport *r);

#endif
