/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The local side of publish and diff: a directory or its version in a git commit, without the excluded files. Unless an option asks for
 * them, it has no .git and no write permission for others.
 */
#ifndef CTL_CONFIG_SOURCE_H
#define CTL_CONFIG_SOURCE_H

#include "ctl/cli/command.h"
#include "ctl/config/source_values.h"
#include "ctl/tree/chmod.h"
#include "ctl/tree/exclude.h"
#include "ctl/tree/git.h"
#include "ctl/tree/path.h"

#define EXCLUDE_FILE_BYTES_MAX (1u << 20)
#define GIT_NAME ".git"

struct source_conf {
    const char *ref, *chmod; /* NULL: not given */
    struct slice excludes, exclude_files;
    bool copies_unsafe_links;
};

/* Option rows that fill the field `source` of a command's struct `type`. */
/* clang-format off */
#define SOURCE_OPTIONS(type)                                                                                      \
    {"git", OPTION_TEXT, offsetof(type, source.ref), NULL, 0, 0,                                                  \
     "REF\tRead the local directory as it is in this git commit, not from the working tree."},                    \
    {"exclude", OPTION_VALUES, offsetof(type, source.excludes), NULL, 0, 0,                                       \
     "PATTERN\tTreat the local files that match this gitignore pattern as absent."},                              \
    {"exclude-from", OPTION_VALUES, offsetof(type, source.exclude_files), NULL, 0, 0,                             \
     "FILE\tRead such patterns from a file in the format of .gitignore."},                                        \
    {"chmod", OPTION_LIST, offsetof(type, source.chmod), NULL, 0, 0,                                              \
     "MODES\tChange the modes of the local files as they are read, as rsync does: for example F600 or go-w."},    \
    {"copy-unsafe-links", OPTION_BOOL, offsetof(type, source.copies_unsafe_links), "false", 0, 0,                 \
     "Replace each symbolic link that leads out of the local directory with the file or directory that it names."}
/* clang-format on */

struct source {
    const char *ref;
    bool copies_unsafe_links, has_files;
    struct chmod_rules chmod;
    struct exclude_list patterns;      /* of --exclude */
    struct exclude_list git_patterns;  /* those of them whose last name is .git */
    struct exclude_list file_patterns; /* of --exclude-from, relative to the directory that is read */
    struct exclude_scopes gitignores;  /* those of git's own files again, relative to the absolute directory in which git applies them */
    /* After source_read: */
    struct git_commit commit; /* empty without --git */
    struct source_origin origin;
};

/* Checks the options, and reads the patterns. Call source_close even after a failure. */
enum status source_open(struct source *s, const struct source_conf *conf, struct error *ret_error) MUST_CHECK;
void source_close(struct source *s);

/*
 * Fills an empty tree, in which the files that equal the base may have only their digests (source_values.h). Warns on standard error of
 * files that are probably not what the user means. Call it once.
 */
enum status source_read(struct source *s, const char *dir, const struct source_base *base, struct tree *t,
                        struct error *ret_error) MUST_CHECK;
/* Warns of what is only harmful once it is published: a --chmod that closes directories. `t` is from source_read. */
void source_warn(const struct source *s, const struct tree *t);

/* What source_excludes_key knows from earlier calls. It starts zeroed, and borrows their keys. */
struct key_filter {
    struct slice previous, excluded; /* the last key whose directories were checked, and the last excluded directory */
    struct ancestor_budget budget;
};
/* Returns whether a key below the prefix, or one of its directories, is excluded. Call it in key order. */
bool source_excludes_key(const struct source *s, struct key_filter *f, struct slice prefix, struct slice key);

#endif
