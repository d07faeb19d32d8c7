/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftd's use of jemalloc's control interface, mallctl(3). A build with a sanitizer has another allocator, and jemalloc can be built
 * without statistics. allocator_get_counters tells whether there are figures.
 */
#ifndef RAFTD_SERVER_ALLOCATOR_H
#define RAFTD_SERVER_ALLOCATOR_H

#include "net/grpc/grpc_server.h"

/*
 * Makes the allocator return freed memory to the kernel soon enough for a process with this limit, and turns transparent huge pages off.
 * Call it before starting threads.
 */
void allocator_tune(uint64_t memory_bytes);
/* Returns the counters of the calling thread. Returns false if there are none; the functions below must then not be called. */
bool allocator_get_counters(struct heap_counters *ret_counters);
/* Returns the bytes of all pages that the allocator holds, including those that were allocated and never written. Locks every arena. */
uint64_t allocator_resident_bytes(void);
/* Returns the pages of freed memory to the kernel now. */
void allocator_purge(void);

#endif
