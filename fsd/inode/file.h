/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A file that this mount has open for writing: its identity, and the changes that are not committed yet. All its writing handles share
 * it, so they see one content, and no older write lands over a newer one (fh.h). It is freed with its last reference. Pure.
 *
 * A struct file never comes to stand for another file. If another one takes its key, it is lost, and the new file gets its own struct.
 * Only a commit moves a handle from one to the other (fsd/tree/late_open.h).
 */
#ifndef FSD_INODE_FILE_H
#define FSD_INODE_FILE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <uthash.h>

#include "common/buf.h"
#include "common/slice.h"
#include "fskeys/attributes.h"
#include "fskeys/blob.h"

/* Tells a file from the earlier and later ones of its key. Only its own creation or rename by this mount gives a file another value. */
struct file_identity {
    int64_t create_rev; /* 0: no file */
    uint64_t id;        /* fskeys/attributes.h */
};

#define FILE_IDENTITY_UNKNOWN ((struct file_identity){.create_rev = -1}) /* no file has it, so a commit finds out what has the name */

static inline bool file_identity_equal(struct file_identity a, struct file_identity b)
{
    return a.create_rev == b.create_rev && a.id == b.id;
}

/* Returns the identity of kv, which may be NULL, with the contents of its attribute key. */
static inline struct file_identity file_identity_of(const Mvccpb__KeyValue *kv, const struct attributes *a)
{
    return kv ? (struct file_identity){kv->create_revision, attributes_id_of(a, kv->create_revision)} : (struct file_identity){0};
}

enum file_state {
    FILE_PENDING, /* created on this mount, and not in the store yet */
    FILE_STORED,  /* it has its key, as far as this mount knows */
    FILE_REMOVED, /* removed or replaced on this mount; its handles go on in memory */
    FILE_LOST     /* another client has removed, moved or replaced it, or has taken the name of a pending one */
};

/* The mode and the owner that apply to the copy of a removed file. Each of its inodes has its own, which can be those of other content. */
struct copy_modes {
    mode_t mode; /* 0: unknown */
    uid_t uid;
    gid_t gid;
};

struct fh;
TAILQ_HEAD(fh_list, fh);

struct file {
    uint32_t refs;
    enum file_state state;
    struct file_identity identity;
    int64_t known_rev;      /* at which the store had this identity at the key; older news of another one does not count */
    int64_t attributes_rev; /* the mod revision of its attribute key, when that last had this identity */
    struct fh_list handles;

    bool asked;                          /* a commit of the pending file was sent, so the store may have it after all */
    bool truncate;                       /* an open with O_TRUNC is not committed yet */
    bool is_staged;                      /* attribute changes may wait for its next commit (fsd/tree/staging.h) */
    bool is_exclusive;                   /* created with O_EXCL, and this mount has yet to win the name in the store */
    int64_t truncated_rev, truncated_ns; /* the revision that the last open with O_TRUNC saw, and the time of that open */
    struct buf attributes;               /* that its creation writes; empty: the defaults */
    struct buf held;                     /* writes that wait (held_write.h) */
    int64_t held_since_ns;
    struct attributes_change held_change; /* of a staged file: commits together with `held` */
    mode_t mode_before_change;            /* the committed mode when held_change got its mode */
    int64_t rev_at_mtime;                 /* the file's revision when held_change got its mtime, which a later write supersedes */
    struct blob *coming;                  /* the content that the commit in flight writes */
    struct blob *own;                     /* of a removed file: what its handles share; NULL: what they opened */
    struct copy_modes own_modes;

    UT_hash_handle by_key;
    LIST_ENTRY(file) link;
    size_t key_len;
    uint8_t *key;
};

struct file_table {
    struct file *named; /* by key: those that are pending or stored */
    LIST_HEAD(, file) all;
};

/* Returns a file with one reference. A pending or stored one needs a key that no other such file has. */
struct file *file_new(struct file_table *t, struct slice key, enum file_state state, struct file_identity identity, int64_t rev);
void file_ref(struct file *f);
/* Accepts NULL. */
void file_unref(struct file_table *t, struct file *f);
/* Returns the pending or stored file of the key, or NULL. Takes no reference. */
struct file *file_find(const struct file_table *t, struct slice key);
/* Returns whether a pending file is below the prefix. */
bool file_table_has_pending(const struct file_table *t, struct slice prefix);

/* Takes the name from a file. The state is FILE_REMOVED or FILE_LOST. */
void file_end(struct file_table *t, struct file *f, enum file_state state);
/* Gives the file another key. The caller takes that key from any other file, before or right after. */
void file_set_key(struct file_table *t, struct file *f, struct slice key);
/* Records where this mount's own commit or rename has stored the file at revision rev. */
void file_set_stored(struct file_table *t, struct file *f, struct file_identity identity, int64_t rev);

static inline struct slice file_key(const struct file *f)
{
    return slice_of(f->key, f->key_len);
}

static inline bool file_has_name(const struct file *f)
{
    return f->state == FILE_PENDING || f->state == FILE_STORED;
}

/* These two accept NULL. */
static inline bool file_is_pending(const struct file *f)
{
    return f && f->state == FILE_PENDING;
}

static inline bool file_is_removed(const struct file *f)
{
    return f && f->state == FILE_REMOVED;
}

/* Returns whether the file must commit before a rename or an attribute change, which would otherwise act on an incomplete file. */
static inline bool file_needs_commit(const struct file *f)
{
    return file_is_pending(f) || f->is_exclusive || f->held_change.set || (f->is_staged && buf_len(&f->held));
}

#endif
