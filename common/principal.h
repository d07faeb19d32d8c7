/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The identity of a client: its socket address (the "place") and the names that it has proved. Each command in the Raft log carries
 * its principal as a sequence of fields. A field is a type byte, a varint length and a value:
 *
 *     1  IPv4 address (4 bytes) and port (2 bytes), in network byte order
 *     2  IPv6 address (16 bytes) and port (2 bytes)
 *     3  uid of the process at a Unix socket (4 bytes, little-endian)
 *     4  name in the verified client certificate
 *     5  authenticated user
 *     6  auth revision at which the request was authorized (8 bytes, little-endian)
 *     7  name that the client claims to act for, such as the local user of a mount; not verified
 *     8  empty: marks a client about which nothing else is known. A principal without any field is a cluster member
 *     9  revision of the pending key whose rollback the command is (8 bytes, little-endian); from cluster version 6 on
 *    10  author of that key, as it is stored (mvccpb.Author)
 *
 * Unknown values have no field. The decoder skips unknown field types.
 */
#ifndef COMMON_PRINCIPAL_H
#define COMMON_PRINCIPAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/slice.h"

#define PRINCIPAL_NAME_BYTES_MAX 1024u                                 /* per name */
#define PRINCIPAL_BYTES_MAX (40u + 4 * (PRINCIPAL_NAME_BYTES_MAX + 3)) /* encoded */
#define PRINCIPAL_TEXT_BYTES 160u

enum principal_place { PLACE_UNKNOWN, PLACE_IPV4, PLACE_IPV6, PLACE_UNIX };

struct principal {
    enum principal_place place;
    uint8_t address[16]; /* network byte order; IPv4 uses the first 4 bytes */
    uint16_t port;
    uint32_t uid;                             /* for PLACE_UNIX */
    struct slice certificate, user, acts_for; /* empty: unknown. Not owned; after decoding they point into the input */
    uint64_t auth_revision;                   /* 0: no authorization was required */
    int64_t rollback_rev;                     /* 0: not a rollback. Only the leader sets this and the next field */
    struct slice rollback_author;
};

/*
 * Encodes a principal and returns the length, which is 0 for NULL. Truncates names to PRINCIPAL_NAME_BYTES_MAX; callers reject longer
 * names from clients.
 */
size_t principal_encode(const struct principal *p, uint8_t ret_bytes[PRINCIPAL_BYTES_MAX]);
/* Returns false if the bytes are malformed. */
bool principal_decode(struct slice bytes, struct principal *ret_principal);
/* Returns the key under which limits count a client: its IPv4 address, its IPv6 /64 network (one host may own all of it) or its uid. */
struct principal_source {
    uint8_t bytes[9];
};
struct principal_source principal_source_of(const struct principal *p);
/* Hashes the IP address or the local uid, without the port and the names. */
uint64_t principal_hash_address(const struct principal *p);
/* Formats for a log: "127.0.0.1:1234", "unix uid=0" or "unknown"; with a user or a certificate, "alice@127.0.0.1:1234". */
void principal_format(const struct principal *p, char ret_text[PRINCIPAL_TEXT_BYTES]);

#endif
