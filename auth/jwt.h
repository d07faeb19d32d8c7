/* SPDX-License-Identifier: Apache-2.0 */
/*
 * JSON Web Tokens with etcd's claims: {"username": "alice", "revision": 7, "exp": 1700000000}. Nobody has to remember them: who has the key makes
 * them, and every member believes them until they are over, or users change (the revision). So tokens of an etcd are good here, and the other way round.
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

/* What stands behind "jwt," in --auth-token: "sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=10m". ST_BAD_ARGUMENT. */
enum status jwt_open(const char *options, struct jwt **ret_jwt, struct error *ret_error) MUST_CHECK;
void jwt_free(struct jwt *j);

/* On any thread. False: there is the public key alone. */
bool jwt_sign(const struct jwt *j, struct slice user, uint64_t revision, int64_t now_s, struct buf *out) MUST_CHECK;

struct jwt_claims {
    char user[PRINCIPAL_NAME_BYTES_MAX];
    size_t user_len;
    uint64_t revision;
    int64_t from_s, until_s; /* it is good at that time, and before that; INT64_MIN, INT64_MAX: always */
};

/* Is it signed with our key, and good now? */
bool jwt_verify(const struct jwt *j, struct slice token, int64_t now_s, struct jwt_claims *ret_claims) MUST_CHECK;

#endif
