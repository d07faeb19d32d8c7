/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts the time that a call has waited in the kernel against its timeout. The kernel lets one call at a time change a directory, write
 * a file, or look up one name. Without a quorum, each of the calls in such a queue would otherwise get a whole timeout in turn.
 *
 * The kernel does not say when a call began. A request that follows a timeout on the same inode at once counts as queued since its
 * process has existed, or since the last timeout of that process or a descendant. It still gets a short time, in case the store is back.
 */
#ifndef FSD_CLIENT_KERNEL_QUEUE_H
#define FSD_CLIENT_KERNEL_QUEUE_H

#include <stdint.h>

#include "common/status.h"

#define KERNEL_QUEUE_CALLERS 256u /* the oldest is forgotten */

struct ino;
struct op;

struct kernel_queue {
    struct {
        int32_t pid;
        int64_t failed_ns;
    } callers[KERNEL_QUEUE_CALLERS];
    unsigned next;
};

/* Records that op, a request of the kernel, is failing because the store is unavailable. */
void kernel_queue_note_timeout(struct op *op);
/*
 * Moves the deadline of a new op forward if its call was queued for this directory or file. Not for a FLUSH: execve(2) sends one while it
 * can hold the lock that a reader of /proc/PID/stat needs.
 */
void kernel_queue_enter(struct op *op, const struct ino *i);
/* Call it when op's request ends. After a timeout, the progress of other transfers no longer extends the ops that wait for its keys. */
void kernel_queue_note_result(const struct op *op, enum status st);

#endif
