/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Passwords as etcd stores them: by bcrypt, "$2a$10$" and 53 characters of salt and hash. What Go's bcrypt wrote is understood, and it
 * understands what is written here. One call takes 2^cost rounds, 60 ms at etcd's default of 10: never on an event loop (common/workers.h).
 *
 * bcrypt looks at 72 bytes of a password. Like Go's, this one takes no longer ones to be stored.
 *
 * The empty password never matches a "$2a$" hash, because raftd 0.2.0 stores such a hash for a password that was emptied to lock the user.
 * A hash that is meant to match the empty password starts with "$2b$", which is the same algorithm.
 */
#ifndef AUTH_PASSWORD_H
#define AUTH_PASSWORD_H

#include <stdbool.h>

#include "common/slice.h"
#include "common/status.h"

#define PASSWORD_BYTES_MAX 72u
#define PASSWORD_HASH_BYTES 61u /* with the NUL */

/* Stored in place of a hash, it matches no password. An empty string would mark a user who can never get a password. */
#define PASSWORD_LOCKED "(locked)"

/* Could it be stored? ST_PASSWORD_TOO_LONG, ST_PASSWORD_HAS_ZERO. */
enum status password_check(struct slice password) MUST_CHECK;

/* With salt of the kernel's. It has been checked. */
void password_hash(struct slice password, unsigned cost, char ret_hash[PASSWORD_HASH_BYTES]);

/*
 * Decodes the hashedPassword of a request, which is bcrypt's text in base64. Yields PASSWORD_LOCKED if that is empty or no bcrypt hash.
 * Returns false if it is not base64.
 */
bool password_import(struct slice encoded, char ret_hash[PASSWORD_HASH_BYTES]) MUST_CHECK;

/* hash empty, or none at all: never, and that takes as long as for somebody whose hash has this cost. */
bool password_matches(struct slice password, struct slice hash, unsigned cost);

#endif
