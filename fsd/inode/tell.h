/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the kernel is told of changes, from the main thread. The kernel takes a reply in when the process that asked runs again:
 * a notice that was sent after a reply can be there before it, and is lost on an inode that does not stand yet, or undone by a name
 * that was just revalidated. So what was replied lately is told once more, a little later.
 */
#ifndef FSD_INODE_TELL_H
#define FSD_INODE_TELL_H

#include <sys/queue.h>

#include "common/clock.h"
#include "fsd/inode/ino.h"
#include "fsd/inode/notify.h"
#include "net/event/loop.h"

#define LATELY_NS NS_PER_S /* a process that has got a reply has run again by then, on a busy machine too */
#define TELL_SLOTS 4096u /* names and inodes share them by their hash: then one is told again for nothing */

struct teller {
    struct loop *loop;
    struct notifier *notifier;
    struct ino_table *table;
    uint64_t last;          /* notice that was queued because of a change */
    uint64_t last_repeated; /* the highest number of a notice that was queued a second time */
    bool can_expire;        /* the kernel can expire a name without dropping what stands on it (Linux 6.2) */
    bool loses_invalidations; /* the kernel ignores that of a name which it lacks or has cached as absent (Linux 6.19 to 7.1) */
    struct {
        int64_t replied_ns;
        bool again; /* waits to be told again */
    } slots[TELL_SLOTS];
    TAILQ_HEAD(, notice_again) waiting; /* the earliest first */
    struct loop_timer timer;
    struct loop_timer bypass; /* runs while notices wait */
    int64_t blocked_ns;       /* since when a call has kept one waiting for the lock of its directory; 0: none does */
};

void teller_init(struct teller *t, struct loop *l, struct ino_table *table);
void teller_fini(struct teller *t);

/* What stands for a name in a directory; of an inode: with an empty name. */
uint64_t tell_hash(uint64_t ino, struct slice name);
/* A look-up of this name is being answered; this inode is being made known to the kernel. */
void teller_note(struct teller *t, uint64_t hash);

/* Returns whether a program may learn of the changes up to this notice. Names that a slow call keeps outdated delay that only briefly. */
bool teller_allows_report(const struct teller *t, uint64_t number);

void tell_attr(struct teller *t, struct ino *i);
/* Invalidates the attributes before it returns, however long the queued notices take. */
void tell_attr_now(struct teller *t, struct ino *i);
/* Drops a closed file's pages before it returns. A smaller size would zero the rest of a page that a pipe or a socket still holds. */
void tell_shrinking(struct teller *t, struct ino *i);
/* Returns a number that changes with each invalidation of the inode. */
static inline uint64_t tell_count(const struct ino *i)
{
    return i->notice + i->direct_notices;
}
/* The pages of a file, with its attributes. Returns the notice's number. */
uint64_t tell_pages(struct teller *t, struct ino *i);
void tell_listing(struct teller *t, struct ino *dir);
/* is_dir: a directory may stand on the name, and somebody in it. */
void tell_name(struct teller *t, const struct ino *dir, struct slice name, bool is_dir);
/* Makes the kernel drop a name and all below it, which detaches the mounts there. It is not repeated, because the name may come back. */
void tell_name_gone(struct teller *t, uint64_t dir_id, struct slice name);

/* Queues a notice that raises the kernel's size to that of value, which is not empty. Returns its number. */
uint64_t tell_extension(struct notifier *n, struct ino *i, const struct blob *value);
/* Queues an extension after the teller's other notices. */
void tell_size(struct teller *t, struct ino *i, const struct blob *value);

#endif
