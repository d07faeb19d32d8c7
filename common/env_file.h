/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a file of NAME=VALUE lines, such as a unit's EnvironmentFile=, in the syntax of common/text_file.h. */
#ifndef COMMON_ENV_FILE_H
#define COMMON_ENV_FILE_H

#include "common/buf.h"
#include "common/error.h"

#define ENV_FILE_BYTES_MAX (1u << 20)

/* A zeroed struct is an empty file. */
struct env_file {
    struct buf settings; /* names and values in turn, each with a NUL */
};

/* A missing file is empty. An invalid line is ST_BAD_ARGUMENT. Call env_file_fini even after a failure. */
enum status env_file_read(struct env_file *f, const char *path, struct error *ret_error) MUST_CHECK;
/* Returns the last value of a variable, which the file owns, or NULL if it is unset or empty. */
const char *env_file_get(const struct env_file *f, const char *name);
void env_file_fini(struct env_file *f);

#endif
