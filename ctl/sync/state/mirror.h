/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The local side of raftctl sync: the target, and the state directory that doc/formats/sync.md describes. DIR is the directory that the
 * manifests list: the target itself or, if that is one file, its parent. An entry is foreign if sync did not create it. A lock on the state
 * directory excludes other processes.
 */
#ifndef CTL_SYNC_STATE_MIRROR_H
#define CTL_SYNC_STATE_MIRROR_H

#include "ctl/tree/chmod.h"
#include "ctl/sync/state/machine.h"
#include "ctl/sync/disk/walk.h"

#define MIRROR_ADDED "added"
#define MIRROR_BUILD "build"
#define MIRROR_CANDIDATE "candidate" /* a fetched tree that is only checked, and must not be rendered after a restart */
#define MIRROR_COMMITTING "committing"
#define MIRROR_DISPLACED "displaced"
#define MIRROR_EDITS "edits"
#define MIRROR_MANIFEST "manifest"
#define MIRROR_ORIGINAL "original"
#define MIRROR_OUTPUT "output"
#define MIRROR_PREVIOUS "previous"
#define MIRROR_PROVEN "proven"
#define MIRROR_RENDERED "rendered"
#define MIRROR_REWIND "rewind"
#define MIRROR_SCRUBBED "scrubbed"
#define MIRROR_SOURCE "source"

struct mirror_options {
    const char *target;
    const char *state_dir; /* empty: the state directory is beside the target, or inside it */
    struct slice prefix;   /* PATH with a final '/' */
    bool is_in_place, is_forced, has_render;
    struct owner owner;
    struct chmod_rules chmod;
};

struct mirror {
    struct mirror_options options;
    enum layout layout;          /* LAYOUT_UNKNOWN until the store shows whether PATH is a file */
    struct buf given;            /* the target as an absolute path, with its symbolic links */
    struct buf path, state_path; /* absolute, and without symbolic links */
    struct buf parent, name;     /* the two parts of `path` */
    struct buf state_parent;     /* --state-dir, resolved; or empty */
    int state_fd;
    struct loop_yield yield;
    struct manifest current;  /* the last version that was committed; empty before the first */
    struct manifest next;     /* the version that is being installed, unless the machine is idle */
    struct manifest previous; /* empty, or a cache of previous.manifest (kept_tree.h) */
    struct machine machine;
    struct machine stored; /* what the state directory says */
    bool is_intact;        /* as of the last scan: DIR has the current version */
    bool has_foreign;      /* as of the last scan: DIR has entries that the current version lacks */
    bool is_empty;         /* as of the last scan: DIR is missing or has no entries */
    bool needs_scrub;      /* the operator has asked for one (scrub.h) */
    bool is_scrubbed;      /* since the boot */
    bool is_undoing;       /* during an update: the store's tree comes from a rollback or a revert, of any revision */
    bool is_rewinding;     /* during a rewind, whose edits have been kept before it began */
    bool was_disk_full;    /* mirror_fail has seen ENOSPC or EDQUOT since the last kept_edits_make_room */
    int64_t edits_due_ns;  /* by the wall clock: when the next kept edit expires; 0: unknown */
};

/* Locks and loads the state directory. Fails if the first version would replace foreign files. Call mirror_close even after a failure. */
enum status mirror_open(struct mirror *m, const struct mirror_options *options, struct error *ret_error) MUST_CHECK;
void mirror_close(struct mirror *m);
/*
 * Returns true if a sync is running for the target, and has never installed and reloaded a version. Returns false if that is unknown. It
 * changes nothing in the state directory.
 */
bool mirror_has_never_worked(const struct mirror_options *options);
/* Opens the state directory again if it, or a directory above it, has been replaced. */
enum status mirror_reopen(struct mirror *m, struct error *ret_error) MUST_CHECK;
/* Returns the path of DIR. */
const char *mirror_dir(struct mirror *m);
/* Returns whether DIR stays in place, and may have foreign entries. */
bool mirror_is_shared(const struct mirror *m);
bool mirror_is_state_name(const char *name);
/* Returns whether that is the name of a state directory in --state-dir. */
bool mirror_is_apart_state_name(const char *name);
bool mirror_has_state_inside(struct mirror *m);
/* Returns whether the files in the state directory get hidden names (walk.h). */
bool mirror_hides(const struct mirror *m);
/* Fails if --state-dir is on another mount than the target's parent. */
enum status mirror_check_exchange(struct mirror *m, struct error *ret_error) MUST_CHECK;

/* Compares DIR with the current version. The caller sets up and frees `s`. */
enum status mirror_compare(struct mirror *m, struct scan *s, struct error *ret_error) MUST_CHECK;
/* Returns whether, as of the last comparison, an exchange would replace foreign entries without --force. */
bool mirror_is_obstructed(const struct mirror *m);
/* Calls mirror_compare, and fails if DIR is obstructed. */
enum status mirror_scan(struct mirror *m, struct error *ret_error) MUST_CHECK;
/* Returns whether another sync has a file in DIR that `plan` would add. If so, appends its path, that sync's PATH, and its manifest. */
bool mirror_find_claim(struct mirror *m, const struct manifest *plan, struct buf *ret_path, struct buf *ret_prefix,
                       struct buf *ret_manifest);

/* Makes the state directory agree with m->machine. When the machine has become idle after a commit, `next` becomes `current`. */
enum status mirror_store(struct mirror *m, struct error *ret_error) MUST_CHECK;
/* Replaces a file of the state directory through NAME.tmp, and flushes both the file and the directory. */
enum status mirror_write(struct mirror *m, const char *name, struct slice bytes, struct error *ret_error) MUST_CHECK;
/* A missing or corrupt file gives an empty manifest. */
enum status mirror_load(struct mirror *m, const char *name, struct manifest *ret_manifest, struct error *ret_error) MUST_CHECK;
enum status mirror_save(struct mirror *m, const char *name, const struct manifest *manifest, struct error *ret_error) MUST_CHECK;
/* Saves a manifest that may get lost: it is not flushed, and errors are ignored. */
void mirror_cache(struct mirror *m, const char *name, const struct manifest *manifest);

/* Returns the modification time of `name` in the state directory, or 0. */
int64_t mirror_get_time_ns(const struct mirror *m, const char *name);
/* Sets that time, and ignores errors. */
void mirror_set_time(const struct mirror *m, const char *name, int64_t time_ns);

/* Renames `name` in the state directory, if it exists, for mirror_tidy to remove it. Freeing its blocks would delay the reload. */
enum status mirror_discard(struct mirror *m, const char *name, struct error *ret_error) MUST_CHECK;
/* Renames `from` in the state directory to `to`, and discards what had that name. */
enum status mirror_replace(struct mirror *m, const char *from, const char *to, struct error *ret_error) MUST_CHECK;
/* Builds `name` for the number 1, and `name`.N for a higher one. */
void mirror_number_name(const char *name, uint32_t number, struct buf *ret_name);
/* Returns the first number, from this one on, whose name is unused in the state directory. */
uint32_t mirror_find_unused(struct mirror *m, const char *name, uint32_t number);
/* Renames `from` in the state directory to `to`, with the first unused number. */
enum status mirror_keep(struct mirror *m, const char *from, const char *to, struct error *ret_error) MUST_CHECK;
/* Hides the files that are left over from an update. build/ must be neither installed nor exchanged later, if it is included. */
void mirror_hide_leftovers(struct mirror *m, bool includes_build);
/* Removes what has been discarded, and hides a rejected version. What it cannot remove does not stop updates. */
enum status mirror_tidy(struct mirror *m, struct error *ret_error) MUST_CHECK;

/* Sets the message for errno after an operation on `name` in the state directory. Returns ST_IO. */
enum status mirror_fail(struct mirror *m, const char *what, const char *name, struct error *ret_error);

#endif
