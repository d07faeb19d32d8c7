/* SPDX-License-Identifier: Apache-2.0 */
/* A file, symbolic link or directory, as a mount shows it. It comes from keys of the store, or from a source such as a local directory. Pure. */
#ifndef CTL_TREE_ENTRY_H
#define CTL_TREE_ENTRY_H

#include "ctl/client/key_set.h"
#include "fskeys/attributes.h"
#include "net/tls/digest.h"

enum entry_kind { ENTRY_MISSING, ENTRY_FILE, ENTRY_LINK, ENTRY_DIR };

/* Identifies the content of a local file that has more than DIGEST_SHA256_BYTES. */
struct local_digest {
    uint64_t size;
    uint8_t sha256[DIGEST_SHA256_BYTES];
    char path[]; /* relative to the source */
};

struct entry {
    enum entry_kind kind;
    mode_t mode;           /* including the file type */
    struct slice key;      /* of a file; the prefix of a directory */
    struct slice value;    /* the content or the link's target; use entry_value */
    mode_t directory_mode; /* of a file %empty in a tree (tree.h), which also stands for its directory; otherwise 0 */
    /* Only from a source: */
    const struct local_digest *digest; /* may be NULL; otherwise `value` may be left empty */
    /* Only from the store: */
    const Mvccpb__KeyValue *kv;          /* the key, or the first key of a directory. A missing %empty may have one: the marker */
    const struct attributes *attributes; /* NULL unless some belong to this file; without the message */
    uint64_t file_id;                    /* see attributes.proto; it outlasts the attributes of an overwritten link */
    /* Only from file_tree.h: */
    const Mvccpb__KeyValue *stamp; /* shows when a directory last gained or lost an entry; may be NULL */
    struct slice name;             /* in its directory */
    struct slice parent;           /* the prefix of that directory */
    struct slice existing_parent;  /* after file_tree_find: the deepest directory above it that exists */
};

/* Returns the mode of a file or directory that has no stored attributes. */
mode_t entry_default_mode(bool is_dir);
/* Returns the part of a mode that publications set and sign. The setgid bit of a directory belongs to the users of the mounts. */
mode_t entry_published_mode(mode_t mode);
/* A key that ends with '/' is a directory's marker, and is a file only if it has a value. */
bool key_is_file(const Mvccpb__KeyValue *kv);

/* Sets the kind and the mode of an entry with `key` and `kv`. `stored` is its attribute key, or NULL. */
void entry_set_attributes(struct entry *e, bool is_dir, const Mvccpb__KeyValue *stored, struct arena *arena);
/* Returns the file or directory `key` of a sorted set that has the attribute keys too. A file without a key is ENTRY_MISSING. */
struct entry entry_of_key(const struct key_set *keys, struct slice key, bool is_dir, struct arena *arena);

/* For an entry of a comparable listing, this may be a digest until key_set_fetch_values has replaced it. */
struct slice entry_value(const struct entry *e);
/* Returns the size of the value itself, even if the entry has only its digest. */
uint64_t entry_size(const struct entry *e);
/* Returns whether a local file has only its digest. */
bool entry_lacks_value(const struct entry *e);
/* Hashes the value, unless the entry has its digest. */
void entry_get_digest(const struct entry *e, uint8_t ret_sha256[DIGEST_SHA256_BYTES]);
bool entry_has_same_value(const struct entry *a, const struct entry *b);
/* Returns the time that stat(2) shows for an entry of the store, or 0 if the store records none. */
int64_t entry_mtime_s(const struct entry *e);

/*
 * Returns the file ID for a file that replaces the stored entry e. It depends only on e, because a rollout computes its changes again after
 * the waves, and compares them.
 */
uint64_t entry_next_id(const struct entry *e);
/*
 * Returns whether the mode and the owner of `to` may exclude a user who can read the file `from`, or search the directory `from`. A
 * revision that does so and writes the file must give it a new ID, or that user's open descriptors would get the new content.
 */
bool entry_loses_readers(const struct entry *from, const struct entry *to);
/* Encodes the attributes of the stored file e with e->file_id, for a revision that writes the file. `stored` is the attribute key, or NULL. */
struct slice entry_encode_id(const struct entry *e, const Mvccpb__KeyValue *stored, struct arena *arena);
/* Encodes the attributes that the stored entry e already has, for a revision that does not write its key. */
struct slice entry_encode_unchanged(const struct entry *e, const Mvccpb__KeyValue *stored, struct arena *arena);
/*
 * Encodes the attributes that give the stored entry e another mode. Its other attributes are kept, unless it is a link that is written. A
 * link that replaces a file, or is replaced, gets a new file ID, and so does a written file that loses readers. `stored` is the attribute
 * key, or NULL. is_written: the entry's key is put in the same revision. The result may exceed ATTRIBUTES_BYTES_MAX, so that extended
 * attributes cannot block a change of the mode.
 */
struct slice entry_encode_mode(const struct entry *e, const Mvccpb__KeyValue *stored, mode_t mode, bool is_written, struct arena *arena);

#endif
