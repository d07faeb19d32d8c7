/* SPDX-License-Identifier: Apache-2.0 */
/* Stops a publication that deletes more than the user means to. Files and symbolic links count; directories do not. */
#ifndef CTL_CONFIG_DELETE_GUARD_H
#define CTL_CONFIG_DELETE_GUARD_H

#include "ctl/tree/listing.h"
#include "ctl/tree/tree_diff.h"

struct delete_guard {
    struct slice limits; /* the values of --max-delete, which must all hold */
    bool is_dry_run;
    bool may_ask;
    bool is_allowed; /* the user has agreed, or a dry run has warned */
};

/* Fails with ST_NOT_UNDERSTOOD if a limit is neither N nor P%. A dry run and a check ask no question. */
enum status delete_guard_init(struct delete_guard *g, struct slice limits, bool is_dry_run, bool is_check_only,
                              struct error *ret_error) MUST_CHECK;
/*
 * Checks the difference d between `current` and `tree`. Without a limit, it asks once or fails if no file would remain, or if a directory
 * that was never published would lose over half of its files. A dry run only warns of those. Blocks.
 */
enum status delete_guard_check(struct delete_guard *g, struct client *c, const struct listing *current, const struct tree *tree,
                               const struct tree_diff *d, struct error *ret_error) MUST_CHECK;

#endif
