/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The keys that hold the chunks of a staged commit (raftfs.Tree/Commit in proto/tree.proto). They lie outside every mount:
 *
 *     NUL stage: DIRECTORY NUL LEASE NUMBER        16 and 8 hexadecimal digits
 *
 * From cluster version 5 on, a write or a transaction may use such a key if the user has the same permission on the whole directory. The
 * key is attached to LEASE, so the chunks of an interrupted client expire. Pure.
 */
#ifndef PROTO_STAGING_H
#define PROTO_STAGING_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"
#include "proto/arena.h"
#include "proto/tree.pb-c.h"

#define STAGING_BEGIN "\0stage:"
#define STAGING_CHUNKS_MAX (1u << 20)           /* per lease */
#define COMMIT_BYTES_MAX (1536ull << 20)        /* of the records of one commit */
#define COMMIT_KEYS_MAX 4000000u                /* written or deleted by one commit */
#define COMMIT_CHECKS_MAX (8 * COMMIT_KEYS_MAX) /* keys that the conditions of one commit examine */

/*
 * From cluster version 6 on, the put of a chunk may exceed the request limit by this much. So a step can restore a value of the largest size
 * together with its conditions and attributes.
 */
#define STAGING_EXTRA_BYTES 65536u

#define STAGING_LOCK_NUMBER 5u    /* with the lease 0: the lock of a directory's rollouts (doc/formats/rollouts.md) */
#define STAGING_RECORDS_NUMBER 6u /* with the lease 0: the records of its publications */
#define ENDLESS_TTL_S 9000000000  /* of the records' lease: the longest that etcd's API allows */

/* Builds the key of a chunk. `directory` ends with '/'. */
void staging_key(struct slice directory, int64_t lease, uint32_t number, struct buf *ret_key);
/* Finds the directory of a staging key; *ret_directory points into the key. Returns false for any other key. */
bool staging_parse(struct slice key, struct slice *ret_directory);
/* Returns whether the key is a staging key with this number. */
bool staging_has_number(struct slice key, uint32_t number);
bool staging_is_lock(struct slice key);
bool staging_is_records(struct slice key);
/* Returns the chunks that the value of a pending key refers to, or NULL if the value is a transaction or is malformed. */
Raftfs__Chunks *staging_parse_rollback(struct slice value, struct arena *arena);

#endif
