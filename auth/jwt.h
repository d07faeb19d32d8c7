/* SPDX-License-Identifier: Apache-2.0 */
/*
 * JSON Web Tokens with etcd's claims: {"username": "alice", "revision": 7, "exp": 1700000000}. Members store nothing per token. Any
 * holder of the private key can issue one, and every member accepts it until it expires or the auth revision changes. raftd and etcd
 * accept each other's tokens.
 */
#ifndef AUTH_JWT_H
#define AUTH_JWT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/error.h"
#include "common/principal.h"
#include "common/slice.h"

struct jwt;

/*
 * Parses the part of --auth-token after "jwt," and loads the keys: "sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=10m". Fails with
 * ST_BAD_ARGUMENT.
 */
enum status jwt_open(const char *options, struct jwt **ret_jwt, struct error *ret_error) MUST_CHECK;
void jwt_free(struct jwt *j);

/* Appends a signed token to out. Thread-safe. Returns false if only the public key is configured. */
bool jwt_sign(const struct jwt *j, struct slice user, uint64_t revision, int64_t now_s, struct buf *out) MUST_CHECK;

struct jwt_claims {
    char user[PRINCIPAL_NAME_BYTES_MAX];
    size_t user_len;
    uint64_t revision;
    int64_t from_s, until_s; /* valid in [from_s, until_s); INT64_MIN and INT64_MAX mean no bound */
};

/* Returns whether the token has a valid signature and is valid at now_s. Thread-safe. */
bool jwt_verify(const struct jwt *j, struct slice token, int64_t now_s, struct jwt_claims *ret_claims) MUST_CHECK;

#endif
