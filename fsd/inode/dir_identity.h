/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Distinguishes a directory from a later one of the same name. Pure.
 *
 * A directory is the same while its marker or its stamp (proto/attributes.h) keeps its create revision, because a rename or a removal
 * deletes both. A directory that only etcd clients or raftctl have written may have neither, and adopts its first stamp. The exception is a
 * stamp whose value says that mkdir or a rename has made the directory. Mounts keep that value when they write the stamp again.
 */
#ifndef FSD_INODE_DIR_IDENTITY_H
#define FSD_INODE_DIR_IDENTITY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"
#include "proto/kv.pb-c.h"

/* The create revisions of a directory's keys at one revision; 0 for a key that does not exist. */
struct dir_keys {
    int64_t rev;
    int64_t marker_rev, stamp_rev;
    bool is_made; /* according to the stamp's value, if that was read */
};

struct dir_identity {
    struct dir_keys seen; /* seen.rev is 0 while nothing is known */
    bool is_replaced;     /* another directory is known to have its name */
};

static inline bool dir_identity_is_weak(const struct dir_identity *d)
{
    return !d->seen.marker_rev && !d->seen.stamp_rev;
}

/* Returns the value for a stamp. */
struct slice dir_stamp_value(bool is_made);
/* `stamp` is NULL if there is none. */
struct dir_keys dir_keys_of(int64_t rev, int64_t marker_rev, const Mvccpb__KeyValue *stamp);

/* Returns whether `now` shows another directory, or none. Keys from before d->seen show nothing. */
bool dir_identity_differs(const struct dir_identity *d, const struct dir_keys *now);
/* Returns whether the stamp is that of a later directory, whose marker is unknown. */
bool dir_identity_excludes_stamp(const struct dir_identity *d, const Mvccpb__KeyValue *stamp);
/* Records newer keys of the same directory. */
void dir_identity_update(struct dir_identity *d, const struct dir_keys *now);

#endif
