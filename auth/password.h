/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bcrypt password hashes in etcd's format: "$2a$10$" followed by 53 characters of salt and hash. They are compatible with Go's bcrypt
 * in both directions. A call runs 2^cost rounds, 60 ms at etcd's default cost of 10, so it belongs on a worker thread
 * (common/workers.h).
 *
 * bcrypt uses only the first 72 bytes of a password. As in Go, longer passwords cannot be stored.
 *
 * The empty password never matches a "$2a$" hash, because raftd 0.2.0 stores such a hash for a password that was emptied to lock the
 * user. A hash that is meant to match the empty password starts with "$2b$", which is the same algorithm.
 */
#ifndef AUTH_PASSWORD_H
#define AUTH_PASSWORD_H

#include <stdbool.h>

#include "common/slice.h"
#include "common/status.h"

#define PASSWORD_BYTES_MAX 72u
#define PASSWORD_HASH_BYTES 61u /* including the NUL */

/* Stored in place of a hash, it matches no password. An empty string would mark a user who can never get a password. */
#define PASSWORD_LOCKED "(locked)"

/* Checks that a password can be stored. Fails with ST_PASSWORD_TOO_LONG or ST_PASSWORD_HAS_ZERO. */
enum status password_check(struct slice password) MUST_CHECK;

/* Hashes a password with a random salt. The password must have passed password_check. */
void password_hash(struct slice password, unsigned cost, char ret_hash[PASSWORD_HASH_BYTES]);

/*
 * Decodes the hashedPassword of a request, which is bcrypt's text in base64. Yields PASSWORD_LOCKED if that is empty or no bcrypt hash.
 * Returns false if it is not base64.
 */
bool password_import(struct slice encoded, char ret_hash[PASSWORD_HASH_BYTES]) MUST_CHECK;

/*
 * Verifies a password. An empty or malformed hash never matches, but takes as long as a hash of the given cost, so that timing does
 * not reveal which users exist.
 */
bool password_matches(struct slice password, struct slice hash, unsigned cost);

#endif
