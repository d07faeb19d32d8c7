/* SPDX-License-Identifier: Apache-2.0 */
/* A manifest lists the entries of one version of a directory. It is stored as a SyncManifest (proto/sync.proto). Pure. */
#ifndef CTL_TREE_MANIFEST_H
#define CTL_TREE_MANIFEST_H

#include <sys/stat.h>

#include "ctl/tree/listing.h"
#include "net/tls/digest.h"

#define MANIFEST_ROOT "."
#define MANIFEST_EMPTY_NAME "%empty" /* the last name in the path of a key that ends with '/' */
#define MANIFEST_DEPTH_MAX 128       /* of directories; a walk holds one descriptor per level */

struct file_identity {
    uint64_t inode;
    int64_t size, mtime_ns, ctime_ns;
};

struct file_access {
    mode_t mode; /* including the file type; 0: there is no such file */
    uid_t uid;
    gid_t gid;
};

/* How a version is installed. The numbers of both enums are stored. */
enum layout { LAYOUT_UNKNOWN, LAYOUT_EXCHANGE, LAYOUT_IN_PLACE, LAYOUT_FILE };
enum change_kind { CHANGE_ADD, CHANGE_REPLACE, CHANGE_REMOVE, CHANGE_MKDIR, CHANGE_RMDIR, CHANGE_CHMOD, CHANGE_RESTORE, CHANGE_KIND_COUNT };

/* One operation of a switch in place. */
struct local_change {
    const char *path;
    enum change_kind kind;
    bool is_foreign;        /* it displaces something that sync did not create */
    struct file_access old; /* of CHANGE_CHMOD */
    uint32_t original;      /* see struct manifest_entry: of what it displaces or restores */
};

struct manifest_entry {
    const char *path;  /* relative; no component of it is "..", or a symbolic link of the manifest */
    mode_t mode;       /* including the file type */
    mode_t withheld;   /* the bits that a default ACL took from the mode when the local entry was first created, and `denied` */
    mode_t denied;     /* the bits that the local entry must not get, because it has replaced a private one */
    mode_t revoked;    /* the group bits that a narrower mode took from the owning group in the ACL */
    uint32_t original; /* the number under which the foreign entry that it displaced is kept (mirror_number_name); 0: none */
    int64_t mod_rev, mod_time_ns;
    uint8_t sha256[DIGEST_SHA256_BYTES];
    struct file_identity identity;
    uint64_t rights;            /* see rights_digest; of a file, it is valid as long as the identity is */
    const Mvccpb__KeyValue *kv; /* of a planned file: its key in the listing */
    int64_t listed_ns;          /* of a directory: a change time at which it had exactly the entries of this manifest, or 0 */
    bool is_shared;             /* a directory that sync did not create, and neither changes nor removes */
    struct file_access found;   /* what the last scan found at the path */
    bool is_intact;             /* the last scan found the entry as it was written */
    bool is_proven;             /* no version that the update undoes has added it, so its removal does not bring back the original */
    bool is_hidden;             /* in the state directory: the file has its hidden name (walk.h) */
    bool is_reused;             /* of a planned entry: the build does not create it, because DIR keeps it or a kept tree supplies it */
};

struct manifest {
    struct arena arena;
    struct slice prefix;
    int64_t rev;                    /* 0: the files are from before a restore */
    uint64_t cluster_id;            /* that rev belongs to; 0: unknown */
    struct manifest_entry *entries; /* the root, then the others sorted by path, so that a directory precedes its contents */
    size_t count, cap;
    size_t *last_found;     /* the index at which manifest_find looks first; any value is valid */
    struct slice signer;    /* safe to print; empty unless the version was verified. A plan then has the signed digests */
    struct slice signature; /* the signature file that covers it, if it was verified */
    bool is_first;          /* DIR had no version before this revision, or before its candidate */
    struct file_access dir; /* with is_first: DIR before that */
    struct slice source;    /* of a rendered version: see manifest_set_source */
    /* The switch to this version. */
    bool is_return; /* it brings back what the entries that it removes have displaced; not stored */
    bool is_none;   /* it undoes a first version, and has only the root. Afterwards there is no manifest */
    enum layout layout;
    bool was_empty; /* see struct machine */
    struct local_change *changes;
    size_t change_count, change_cap;
};

void manifest_init(struct manifest *m);
void manifest_fini(struct manifest *m);
void manifest_clear(struct manifest *m);
void manifest_swap(struct manifest *a, struct manifest *b);
/* These two copy the path. The entry is valid until the next one is added. Call manifest_sort after the last one. */
struct manifest_entry *manifest_add(struct manifest *m, const char *path, mode_t mode);
void manifest_add_change(struct manifest *m, struct local_change change);
void manifest_sort(struct manifest *m);
/* Copies the text. */
void manifest_set_signer(struct manifest *m, struct slice signer);
/* Copies the signer and the signature. */
void manifest_adopt_signature(struct manifest *m, const struct manifest *from);
/* Records that `m` was rendered from `source`, whose entries have their digests. */
void manifest_set_source(struct manifest *m, const struct manifest *source);
/* Returns whether two versions come from trees with the same paths, modes and contents. */
bool manifest_has_same_source(const struct manifest *a, const struct manifest *b);
/* Reduces the manifest to the root and the file `e`, which gets the path `name`. */
void manifest_keep_one(struct manifest *m, const struct manifest_entry *e, const char *name);
/* Returns whether the entry is an editor's file (proto/editor_names.h). */
bool manifest_is_editor_file(const struct manifest *m, const struct manifest_entry *e);
/* Removes those entries, unless keeps_fn accepts them. Returns whether it has removed any. */
bool manifest_drop_editor_files(struct manifest *m, bool (*keeps_fn)(void *arg, const struct manifest_entry *e), void *arg);

/*
 * Fills an empty manifest with the entries that a mount shows for the listing, which must have the value sizes of directory markers.
 * Signature files (signature.h) are left out. Fails for a path that is too long or too deep.
 */
enum status manifest_list(struct manifest *m, const struct listing *l, struct slice prefix, struct error *ret_error) MUST_CHECK;
/* Drops the set-user-ID and set-group-ID bits, and makes a directory accessible to its owner. */
mode_t manifest_installed_mode(mode_t stored);
/* Works as manifest_list, but gives the modes that sync installs. */
enum status manifest_plan(struct manifest *m, const struct listing *l, struct slice prefix, struct error *ret_error) MUST_CHECK;

/* Returns NULL if there is no such entry. Lookups in ascending or descending order take constant time. */
struct manifest_entry *manifest_find(const struct manifest *m, const char *path);
struct manifest_entry *manifest_find_parent(const struct manifest *m, const char *path);
/* Gives `e` the digest of `old`, and what that knows about its local entry. */
void manifest_adopt(struct manifest_entry *e, const struct manifest_entry *old);
struct file_identity file_identity_of(const struct stat *s);
/* Returns whether the file is unchanged since its identity was recorded. */
bool file_identity_matches(const struct file_identity *i, const struct stat *s);

void manifest_encode(const struct manifest *m, struct buf *out);
/* Fills an empty manifest. Returns false, and leaves it empty, if the bytes are corrupt. */
bool manifest_decode(struct manifest *m, struct slice bytes);

#endif
