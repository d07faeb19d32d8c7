/* SPDX-License-Identifier: Apache-2.0 */
/* The settings file of the unit raftfs-sync@, in the syntax of common/env_file.h. Pure. */
#ifndef CTL_SYNC_SETTINGS_H
#define CTL_SYNC_SETTINGS_H

#include "common/env_file.h"

/* Initialize with zeros. */
struct settings {
    struct env_file variables;
    struct env_file extended; /* has the variables that systemd drops, or reads with another value */
    struct buf warnings;      /* one per line */
};

/* Parses the bytes of the file `path`. Only a SYNC_ line that is not a setting fails. Messages name the line, and never quote a value. */
enum status settings_parse(struct settings *s, const char *path, struct slice bytes, struct error *ret_error) MUST_CHECK;
void settings_fini(struct settings *s);
/* Appends the arguments of raftctl sync, each with a NUL. get_fn returns the value of a variable, or NULL. */
enum status settings_arguments(const char *path, const char *(*get_fn)(const char *name), struct buf *out,
                               struct error *ret_error) MUST_CHECK;

#endif
