/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names: between components of keys and names of directory entries, both ways, total and one to one (the contract: doc of the
 * mount, "Keys and names"). Pure. A directory is known by its prefix, which ends with '/' (or is empty at the very top):
 *
 *     the child c of directory D  is the file with key D c  or the directory with prefix D c/
 *     D's own marker is the key D with an empty value; with a value that key is the file `%empty` in D
 *     the value of a key that is also a directory D is the file `%value` in D: key D without its '/'
 *
 * What a name can hold stands as it is. What it cannot hold has a spelling with '%', and a component that looks like such a spelling
 * has "25" behind that '%', once more each time.
 */
#ifndef FSKEYS_NS_H
#define FSKEYS_NS_H

#include <stdbool.h>

#include "common/buf.h"
#include "common/status.h"

/* What stands before a component's digest when its name would be too long. */
#define NS_LONG_PREFIX "%long-"

/* The name of a component. top: it stands in the mount's root, where views have their names. */
void ns_name_of(struct slice component, bool top, struct buf *ret_name);

enum ns_kind {
    NS_COMPONENT, /* ret_component; empty for %empty */
    NS_VALUE,     /* %value */
    NS_LONG,      /* %long-DIGEST: the directory must be listed to know which */
    NS_VIEW,      /* view.h */
};
/* ST_NAME_TOO_LONG: longer than any name. */
enum status ns_parse(struct slice name, bool top, enum ns_kind *ret_kind, struct buf *ret_component) MUST_CHECK;

/* Appends the path of a key that is below root, from there. Where it is the value of a directory, its name there is missing: %value. */
void ns_path_of(struct slice key, struct slice root, struct buf *ret_path);

/* The end of all keys that begin with prefix, as etcd writes it: empty prefix or all 0xff: one NUL byte. */
void ns_prefix_end(struct slice prefix, struct buf *ret_end);

/* The prefix of the directory a key stands in: up to and including the last '/' before its last byte. Never shorter than root. */
struct slice ns_parent(struct slice key, struct slice root);

/*
 * The weight of a directory is the length of its prefix times the number of slashes in it. It bounds the total size of the prefixes of the
 * directory and its ancestors, which is quadratic in the size of one key. Code that visits each ancestor of a key must limit the weight.
 */
#define NS_WEIGHT_MAX (UINT64_C(4096) * 4096) /* of a directory that can be entered; no prefix of up to PATH_MAX bytes exceeds it */

/* Returns the prefix of the key's outermost directory that weighs more than weight_max, or an empty slice if it has none. */
struct slice ns_find_heavy(struct slice key, uint64_t weight_max);
/* Returns whether the directory with this prefix weighs more than NS_WEIGHT_MAX. */
bool ns_is_too_deep(struct slice prefix);

#endif
