/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl publish: a directory of this machine becomes one of the store, in one revision. */
#ifndef CTL_CONFIG_PUBLISH_H
#define CTL_CONFIG_PUBLISH_H

#include "common/error.h"

enum status publish_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

#endif
