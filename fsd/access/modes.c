/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/access/modes.h"

#include <stdlib.h>

enum { OWNER_SHIFT = 6, GROUP_SHIFT = 3 };

static bool is_member(const struct local_user *user, gid_t gid)
{
    for (size_t n = 0; n < user->group_count; n++)
        if (user->groups[n] == gid)
            return true;
    return user->gid == gid;
}

bool modes_allow(const struct modes *m, const struct local_user *user, unsigned rights)
{
    unsigned granted = m->bits;

    if (user->uid == 0)
        return true;
    if (user->uid == m->uid)
        granted >>= OWNER_SHIFT;
    else if (is_member(user, m->gid))
        granted >>= GROUP_SHIFT;
    else if (user->are_groups_unknown)
        granted &= granted >> GROUP_SHIFT;
    return (granted & rights) == rights;
}

void local_user_fini(struct local_user *user)
{
    free(user->groups);
    user->groups = NULL;
    user->group_count = 0;
}
