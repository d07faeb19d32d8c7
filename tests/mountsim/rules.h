/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Judges the answers of the mount by the history (doc/testing.md). An answer is true if one version of its path has its facts. That version
 * must not be older than the call's floor: what has arrived, what the mount has shown or written before the call, or what a lock promises to
 * its holder.
 */
#ifndef TESTS_MOUNTSIM_RULES_H
#define TESTS_MOUNTSIM_RULES_H

#include "tests/mountsim/journal.h"

enum question { QUESTION_STAT, QUESTION_READ, QUESTION_LIST, QUESTION_COUNT };

/* A call that reads, from its start to its answer. */
struct reading {
    enum question question;
    enum path path;
    bool is_by_stranger, holds_claim;
    int64_t held_rev;   /* the caller's lock promises this revision; 0: it holds none */
    int64_t left_rev;   /* the revision at which the caller last left a lock, whose release may have failed; INT64_MAX: it holds one */
    int64_t opened_rev; /* the store's revision when the open of a read returned */
    bool is_direct;     /* that open has chosen direct I/O */
    bool has_used_name; /* the process has used the file's name since the open */
    uint64_t mtime_ns;  /* that a stat has returned */
    /* Set by rules_begin_reading(). */
    struct moment begun;
    int64_t shown_rev, settled_rev, written_rev;
    int64_t chmod_rev, directory_chmod_rev; /* of the last local chmod of the path, and of its directory */
    uint64_t listings_begun;
    uint64_t notices_done; /* the number of the last invalidation, if all had reached the kernel; else 0 */
};

/* Forgets what the last mount has shown. */
void rules_on_mount(void);
/* From now on, every call must succeed and show the newest revision. */
void rules_expect_convergence(bool expects);

void rules_begin_reading(struct reading *r);
/* error: of the call, or 0. */
void rules_judge(const struct reading *r, int error, struct facts answer);
/* Judges a further read of a descriptor, which has shown `before`. */
void rules_judge_open_file(const struct reading *r, int error, struct slice before, struct slice content);
/* Returns whether any file has had that content. */
bool rules_was_content(const struct reading *r, struct slice content);

void rules_end_writing(const struct writing *w, int error);
/* Reports that a daemon has opened the path and keeps it open, or has closed it. */
void rules_note_kept_open(enum path p, bool is_open);

#endif
