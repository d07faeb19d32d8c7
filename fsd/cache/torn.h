/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A file's content and its attributes arrive on different watches, in either order, and the connection can break between them. An inode
 * is torn while it may have the content of one revision and the attributes of another. A stat or an open then reads both from the store.
 *
 * An inode stops being torn with the other event, with a response that has both keys, or with a progress notification. raftd says in an
 * event that its revision has kept the attributes, so most changes tear nothing.
 */
#ifndef FSD_CACHE_TORN_H
#define FSD_CACHE_TORN_H

#include "fsd/client/op.h"

#define EARLY_EVENTS_BYTES_MAX (256u << 10) /* beyond it, the next stat or open reads the attributes */

bool torn_is(const struct fs *fs, const struct ino *i);
/* Records that the inode has new content, and that its attributes may have changed at any revision up to rev. */
void torn_await_attributes(struct ino *i, int64_t rev);
/* Records that this mount has written the attributes of a file whose content was of revision rev. */
void torn_await_content(struct fs *fs, struct slice key, int64_t rev);
/* Call it after revision rev has changed the inode, so that a progress request follows the events of that revision. */
void torn_note_event(struct fs *fs, const struct ino *i, int64_t rev);
/*
 * An open file ignores attributes that arrive before the content of their revision, because its readers may keep the older content. The
 * first function saves such an event, after the inode has got it. The second one applies the saved events whose content has arrived.
 */
void torn_save_early_event(struct fs *fs, const Mvccpb__Event *e);
void torn_apply_early_events(struct fs *fs);
/* Call it before the inode loses its name. */
void torn_note_removal(const struct fs *fs, struct ino *i);
/* Returns whether a retired inode has the newest content, but perhaps not the mode and the owner of that content. */
bool torn_is_with_heir(const struct fs *fs, const struct ino *i);
/* Call it before a retired inode leaves its heir, or the heir gets content that the retired inode does not get. */
void torn_note_left_behind(const struct fs *fs, struct ino *retired);
/* Returns whether an inode without a name may have content to which its mode and its owner never applied. */
bool torn_has_doubtful_modes(const struct fs *fs, const struct ino *i);
/* Returns whether a getattr has to fail with ESTALE, so that the kernel looks up the file that has the name of op->ino now. */
bool torn_rejects_stat(const struct op *op);
/* Returns a revision whose attributes fit the content of an inode that stays torn, or 0 if its own do. */
int64_t torn_past_rev(const struct ino *i);
/* Returns whether a getattr that cannot be rejected has to read those attributes. */
bool torn_needs_past_attributes(const struct op *op);
/* Requests a progress notification if an event has torn an inode since the last one, and returns whether that is so. */
bool torn_request_progress(struct fs *fs);
/*
 * Call it before an inode takes op's response. If the offline cache has responded with the whole revision before the one that tore the
 * inode, and no program has seen the newer one, the inode forgets it. For attributes, offline_reads_reject_file() has checked that.
 */
void torn_rewind(const struct op *op, struct ino *i, const Mvccpb__KeyValue *file, const Mvccpb__KeyValue *attributes);
/*
 * Call it when the watch is back. That does not repeat the event which an open inode has forgotten, and a stat of its cached name would
 * look like an fstat(2) of the older content.
 */
void torn_expire_rewound_names(struct fs *fs);
/* Repeats a read whose response was older than op->ino, linearizably, or fails op at its deadline. */
void torn_read_again(struct op *op, op_go_fn read);

#endif
