/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mount's watch: one stream with a watch on the prefix and watches on its attribute keys. It delivers events to the subscribers
 * (subscriber.h), and resumes after a lost connection.
 */
#ifndef FSD_CLIENT_WATCH_H
#define FSD_CLIENT_WATCH_H

#include "fsd/client/subscriber.h"

void fs_watch_init(struct fs *fs);
void fs_watch_fini(struct fs *fs);
/* Opens the stream, and reopens it after each failure until watch_stop(). */
void watch_start(struct fs *fs);
void watch_stop(struct fs *fs);
/* Cancels the stream and schedules a new one that resumes at the same revision. */
void watch_again(struct fs *fs);

/* Returns whether the stream is established. Responses may be cached only while it is. */
bool fs_watch_is_up(const struct fs *fs);
/* Returns the revision up to which all events have been delivered. */
int64_t fs_watch_rev(const struct fs *fs);
/* Returns whether the watch has reached rev, counting progress notifications. Always true for a user who cannot watch the mount. */
bool watch_is_at(const struct fs *fs, int64_t rev);
/* Works like watch_is_at(), but also for changes of only a mode or an owner. On etcd, a resumed stream needs progress first. */
bool watch_is_at_with_attributes(const struct fs *fs, int64_t rev);
/* Requests a progress notification, and notifies the subscribers' on_caught_up until the watch has reached rev. */
void watch_await(struct fs *fs, int64_t rev);
/* Returns watch_is_at(), and calls watch_await() if that is false. */
bool watch_has_heard(struct fs *fs, int64_t rev);
/* Requests a progress notification. */
void watch_ask_progress(struct fs *fs);
/* For a subscriber's on_open: makes the new stream respond to progress requests even if the store gets no further write. */
void watch_require_progress(struct fs *fs);

/*
 * Delays events until the matching release, so that the mount does not take its own rename for another client's delete. No event waits
 * for more than 8 seconds.
 */
void watch_hold(struct fs *fs);
void watch_release(struct fs *fs);
/* Returns whether events wait for that release, or for the values and file IDs that they lack. */
bool watch_has_delayed_events(const struct fs *fs);

/* Resumes the watch when the history is verified, and starts a new one after a restore. */
extern const struct subscriber watch_subscriber;

#endif
