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
    uint32_t children; /* a bit for each path in the directory */
};

struct version {
    int64_t rev; /* the first one with these facts */
    bool is_by_mount;
    struct facts facts;
};

/* Adds the store's new revisions. It must run before each compaction. */
void history_record(struct mvcc *store, bool is_by_other_client);
/* Goes on with a restored store, whose state becomes the next revision. From then on the history's numbers are above the store's. */
void history_record_restore(struct mvcc *store);
int64_t history_revision(void);
/* Returns the revision of the last restore, or 0. */
int64_t history_restore_rev(void);
/* Returns the versions of a path, the oldest first. There is at least one. */
const struct version *history_versions(enum path p, size_t *ret_count);
struct facts history_newest(enum path p);

/* Returns the path that this seed's programs win as a lock. */
enum path path_of_claim(void);
/* Returns where an exchange of the two paths takes p. */
enum path path_counterpart(enum path p, enum path from, enum path to);
/* Builds the key of a file, or the prefix of a directory. */
void path_key(enum path p, struct buf *ret_key);
uint32_t content_checksum(struct slice content);

#endif
