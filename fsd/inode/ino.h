/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the kernel knows: inodes, by number and by (view, kind, key), with the state of their keys as far as it is known. The
 * table owns inodes while the kernel counts look-ups of them, a handle has them open, or an operation holds them.
 *
 * An inode is retired when its file changes under those who read it through the page cache (sharing.h): its number stays with them,
 * and the name gets another one at the next look-up.
 */
#ifndef FSD_INODE_INO_H
#define FSD_INODE_INO_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <uthash.h>

#include "common/crc32c.h"
#include "common/slice.h"
#include "fsd/inode/absent_names.h"
#include "fsd/inode/dir_identity.h"
#include "fsd/inode/fh.h"
#include "fsd/inode/listing_cache.h"
#include "fsd/inode/page_pin.h"
#include "fsd/inode/read_reuse.h"
#include "fsd/inode/renumbering.h"
#include "fskeys/attributes.h"
#include "fskeys/view.h"

enum ino_kind { INO_FILE, INO_DIR };

#define INO_ROOT 1 /* FUSE_ROOT_ID */

TAILQ_HEAD(ino_list, ino);

/* The last revision that only appended to a postponed inode, before its file was overwritten or removed. */
struct last_append {
    struct blob *value;
    int64_t mod_rev, mod_time_ns, version;
};

struct ino {
    uint64_t id;
    const struct view *view;
    enum ino_kind kind;
    uint64_t lookups;         /* the kernel's count */
    uint32_t holds;           /* handles and operations */
    bool linked;              /* in the table by key */
    bool retired;             /* stays what its readers opened; the name has another number */
    struct ino *heir;         /* of a retired one: the inode that the name leads to since; held */
    bool follows;             /* ... and its readers see what is appended there */
    int64_t frozen_ns;        /* when an overwrite left its readers behind */
    bool is_postponed;        /* an append came while it was shrinking, and waits (fsd/cache/growth.h) */
    bool lacks_own_append;    /* the postponed data came while this mount was writing the file */
    bool is_private;          /* a retired one that gets every change (fsd/tree/watched_file.h, outdated_inode.h) */
    struct ino_list retirees; /* whose heir this is */
    TAILQ_ENTRY(ino) retiree;
    struct last_append last_append;
    /* the kernel's cache of its name (fsd/tree/overtaken_name.h) */
    bool is_reached;        /* a request has named the inode, so the kernel has stored a reply with its name */
    bool has_deferred_name; /* the kernel has got a timeout of zero instead, and raftfs caches the name */
    bool may_keep_name;     /* an invalidation may have overtaken the last revalidation */
    int64_t revalidated_ns; /* of the last lookup that let the kernel cache a name that it had already; 0: none */
    uint64_t parent_id; /* a file: the directory in which the kernel has last got its name */
    bool removed;      /* the name is gone */
    int64_t unnamed_ns; /* when it was retired, or removed without that */
    bool stays_torn;   /* it was torn when it lost its name or stopped following, so no event will repair it (fsd/cache/torn.h) */
    bool has_doubtful_modes; /* it has no name, and raftfs has given up on learning the mode and the owner of its content */
    struct file *file; /* that it stands for, once a handle has opened it for writing (fsd/cache/open_files.h); counted */
    /* a file's state; of a directory mod_rev and mod_time_ns: when an entry last came or went */
    bool known; /* the fields below are what the watch keeps true; a directory: it is there */
    int64_t create_rev, mod_rev, version, lease;
    uint64_t file_id; /* with create_rev, it identifies the file (attributes.h); valid once attributes_rev is set */
    uint16_t generation; /* counts the changes of st_ino (renumbering.h) */
    int64_t create_time_ns, mod_time_ns;
    uint64_t size;
    struct blob *value; /* of mod_rev, or NULL: not here */
    /* attributes that are not the defaults (attributes.h). Of a directory: create_rev is its marker's; 0: it has none */
    struct attributes attributes;
    int64_t attributes_rev; /* the store's, as of which they are known */
    int64_t attributes_due_rev; /* the content needs the attributes of this revision or a later one (fsd/cache/torn.h) */
    int64_t content_due_rev;    /* of the newest event of the attribute key, until a response is as new */
    int64_t overtaken_rev;      /* of the last response that brought a change before its event, which must still invalidate */
    int64_t modes_changed_ns;   /* when the mode or an owner last changed without a call on this inode; 0: never */
    uint64_t modes_notice;      /* the last notice that was queued before that change */
    bool has_unsent_modes;      /* since that change, the kernel has got no getattr reply that it is likely to store */
    bool attributes_known;  /* the watch keeps them true */
    bool told_link;         /* the kernel knows it as a symbolic link, else as a file: for as long as it counts look-ups */
    /* what the kernel has cached of it */
    struct fh_list readers;   /* open handles that do not write */
    struct fh_list writers;   /* linked by ino_link */
    uint32_t cached_readers;  /* those that read through the page cache: all of them mod_rev */
    int64_t page_rev;         /* of the pages that the kernel holds; 0: of an older one, or unknown */
    uint64_t size_before;     /* it has grown under them: the size until the kernel has dropped the last page of before */
    uint64_t grown;           /* the notice about that */
    struct size_range kernel_size;
    bool is_shrinking;        /* the kernel may have a larger size than the cached readers (page_reads.h) */
    uint64_t extension;       /* the last notice that raises the kernel's size (fsd/tree/sized_reply.h) */
    uint64_t direct_notices;  /* the number of invalidations that have bypassed the teller's queue */
    int64_t changed_ns;       /* when the inode last went from one revision to another; 0: never */
    int64_t changed_before_ns; /* the previous changed_ns */
    struct page_pin *pin;     /* or NULL */
    bool has_pages;           /* a page read has been served since the pages were last dropped by tell_shrinking() */
    int64_t timed_out_ns;     /* of the last call that held its lock in the kernel (fsd/client/kernel_queue.h); 0: none */
    bool met;                 /* the kernel has opened it: notices about it arrive */
    struct dir_identity identity; /* a directory: tells it from later ones of its name */
    struct ino *tree_dir;     /* a directory below .leases/NAME/keys: the one that it shows; held */
    bool marked;              /* a directory: it has a marker, so it does not go with its last key */
    int64_t awaited_ns;       /* a directory: when a file was made in it that may not be in the store yet; 0: none */
    union {
        int64_t empty_rev; /* a directory that this mount has created for a copy: it was empty at that revision; 0: any other */
        int64_t named_rev; /* a file that this mount has saved: no directory had its name then (fsd/tree/known_name.h); 0: any other */
    };
    int32_t creator_pid;      /* the process that created the directory at empty_rev */
    int32_t lookup_pid;       /* a directory: the process whose lookups in it last needed the store (list_ahead.h) */
    uint32_t lookup_run;      /* the number of those lookups since a name was last created or removed */
    struct blob *witness;     /* a directory: a key that it had when it was last listed (parent_marker.c), or NULL */
    bool is_value;            /* of a file that tells events: its name is %value */
    struct listing *listing;  /* a directory: what stands for it (listing_cache.h) */
    uint32_t open_dirs;       /* a directory: the number of its handles */
    uint32_t listing_readers; /* those of them that read through the kernel's cache */
    bool was_listed;          /* a directory: it has had a handle, so a program may have a copy of its names */
    bool is_prefetched;       /* a file: its value was read ahead, and it has not been opened since (fsd/cache/readahead.h) */
    bool looked_up;           /* somebody has looked a name in it up, since it was last read */
    struct read_reuse read_reuse; /* below .linearizable/ */
    uint64_t notice;          /* the last one about it: until it is delivered, the kernel may believe an older size */
    UT_hash_handle by_id;
    UT_hash_handle by_key;
    TAILQ_ENTRY(ino) lru; /* those with a value */
    bool in_lru;
    size_t tag_len; /* view, kind, key, and of a tree as it was: its revision */
    uint8_t *tag;
};

static inline struct slice ino_key(const struct ino *i)
{
    return slice_of(i->tag + 2, i->tag_len - 2 - (i->view->rev ? sizeof i->view->rev : 0));
}

/* A local rename changes the key, and so the checksum. */
static inline uint32_t ino_key_checksum(const struct ino *i)
{
    return crc32c(0, ino_key(i).data, ino_key(i).len);
}

/* Accepts NULL. */
static inline bool ino_is_in_kernel(const struct ino *i)
{
    return i && (i->lookups || i->id == INO_ROOT);
}

static inline bool ino_is_open(const struct ino *i)
{
    return !TAILQ_EMPTY(&i->readers) || !TAILQ_EMPTY(&i->writers);
}

/* Iterates over the inodes of one file: `named` itself, and then its retirees. Returns NULL after the last one. */
static inline struct ino *ino_next_of_file(const struct ino *named, const struct ino *i)
{
    return i == named ? TAILQ_FIRST(&named->retirees) : TAILQ_NEXT(i, retiree);
}

/* Returns whether the inode has readers, or a retired inode whose readers get what is appended to it. */
static inline bool ino_has_followers(const struct ino *i)
{
    const struct ino *old;

    TAILQ_FOREACH (old, &i->retirees, retiree)
        if (old->follows)
            return true;
    return !TAILQ_EMPTY(&i->readers);
}

static inline bool ino_has_old_pin(const struct ino *i)
{
    return i->pin && i->pin->rev != i->mod_rev;
}

/* Returns whether the inode receives every change of its file. */
static inline bool ino_is_current(const struct ino *i)
{
    return i->linked || (i->is_private && i->heir);
}

/* Returns one of the handles that read through the page cache, which all have the same revision, or NULL. */
static inline const struct fh *ino_cached_reader(const struct ino *i)
{
    const struct fh *fh;

    TAILQ_FOREACH (fh, &i->readers, link)
        if (fh->cached)
            return fh;
    return NULL;
}

struct ino_table {
    struct file_table files;
    struct past_view *past; /* by revision */
    struct ino *ids, *keys;
    uint64_t next_id;
    size_t dir_key_bytes_max; /* no directory has had a longer key */
    TAILQ_HEAD(, ino) lru; /* least recently used first */
    uint64_t value_bytes, value_bytes_max;
    struct listing_cache kept;
    struct absent_names absent;
    struct visitors visitors;
};

/* root_key: the mount's prefix. The root is there for good. */
void ino_table_init(struct ino_table *t, struct slice root_key, uint64_t value_bytes_max);
void ino_table_fini(struct ino_table *t);
struct ino *ino_by_id(struct ino_table *t, uint64_t id);
struct ino *ino_find(struct ino_table *t, const struct view *view, enum ino_kind kind, struct slice key); /* or NULL */
struct ino *ino_get(struct ino_table *t, const struct view *view, enum ino_kind kind, struct slice key);  /* found or made */
/* Returns a new private inode with the content of heir, but without its attributes. */
struct ino *ino_new_private(struct ino_table *t, struct ino *heir);
/* Gives i the revision and the value of another inode of the same file. */
void ino_copy_revision(struct ino_table *t, struct ino *i, const struct ino *from);

/* The tree as of a revision. It is there for as long as inodes of it are: the caller is to make one. */
const struct view *ino_view_at(struct ino_table *t, int64_t rev);
/* Returns the directory with this prefix below .revisions/rev, or NULL if it has no inode. */
struct ino *ino_find_past_directory(struct ino_table *t, int64_t rev, struct slice key);
/* Returns the state that all inodes of i's revision share. i must be below .revisions/N. */
struct revision_checks *ino_revision_checks(const struct ino *i);

void ino_hold(struct ino *i);
void ino_release(struct ino_table *t, struct ino *i);
void ino_forget(struct ino_table *t, struct ino *i, uint64_t lookups);
/* The name no longer leads here; handles may still. */
void ino_unlink(struct ino_table *t, struct ino *i);

/* It has another key now (a rename): the kernel's number goes with it. Nobody else may stand for that key. */
void ino_set_key(struct ino_table *t, struct ino *i, struct slice key);
/* Gives a file that this mount has moved its new identity. As with its key, its retired inodes follow. */
void ino_set_identity(struct ino *i, struct file_identity identity);

/* Its value at that revision, if it is here: what the table has let go whoever reads it still has. */
const struct blob *ino_value_at(const struct ino *i, int64_t rev);
/* Takes a reference of b (or NULL). Old values of others are let go beyond the bound. */
void ino_set_value(struct ino_table *t, struct ino *i, struct blob *b);
/* Its value was used. */
void ino_touch(struct ino_table *t, struct ino *i);

/* A retired one stands alone from now on: its name is gone, or its readers are. */
void ino_leave_heir(struct ino_table *t, struct ino *i);
void ino_set_heir(struct ino_table *t, struct ino *i, struct ino *heir);

static inline struct file_identity ino_identity(const struct ino *i)
{
    return (struct file_identity){i->create_rev, i->file_id};
}

/* Returns whether the inode is known to stand for another file. Its ID is known only with its attributes. */
static inline bool ino_is_other_file(const struct ino *i, struct file_identity identity)
{
    identity.id = i->attributes_rev ? identity.id : i->file_id;
    return i->create_rev && !file_identity_equal(ino_identity(i), identity);
}

/* st_ino: the same on every mount, another one for the linearizable twin. create_rev and file_id are 0 for directories. */
uint64_t ino_number(const struct view *view, enum ino_kind kind, struct slice key, int64_t create_rev, uint64_t file_id);
uint64_t ino_stable_number(const struct ino *i);
/* May the kernel know it by that one, of any generation? It learns another one late: a file has none of its own until it is in the store. */
bool ino_is_numbered(const struct ino *i, uint64_t number);

#endif
