/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The note of a revision: its message and git commit. It is the value of the stamp (proto/attributes.h) of the directory that the revision
 * changed, as a raftfs.Note. So it needs no other permission or cluster version, and programs that do not know it ignore it. The next write
 * of the stamp replaces it; older notes are in the history until that is compacted.
 *
 * Every publication has a note, which may be empty. It shows raftctl sync that the change is complete.
 */
#ifndef CTL_TREE_NOTE_H
#define CTL_TREE_NOTE_H

#include "ctl/tree/changes.h"
#include "ctl/tree/listing.h"

#define NOTE_MESSAGE_BYTES_MAX 16384u
#define NOTE_COMMIT_DIGITS 12 /* that lists show of a commit ID */

/* Any part may be empty. */
struct note {
    struct slice message, commit;
    int64_t rollback_of;      /* the revision that publish --wait has rolled back with this one */
    int64_t revert_of;        /* the oldest revision that raftctl revert has undone with this one */
    struct slice pending_key; /* that the revision has written for a parent directory; such a note has nothing else */
};

/* Checks the value of --message, which may be NULL. Fails with ST_NOT_UNDERSTOOD. */
enum status note_check_message(const char *message, struct error *ret_error) MUST_CHECK;
/* Adds a note to complete changes, in the stamp of ch->directory or of one of its subdirectories. */
void note_add(const struct note *n, struct slice directory, struct changes *ch);
/* Works as note_add for several distinct directories. */
void note_add_each(const struct note *n, const struct slice *directories, size_t count, struct changes *ch);
/* Returns false if the stamp has no note. The texts are allocated in the arena. */
bool note_decode(const Mvccpb__KeyValue *stamp, struct arena *arena, struct note *ret_note);
/* Returns whether the last write to the tree is a publication of exactly this directory. */
bool note_is_last_write(const struct listing *l, struct slice prefix);
/* Returns a publication that the revision `rev` contains and that, by a note of the tree, was rolled back later; or 0. */
int64_t note_find_rolled_back(const struct listing *l, int64_t rev);
/* Returns whether a note of the tree says that a revision which `rev` contains was reverted later. */
bool note_reverts(const struct listing *l, int64_t rev);
/* Returns whether the tree has a note that is later than `rev`. */
bool note_exists_after(const struct listing *l, int64_t rev);
/* Returns the stamp if the tree's last write has a note with a pending key, and appends that key. Otherwise returns NULL. */
const Mvccpb__KeyValue *note_find_pending(const struct listing *l, struct buf *ret_key);
/* Finds out whether the last write to a tree has a note: in the tree, or in a parent that the user may read. Blocks. */
enum status note_find_last(const struct listing *l, struct client *c, struct slice prefix, bool *ret_exists,
                           struct error *ret_error) MUST_CHECK;

/* The notes of past revisions. */
struct note_history {
    struct arena arena;
    struct revision_note *list;
    size_t count, cap;
};

void note_history_init(struct note_history *h);
void note_history_fini(struct note_history *h);
/* Keeps the note of an event, if it has one. */
void note_history_take(struct note_history *h, const Mvccpb__Event *e);
/* Adds the notes in [first_rev, last_rev] of the directory `key` and of those above it, as far as the user may read them. Blocks. */
enum status note_history_read_above(struct note_history *h, struct client *c, struct slice key, int64_t first_rev, int64_t last_rev,
                                    struct error *ret_error) MUST_CHECK;
/* Returns an empty note if the revision has none. Call it after note_history_read_above. */
struct note note_history_find(const struct note_history *h, int64_t rev);
/* Returns whether the revision has a note, even an empty one. Call it after note_history_read_above. */
bool note_history_has(const struct note_history *h, int64_t rev);

#endif
