/* SPDX-License-Identifier: Apache-2.0 */
/* The command line of the setup commands. */
#ifndef CTL_SETUP_MACHINE_ARGUMENTS_H
#define CTL_SETUP_MACHINE_ARGUMENTS_H

#include "ctl/certs/identity.h"
#include "ctl/cli/command.h"

/* Each command has rows for the fields that it uses. */
struct setup_arguments {
    const char *words[2];
    const char *from;
    struct slice prefixes;
    const char *san; /* NULL: not given */
    int64_t timeout_ns, days, lifetime_s, valid_s, bump_revision, uses;
    bool is_mount_only, is_replica, is_tiebreaker, is_read_write, is_watching, are_programs_ready, is_floating, is_renewable;
    bool keeps_host_files, omits_mount;
};

#define SETUP_FIELD(name) offsetof(struct setup_arguments, name)
/* clang-format off */
#define SETUP_TIMEOUT_ROW {"timeout", OPTION_DURATION, SETUP_FIELD(timeout_ns), "1m", 1000000, INT64_MAX / 4, \
                           "Give up when a step makes no progress for this long."}
#define SETUP_SAN_ROW {"san", OPTION_LIST, SETUP_FIELD(san), NULL, 0, 0, \
                       "NAME\tA further host name or IP address for the member's certificate."}
#define SETUP_NO_MOUNT_ROW {"no-mount", OPTION_BOOL, SETUP_FIELD(omits_mount), "false", 0, 0, \
                            "Do not mount /mnt/raftfs, where all local users can read. The machine remembers this choice."}
#define SETUP_LIFETIME_ROWS \
    {"lifetime", OPTION_SECONDS, SETUP_FIELD(lifetime_s), NULL, LIFETIME_MIN_S, LIFETIME_MAX_S, \
     "DURATION\tValidity of the certificates, such as 90d or 12h. The default is 365d, or for renew the current one."}, \
    {"days", OPTION_NUMBER, SETUP_FIELD(days), NULL, 1, LIFETIME_MAX_S / DAY_S, "The lifetime in days, unless --lifetime is given."}
/* clang-format on */

static inline int64_t setup_get_lifetime_s(const struct setup_arguments *a, int64_t default_s)
{
    if (a->lifetime_s)
        return a->lifetime_s;
    return a->days ? a->days * DAY_S : default_s;
}

#define SETUP_SAN_NEEDS_MEMBER "--san is for the certificate of a member, and this machine only mounts; leave the option out"
enum status setup_check_sans(const struct setup_arguments *a, struct error *ret_error) MUST_CHECK;

#endif
