/* SPDX-License-Identifier: Apache-2.0 */
/* Brings this machine's certificates and trusted CAs up to date, and reports them to a signer. Prints each change. */
#ifndef CTL_SETUP_RENEWAL_H
#define CTL_SETUP_RENEWAL_H

#include <stdbool.h>
#include <stdint.h>

#include "common/error.h"

struct renewal_options {
    bool is_forced;     /* renew now. A voter then uses only its own files, and does not report */
    int64_t lifetime_s; /* 0: unchanged */
    int64_t timeout_ns; /* how long to wait for a signer; 0: try each endpoint once */
};

/* Blocks. A member's certificate is for the address in cluster.env. */
enum status renewal_run(const struct renewal_options *options, struct error *ret_error) MUST_CHECK;
/* Repeats renewal_run until the process ends, and prints its errors. */
_Noreturn void renewal_watch(void);
/* Enables and starts the renewal service and, if this machine has the CA's key, the signer. */
enum status renewal_enable(struct error *ret_error) MUST_CHECK;

#endif
