/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The reader for --config-file: YAML with etcd's keys, which are mostly the names of the options. It turns the file into a list of
 * settings, whose values are spelled as on a command line. Errors and warnings start with "NAME:LINE: ".
 */
#ifndef RAFTD_CONFIG_CONF_FILE_H
#define RAFTD_CONFIG_CONF_FILE_H

#include "common/options.h"

#define CONF_FILE_BYTES_MAX (64u << 10) /* also of a list once it is joined */
#define CONF_FILE_DEPTH_MAX 32u         /* of nesting, and of merge keys */
#define CONF_FILE_KEYS_MAX 2048u        /* after merge keys are expanded */

struct conf_setting {
    const struct option_row *row;
    char *value; /* empty: the key is there, but the option keeps its default */
    size_t line;
};

struct conf_file {
    struct conf_setting *settings; /* in the file's order, at most one for each row */
    size_t count, cap;
    struct buf warnings; /* lines about what is ignored; conf_file_apply passes them on */
};

/* Reads and parses a file. Returns ST_BAD_ARGUMENT for any failure. Call conf_file_fini in any case. */
enum status conf_file_read(struct conf_file *f, const char *path, struct error *ret_error) MUST_CHECK;
/* Parses the bytes of a file. `name` is for messages. */
enum status conf_file_parse(struct conf_file *f, const char *name, struct slice bytes, struct error *ret_error) MUST_CHECK;
/* Sets the options in `flags`, a struct conf_flags, whose texts then point into f. Appends a line to ret_warnings for each warning. */
enum status conf_file_apply(const struct conf_file *f, const char *name, void *flags, struct buf *ret_warnings,
                            struct error *ret_error) MUST_CHECK;
/* Returns the line that gives the option a value, or 0. */
size_t conf_file_line(const struct conf_file *f, const char *option);
void conf_file_fini(struct conf_file *f);

#endif
