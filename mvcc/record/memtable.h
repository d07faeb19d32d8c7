/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records of the newest revisions, in memory: bytes in chunks, found by (main, sub) in constant time. Append only;
 * frozen ones are read from two threads.
 *
 * A revision can be larger than the memory. The chunks beyond its first spill_bytes are therefore spilled: moved to a file and mapped
 * (spill_file.h). That changes the addresses of that revision's records, so they are valid only until the next memtable_add.
 */
#ifndef MVCC_RECORD_MEMTABLE_H
#define MVCC_RECORD_MEMTABLE_H

#include "mvcc/mvcc.h"

struct memtable;

/* Its first revision will be first_main. */
struct memtable *memtable_new(mvcc_rev first_main);
/* One whose revisions and changes may have gaps; finding a record takes longer. */
struct memtable *memtable_new_sparse(mvcc_rev first_main);
/* Lets large revisions spill into a file in `dir`, which must outlive the memtable. 0 bytes: never. */
void memtable_allow_spill(struct memtable *t, const char *dir, uint64_t spill_bytes);
void memtable_free(struct memtable *t); /* NULL is fine */
/* A slice of that, for a large one takes milliseconds; true: there is more. */
bool memtable_free_part(struct memtable *t);

/* Room for the next record, of (main, sub): main the last one's or its successor, sub counting up from 0; a sparse one's are later than the last. */
uint8_t *memtable_add(struct memtable *t, mvcc_rev main, int64_t sub, size_t len);
/* Returns what memtable_add could not spill of the newest revision. memtable_spill tries again. */
struct mvcc_spill_backlog memtable_spill_backlog(const struct memtable *t);
void memtable_spill(struct memtable *t);
/* Returns whether the spilled records still match their checksums. */
bool memtable_is_intact(const struct memtable *t);
#define MEMTABLE_NOT_INTACT "%s: the spill file of a large revision is corrupt; check the disk"
/* Forget the newest main revision; there is one. */
void memtable_drop_newest(struct memtable *t);
/* NULL if it is not here. */
const uint8_t *memtable_get(const struct memtable *t, mvcc_rev main, int64_t sub);

/* The records in order. */
size_t memtable_count(const struct memtable *t);
uint8_t *memtable_record(const struct memtable *t, size_t at);
mvcc_rev memtable_first_main(const struct memtable *t);
mvcc_rev memtable_next_main(const struct memtable *t); /* first_main when empty */
uint64_t memtable_bytes(const struct memtable *t);

#endif
