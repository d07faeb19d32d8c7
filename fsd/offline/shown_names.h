/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the mount has shown or written of each name after the offline cache's revision, and which names programs have won (won_name.h).
 * The table has revisions and the modes of directories, but no content: it tells which of the cache's responses would go back. Pure.
 *
 * A name is given by its key: that of a file, or the prefix of a directory. Revisions up to that of the cache mean nothing, and are dropped.
 */
#ifndef FSD_OFFLINE_SHOWN_NAMES_H
#define FSD_OFFLINE_SHOWN_NAMES_H

#include "fsd/inode/listing.h"
#include "fskeys/attributes.h"

/* About 400,000 names. Beyond it, new ones are not recorded until the cache has caught up, and an outage can take those back. */
#define SHOWN_NAMES_BYTES_MAX (64u << 20)
#define SHOWN_CLAIM_SLOTS 256u

/* A zeroed table is empty. */
struct shown_names {
    struct shown_dir *dirs;
    LIST_HEAD(, shown_claim) claims;
    /* The newest claims that a full table has not recorded, by process group modulo the number of slots. They outlast their names. */
    int64_t unnamed_claim_revs[SHOWN_CLAIM_SLOTS];
    int64_t claim_rev; /* of the newest claim of any group; 0: there is none */
    size_t bytes;
};

/* The newest revisions at which a name was shown; 0: never. */
struct shown {
    int64_t existed_rev, absent_rev;
    int64_t changed_rev; /* the mod revision of a file's content or attributes */
};

static inline bool shown_exists(struct shown s)
{
    return s.existed_rev && s.existed_rev >= s.absent_rev;
}

/* Raises the revisions of the name to those of `s`. */
void shown_names_note(struct shown_names *t, struct slice key, struct shown s);
/* Records that the directory had exactly the children of this listing. It costs one copy of their names. */
void shown_names_note_listing(struct shown_names *t, struct slice prefix, const struct listing *l);
/* A name was also absent when a listing lacked it, or when a directory above it was absent. */
struct shown shown_names_find(struct shown_names *t, struct slice key);
/* Calls visit_fn for each recorded child of the directory. It must not add to the table. */
void shown_names_visit(struct shown_names *t, struct slice prefix, void (*visit_fn)(void *arg, struct slice key), void *arg);

/* Records that the directory had these attributes at revision rev. The table keeps no message. */
void shown_names_note_attributes(struct shown_names *t, struct slice prefix, const struct attributes *a, int64_t rev);
/* Returns the directory's newest recorded attributes, or NULL. */
const struct attributes *shown_names_find_attributes(const struct shown_names *t, struct slice prefix);

/* Records that a process of this group has won the name at revision rev. */
void shown_names_note_claim(struct shown_names *t, struct slice key, int32_t group, int64_t rev);
/* Returns the revision of the group's newest claim whose name has not been absent since, or 0. A full table can return more. */
int64_t shown_names_claim_rev(struct shown_names *t, int32_t group);

/* Drops what is not newer than rev. INT64_MAX frees the table. */
void shown_names_drop(struct shown_names *t, int64_t rev);

#endif
