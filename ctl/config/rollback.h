/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Publications until further notice: with the changes goes a transaction that takes them back, for the cluster to do in time (proto/pending.h).
 * raftctl confirm removes it.
 */
#ifndef CTL_CONFIG_ROLLBACK_H
#define CTL_CONFIG_ROLLBACK_H

#include "ctl/client/txn_batch.h"
#include "ctl/config/tree_diff.h"

/* Do all members know how to do that? there: any answer of the store. ST_BAD_ARGUMENT: no. */
enum status provisional_check(struct client *c, const struct keys *there, struct error *ret_error) MUST_CHECK;
/* What waits for it, in this directory and below. */
enum status provisional_read(struct client *c, struct slice prefix, struct keys *k, struct error *ret_error) MUST_CHECK;
/*
 * Is something not confirmed yet in this directory, below it, or in one above? ST_BUSY says what. *ret_top, in prefix: the highest directory that the user
 * may ask about. A publication that was completely reverted or overwritten does not count: its rollback is deleted, unless is_dry.
 */
enum status provisional_check_none(struct client *c, struct slice prefix, bool is_dry, struct slice *ret_top,
                                   struct error *ret_error) MUST_CHECK;

/* Adds to a publication: nothing is to be confirmed there, however late this is. As many conditions as top is directories above, and one. */
void provisional_add_conditions(struct changes *c, struct slice prefix, struct slice top);
/* And this takes it back after that time. there: what the difference was made from. ST_LIMIT: more than one transaction can take back. */
enum status provisional_add(struct changes *c, struct slice prefix, int64_t seconds, const struct difference *d, const struct keys *there,
                            struct error *ret_error) MUST_CHECK;

enum status confirm_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

#endif
