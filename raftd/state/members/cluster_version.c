/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/members/cluster_version.h"

bool version_is_supported(unsigned level)
{
    return level <= LEVEL_NOW;
}
