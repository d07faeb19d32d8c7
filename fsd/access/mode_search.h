/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the modes that a file or directory had at a revision, and the last modes that it had afterwards. Pure: the caller reads the
 * revisions that mode_search_plan() names and passes each to mode_search_add(), until the plan is empty.
 *
 * A sample is the state of a name at one revision. The head is the sample of the current revision. The store does not say when a key was
 * deleted, so the search bisects each gap between two samples until they prove that the name led to the same file throughout.
 *
 * A rename onto an existing name keeps the key and its create revision. It shows as one revision that changes both the key and its
 * attributes, here called a replacement. After a replacement, both the last modes of the replaced file and those of the key count.
 *
 * A file that has not changed costs one sample, and a deleted one a few for each doubling of the number of revisions. A file with default
 * attributes costs about three samples for each write, because any of the writes could be a replacement.
 */
#ifndef FSD_ACCESS_MODE_SEARCH_H
#define FSD_ACCESS_MODE_SEARCH_H

#include <stdint.h>

#include "fsd/access/modes.h"

#define MODE_SEARCH_PLAN_MAX 60u /* samples in one plan; each takes two operations of a transaction */
#define MODE_SEARCH_HEAD 0       /* in a plan: the current revision */

struct mode_sample {
    int64_t rev; /* 0: no sample */
    bool exists;
    bool is_implicit;            /* a directory without a marker: create_rev and mod_rev are the create revision of its first key */
    int64_t create_rev, mod_rev; /* of the file's key or the directory's marker */
    int64_t attributes_rev;      /* the mod revision of the attribute key; 0: there is none */
    struct modes modes;
};

/* One file or directory, followed from from_rev to last.rev. */
struct mode_trace {
    int64_t from_rev; /* 0: no trace */
    struct mode_sample last;
    bool is_deleted;      /* by the revision after last.rev */
    int64_t replaced_rev; /* of the first replacement; 0: none */
    struct modes replaced;
};

/* What a search has learnt about a name. It stays true, so a later search for the same name can start from a copy. */
struct mode_facts {
    struct mode_sample head, past;
    struct mode_trace trace;
};

enum mode_question {
    MODES_AT_REV,    /* the modes at rev */
    MODES_SINCE_REV, /* the modes at rev, and the last modes of that file or directory */
    MODES_LATEST,    /* the current modes; if the name does not exist and rev is not 0, the last modes of what it led to at rev */
};

/* The caller sets the first five fields and zeroes the others. */
struct mode_search {
    enum mode_question question;
    bool is_dir;
    int64_t rev;
    int64_t head_rev_min; /* an older head is read again */
    struct mode_facts facts;
    struct mode_sample *ahead; /* samples after trace.last, in order */
    size_t ahead_count, ahead_cap;
};

/* Returns how many revisions are to be read next; 0: the search is complete. The head is always alone in its plan. */
size_t mode_search_plan(struct mode_search *s, int64_t ret_revs[MODE_SEARCH_PLAN_MAX]);
/* Adds a planned sample. A head must be at least as new as head_rev_min, and as rev unless the question is MODES_LATEST. */
void mode_search_add(struct mode_search *s, const struct mode_sample *sample, bool is_head);
/* Returns whether all modes that the question covers give the user these rights. The search must be complete. */
bool mode_search_allows(const struct mode_search *s, const struct local_user *user, unsigned rights);
/*
 * For a complete search of MODES_SINCE_REV. Returns the revision that removed the name or moved it away, or 0 if it has lasted. That is 0
 * for the file's last owner too.
 */
int64_t mode_search_gone_rev(const struct mode_search *s, uid_t user);
/* For a complete search of MODES_SINCE_REV for a directory. Returns whether the user may remove the files of other users from it. */
bool mode_search_allows_removal(const struct mode_search *s, const struct local_user *user);
void mode_search_fini(struct mode_search *s);

#endif
