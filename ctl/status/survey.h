/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the hosts' reports from etcd, or from raftd before 0.7.0, and has raftd/report/hosts.h judge them. It reads only those that the
 * user may read, so the members log no denial. The calls block.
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

/* Needs a quorum. After a failure, the survey has no directories. A user who may read no report has none either, which is no failure. */
enum status survey_update(struct survey *s, struct client *c, struct error *ret_error) MUST_CHECK;
void survey_fini(struct survey *s);

#endif
