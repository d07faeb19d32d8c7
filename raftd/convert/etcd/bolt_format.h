/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The layout of a bbolt file, version 2, as little-endian machines write it. The file is an array of pages. Pages 0 and 1 are meta
 * pages; the one with the higher transaction ID is current. It points to the root bucket, whose values are the named buckets.
 *
 * A bucket is a B+ tree. A node of the tree is a page and its overflow pages: a header, an array of elements, and then the keys and
 * values. Each element holds the offset of its key, counted from the element itself. A value follows its key.
 *
 *     node header     8 page ID, 2 type, 2 element count, 4 overflow pages
 *     branch element  4 offset, 4 key length, 8 page ID of the child
 *     leaf element    4 flags, 4 offset, 4 key length, 4 value length
 *     bucket value    8 page ID of the root node, 8 sequence; if the page ID is 0, a leaf node follows inline
 *     meta page       node header, then the fields at BOLT_META_*
 *
 * Only the meta pages have a checksum. etcd's Snapshot call appends the SHA-256 of the whole file.
 */
#ifndef RAFTD_CONVERT_ETCD_BOLT_FORMAT_H
#define RAFTD_CONVERT_ETCD_BOLT_FORMAT_H

#include "common/codec.h"

#define BOLT_MAGIC 0xED0CDAEDu
#define BOLT_VERSION 2u
#define BOLT_META_PAGES 2u
#define BOLT_NO_FREELIST UINT64_MAX /* bbolt then finds the free pages when it opens the file */

#define BOLT_HEADER_BYTES 16u
#define BOLT_ELEMENT_BYTES 16u
#define BOLT_BUCKET_BYTES 16u
#define BOLT_KEY_BYTES_MAX 32768u
#define BOLT_DEPTH_MAX 32u /* our limit; a tree of 100 GB is 5 levels deep */

enum bolt_page_type { BOLT_BRANCH = 1, BOLT_LEAF = 2, BOLT_META = 4 };
enum { BOLT_ELEMENT_IS_BUCKET = 1 };

/* Offsets in a meta page. */
enum {
    BOLT_META_MAGIC = 16,
    BOLT_META_VERSION = 20,
    BOLT_META_PAGE_BYTES = 24,
    BOLT_META_ROOT = 32,
    BOLT_META_FREELIST = 48,
    BOLT_META_PAGE_COUNT = 56,
    BOLT_META_TRANSACTION = 64,
    BOLT_META_CHECKSUM = 72,
    BOLT_META_BYTES = 80,
};

/* Returns the checksum of a meta page: 64-bit FNV-1a of the fields before it. */
static inline uint64_t bolt_meta_checksum(const uint8_t *page)
{
    uint64_t hash = 0xcbf29ce484222325u;

    for (size_t i = BOLT_META_MAGIC; i < BOLT_META_CHECKSUM; i++)
        hash = (hash ^ page[i]) * 0x100000001b3u;
    return hash;
}

#endif
