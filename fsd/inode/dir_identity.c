/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/dir_identity.h"

bool dir_identity_differs(const struct dir_identity *d, const struct dir_keys *now)
{
    if (!d->seen.rev || now->rev <= d->seen.rev)
        return false;
    if (dir_identity_is_weak(d))
        return now->stamp_rev && !(now->oldest_rev && now->oldest_rev < now->stamp_rev);
    return !(now->marker_rev && now->marker_rev == d->seen.marker_rev) && !(now->stamp_rev && now->stamp_rev == d->seen.stamp_rev);
}

void dir_identity_update(struct dir_identity *d, const struct dir_keys *now, bool is_watched)
{
    if (now->rev >= d->seen.rev)
        *d = (struct dir_identity){.seen = *now, .keeps_all_keys = is_watched};
}
