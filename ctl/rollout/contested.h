/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The list of a directory's publications whose publishers gave up with VERDICT_CONTESTED (verdict.h). The rollback of another publisher can
 * bring their files back at any later time, and that publisher then reverts them too. The calls block.
 */
#ifndef CTL_ROLLOUT_CONTESTED_H
#define CTL_ROLLOUT_CONTESTED_H

#include "ctl/client/client.h"

#define CONTESTED_MAX 256           /* the oldest revisions are dropped */
#define CONTESTED_TTL_S (7 * 86400) /* from the last addition */

struct contested {
    int64_t revs[CONTESTED_MAX]; /* newest first */
    size_t count;
    int64_t mod_rev; /* of the list's key */
};

enum status contested_read(struct client *c, struct slice prefix, struct contested *ret_list, struct error *ret_error) MUST_CHECK;
enum status contested_add(struct client *c, struct slice prefix, int64_t rev, struct error *ret_error) MUST_CHECK;

#endif
