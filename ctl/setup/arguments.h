/* SPDX-License-Identifier: Apache-2.0 */
/* The command line of the setup commands. */
#ifndef CTL_SETUP_ARGUMENTS_H
#define CTL_SETUP_ARGUMENTS_H

#include "common/options.h"

/* Each command has rows for the fields that it uses. */
struct setup_arguments {
    const char *words[2];
    const char *from, *prefix;
    int64_t timeout_ns, days;
    bool is_mount_only, is_replica, is_read_write;
};

#define SETUP_FIELD(name) offsetof(struct setup_arguments, name)
/* clang-format off */
#define SETUP_TIMEOUT_ROW {"timeout", OPTION_DURATION, SETUP_FIELD(timeout_ns), "1m", 1000000, INT64_MAX / 4, \
                           "Give up when a step makes no progress for this long."}
#define SETUP_DAYS_ROW {"days", OPTION_NUMBER, SETUP_FIELD(days), "365", 1, 3650, "Validity of the certificates, in days."}
/* clang-format on */

#endif
