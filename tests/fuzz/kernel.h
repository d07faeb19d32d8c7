/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The kernel's side of a mount (FUSE protocol 7.38). It sends any request that a process could cause, for inodes and handles that it
 * has received and not forgotten. A reply that the real kernel would reject with EIO, or would misinterpret, fails an invariant.
 */
#ifndef TESTS_FUZZ_KERNEL_H
#define TESTS_FUZZ_KERNEL_H

#include "common/codec.h"

struct fuzz_kernel;

/* Creates the fake kernel. ret_fd receives the mount's end of the connection, which carries one message per packet. */
struct fuzz_kernel *fuzz_kernel_new(struct reader *in, int *ret_fd);
/* Frees the fake kernel. The mount must have replied to every request that it has read. */
void fuzz_kernel_free(struct fuzz_kernel *k);
/* Sends the next request drawn from the input, or nothing if that request is not possible now. */
void fuzz_kernel_ask(struct fuzz_kernel *k);
/* Makes callers exit and closes directories; files stay open. Returns false if some callers are still waiting. */
bool fuzz_kernel_leave(struct fuzz_kernel *k);
/* Reads the pending replies. */
void fuzz_kernel_take(struct fuzz_kernel *k);
/* Records that the mount has read this request. */
void fuzz_kernel_heard(struct fuzz_kernel *k, const void *request, size_t len);

#endif
