/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A list of patterns with the rules of gitignore(5). The last pattern that matches a path decides. As in git, a malformed pattern matches
 * nothing. A match takes time in proportion to the product of the pattern's and the path's lengths. Pure.
 */
#ifndef CTL_TREE_EXCLUDE_H
#define CTL_TREE_EXCLUDE_H

#include "common/buf.h"

struct exclude_list {
    struct exclude_pattern *list;
    size_t count, cap;
};

/* Adds a pattern as it is: '#' and trailing spaces have no special meaning. It must not contain NUL. */
void exclude_add(struct exclude_list *x, struct slice pattern);
/* Adds the patterns in the text of a gitignore file. Returns false, and adds none, if it contains NUL, as UTF-16 does. */
bool exclude_add_lines(struct exclude_list *x, struct slice text);
void exclude_fini(struct exclude_list *x);

enum exclude_verdict { EXCLUDE_NO_MATCH, EXCLUDE_MATCHED, EXCLUDE_NEGATED };
/* `path` is relative, without a trailing '/'. Its parents are not examined: the caller skips the contents of an excluded directory. */
enum exclude_verdict exclude_match(const struct exclude_list *x, const char *path, bool is_dir);

/* Lists that each apply to the paths below one directory, as the .gitignore files of a repository do. Initialize with zeros. */
struct exclude_scopes {
    struct exclude_scope {
        struct buf base; /* empty, or ends with '/' */
        struct exclude_list patterns;
    } * list;
    size_t count, cap;
};

/* Returns a new empty list, which is valid until the next call. */
struct exclude_list *exclude_scopes_add(struct exclude_scopes *s, struct slice base);
void exclude_scopes_fini(struct exclude_scopes *s);
/* The deepest directory with a matching pattern decides. */
bool exclude_scopes_match(const struct exclude_scopes *s, const char *path, bool is_dir);

#endif
