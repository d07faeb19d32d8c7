/* SPDX-License-Identifier: Apache-2.0 */
/* The first phase of startup: it establishes the member's identity and enters the sandbox, before the log and the store are opened. */
#ifndef RAFTD_SERVER_BOOTSTRAP_H
#define RAFTD_SERVER_BOOTSTRAP_H

#include "raftd/datadir/data_dir.h"
#include "raftd/server/certificates.h"

/*
 * Opens the data directory and the certificates, and drops privileges. A new directory gets its identity from --initial-cluster, or
 * from the cluster that the member joins, which blocks for up to several seconds. Call it before a second thread exists.
 * The caller closes dir and certificates, also after an error.
 */
enum status bootstrap_member(const struct conf *conf, struct data_dir *dir, struct certificates *certificates,
                             struct error *ret_error) MUST_CHECK;

#endif
