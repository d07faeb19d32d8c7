/* SPDX-License-Identifier: Apache-2.0 */
/* The first part of raftctl join: exchanges an invitation for this machine's certificates. */
#ifndef CTL_SETUP_ISSUING_ENROLL_H
#define CTL_SETUP_ISSUING_ENROLL_H

#include "ctl/setup/issuing/invitation.h"
#include "ctl/setup/machine/member_config.h"

/* Blocks until the certificates are installed. A refused invitation changes no file that is in use. Safe to repeat. */
enum status enroll(const Raftfs__Invitation *invitation, const struct host *host, const struct local_member *local, int64_t timeout_ns,
                   struct error *ret_error) MUST_CHECK;

#endif
