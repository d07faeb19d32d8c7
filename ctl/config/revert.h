/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl revert: what a revision has changed becomes again what it was before. */
#ifndef CTL_CONFIG_REVERT_H
#define CTL_CONFIG_REVERT_H

#include "common/error.h"

enum status revert_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

#endif
