/* SPDX-License-Identifier: Apache-2.0 */
/* Is the data of a member whole? Asked while nobody runs on it, and nothing is changed by it. */
#ifndef CTL_DATA_CHECK_H
#define CTL_DATA_CHECK_H

#include "common/error.h"

/* Prints a line for each thing that was looked at. ST_CORRUPT: it is damaged, and the way out; any other: it could not be looked at. */
enum status check_data(const char *path, struct error *ret_error) MUST_CHECK;

#endif
