/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who asks for something: what the kernel knows of the other end of a client's connection, and who that has proved to be. It goes with each
 * command into the log of all members, as fields, each: 1 what it tells, its length (a varint), the value:
 *
 *     1  IPv4: 4 address, 2 port, in network order
 *     2  IPv6: 16 address, 2 port
 *     3  Unix socket: 4 uid of the process that connected, little-endian
 *     4  the name in the client's certificate, which was verified
 *     5  the user, which was authenticated
 *     6  8 revision of users and permissions by which the request was let in, little-endian
 *     7  for whom the client says it acts: a mount tells the name of the local user; proves nothing
 *     8  nothing: a client of whom nothing else is known. No fields at all are a member
 *
 * What is not known has no field. Fields that are not known here are passed over.
 */
#ifndef COMMON_PRINCIPAL_H
#define COMMON_PRINCIPAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/slice.h"

#define PRINCIPAL_NAME_BYTES_MAX 1024u                                 /* of each name */
#define PRINCIPAL_BYTES_MAX (30u + 3 * (PRINCIPAL_NAME_BYTES_MAX + 3)) /* that are written */
#define PRINCIPAL_TEXT_BYTES 160u

enum principal_place { PLACE_UNKNOWN, PLACE_IPV4, PLACE_IPV6, PLACE_UNIX };

struct principal {
    enum principal_place place;
    uint8_t address[16]; /* in network order: the first 4, or all */
    uint16_t port;
    uint32_t uid;                             /* at a Unix socket */
    struct slice certificate, user, acts_for; /* names; empty: there is none. Borrowed: of a decoded one, from its bytes */
    uint64_t auth_revision;                   /* 0: nothing was asked for */
};

/* How many bytes that took; none for NULL. Names are cut at PRINCIPAL_NAME_BYTES_MAX: who takes them from outside refuses longer ones. */
size_t principal_encode(const struct principal *p, uint8_t ret_bytes[PRINCIPAL_BYTES_MAX]);
/* False: these are no fields. */
bool principal_decode(struct slice bytes, struct principal *ret_principal);
/* Of the machine or the local user that it comes from, so that one can be told from others. */
uint64_t principal_hash_address(const struct principal *p);
/* For a log: "127.0.0.1:1234", "unix uid=0", "unknown"; with a user or a certificate "alice@127.0.0.1:1234". */
void principal_format(const struct principal *p, char ret_text[PRINCIPAL_TEXT_BYTES]);

#endif
