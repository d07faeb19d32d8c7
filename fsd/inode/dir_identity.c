/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/dir_identity.h"

bool dir_identity_differs(const struct dir_identity *d, const struct dir_keys *now, int64_t watch_rev)
{
    if (!d->seen.rev || now->rev <= d->seen.rev)
        return false;
    if (dir_identity_is_weak(d) && now->stamp_rev <= d->seen.rev)
        return false;
    if (dir_identity_is_weak(d))
        return (now->stamp_rev > d->kept_rev || now->stamp_rev > watch_rev) && !(now->oldest_rev && now->oldest_rev < now->stamp_rev);
    return !(now->marker_rev && now->marker_rev == d->seen.marker_rev) && !(now->stamp_rev && now->stamp_rev == d->seen.stamp_rev);
}

void dir_identity_update(struct dir_identity *d, const struct dir_keys *now, bool is_watched)
{
    if (now->rev >= d->seen.rev)
        *d = (struct dir_identity){.seen = *now, .kept_rev = is_watched ? INT64_MAX : 0};
}

void dir_identity_lose_key(struct dir_identity *d, int64_t rev)
{
    if (rev > d->seen.rev && rev <= d->kept_rev)
        d->kept_rev = rev - 1;
}
