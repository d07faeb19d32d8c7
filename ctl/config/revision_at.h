/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the revision that a time stands for: the one before the path's first change after that time. It reads only the path's own history,
 * so it works for a user with one prefix. The calls block, and name the revision on standard error.
 */
#ifndef CTL_CONFIG_REVISION_AT_H
#define CTL_CONFIG_REVISION_AT_H

#include "ctl/client/client.h"

/* Returns whether the word has the form of a time or an age (ctl/tree/moment.h). It does not block. */
bool revision_at_accepts(const char *word);
/* For the state of `key` at that time. Fails if the time is ambiguous, in the future, or before the history. */
enum status revision_at_find(struct client *c, struct slice key, const char *word, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;
/* For the changes since that time, which include those of its own second. The result may have been compacted. */
enum status revision_at_find_start(struct client *c, struct slice key, const char *word, int64_t *ret_rev,
                                   struct error *ret_error) MUST_CHECK;

#endif
