/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the hosts' reports from etcd, and has raftd/report/hosts.h judge them. The calls block.
 *
 * A survey that is updated repeatedly reads the reports again only if they have changed, and at most SURVEY_HOSTS_PER_S per second.
 */
#ifndef CTL_STATUS_SURVEY_H
#define CTL_STATUS_SURVEY_H

#include "ctl/client/client.h"
#include "proto/report.h"

#define SURVEY_HOSTS_PER_S 1000

/* Initialize with zeros. */
struct survey {
    Raftfs__DirectoryReport **directories; /* the worst first */
    size_t count;
    /* private */
    struct arena arena;
    struct buf version; /* identifies the state of the reports that were read */
    int64_t next_read_ns;
};

/* Needs a quorum. After a failure, the survey has no directories. A user who may not read all reports has none either, which is no failure. */
enum status survey_update(struct survey *s, struct client *c, struct error *ret_error) MUST_CHECK;
void survey_fini(struct survey *s);

#endif
