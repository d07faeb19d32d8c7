/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl check: verifies the data directory of a stopped member without changing it. */
#ifndef CTL_DATA_CHECK_H
#define CTL_DATA_CHECK_H

#include "common/error.h"

/* Prints one line per part checked. ST_CORRUPT comes with recovery advice; any other error means that the check is incomplete. */
enum status check_data(const char *path, struct error *ret_error) MUST_CHECK;

#endif
