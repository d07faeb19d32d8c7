/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recognizes the files that a git filter has changed, by their content or by the attribute `filter` of gitattributes(5). git check-attr
 * cannot read the attributes of a commit before git 2.40, except through an index (see doc/design/decisions.md). Pure.
 */
#ifndef CTL_TREE_GIT_FILTERS_H
#define CTL_TREE_GIT_FILTERS_H

#include "ctl/tree/exclude.h"

/* Initialize with zeros. */
struct git_filters {
    struct exclude_scopes files;
    struct exclude_list macros;
};

/* Adds the .gitattributes of the directory `base`, which is empty or ends with '/'. Add the top directory's first: it defines the macros. */
void git_filters_add(struct git_filters *f, struct slice base, struct slice text);
void git_filters_fini(struct git_filters *f);
/* Returns whether a file has a filter other than Git LFS, whose pointers are recognized by their content. */
bool git_filters_apply_to(const struct git_filters *f, const char *path);

bool git_is_lfs_pointer(struct slice content);
bool git_is_encrypted(struct slice content); /* by git-crypt */

#endif
