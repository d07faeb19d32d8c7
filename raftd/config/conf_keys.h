/* SPDX-License-Identifier: Apache-2.0 */
/* The keys of etcd's configuration file: which option each one sets, and what to tell the user about one that is ignored. Pure. */
#ifndef RAFTD_CONFIG_CONF_KEYS_H
#define RAFTD_CONFIG_CONF_KEYS_H

#include "common/options.h"

enum conf_section { SECTION_TOP, SECTION_CLIENT_TLS, SECTION_PEER_TLS, SECTION_SOCKETS, SECTION_DISCOVERY, SECTION_COUNT };

/* Keys are in lower case. Returns the section that a top-level key opens, or SECTION_TOP. */
enum conf_section conf_key_section(const char *key);
/* Returns NULL for a key that sets no option. */
const struct option_row *conf_key_option(enum conf_section section, const char *key);
/* Returns the name of the TLS section in which etcd expects the option, or NULL. */
const char *conf_key_tls_section(const struct option_row *row);
/* Appends, for a key that sets no option, its likely intention and what it leaves unprotected. */
void conf_key_explain(enum conf_section section, const char *key, struct buf *out);
/* If a valid key or section concerns security, appends a sentence: the condition, and what is then unprotected. */
void conf_key_append_risk(enum conf_section section, const char *key, const char *condition, struct buf *out);

#endif
