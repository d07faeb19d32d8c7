/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads a backup from a running cluster. The file appears complete or not at all. */
#ifndef CTL_DATA_SAVE_H
#define CTL_DATA_SAVE_H

#include "common/error.h"

/* raftctl snapshot save FILE [OPTIONS] */
enum status save_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

#endif
