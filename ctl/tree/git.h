/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a directory of a git commit into a tree, by running git. Files are the committed bytes: the working tree, the index and
 * .gitattributes have no effect. Directories and executable files get mode 0755, and other files 0644.
 */
#ifndef CTL_TREE_GIT_H
#define CTL_TREE_GIT_H

#include "ctl/tree/tree.h"

struct git_commit {
    struct buf id, subject;
};

/*
 * Fills an empty tree with `dir` as it is in the commit `ref` of the repository that contains it, and sorts it. `dir` need not exist in the
 * working tree. A submodule or a Git LFS pointer is an error unless the filter excludes it. Free *ret_commit even after a failure.
 */
enum status tree_read_git(struct tree *t, const char *dir, const char *ref, const struct tree_filter *filter, struct git_commit *ret_commit,
                          struct error *ret_error) MUST_CHECK;
void git_commit_fini(struct git_commit *c);

/* An entry in the output of git ls-tree -l -z. */
struct git_entry {
    mode_t mode; /* as it is published; 0: a submodule */
    size_t bytes;
    struct slice id;
    const char *path;
};
/* Parses one record, to which the result refers. Returns false if it is malformed, or if a name in the path is empty, "." or "..". Pure. */
bool git_entry_parse(const char *record, struct git_entry *ret_entry);

#endif
