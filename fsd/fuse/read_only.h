/* SPDX-License-Identifier: Apache-2.0 */
/* Enforces -o ro together with -o inotify, whose replay thread needs a mount that the kernel takes for writable. */
#ifndef FSD_FUSE_READ_ONLY_H
#define FSD_FUSE_READ_ONLY_H

#include "fsd/client/op.h"

/* Makes every change fail with EROFS, in all views. No file can be opened for writing. Call it before replay_wrap. */
void read_only_wrap(struct fuse_lowlevel_ops *ops);

#endif
