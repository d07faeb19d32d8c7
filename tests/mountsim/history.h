/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The simulated tree has a fixed set of paths. This module derives their versions from the store's keys, by the formats in
 * doc/formats/reserved-keys.md and not by the mount's code.
 */
#ifndef TESTS_MOUNTSIM_HISTORY_H
#define TESTS_MOUNTSIM_HISTORY_H

#include <sys/types.h>

#include "common/buf.h"
#include "mvcc/mvcc.h"

enum { FIELD_CREATE_REV = 1, FIELD_MODE = 2, FIELD_FILE_ID = 9 }; /* of proto/attributes.proto */

enum path {
    PATH_A, /* the ordinary files come first */
    PATH_B,
    PATH_TMP,
    PATH_D_A,
    PATH_D_B,
    PATH_E_A,
    PATH_E_B,
    PATH_LOG,   /* only gets appends */
    PATH_LOCK,  /* only its holder on another machine writes it */
    PATH_TOKEN, /* a file or link that is taken as a lock */
    PATH_D,
    PATH_E,
    PATH_CLAIM, /* a directory that is taken as a lock */
    PATH_TOP,
    PATH_COUNT
};
#define ORDINARY_FILES PATH_LOG

struct path_row {
    const char *path, *name;
    enum path parent;
    bool is_dir;
};
extern const struct path_row path_rows[PATH_COUNT];

struct facts {
    bool exists;
    mode_t mode; /* without the type */
    uint32_t size, checksum;
    int64_t create_rev; /* with the ID, its identity; a directory has those of its marker and its stamp, or 0 */
    uint64_t file_id;
    bool is_stamped;   /* the revision has written the directory's stamp, as all but etcd clients do */
    uint32_t children; /* a bit for each path in the directory */
};

struct version {
    int64_t rev; /* the first one with these facts */
    bool is_by_mount;
    bool is_replacement; /* it has removed the previous file or directory, or put another in its place */
    struct facts facts;
};

/* Adds the store's new revisions. It must run before each compaction. */
void history_record(struct mvcc *store, bool is_by_other_client);
/* Goes on with a restored store, whose state becomes the next revision. From then on the history's numbers are above the store's. */
void history_record_restore(struct mvcc *store);
void history_note_backup(void);
int64_t history_backup_rev(void);
int64_t history_revision(void);
/* Converts a revision of the current store. One from before a restore gives 0. */
int64_t history_rev_of(int64_t store_rev);
/* Returns the revision of the last restore, or 0. */
int64_t history_restore_rev(void);
/* Returns the versions of a path, the oldest first. There is at least one. */
const struct version *history_versions(enum path p, size_t *ret_count);
struct facts history_newest(enum path p);
/* Returns the version that was current at that revision. *ret_end is the end of the path's versions. */
const struct version *history_since(enum path p, int64_t rev, const struct version **ret_end);
/* Returns whether the path has existed, or has been absent, at that revision or later. */
bool history_had_existence(enum path p, bool exists, int64_t rev);
/* Returns whether the path has given other users that access, or has denied it, at that revision or later. */
bool history_had_access(enum path p, mode_t access, bool is_given, int64_t rev);
/* Counts the replacements after that revision. *ret_rev gets the last one, if there is any. */
unsigned history_count_replacements(enum path p, int64_t rev, int64_t *ret_rev);

static inline uint32_t path_bit(enum path p)
{
    return 1u << p;
}

/* Returns a bit for each path in the directory. */
uint32_t path_children(enum path dir);
/* Returns the path that this seed's programs win as a lock. */
enum path path_of_claim(void);
/* Returns where an exchange of the two paths takes p. */
enum path path_counterpart(enum path p, enum path from, enum path to);
/* Builds the key of a file, or the prefix of a directory. */
void path_key(enum path p, struct buf *ret_key);
/* Returns the size and the checksum. */
struct facts facts_of_content(struct slice content);

#endif
