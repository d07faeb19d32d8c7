/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where raftfs keeps attributes, for raftd, too, which moves them with the keys that they belong to. One key a file or directory, outside of
 * every mount, with a message of attributes.proto:
 *
 *     NUL attr: DIRECTORY NUL COMPONENT        /app/limit: "\0attr:/app/\0limit", the directory /app/db/: "\0attr:/app/\0db/"
 *
 * So those of all children of a directory are one range, and those of everything below it another one.
 *
 * Behind the key of a directory is its stamp, without a value: the newest revision of that is when an entry last came or went through a mount.
 *
 *     the same, 0x01                           /app/db/: "\0attr:/app/\0db/\1"
 *
 * It is not the directory's marker that tells, so that a directory without one still goes with its last key. Pure.
 */
#ifndef PROTO_ATTRIBUTES_H
#define PROTO_ATTRIBUTES_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

#include "common/buf.h"
#include "proto/arena.h"

#define ATTRIBUTES_MODE_OF_DAMAGED 0700u /* nobody knows what a damaged message has hidden: the file is its owner's alone */

/* key: of a file, or a directory's prefix. The directory without a name has none, nor a stamp: *ret_key is empty then. */
void attributes_key(bool dir, struct slice key, struct buf *ret_key);
void attributes_stamp_key(struct slice prefix, struct buf *ret_key);
/* Those of all children of the directory with this prefix: [*ret_key, *ret_end). */
void attributes_of_children(struct slice prefix, struct buf *ret_key, struct buf *ret_end);
/* What the keys of all below the directory with this prefix begin with. */
void attributes_below(struct slice prefix, struct buf *ret_prefix);
/* Whose are they? *ret_component is in key; that of a directory ends with '/'. False: no such key. */
bool attributes_owner(struct slice key, struct slice *ret_directory, struct slice *ret_component);
/* That key in one: of a file, or a directory's prefix. */
bool attributes_owner_key(struct slice key, struct buf *ret_key);
/* The same of a stamp: *ret_component ends with '/'. */
bool attributes_stamp_owner(struct slice key, struct slice *ret_directory, struct slice *ret_component);

/*
 * Who locks a file has a key that begins so, then the file's key and a NUL (fsd/locks/line.h). An exclusive lock needs write permission on the
 * file, a shared lock read permission (raftd/node/commands/shared_locks.h).
 */
#define LOCK_KEY_BEGIN "\0lock:"
#define LOCK_KEY_BEGIN_BYTES (sizeof LOCK_KEY_BEGIN - 1)
#define LOCK_KEYS_END "\0lock;" /* after all of them */

/*
 * The name of a lease is a key that goes with it: this, then the name. Its value is empty or a raftfs.LeaseOwner. Every user may see them, and take one that is
 * free (auth/auth.h).
 */
#define LEASE_NAME_BEGIN "\0lease:"
#define LEASE_NAME_BEGIN_BYTES (sizeof LEASE_NAME_BEGIN - 1)
#define LEASE_OWNER_BYTES_MAX 320u /* of the value; a user name takes up to AUTHOR_NAME_BYTES_MAX */
#define LEASE_NAMES_END "\0lease;" /* behind all of them */
bool lease_name_is_key(struct slice key);

/*
 * The keys of those whose attributes, or locks, the range [key, range_end) has (without an end: of the one key), as a range like it: of one its key, of more all
 * that begin like them. Of what is published until further notice (proto/pending.h) it is the whole directory. False: something else stands there, too, or those of everything.
 */
bool attributes_owners(struct slice key, struct slice range_end, struct buf *ret_key, struct buf *ret_end);

/* The file, or directory, that they are for. Revisions of 0: what writes them puts the file's key, too. A directory's mod_rev is its stamp's. */
struct attributes_file {
    int64_t create_rev, mod_rev;
};
/* Do they belong to it, by what the message says, and the revision that wrote it? */
static inline bool attributes_belong_to(int64_t create_rev, mode_t mode, int64_t rev, const struct attributes_file *f)
{
    return create_rev == f->create_rev && (!S_ISLNK(mode) || rev >= f->mod_rev);
}

struct attributes_stored {
    struct slice message;
    int64_t rev, time_ns; /* that wrote it, and when; 0: nobody knows */
};
/* The same attributes for a file that is moved to another key. False: they are not from's. */
bool attributes_moved(const struct attributes_stored *kept, const struct attributes_file *from, const struct attributes_file *to,
                      struct arena *arena, struct buf *ret_message);

#endif
