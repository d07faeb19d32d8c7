/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What has happened on the mount's machine: the calls that change paths or take locks, and the arrival of the store's revisions. The
 * rules find the causes of their exceptions here and in the history. The journal owns its entries until the next mount.
 */
#ifndef TESTS_MOUNTSIM_JOURNAL_H
#define TESTS_MOUNTSIM_JOURNAL_H

#include "tests/mountsim/history.h"

enum writing_kind {
    WRITING_OVERWRITE, /* these three open a file */
    WRITING_APPEND,
    WRITING_CREATE, /* O_EXCL, without a write */
    WRITING_MAKE,   /* mkdir or symlink */
    WRITING_CHMOD,
    WRITING_REMOVE,
    WRITING_RENAME,
    WRITING_LOCK, /* from the request to the close */
};

/* The start of a call. */
struct moment {
    int64_t ns;
    int64_t rev;         /* of the store */
    int64_t arrived_rev; /* its events and their invalidations had all arrived; 0: none yet */
};

/* A command that changes paths, or holds a lock. */
struct writing {
    enum writing_kind kind;
    enum path path, source; /* the second is that of a rename */
    uint32_t paths;         /* a bit for each that it can change */
    int32_t pid;
    uint32_t size; /* of the data that it writes */
    mode_t mode;   /* that it sets, or gives to a new file */
    bool exchanges;
    bool is_open; /* its open has succeeded */
    bool has_created;
    struct moment begun;
    int64_t ended_rev;
    int error;
    /* When it ceased to have an effect; INT64_MAX until then. A failed call can leave a commit or an invalidation behind. */
    int64_t ended_ns;
    struct writing *previous;
};

void journal_on_mount(void);
/* Notes which revisions have arrived, and which failed calls have no work left. Call it after each step. */
void journal_step(void);
struct moment journal_now(void);

/* Returns the journal's copy, in which the caller records its progress. */
struct writing *journal_begin(struct writing w);
void journal_end(struct writing *w, int error);
/* Returns the next older entry that had an effect at that time or later, or NULL. `after` NULL: the newest one. */
const struct writing *journal_next(const struct writing *after, int64_t since_ns);

/* Returns the newest rename of the path that had an effect at that time or later, or NULL. */
const struct writing *journal_find_rename(enum path p, int64_t since_ns);
/* Returns a bit for the path, and for each to or from which renames may have taken its inode since that time. */
uint32_t journal_follow_renames(enum path p, int64_t since_ns);

static inline bool writing_opens(const struct writing *w)
{
    return w->kind <= WRITING_CREATE;
}

/* A writer whose file is removed creates it again. */
static inline bool writing_may_create(const struct writing *w)
{
    return writing_opens(w) && (w->has_created || history_had_existence(w->path, false, w->begun.arrived_rev));
}

#endif
