/* SPDX-License-Identifier: Apache-2.0 */
/* Why a call or a commit has failed, for the log and for .status/last_error (fsd/client/failures.h). */
#ifndef FSD_INODE_FAILURE_REASON_H
#define FSD_INODE_FAILURE_REASON_H

#include <stdbool.h>
#include <stdint.h>

#include "common/status.h"

/* What is known about a failure besides its errno. All fields may be zero. */
struct failure_reason {
    enum status status;         /* of the failed request; ignored unless it maps to the errno */
    bool is_write;              /* the call changes the store */
    const char *cause, *remedy; /* static texts that override the status */
    int64_t old_rev;            /* fh->old_rev of the handle whose commit has failed */
};

#endif
