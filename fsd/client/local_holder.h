/* SPDX-License-Identifier: Apache-2.0 */
/* Describes a process of this machine as the holder of a lock or a lease (fskeys/holder.h). */
#ifndef FSD_CLIENT_LOCAL_HOLDER_H
#define FSD_CLIENT_LOCAL_HOLDER_H

#include "fsd/fs.h"

/* Appends the holder's text. `process` is 0 if it is unknown. */
void local_holder_describe(struct fs *fs, uid_t uid, int32_t process, struct buf *out);
/* Returns the process that a thread creates a lease for: its own, or the parent of mkdir(1) and mktemp(1), which exit at once. */
int32_t local_holder_of_lease(int32_t thread);

#endif
