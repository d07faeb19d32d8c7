/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The view .watch. A file in it reports the changes of the file with the same path, or of everything below a directory, one line per
 * event (watch_buffer.h). A read blocks until the next event. Each open handle is a watch reader.
 *
 * Readers get their events from the mount's own watch (fsd/client/watch.h), which resumes after a lost connection, so they add no load
 * to the store. A reader opens its own watch only to catch up, if it was too slow or starts in the past. If the events that it missed
 * have been compacted, its reads fail with ESTALE.
 *
 * A mount whose store user may read only some keys has no watch, so each reader there has its own. Where the kernel checks modes, the
 * lines for a user other than root pass through a filter (watch_filter.h).
 */
#ifndef FSD_VIEWS_WATCH_READER_H
#define FSD_VIEWS_WATCH_READER_H

#include "fsd/client/subscriber.h"
#include "fsd/views/virtual_dir.h"
#include "fsd/views/watch_path.h"

#define WATCH_READERS_MAX 1024u /* per mount; further opens fail with ENFILE */

/* ---- watch_lookup.c ---- */

struct watch_lookup { /* op->own */
    int64_t since;    /* of the parent directory */
    bool is_value;    /* the name is %value */
    int64_t rev;      /* the revision to probe; 0: the newest */
    void (*then)(struct op *op, bool exists);
};
/* Checks whether a key existed in [op->end, op->key2) at rev. Fails op with ESTALE if rev is compacted or in the future. */
void watch_probe(struct op *op, int64_t rev, void (*then)(struct op *op, bool exists));
/* Replies to a lookup in op->parent: with a directory if the tree has one of that name, otherwise with a file, which need not exist. */
void watch_lookup_name(struct op *op, const char *name);
/* Returns the directory to list for dir, which is the same without %since/N. Returns NULL for %since, which has too many entries. */
struct ino *watch_tree_dir(struct fs *fs, struct ino *dir);

/* ---- watch_reader.c ---- */

void watch_readers_start(struct fs *fs);
void watch_readers_stop(struct fs *fs);

/* Passes events to the readers. It must follow cache_subscriber, because a line is held back until the kernel has been invalidated. */
extern const struct subscriber watch_reader_subscriber;

#endif
