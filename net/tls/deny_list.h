/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A set of public keys that are refused in any certificate. A key's ID is the first 8 bytes of the SHA-256 of its SubjectPublicKeyInfo, as
 * a big-endian number; tls_get_key_id (issue.h) formats the same ID. Any thread may use a list.
 */
#ifndef NET_TLS_DENY_LIST_H
#define NET_TLS_DENY_LIST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"

#define TLS_KEY_ID_DIGITS 16u
/* In a CA file, a line of this text and a key ID makes clients refuse a server with that key. Other programs skip it as a comment. */
#define TLS_REMOVED_KEY_BEGIN "# raftfs removed key "

struct tls_deny_list;
struct x509_st;

struct tls_deny_list *tls_deny_list_new(void);
void tls_deny_list_free(struct tls_deny_list *l); /* accepts NULL */
/* Replaces the content with a copy of these ascending IDs. Returns whether it has changed. */
bool tls_deny_list_set(struct tls_deny_list *l, const uint64_t *ids, size_t count);
/* Returns whether the certificate's key is listed. A NULL list is empty. */
bool tls_deny_list_has(struct tls_deny_list *l, const struct x509_st *certificate);

/* Returns the key ID in a line of a CA file, or an empty slice if the line names no removed key. */
struct slice tls_removed_key_of(struct slice line);
/* Appends the IDs of a CA file's removed keys, without separators. */
void tls_removed_keys_parse(struct slice text, struct buf *ids);
bool tls_removed_keys_have(struct slice ids, const struct x509_st *certificate);

#endif
