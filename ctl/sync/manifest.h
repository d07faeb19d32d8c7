/* SPDX-License-Identifier: Apache-2.0 */
/* A manifest lists the entries of one version of a synced directory. It is stored as a SyncManifest (proto/sync.proto). Pure. */
#ifndef CTL_SYNC_MANIFEST_H
#define CTL_SYNC_MANIFEST_H

#include <sys/stat.h>

#include "ctl/tree/listing.h"
#include "net/tls/digest.h"

#define MANIFEST_ROOT "."
#define MANIFEST_DEPTH_MAX 128 /* of directories; a walk holds one descriptor per level */

struct file_identity {
    uint64_t inode;
    int64_t size, mtime_ns;
};

struct manifest_entry {
    const char *path; /* relative; no component of it is "..", or a symbolic link of the manifest */
    mode_t mode;      /* including the file type */
    int64_t mod_rev, mod_time_ns;
    uint8_t sha256[DIGEST_SHA256_BYTES];
    struct file_identity identity;
    const Mvccpb__KeyValue *kv; /* of a planned file: its key in the listing */
    bool is_intact;             /* the last scan found the entry as it was written */
};

struct manifest {
    struct arena arena;
    struct slice prefix;
    int64_t rev;
    struct manifest_entry *entries; /* the root, then the others sorted by path, so that a directory precedes its contents */
    size_t count, cap;
};

void manifest_init(struct manifest *m);
void manifest_fini(struct manifest *m);

/*
 * Fills an empty manifest with the entries that a mount shows for the listing, which must have the value sizes of directory markers.
 * Set-user-ID and set-group-ID bits are dropped, and a directory is always accessible to its owner. Fails for a path that is too long or
 * too deep.
 */
enum status manifest_plan(struct manifest *m, const struct listing *l, struct slice prefix, struct error *ret_error) MUST_CHECK;

/* Returns NULL if there is no such entry. */
struct manifest_entry *manifest_find(const struct manifest *m, const char *path);
struct file_identity file_identity_of(const struct stat *s);
bool manifest_entry_matches(const struct manifest_entry *e, const struct stat *s);

void manifest_encode(const struct manifest *m, struct buf *out);
/* Fills an empty manifest. Returns false, and leaves it empty, if the bytes are corrupt. */
bool manifest_decode(struct manifest *m, struct slice bytes);

#endif
