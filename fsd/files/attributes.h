/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Attributes that are not the defaults: one key a file or directory, outside of every mount (proto/attributes.h).
 *
 * They belong to a file while its key has the creating revision that they were set for: whoever removes or makes a file anew, with whatever
 * client, has no need to know of them. Those of a directory belong to its marker in the same way. What makes a file a symbolic link holds for the
 * one target that it was written with: whoever writes to that key has made a plain file of it. Pure.
 */
#ifndef FSD_FILES_ATTRIBUTES_H
#define FSD_FILES_ATTRIBUTES_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <time.h>

#include "common/buf.h"
#include "fsd/files/fh.h"
#include "proto/attributes.h"
#include "proto/kv.pb-c.h"

#define ATTRIBUTES_BYTES_MAX 16384u /* of one file: a listing reads them all. ENOSPC beyond */
#define FILE_MODE_DEFAULT 0644
#define DIR_MODE_DEFAULT 0755

/* ---- what they say ---- */

enum { ATTRIBUTE_UID = 1, ATTRIBUTE_GID = 2, ATTRIBUTE_MTIME = 4, ATTRIBUTE_ATIME = 8, ATTRIBUTE_MODE = 16, ATTRIBUTE_EXTENDED = 32 };

struct attributes {
    int64_t rev;        /* that wrote them; 0: there are none */
    int64_t time_ns;    /* when; 0: nobody knows */
    int64_t create_rev; /* of the file that they belong to; 0: it is not in the store yet, or there are none */
    int64_t mtime_rev;  /* the newest of the file's revisions that mtime holds for */
    unsigned set;       /* ATTRIBUTE_*, but for the extended ones */
    mode_t mode;        /* with the type */
    uid_t uid;
    gid_t gid;
    struct timespec mtime, atime;
    struct blob *bytes; /* the whole message; NULL: not kept. Not counted by attributes_read */
};

/*
 * kv: their key and its value; NULL: there is none. time_ns: when it was committed. A message that is damaged hides what it may have hidden:
 * the file is its owner's alone.
 */
void attributes_read(struct attributes *a, const Mvccpb__KeyValue *kv, int64_t time_ns, struct arena *arena);
/* The same with the bytes; a was set to zeros, or by this function. */
void attributes_read_retained(struct attributes *a, const Mvccpb__KeyValue *kv, int64_t time_ns, struct arena *arena);
void attributes_copy(struct attributes *to, const struct attributes *from);
void attributes_fini(struct attributes *a);

static inline bool attributes_belong(const struct attributes *a, const struct attributes_file *f)
{
    return attributes_belong_to(a->create_rev, a->mode, a->rev, f);
}
static inline bool attributes_are_of_link(const struct attributes *a, const struct attributes_file *f)
{
    return attributes_belong(a, f) && (a->mode & S_IFMT) == S_IFLNK;
}

/* ---- changes ---- */

struct attributes_change {
    unsigned set; /* ATTRIBUTE_* */
    mode_t mode;  /* with the type */
    uid_t uid;
    gid_t gid;
    struct timespec mtime, atime; /* tv_nsec UTIME_NOW: when it is committed */
    struct slice name, value;     /* of an extended one */
    int flags;                    /* XATTR_CREATE, XATTR_REPLACE; or: */
    bool remove;
};

/*
 * The message that takes the place of old, which is kept; attributes of another file count as none. An errno: ENODATA, EEXIST: there is no such
 * extended one, or there is; ENOSPC: too much.
 */
int attributes_change(const struct attributes *old, const struct attributes_change *c, const struct attributes_file *f, struct arena *arena,
                      struct buf *ret_message);
/* The same attributes for a file that is moved to another key. False: from has none. */
bool attributes_move(const struct attributes *old, const struct attributes_file *from, const struct attributes_file *to,
                     struct arena *arena, struct buf *ret_message);

/* Value of an extended one; false: there is none. It is in the arena, or in message. */
bool attributes_extended(struct slice message, struct slice name, struct arena *arena, struct slice *ret_value);
/* Their names, each with a NUL behind it. */
void attributes_list_extended(struct slice message, struct arena *arena, struct buf *ret_names);

/* ---- who may change them, where the kernel does not check it (no default_permissions) ---- */

struct attributes_caller {
    uid_t uid;
    const gid_t *groups;
    size_t group_count;
};
/* As on a disk: the owner sets modes and times and gives the file to one of his groups; only root gives it away. */
bool attributes_may_change(const struct attributes_caller *who, uid_t owner, const struct attributes_change *c);

#endif
