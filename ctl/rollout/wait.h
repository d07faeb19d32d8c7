/* SPDX-License-Identifier: Apache-2.0 */
/* Waits until the hosts that sync a directory have applied a revision of it. The calls block. `prefix` ends with '/'. */
#ifndef CTL_ROLLOUT_WAIT_H
#define CTL_ROLLOUT_WAIT_H

#include "ctl/rollout/publication.h"

/* Fails unless the user may read the reports and at least one host is running. Call it before publishing. */
enum status rollout_check_hosts(struct client *c, struct slice prefix, struct error *ret_error) MUST_CHECK;

/*
 * Waits for the verdict (verdict.h) on a publication, and updates its live files. Shows progress on a terminal, prints the result on
 * standard output, and lists the hosts that lack the revision on standard error. Retries while the store is unavailable.
 *
 * Fails as soon as one host rejects the publication: then *ret_is_rejected is true, and the error names the host and its reason. It also
 * fails after timeout_ns, if the publication was replaced, and when only missing or modified hosts remain: then *ret_is_rejected is false.
 */
enum status rollout_wait(struct client *c, struct publication *p, int64_t timeout_ns, bool *ret_is_rejected,
                         struct error *ret_error) MUST_CHECK;
/* Waits for the directory as it is now. */
enum status rollout_wait_current(struct client *c, struct slice prefix, int64_t timeout_ns, struct error *ret_error) MUST_CHECK;

#endif
