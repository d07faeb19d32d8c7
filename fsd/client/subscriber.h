/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The events that the client layer publishes, most of them from the mount's watch (watch.h). A feature subscribes with a table of
 * callbacks, any of which may be NULL. mount.c lists the subscribers, and each event reaches them in that order.
 */
#ifndef FSD_CLIENT_SUBSCRIBER_H
#define FSD_CLIENT_SUBSCRIBER_H

#include "fsd/fs.h"

struct ino;
struct op;

/* One response of the watch on the mount's prefix. */
struct watch_batch {
    Mvccpb__Event **events; /* in revision order; raftd includes changes of attribute keys */
    size_t count;
    Mvccpb__Event **files; /* the same without attribute keys */
    size_t file_count;
    bool is_cut;          /* more events may follow for the last revision in files */
    int64_t cut_rev;      /* the revision that continues in the next response, or 0 */
    int64_t complete_rev; /* all events up to this revision have been delivered */
};

/* Events were lost. */
struct watch_gap {
    int64_t last_rev; /* the last revision that was delivered */
    bool is_restored; /* the store was restored or replaced, so revision numbers will be reused */
};

struct subscriber {
    /* A stream is being opened. It resumes after fs_watch_rev(), so a partly delivered revision is delivered again. */
    void (*on_open)(struct fs *fs);
    /* All watches of the stream have been created. */
    void (*on_established)(struct fs *fs);
    /* A watch was created that resumes no earlier one. It delivers nothing up to fs_watch_rev(). */
    void (*on_new_start)(struct fs *fs);
    void (*on_events)(struct fs *fs, const struct watch_batch *batch);
    /* One response of a watch on attribute keys. cut_rev is as in struct watch_batch. */
    void (*on_attribute_events)(struct fs *fs, Mvccpb__Event **events, size_t count, int64_t cut_rev);
    /* The store reports that it has sent all events up to rev. */
    void (*on_progress)(struct fs *fs, int64_t rev);
    /* fs_watch_rev() or fs_watch_is_up() may have changed. */
    void (*on_advance)(struct fs *fs);
    /* What watch_await() or catch_up_has_invalidated() has waited for may have happened. */
    void (*on_caught_up)(struct fs *fs);
    /* The established stream has delivered a response of any kind. */
    void (*on_heartbeat)(struct fs *fs);
    /* Called every 5 s, or every quarter of -o max_staleness if that is shorter. */
    void (*on_tick)(struct fs *fs);
    void (*on_gap)(struct fs *fs, const struct watch_gap *gap);

    /* The store was restored or replaced (history.h). The watch then reports a gap. */
    void (*on_restore)(struct fs *fs);
    /* The history has been compared, and writes still wait. A restore that changed no key of the mount can go unnoticed. */
    void (*on_history_known)(struct fs *fs, bool was_restored);
    void (*on_history_verified)(struct fs *fs);

    /* The store user may not read all keys of the mount. */
    void (*on_access_limited)(struct fs *fs);
    /* The store user's permissions have changed while the mount serves requests. */
    void (*on_permissions_changed)(struct fs *fs);
    /* A write of this mount has created revision rev. */
    void (*on_own_write)(const struct op *op, int64_t rev);
    /* Another directory has the name of this inode, or none has. The inode is about to lose that name. */
    void (*on_directory_replaced)(struct fs *fs, struct ino *dir);
    /* A read was served by the read fallback (op.h). */
    void (*on_fallback_read)(struct fs *fs);
};

#define NOTIFY_SUBSCRIBERS(fs, event, ...)                                                                                                 \
    do {                                                                                                                                   \
        for (const struct subscriber *const *s_ = (fs)->subscribers; *s_; s_++)                                                            \
            if ((*s_)->event)                                                                                                              \
                (*s_)->event(__VA_ARGS__);                                                                                                 \
    } while (0)

/* Returns whether the event concerns a key that stores attributes. */
static inline bool event_is_of_attributes(const Mvccpb__Event *e)
{
    return e->kv->key.len && !e->kv->key.data[0];
}

#endif
