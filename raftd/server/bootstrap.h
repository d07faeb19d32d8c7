/* SPDX-License-Identifier: Apache-2.0 */
/* The first phase of startup: it establishes the member's identity and enters the sandbox, before the log and the store are opened. */
#ifndef RAFTD_SERVER_BOOTSTRAP_H
#define RAFTD_SERVER_BOOTSTRAP_H

#include "raftd/datadir/data_dir.h"
#include "raftd/server/certificates.h"

/*
 * Opens the data directory and the certificates, and drops privileges. Call it before a second thread exists.
 * The caller closes dir and certificates, also after an error.
 */
enum status bootstrap_member(const struct conf *conf, struct data_dir *dir, struct certificates *certificates,
                             struct error *ret_error) MUST_CHECK;
/* Checks the directory's identity. A new one gets it from --initial-cluster, or by joining, which blocks for up to several seconds. */
enum status bootstrap_identity(const struct conf *conf, struct data_dir *dir, const struct certificates *certificates,
                               struct error *ret_error) MUST_CHECK;

#endif
