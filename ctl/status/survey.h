/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the directories whose running hosts reject a revision or fail their health check. It reads the hosts' reports
 * (proto/host_report.h), but only those that the user may read, so the members log no denial. The calls block.
 *
 * A survey that is updated repeatedly reads the reports again only if they have changed, and at most SURVEY_HOSTS_PER_S per second.
 */
#ifndef CTL_STATUS_SURVEY_H
#define CTL_STATUS_SURVEY_H

#include "ctl/client/client.h"

#define SURVEY_HOSTS_PER_S 1000
#define SURVEY_NAMES_MAX 3u

enum symptom { SYMPTOM_REJECTING, SYMPTOM_UNHEALTHY };

/* The hosts of one directory that have one symptom. */
struct finding {
    enum symptom symptom;
    struct buf path;      /* untrusted; without a final slash, unless it is "/" */
    struct buf names;     /* of the first SURVEY_NAMES_MAX hosts, escaped and separated by commas */
    size_t count;         /* of hosts with the symptom */
    size_t running_count; /* of all running hosts of the directory */
};

/* Initialize with zeros. */
struct survey {
    struct finding *findings; /* in the order of the reports' keys */
    size_t count, cap;
    /* private */
    struct buf version; /* identifies the state of the reports that were read */
    int64_t next_read_ns;
};

/* Needs a quorum. After a failure, the survey has no findings. A user who may read no report has none either, which is no failure. */
enum status survey_update(struct survey *s, struct client *c, struct error *ret_error) MUST_CHECK;
void survey_fini(struct survey *s);

#endif
