/* SPDX-License-Identifier: Apache-2.0 */
/* Private declarations shared by auth.c and authorize.c. */
#ifndef AUTH_INTERNAL_H
#define AUTH_INTERNAL_H

#include "auth/auth.h"

/* The keys that a user may read and write, as sorted spans that neither overlap nor touch. The spans point into the permissions. */
struct permission_cache {
    uint64_t revision; /* the auth revision at which it was computed; 0 if never */
    struct span_set {
        struct mvcc_span *spans;
        size_t count, cap;
    } sets[2]; /* indexed by AUTH_READ and AUTH_WRITE */
};

void permission_cache_free(struct permission_cache *r);

/* Restores a decoded value. The user must exist. */
void auth_set_logins_from(struct auth *a, struct slice user, uint64_t revision);

#endif
