/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Distinguishes a directory from a later one of the same name. Pure.
 *
 * A directory is the same while its marker or its stamp (proto/attributes.h) keeps its create revision, because a rename or a removal
 * deletes both. A directory that only etcd clients have written has neither. When it gets its first stamp, it is the same if a key in it is
 * older than the stamp, or if it lost no key until then. A rename always leaves a stamp, and no older key.
 */
#ifndef FSD_INODE_DIR_IDENTITY_H
#define FSD_INODE_DIR_IDENTITY_H

#include <stdbool.h>
#include <stdint.h>

/* The create revisions of a directory's keys at one revision; 0 for a key that does not exist. */
struct dir_keys {
    int64_t rev;
    int64_t marker_rev, stamp_rev;
    int64_t oldest_rev; /* among the first few keys below it; 0 if none was read */
};

struct dir_identity {
    struct dir_keys seen; /* seen.rev is 0 while nothing is known */
    int64_t kept_rev;     /* it has lost no key from then up to this revision, as far as the watch has come */
    bool is_replaced;     /* another directory is known to have its name */
};

static inline bool dir_identity_is_weak(const struct dir_identity *d)
{
    return !d->seen.marker_rev && !d->seen.stamp_rev;
}

/* Returns whether a stamp with this create revision is that of a later directory, whose marker is unknown. */
static inline bool dir_identity_excludes_stamp(const struct dir_identity *d, int64_t stamp_rev)
{
    return d->seen.stamp_rev && stamp_rev > d->seen.rev;
}

/* Returns whether `now` shows another directory, or none. Keys from before d->seen show nothing. */
bool dir_identity_differs(const struct dir_identity *d, const struct dir_keys *now, int64_t watch_rev);
/* Records that the watch has reported a deletion below the directory. */
void dir_identity_lose_key(struct dir_identity *d, int64_t rev);
/* Records newer keys of the same directory. */
void dir_identity_update(struct dir_identity *d, const struct dir_keys *now, bool is_watched);

#endif
