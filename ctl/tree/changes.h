/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The list of changes that becomes one revision, in the form of steps (ctl/client/step_list.h). changes_commit encodes it as a transaction
 * or, if it is too large for one, as a staged commit. Keys are copied; values are borrowed.
 */
#ifndef CTL_TREE_CHANGES_H
#define CTL_TREE_CHANGES_H

#include "ctl/client/key_set.h"
#include "ctl/client/step_list.h"

/* A put with a lease, which requires that the key still has the mod revision old_rev. Only a transaction can carry it. */
struct leased_put {
    struct slice key, value;
    int64_t old_rev;
    int64_t lease;   /* that of a new key is revoked and set to 0 before a staged commit, so that a killed upload leaves nothing */
    bool is_written; /* set by changes_commit */
};

struct changes {
    struct slice directory;     /* the prefix that holds everything that `steps` and `rollback` touch */
    struct slice permitted;     /* a key or prefix that the user may write; by default the directory */
    struct step_list head;      /* one required step, already begun; it may reach outside the directory */
    struct step_list steps;     /* a step with conditions is skipped if they fail, unless it is required */
    struct step_list rollback;  /* runs after confirm_seconds unless the revision is confirmed (proto/pending.h) */
    int64_t confirm_seconds;    /* 0: no rollback */
    const struct key_set *base; /* set by changes_require_unchanged */
    struct leased_put *extra;   /* may be NULL; it is left out of a staged commit, and if the store refuses it */
    bool was_staged;            /* set by changes_commit */
    bool is_dry_run;            /* check sizes, permissions and free space, and change nothing */
    bool is_rollback;           /* see struct staged_commit */
};

void changes_init(struct changes *ch, struct slice directory, bool is_dry_run);
void changes_fini(struct changes *ch);

/* Requires that the keys in [from, end) are still those in `base`, which is sorted and the same in all calls. */
void changes_require_unchanged(struct changes *ch, const struct key_set *base, struct slice from, struct slice end);
/* Makes those requirements refer to another reading of the same ranges. */
void changes_rebase(struct changes *ch, const struct key_set *base);

/*
 * Commits the changes; do not repeat that if was_staged. Blocks. *ret_rev is the new revision, the current one after a dry run, or 0 if a
 * required condition failed, or the lease of a step is no longer usable, and nothing changed. The error message says if the outcome is
 * unknown. The steps with a lease follow a staged commit in further revisions, and a warning names each file for which that fails.
 */
enum status changes_commit(struct changes *ch, struct client *c, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;
/* Fails as a dry run would, but sends only the largest value if that proves enough. The changes can still be committed. Blocks. */
enum status changes_check_limits(const struct changes *ch, struct client *c, struct error *ret_error) MUST_CHECK;

#endif
