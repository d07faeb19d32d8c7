/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The settings file of the unit raftfs-sync@. Pure. Quotes, backslashes and continued lines mean what they do in systemd's
 * EnvironmentFile=. Beyond that it accepts "export", byte order marks and comments after a value, and it refuses what systemd would drop
 * or misread in silence.
 */
#ifndef CTL_SYNC_SETTINGS_H
#define CTL_SYNC_SETTINGS_H

#include "common/env_file.h"

/* Parses the bytes of the file `path` into an empty env_file. Errors name the line and the setting, and never quote a value. */
enum status settings_parse(const char *path, struct slice bytes, struct env_file *ret_file, struct error *ret_error) MUST_CHECK;
/* Appends the arguments of raftctl sync, each with a NUL. get_fn returns the value of a variable, or NULL. */
enum status settings_arguments(const char *path, const char *(*get_fn)(const char *name), struct buf *out,
                               struct error *ret_error) MUST_CHECK;

#endif
