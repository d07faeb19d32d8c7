/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Passes appended data to the readers of an inode. While the kernel may have too large a size for new readers (fsd/inode/page_reads.h), an
 * append is postponed: the inode is retired, and gets the data a second after the last open that uses its pages.
 */
#ifndef FSD_CACHE_GROWTH_H
#define FSD_CACHE_GROWTH_H

#include "fsd/client/op.h"
#include "fsd/inode/sharing.h"

/* Returns what a new value means for the inode's cached readers. */
enum change_how growth_classify(const struct ino *i, const struct blob *value);
/* Gives the value to each reader whose content is a prefix of it. Call it before the inode gets the new size. */
void growth_apply(struct fs *fs, struct ino *i, struct blob *value, int64_t rev);
/* Returns whether an append that arrives now has to wait. */
bool growth_is_postponed(const struct fs *fs, const struct ino *i);
/* Postpones an append for the readers of i. named is the inode that has the file's name. */
void growth_postpone(const struct fs *fs, struct ino *i, const struct ino *named);
/* Returns whether a new reader may use the pages of a retired inode. Each one prolongs the wait of a postponed append. */
bool growth_admits_cached_reader(const struct fs *fs, const struct ino *i);
/* Returns whether a getattr has to wait for a postponed append, because a local program may know that its write has returned. */
bool growth_delays_stat(const struct op *op);
/* Returns whether the data of a postponed append has to be read again, because it was evicted. */
bool growth_lacks_value(const struct ino *i);
/* Gives a postponed inode its appends, if that is safe by now. Returns whether it did. */
bool growth_follow_heir(struct fs *fs, struct ino *i);
/* Call it before the heir loses content that a postponed inode may still wait for. */
void growth_save_last_append(const struct fs *fs, struct ino *i);

#endif
