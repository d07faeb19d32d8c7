/* SPDX-License-Identifier: Apache-2.0 */
/* Queries about the cluster version. */
#include "raftd/state/members/cluster_version.h"

bool version_is_held(const struct members *m)
{
    return m->hold.is_on && m->hold.level >= m->level;
}

bool version_can_downgrade(const struct members *m, unsigned level)
{
    bool has = m->level < level;

    for (unsigned i = 0; i < m->count; i++)
        has = has && m->list[i].level_min < level;
    return has;
}
