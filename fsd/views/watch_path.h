/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Paths below .watch. They mirror the tree and add two reserved names. Pure.
 *
 * - PATH reports the changes of that file from now on.
 * - DIR/%events reports the changes of everything below DIR.
 * - %since/N/ contains the same paths, which report the changes after revision N.
 *
 * A name in the tree that looks like a reserved one is escaped by inserting "25" after its '%', as in ns.h.
 */
#ifndef FSD_VIEWS_WATCH_PATH_H
#define FSD_VIEWS_WATCH_PATH_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"

enum watch_path_kind {
    WATCH_PATH_NAME,   /* a name from the tree */
    WATCH_PATH_EVENTS, /* %events */
    WATCH_PATH_SINCE,  /* %since: the directory of revisions */
};
#define SINCE_NOW (-1)

/* What an inode below .watch refers to. Where possible its inode key is just the store's key, so that directories list as in the tree. */
struct watch_path {
    enum watch_path_kind kind;
    int64_t since;    /* revision, or SINCE_NOW */
    struct slice key; /* in the store: a file's key or a directory's prefix */
};
struct watch_path watch_path_decode(struct slice ino_key);
void watch_path_encode(const struct watch_path *w, struct buf *ret_ino_key);

/* Classifies a name. For WATCH_PATH_NAME, *ret_name is the unescaped name in the tree. */
enum watch_path_kind watch_path_parse_name(struct slice name, struct buf *ret_name);
/* Appends the escaped form of a name from the tree. */
void watch_path_escape_name(struct slice name, struct buf *out);
/* Parses the name of a directory in %since. Returns false if it is not a revision. */
bool watch_path_parse_revision(struct slice name, int64_t *ret_rev);

#endif
