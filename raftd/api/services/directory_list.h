/* SPDX-License-Identifier: Apache-2.0 */
/* Selects the directories of the cluster report that a caller may see. */
#ifndef RAFTD_API_SERVICES_DIRECTORY_LIST_H
#define RAFTD_API_SERVICES_DIRECTORY_LIST_H

#include "proto/report.h"
#include "raftd/api/core/context.h"

#define DIRECTORIES_SHOWN_MAX 500u
#define DIRECTORIES_BYTES_MAX (1u << 20) /* of one response. Beyond half of it, directories list no hosts */

/* Replaces the directories of `own` by those of `all` whose reports the user may read, and sets its overall health. */
void directory_list_select(const struct api *a, struct slice user, const Raftfs__ClusterReport *all, struct arena *arena,
                           Raftfs__ClusterReport *own);

#endif
