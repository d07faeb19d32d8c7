/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides the state of each host of one directory, and the directory's problems. Pure. raftd feeds it from its store (census.h), and
 * raftctl from the keys of servers that report no hosts.
 *
 *     host_tally_init(&t, arena, prefix, &tree);
 *     host_tally_add(&t, name, &report, is_alive, false);      for each host
 *     directory = host_tally_finish(&t);
 *
 * All memory is in the arena, and does not grow with the number of hosts.
 */
#ifndef RAFTD_REPORT_HOSTS_H
#define RAFTD_REPORT_HOSTS_H

#include "proto/host_report.h"
#include "proto/report.h"

#define HOSTS_LISTED_MAX 20u
#define HOSTS_NAMED_MAX 3u /* in a message */

/* The worst come first. A host has the first state that applies to it, and also counts towards the problems of the later ones. */
enum tally_state {
    TALLY_UNHEALTHY,
    TALLY_REJECTED,
    TALLY_MODIFIED,
    TALLY_MISSING,
    TALLY_CANDIDATE,
    TALLY_PENDING,
    TALLY_UNKNOWN,
    TALLY_APPLIED,
    TALLY_STATE_COUNT
};

struct affected_hosts {
    unsigned count;
    const char *names[HOSTS_NAMED_MAX];
};

struct host_group {
    unsigned count; /* of the hosts that have this state */
    Raftfs__HostReport *listed[HOSTS_LISTED_MAX];
    struct affected_hosts affected; /* the hosts that it applies to */
};

struct host_tally {
    struct arena *arena;
    const struct tree_version *tree;
    Raftfs__DirectoryReport *directory;
    struct host_group groups[TALLY_STATE_COUNT];
    struct affected_hosts outdated; /* missing, and last seen failing or with other files */
    bool is_deleted;                /* set by the caller: the directory has no files, so its missing hosts raise no warning */
};

/* Borrows `tree`. If it is NULL, hosts are "unknown" instead of "applied" or "pending". Only hosts_outdated depends on it. */
void host_tally_init(struct host_tally *t, struct arena *a, struct slice prefix, const struct tree_version *tree);
/* Returns whether a missing host is outdated only by its revision. The caller may then compare the files, and pass has_same_files. */
bool host_tally_needs_files(const struct host_tally *t, const struct report *r);
void host_tally_add(struct host_tally *t, struct slice name, const struct report *r, bool is_alive, bool has_same_files);
Raftfs__DirectoryReport *host_tally_finish(struct host_tally *t);

/* Returns a deep copy in the arena. */
Raftfs__DirectoryReport *directory_copy(struct arena *a, const Raftfs__DirectoryReport *d);
/* Sorts the worst first, and then by prefix. */
void directories_sort(Raftfs__DirectoryReport **list, size_t count);

#endif
