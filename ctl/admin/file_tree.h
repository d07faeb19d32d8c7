/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Looks up paths and lists directories by the rules of a mount of the prefix /: names are mapped by fskeys/ns.h, a name that is both a key
 * and a directory is the directory, and symbolic links are followed. Results point into the view. The calls block.
 */
#ifndef CTL_ADMIN_FILE_TREE_H
#define CTL_ADMIN_FILE_TREE_H

#include "ctl/admin/store_view.h"
#include "fskeys/attributes.h"

enum entry_kind { ENTRY_MISSING, ENTRY_FILE, ENTRY_LINK, ENTRY_DIR };

struct entry {
    enum entry_kind kind;
    struct slice name;            /* in its directory */
    struct slice parent;          /* the prefix of that directory */
    struct slice key;             /* of a file; the prefix of a directory */
    const Mvccpb__KeyValue *kv;   /* the key, or the first key of a directory. A missing %empty may have one: the marker */
    struct attributes attributes; /* zeros unless they belong to this file; without the message */
    int64_t stamp_ns;             /* when a directory last gained or lost an entry; 0: unknown */
    struct slice existing_parent; /* after file_tree_find: the deepest directory above it that exists */
};

/*
 * Finds a path. It succeeds even if the file or its directory is missing. A link in the last component is followed if `follows`,
 * or if the path ends with '/'. Sets the client's scope.
 */
enum status file_tree_find(struct store_view *v, const char *path, bool follows, struct entry *ret_entry,
                           struct error *ret_error) MUST_CHECK;
/* Finds a path like file_tree_find, but fails with ST_NOT_FOUND if it is missing. */
enum status file_tree_find_existing(struct store_view *v, const char *path, bool follows, struct entry *ret_entry,
                                    struct error *ret_error) MUST_CHECK;

struct entry_list {
    struct entry *list; /* sorted by name; the caller frees it, even after a failure */
    size_t count, cap;
};
/* Lists the directory with this prefix. Only links have their values. */
enum status file_tree_list(struct store_view *v, struct slice prefix, struct entry_list *ret_entries, struct error *ret_error) MUST_CHECK;

/* Return what stat(2) shows. The time is 0 if the store records none. */
mode_t entry_mode(const struct entry *e);
int64_t entry_mtime_s(const struct entry *e);

#endif
