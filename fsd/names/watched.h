/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What stands below .watch: the names of the tree, and two more.
 *
 *     PATH               a file tells what happens to the one of that path, from now on
 *     DIR/%events        ... to all below DIR
 *     %since/N/...       the same once more, behind revision N
 *
 * A component that is called so has "25" behind its '%', once more each time, as spellings have in the tree (ns.h). Pure.
 */
#ifndef FSD_NAMES_WATCHED_H
#define FSD_NAMES_WATCHED_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"

enum watch_path_kind {
    WATCH_PATH_NAME,  /* of the tree */
    WATCH_PATH_EVENTS, /* %events */
    WATCH_PATH_SINCE, /* %since: the directory of revisions */
};
#define SINCE_NOW (-1)

/* An inode's. Its key in the table is that of the store where this says all, so that a directory is listed as in the tree. */
struct watch_path {
    enum watch_path_kind kind;
    int64_t since;    /* revision, or SINCE_NOW */
    struct slice key; /* of the store: a file's, or a directory's prefix */
};
struct watch_path watch_path_decode(struct slice ino_key);
void watch_path_encode(const struct watch_path *w, struct buf *ret_ino_key);

/* WATCH_PATH_NAME: *ret_name is what the tree calls it. */
enum watch_path_kind watch_path_parse_name(struct slice name, struct buf *ret_name);
/* And back: appends what is called so in the tree. */
void watch_path_escape_name(struct slice name, struct buf *out);
/* Of a directory in %since; false: it is no revision. */
bool watch_path_parse_revision(struct slice name, int64_t *ret_rev);

#endif
