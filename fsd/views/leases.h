/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The view .leases: a directory a lease, in the manner of cgroupfs. mkdir(2) grants one, rmdir(2) revokes it, and its files show and change it:
 *
 *     .leases/NAME/ttl remaining id keepalive hold     lease_files.c
 *     .leases/NAME/keys/PATH                           the files that go with it. One that is made there is the file of that path
 *
 * A NAME of 16 hexadecimal digits is an id. Any other one is kept as a key outside of every mount, which goes with its lease: so it is seen on every
 * node, and taken once. The key also records the owner (lease_owner.h), so a lease that is created under its id gets one too.
 *
 * Inodes of this view have keys that no file has: NUL NAME '/', and behind that a file's name or "keys/" and the prefix of a directory.
 */
#ifndef FSD_VIEWS_LEASES_H
#define FSD_VIEWS_LEASES_H

#include "fsd/views/lease_owner.h"
#include "fsd/views/virtual_dir.h"
#include "proto/attributes.h"

enum lease_place { LEASES_TOP, LEASES_ONE, LEASES_FILE, LEASES_KEYS };
/* ret_name: of the lease; ret_rest: the file's name, or the directory's prefix. */
enum lease_place lease_place_of(const struct ino *i, struct slice *ret_name, struct slice *ret_rest);

/* op->own while a lease is looked at or changed. */
struct lease_step {
    int64_t id, ttl_s, left_s;
    int64_t named_at; /* revision in which its name was taken; 0: the name is its id */
    bool has_name;    /* it has a name key, also if it was found by its id */
    struct lease_owner owner;
    uid_t caller;                      /* of lease_find_owned */
    void (*authorized)(struct op *op); /* of lease_find_owned */
    void (*then)(struct op *op);
    bool wants_keys;
    void (*keys_denied)(struct op *op); /* called if the store denies the list of keys; NULL: op fails */
    size_t key_count;
    struct buf keys;               /* 4 length, key, ... */
    struct ino *dir;               /* where it was asked for; held; or NULL */
    char name[NAME_BYTES_MAX + 1]; /* that was asked for */
};
struct lease_step *lease_begin(struct op *op);
void lease_step_free(struct op *op); /* on_end, where more stands behind it in op->own */
static inline struct lease_step *lease_step_of(const struct op *op)
{
    return op->own;
}
/* Which one has this name, and what is left of it? then(op), or ENOENT. */
void lease_find(struct op *op, struct slice name, void (*then)(struct op *op));
/* Appends a key to s->keys. */
void lease_step_add_key(struct lease_step *s, struct slice key);
/* Fetches the keys of the lease that was found, and calls then(op). */
void lease_fetch_keys(struct op *op, void (*then)(struct op *op));
/*
 * Before a lease is ended or may end sooner: no condition goes with such a request. So the store is asked whether the caller still has the lock that he
 * acts under, by a transaction that only compares that. then(op), also if there is none, or ENOLCK.
 */
void lease_if_locked(struct op *op, void (*then)(struct op *op));
/* Nobody waits for it. If it fails, the lease ends when its time is over. */
void lease_revoke_alone(struct fs *fs, int64_t id);

#define LEASE_ID_DIGITS 16
void lease_name_key(struct slice name, struct buf *ret_key); /* of the key that keeps it */
bool lease_name_is_id(struct slice name);
/* Sends a Range request for all name keys, with their authors. */
void lease_fetch_names(struct op *op, op_then_fn then);
/* A lease that has a lock key is the lock session of a mount. */
static inline bool lease_is_lock_key(struct slice key)
{
    return slice_has_prefix(key, slice_of(LOCK_KEY_BEGIN, LOCK_KEY_BEGIN_BYTES));
}
/* NULL: the kernel does not know it. */
const struct ino *lease_file_inode(struct fs *fs, struct slice name, const char *file);

/* The directory of the tree whose files are shown there; NULL: none. */
struct ino *lease_tree_dir(struct fs *fs, const struct ino *dir);
/* lease_dirs.c */
void lease_list(struct op *op, struct virtual_dir *d);

/* ---- lease_files.c ---- */

struct lease_file; /* an open one */

const char *lease_file_name(unsigned n); /* of all, one after the other; NULL: there are no more */
bool lease_is_file(struct slice name);
bool lease_is_hold(struct slice name);
bool lease_may_change(const struct ino *i); /* a directory, or a file that can be written */
uint64_t lease_file_size(const char *name); /* 0: it varies */
/* No file supports an ioctl. This handler only detects the handles that the kernel opens for lsattr(1), which must hold no lease. */
void lease_ioctl(fuse_req_t req, fuse_ino_t id, unsigned cmd, void *arg, struct fuse_file_info *fi, unsigned flags, const void *in,
                 size_t in_size, size_t out_size);
/* Notes that a local user attaches a key: if that user has the lease's hold file open, it is no accident. */
void lease_note_attach(struct fs *fs, int64_t id, uid_t uid);

void lease_open(struct op *op, const struct fuse_file_info *fi);
/* Handles setattr: any change of keepalive renews the lease, and all others fail with EPERM. */
void lease_touch(struct op *op, const struct stat *attr, int to_set, struct fh *fh);

LIST_HEAD(lease_holds, lease_file); /* the open hold files of a mount */

#endif
