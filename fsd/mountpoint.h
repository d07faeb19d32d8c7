/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The directory that is mounted on. When a raftfs dies its mount stays, and refuses every call: nobody takes the empty directory below for
 * the files, or writes there. The next mount takes its place.
 */
#ifndef FSD_MOUNTPOINT_H
#define FSD_MOUNTPOINT_H

#include "common/error.h"

/* Is it a directory, or a raftfs that has died? */
enum status mountpoint_check(const char *dir, struct error *ret_error) MUST_CHECK;
/* Unmount what has died there. Who is in it stays there, and is refused as before. */
enum status mountpoint_clear(const char *dir, struct error *ret_error) MUST_CHECK;
/* Fails if a mount on `dir` would hide `path`. A path whose directory does not exist yet passes. */
enum status mountpoint_check_outside(const char *dir, const char *path, struct error *ret_error) MUST_CHECK;

#endif
