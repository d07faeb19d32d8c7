/* SPDX-License-Identifier: Apache-2.0 */
/* Formats a cluster report for people. The first line has the verdict, which is all that a monitoring system shows. Pure. */
#ifndef CTL_STATUS_SCREEN_H
#define CTL_STATUS_SCREEN_H

#include "common/buf.h"
#include "proto/report.h"

/*
 * Without shows_all, the lists of replicas, publications and problems of hosts are shortened to fit a screen.
 * counts_missing: missing hosts change the first line.
 */
void screen_format(const Raftfs__ClusterReport *r, bool shows_all, bool counts_missing, struct buf *out);

#endif
