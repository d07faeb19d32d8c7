/* SPDX-License-Identifier: Apache-2.0 */
/*
 * -o remount changes the kernel's flags of a running mount. All other options are fixed. mount(8) repeats them from fstab or a unit, so the
 * new process checks each one with the running process, through an ioctl on .status, which needs no store.
 */
#ifndef FSD_REMOUNT_H
#define FSD_REMOUNT_H

#include "fsd/client/op.h"
#include "fsd/mount.h"

/* Remounts c->dir. Changes nothing if c has a fixed option that the running mount lacks. */
enum status remount_run(const struct mount_conf *c, struct error *ret_error) MUST_CHECK;
/* Makes ops serve the requests of remount_run. c must outlive the session. */
void remount_wrap(struct fuse_lowlevel_ops *ops, const struct mount_conf *c);

#endif
