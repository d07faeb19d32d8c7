/* SPDX-License-Identifier: Apache-2.0 */
/*
 * SipHash-1-3, for in-memory hash tables with untrusted keys: an attacker who lacks the secret cannot produce collisions. Do not use
 * it for values that are stored, sent, or must be equal on all members.
 */
#ifndef COMMON_KEYED_HASH_H
#define COMMON_KEYED_HASH_H

#include "common/slice.h"

struct hash_secret {
    uint64_t words[2];
};

uint64_t keyed_hash(const struct hash_secret *secret, struct slice bytes);

#endif
