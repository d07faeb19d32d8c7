/* SPDX-License-Identifier: Apache-2.0 */
/* The writer's side of signatures: signs a tree, and warns of changes that hosts will reject. The calls block. */
#ifndef CTL_SIGN_SIGNING_H
#define CTL_SIGN_SIGNING_H

#include "ctl/tree/changes.h"
#include "ctl/tree/listing.h"
#include "ctl/tree/tree.h"

/* Adds the signature file to a sorted tree, in place of one that it has. With is_check, hosts may check the tree, but never install it. */
enum status signing_sign(struct tree *t, const char *key, bool is_check, struct error *ret_error) MUST_CHECK;
/*
 * Gives a signed tree the signature file of a comparable listing if the same key has signed the same statement. ECDSA and hardware tokens
 * never sign twice in the same way, and a repeated publication must change nothing.
 */
enum status signing_keep_stored(struct tree *t, struct listing *current, struct client *c, struct error *ret_error) MUST_CHECK;
/*
 * Prints a warning for each signed directory whose files would not be those of its signature file after the changes. is_signed: they sign
 * ch->directory. It checks no keys, and skips the directories that the user may not read.
 */
enum status signing_warn(const struct changes *ch, bool is_signed, struct client *c, struct error *ret_error) MUST_CHECK;
/* Appends the prefix of the first directory that signing_warn would name for unsigned changes, if there is one. */
enum status signing_find_broken(const struct changes *ch, struct client *c, struct buf *ret_prefix, struct error *ret_error) MUST_CHECK;
/* Finds out whether the directory has a signature file at `rev` that does not match its files. */
enum status signing_is_altered(struct client *c, struct slice prefix, int64_t rev, bool *ret_is_altered,
                               struct error *ret_error) MUST_CHECK;

#endif
