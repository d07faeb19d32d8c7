/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a directory of a git commit into a tree, by running git. Files are the committed bytes: the working tree, the index and
 * .gitattributes do not change them. Directories and executable files get mode 0755, and other files 0644.
 */
#ifndef CTL_TREE_GIT_H
#define CTL_TREE_GIT_H

#include "ctl/tree/tree.h"

struct git_commit {
    struct buf id, subject;
    int64_t time_s;            /* the committer's date, since 1970; 0: unknown */
    struct buf ambiguous_name; /* a name in the ref that git could read in several ways; empty: none */
};

/*
 * Fills an empty tree with `dir` as it is in the commit `ref` of the repository that contains it, and sorts it. `dir` need not exist in the
 * working tree. A submodule or a Git LFS pointer is an error unless the filter excludes it. An unsafe link is copied from the commit, never
 * from the disk. A partial clone fetches its missing files together. Free *ret_commit even after a failure.
 */
enum status tree_read_git(struct tree *t, const char *dir, const char *ref, const struct tree_filter *filter, struct git_commit *ret_commit,
                          struct error *ret_error) MUST_CHECK;
void git_commit_fini(struct git_commit *c);

enum git_ancestry { GIT_CONTAINS, GIT_LACKS, GIT_SHALLOW /* the clone has too little history to tell */ };
/* Finds out whether the commit `id` of the repository of `dir` contains `other`, which may be any text. */
enum status git_find_ancestry(const char *dir, const char *id, struct slice other, enum git_ancestry *ret_ancestry,
                              struct error *ret_error) MUST_CHECK;
/* Finds out whether the repository of `dir` has the commit `id`, which may be any text. A partial clone does not fetch it. */
enum status git_has_commit(const char *dir, struct slice id, bool *ret_has, struct error *ret_error) MUST_CHECK;

/*
 * Lists the untracked files that git ignores at or below `path`. Each is relative to `path`, and followed by a NUL; a nested repository ends
 * with '/'. Outside a working tree the list is empty, and git is not run.
 */
enum status git_list_ignored(const char *path, struct buf *ret_paths, struct error *ret_error) MUST_CHECK;
/* Returns whether git ignores the directory itself. */
bool git_ignores_directory(const char *dir);

/* An entry in the output of git ls-tree -z. */
struct git_entry {
    mode_t mode; /* as it is published; 0: a submodule */
    struct slice id;
    const char *path;
};
/* Parses one record, to which the result refers. Returns false if it is malformed, or if a name in the path is empty, "." or "..". Pure. */
bool git_entry_parse(const char *record, struct git_entry *ret_entry);

#endif
