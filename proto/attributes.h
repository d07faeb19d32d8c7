/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The keys under which raftfs stores file attributes. raftd uses them too, to move attributes together with their files. Pure.
 *
 * Each file or directory (the "owner") has one attribute key outside every mount. Its value is a message of attributes.proto:
 *
 *     NUL attr: DIRECTORY NUL COMPONENT        /app/limit: "\0attr:/app/\0limit", the directory /app/db/: "\0attr:/app/\0db/"
 *
 * The attributes of a directory's children thus form one key range, and those of its whole subtree form another.
 *
 * A directory also has a stamp key, whose value is empty or a Note. Its mod revision shows when an entry was last added or removed:
 *
 *     ATTRIBUTE-KEY 0x01                       /app/db/: "\0attr:/app/\0db/\1"
 *
 * The directory's marker key is not used for this, so that a directory without a marker still disappears with its last key.
 */
#ifndef PROTO_ATTRIBUTES_H
#define PROTO_ATTRIBUTES_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

#include "common/buf.h"
#include "proto/arena.h"

#define ATTRIBUTE_KEY_BEGIN "\0attr:"
#define ATTRIBUTES_MODE_OF_DAMAGED 0700u /* a corrupt message may have restricted access, so allow only the owner */

/*
 * Build the attribute key and the stamp key. `key` is a file's key or a directory's prefix. The empty prefix has neither, and gives an
 * empty result.
 */
void attributes_key(bool dir, struct slice key, struct buf *ret_key);
void attributes_stamp_key(struct slice prefix, struct buf *ret_key);
/* Builds the range [*ret_key, *ret_end) of the attribute keys of a directory's direct children. */
void attributes_of_children(struct slice prefix, struct buf *ret_key, struct buf *ret_end);
/* Builds the prefix of the attribute keys of everything below a directory. */
void attributes_below(struct slice prefix, struct buf *ret_prefix);
/* Splits an attribute key into slices of it. A directory's component ends with '/'. Returns false for any other key. */
bool attributes_owner(struct slice key, struct slice *ret_directory, struct slice *ret_component);
/* Builds the key of the file, or the prefix of the directory, that an attribute key belongs to. */
bool attributes_owner_key(struct slice key, struct buf *ret_key);
/* Splits a stamp key as attributes_owner does. *ret_component ends with '/'. */
bool attributes_stamp_owner(struct slice key, struct slice *ret_directory, struct slice *ret_component);

/*
 * A lock key starts with this prefix, the file's key and a NUL (fskeys/wait_queue.h). An exclusive lock needs write permission on the
 * file, a shared lock read permission (raftd/state/auth/shared_locks.h).
 */
#define LOCK_KEY_BEGIN "\0lock:"
#define LOCK_KEY_BEGIN_BYTES (sizeof LOCK_KEY_BEGIN - 1)
#define LOCK_KEYS_END "\0lock;" /* range end for all lock keys */

/*
 * A named lease has a key attached to it: this prefix and the name. Its value is empty or a raftfs.LeaseOwner. proto/reserved.h says who may
 * read and claim a name.
 */
#define LEASE_NAME_BEGIN "\0lease:"
#define LEASE_NAME_BEGIN_BYTES (sizeof LEASE_NAME_BEGIN - 1)
#define LEASE_OWNER_BYTES_MAX 320u /* of the value; a user name takes up to AUTHOR_NAME_BYTES_MAX */
#define LEASE_NAMES_END "\0lease;" /* range end for all lease names */
bool lease_name_is_key(struct slice key);

/*
 * Maps a range of attribute, stamp, lock or pending keys to the keys of their owners. An empty range_end or *ret_end means a single
 * key. Several owners give the range of their common prefix, and a pending key (proto/pending.h) gives its whole directory. Returns
 * false if the range includes other keys, or if its owners are all keys.
 */
bool attributes_owners(struct slice key, struct slice range_end, struct buf *ret_key, struct buf *ret_end);
/* Appends a range that covers the owners of a range of keys with the prefix `begin`. Returns false as attributes_owners does. */
bool attributes_range_owners(struct slice begin, struct slice key, struct slice range_end, struct buf *ret_key, struct buf *ret_end);

/* The revisions of an owner. 0: its key is written together with the attributes. A directory's mod_rev is that of its stamp. */
struct attributes_file {
    int64_t create_rev, mod_rev;
};
/* Returns whether attributes with this create_rev and mode, written at revision `rev`, belong to the file. */
static inline bool attributes_belong_to(int64_t create_rev, mode_t mode, int64_t rev, const struct attributes_file *f)
{
    return create_rev == f->create_rev && (!S_ISLNK(mode) || rev >= f->mod_rev);
}

struct attributes_stored {
    struct slice message;
    int64_t rev, time_ns; /* revision and time of the write; 0: unknown */
};
/* Returns whether decoding a stored message takes bounded memory (proto_has_few_fields). Any writer of a file can store any bytes. */
bool attributes_have_few_parts(struct slice message);
/* Rewrites the attributes for a file that moves to another key. Returns false if they do not belong to `from`. */
bool attributes_moved(const struct attributes_stored *stored, const struct attributes_file *from, const struct attributes_file *to,
                      struct arena *arena, struct buf *ret_message);

#define ATTRIBUTES_FILE_ID_FIELD 9u
#define FILE_ID_UNCHANGED 1u /* in a watch event (kv.proto); no file has this ID */
/* Returns the file ID in a message (attributes.proto), or 0 if it has none. */
uint64_t attributes_file_id(struct slice message);
/* Replaces the file ID in a valid message. 0 removes it. */
void attributes_set_file_id(struct buf *message, uint64_t id);

/* Returns whether two valid messages differ only in their times and revisions. */
bool attributes_equal_but_for_times(struct slice a, struct slice b, struct arena *arena);

#endif
