/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/dir_identity.h"

#include "proto/field_numbers.h"

static const uint8_t made[] = {PB_NOTE_IS_MADE << 3, 1}; /* a raftfs.Note that has only is_made */

struct slice dir_stamp_value(bool is_made)
{
    return slice_of(made, is_made ? sizeof made : 0);
}

struct dir_keys dir_keys_of(int64_t rev, int64_t marker_rev, const Mvccpb__KeyValue *stamp)
{
    return (struct dir_keys){.rev = rev,
                             .marker_rev = marker_rev,
                             .stamp_rev = stamp ? stamp->create_revision : 0,
                             .is_made = stamp && slice_equal(slice_of(stamp->value.data, stamp->value.len), dir_stamp_value(true))};
}

bool dir_identity_differs(const struct dir_identity *d, const struct dir_keys *now)
{
    bool has_same_marker = now->marker_rev && now->marker_rev == d->seen.marker_rev;
    bool has_same_stamp = now->stamp_rev && now->stamp_rev == d->seen.stamp_rev;

    if (!d->seen.rev || now->rev <= d->seen.rev)
        return false;
    if (dir_identity_is_weak(d))
        return now->is_made && now->stamp_rev > d->seen.rev;
    return !has_same_marker && !has_same_stamp;
}

bool dir_identity_excludes_stamp(const struct dir_identity *d, const Mvccpb__KeyValue *stamp)
{
    struct dir_keys now = dir_keys_of(stamp->mod_revision, 0, stamp);

    if (!d->seen.rev || now.stamp_rev <= d->seen.rev)
        return false;
    if (d->seen.stamp_rev) /* the directory had an earlier stamp */
        return true;
    return dir_identity_is_weak(d) && now.is_made;
}

void dir_identity_update(struct dir_identity *d, const struct dir_keys *now)
{
    bool was_made = d->seen.is_made && d->seen.stamp_rev == now->stamp_rev;

    if (now->rev < d->seen.rev)
        return;
    *d = (struct dir_identity){.seen = *now};
    d->seen.is_made |= was_made;
}
