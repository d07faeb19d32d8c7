/* SPDX-License-Identifier: Apache-2.0 */
/* The settings file of the unit raftfs-sync@, in the syntax of common/env_file.h. Pure. */
#ifndef CTL_SYNC_COMMANDS_UNIT_SETTINGS_H
#define CTL_SYNC_COMMANDS_UNIT_SETTINGS_H

#include "common/env_file.h"

#define SETTINGS_DIR CLIENT_DIR "/sync"

/* Initialize with zeros. */
struct settings {
    struct env_file variables;
    struct env_file extended;              /* has the variables whose syntax systemd lacks */
    struct env_file by_older[ENV_CURRENT]; /* the variables as each older systemd reads them */
    struct buf warnings;                   /* one per line */
};

/* Parses the bytes of the file `path`. Only a SYNC_ line that is not a setting fails. Messages name the line, and never quote a value. */
enum status settings_parse(struct settings *s, const char *path, struct slice bytes, struct error *ret_error) MUST_CHECK;
void settings_fini(struct settings *s);
/* Returns whether a variable can have this value because some release of systemd has read the file, or has skipped its line. */
bool settings_explain_value(const struct settings *s, const char *name, const char *value);
/* Appends the arguments of raftctl sync, each with a NUL. get_fn returns the value of a variable, or NULL. */
enum status settings_arguments(const char *path, const char *(*get_fn)(const char *name), struct buf *out,
                               struct error *ret_error) MUST_CHECK;

/* Builds a settings file. Initialize with zeros. */
struct settings_writer {
    struct buf lines, words;
    uint32_t used; /* a bit for each setting that has its line */
};
void settings_write_variable(struct settings_writer *w, const char *name, const char *value);
/* `option` has no dashes. It goes into SYNC_OPTIONS if it has no setting of its own, or is repeated. */
void settings_write_option(struct settings_writer *w, const char *option, const char *value);
/* Appends the file, and frees the writer. */
void settings_writer_finish(struct settings_writer *w, struct buf *out);

#endif
