/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of --chmod, in the syntax of rsync: "D750,F640" or "go-w,Fa-x". Pure. */
#ifndef CTL_TREE_CHMOD_H
#define CTL_TREE_CHMOD_H

#include "ctl/tree/manifest.h"
#include "ctl/tree/tree.h"

struct chmod_rules {
    const char *text; /* empty: change nothing */
    mode_t umask;     /* limits a rule that names none of u, g, o and a */
};

/* Fails for a syntax error, and for rules that can set a set-ID bit other than the set-group-ID bit of a directory. */
enum status chmod_validate(const struct chmod_rules *r, struct error *ret_error) MUST_CHECK;
/* Returns whether valid rules let the group or others list a directory but not reach its files, as "640" does. `mode` is their result. */
bool chmod_blocks_directory(const struct chmod_rules *r, mode_t mode);
/* Returns what valid rules make of a mode, which includes the file type. */
mode_t chmod_result(const struct chmod_rules *r, mode_t mode);
/* Applies valid rules to the files and directories of a plan. A directory stays accessible to its owner. */
void chmod_apply(const struct chmod_rules *r, struct manifest *plan);

/* The same two steps for a tree that is to be published, which can have no set-ID bit at all. */
enum status chmod_validate_for_tree(const struct chmod_rules *r, struct error *ret_error) MUST_CHECK;
void chmod_apply_to_tree(const struct chmod_rules *r, struct tree *t);

#endif
