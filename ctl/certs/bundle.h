/* SPDX-License-Identifier: Apache-2.0 */
/* A bundle is the text of a CA file. Its CAs are named by their key IDs. Returned slices point into the bundle. Pure. */
#ifndef CTL_CERTS_BUNDLE_H
#define CTL_CERTS_BUNDLE_H

#include "net/tls/issue.h"
#include "proto/fields.h"

struct bundle_entry {
    struct slice certificate;
    char id[TLS_KEY_ID_BYTES];
};
/* Removes the text up to the end of the next valid certificate from *rest. Returns false if there is none. */
bool bundle_next(struct slice *rest, struct bundle_entry *ret_entry);

/* Both return the CA's certificate, or an empty slice. */
struct slice bundle_find(struct slice bundle, const char *id);
struct slice bundle_find_for_key(struct slice bundle, struct slice key);
/* Lists the key IDs in the bundle's order. The arena owns the list. */
char **bundle_list_ids(struct slice bundle, struct arena *arena, size_t *ret_count);
/* Returns whether the bundles have a CA in common. */
bool bundle_overlaps(struct slice a, struct slice b);

/* Both keep all other text, such as revocation lists, and return whether the bundle has changed. */
bool bundle_add(struct buf *bundle, struct slice certificate);
bool bundle_remove(struct buf *bundle, const char *id);

#endif
