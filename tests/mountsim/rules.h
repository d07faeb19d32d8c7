/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Judges the answers of the mount by the history (doc/testing.md). An answer is true if one version of its path has its facts. That version
 * must not be older than the call's floor: what the mount has shown or written before the call, or what a lock promises to its holder.
 */
#ifndef TESTS_MOUNTSIM_RULES_H
#define TESTS_MOUNTSIM_RULES_H

#include "tests/mountsim/history.h"

enum question { QUESTION_STAT, QUESTION_READ, QUESTION_LIST, QUESTION_COUNT };

/* A call that reads, from its start to its answer. */
struct reading {
    enum question question;
    enum path path;
    bool is_by_stranger, holds_claim;
    int64_t held_rev;   /* the caller's lock promises this revision; 0: it holds none */
    int64_t left_rev;   /* the revision at which the caller last left a lock, whose release may have failed; INT64_MAX: it holds one */
    int64_t opened_rev; /* the store's revision when the open of a read returned */
    /* Set by rules_begin_reading(). */
    int64_t shown_rev, settled_rev, written_rev, begun_rev;
    uint64_t renames_ended, listings_begun;
    int64_t begun_ns;
    uint64_t notices_done; /* the number of the last invalidation, if all had reached the kernel; else 0 */
};

/* Forgets what the last mount has shown. */
void rules_on_mount(void);
/* Reports that the backup of that revision has just been restored. */
void rules_on_restore(int64_t backup_rev);
/* From now on, every call must succeed and show the newest revision. */
void rules_expect_convergence(bool expects);

void rules_begin_reading(struct reading *r);
/* error: of the call, or 0. */
void rules_judge(const struct reading *r, int error, struct facts answer);

/* A call of the mount that changes paths. */
struct writing {
    enum path from, to; /* of a rename */
    uint32_t paths;     /* a bit for each */
    bool is_rename;     /* it takes an inode to another path */
    bool is_opening;    /* it may create or truncate a file, which shows before it is committed */
    bool is_chmod;
    bool has_created; /* its open has found no file */
    uint32_t size;    /* of the content that it writes */
    int64_t begun_rev;
};

void rules_begin_writing(struct writing *w);
void rules_end_writing(const struct writing *w, int error);
/* Reports that a daemon has opened the path and keeps it open, or has closed it. */
void rules_note_kept_open(enum path p, bool is_open);
/* Checks the error of a call that says nothing about the tree. */
void rules_judge_error(const char *call, int error);

/* Records the outcome of an append to the log, whose record starts with its number. */
void rules_note_append(const struct writing *w, unsigned number, bool is_acknowledged);
void rules_judge_log(struct slice content);

#endif
