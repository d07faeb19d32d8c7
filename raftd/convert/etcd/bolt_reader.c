/* SPDX-License-Identifier: Apache-2.0 */
/* Uses pread instead of a mapping, so that a disk error is a status and the resident memory stays small. */
#include "raftd/convert/etcd/bolt_reader.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/cleanup.h"
#include "common/mem.h"
#include "raftd/convert/etcd/bolt_format.h"

enum status bolt_read_at(int fd, uint64_t offset, void *ret_bytes, size_t len, struct error *ret_error)
{
    for (size_t done = 0; done < len;) {
        ssize_t got = pread(fd, (uint8_t *)ret_bytes + done, len - done, (off_t)(offset + done));

        if (got < 0 && errno != EINTR)
            return error_set(ret_error, ST_IO, "cannot read at byte %" PRIu64 ": %s", offset + done, strerror(errno));
        if (got == 0)
            return error_set(ret_error, ST_CORRUPT, "the file is truncated before byte %" PRIu64, offset + len);
        done += got > 0 ? (size_t)got : 0;
    }
    return ST_OK;
}

/* ---- meta pages ---- */

bool bolt_has_magic(int fd)
{
    uint8_t magic[4];

    return bolt_read_at(fd, BOLT_META_MAGIC, magic, sizeof magic, NULL) == ST_OK && get_le32(magic) == BOLT_MAGIC;
}

static enum status read_meta(int fd, unsigned number, uint32_t page_bytes, uint8_t ret_page[BOLT_META_BYTES], struct error *ret_error)
{
    RETURN_IF_ERROR(bolt_read_at(fd, (uint64_t)number * page_bytes, ret_page, BOLT_META_BYTES, ret_error));
    if (get_le32(ret_page + BOLT_META_MAGIC) != BOLT_MAGIC || get_le64(ret_page + BOLT_META_CHECKSUM) != bolt_meta_checksum(ret_page))
        return error_set(ret_error, ST_CORRUPT, "meta page %u does not match its checksum", number);
    if (get_le32(ret_page + BOLT_META_VERSION) != BOLT_VERSION)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the file has bbolt format %" PRIu32 ", but only format %u is supported",
                         get_le32(ret_page + BOLT_META_VERSION), BOLT_VERSION);
    return ST_OK;
}

/* bbolt falls back to the other meta page if one is corrupt. That could silently lose the last transaction, so both must be valid. */
enum status bolt_reader_init(struct bolt_reader *r, int fd, uint64_t bytes, struct error *ret_error)
{
    uint8_t first[BOLT_META_BYTES], second[BOLT_META_BYTES];
    const uint8_t *meta;
    uint32_t page_bytes;
    uint64_t page_count;

    RETURN_IF_ERROR(read_meta(fd, 0, 0, first, ret_error));
    page_bytes = get_le32(first + BOLT_META_PAGE_BYTES);
    if (page_bytes < BOLT_PAGE_BYTES_MIN || page_bytes > BOLT_PAGE_BYTES_MAX)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the page size is %" PRIu32 " bytes, but only %u to %u are supported", page_bytes,
                         BOLT_PAGE_BYTES_MIN, BOLT_PAGE_BYTES_MAX);
    RETURN_IF_ERROR(read_meta(fd, 1, page_bytes, second, ret_error));
    meta = get_le64(second + BOLT_META_TRANSACTION) > get_le64(first + BOLT_META_TRANSACTION) ? second : first;
    page_count = get_le64(meta + BOLT_META_PAGE_COUNT);
    if (page_count > bytes / page_bytes)
        return error_set(ret_error, ST_CORRUPT, "the file is truncated: it has %" PRIu64 " of %" PRIu64 " pages", bytes / page_bytes,
                         page_count);
    *r = (struct bolt_reader){.fd = fd, .page_bytes = page_bytes, .page_count = page_count, .root_page = get_le64(meta + BOLT_META_ROOT)};
    return ST_OK;
}

/* ---- walking a tree ---- */

struct walk {
    struct bolt_reader *reader;
    uint32_t element_flags; /* that every leaf element must have */
    bolt_element_fn element_fn;
    void *arg;
    uint8_t *visited; /* one bit per page */
    struct buf last_key;
    struct buf nodes[BOLT_DEPTH_MAX]; /* the path from the root */
};

static void walk_init(struct walk *w, struct bolt_reader *r, uint32_t element_flags, bolt_element_fn element_fn, void *arg)
{
    *w = (struct walk){
        .reader = r, .element_flags = element_flags, .element_fn = element_fn, .arg = arg, .visited = mem_zero(r->page_count / 8 + 1)};
}

static void walk_fini(struct walk *w)
{
    for (unsigned i = 0; i < BOLT_DEPTH_MAX; i++)
        buf_fini(&w->nodes[i]);
    buf_fini(&w->last_key);
    free(w->visited);
}

static enum status reject_page(uint64_t page, const char *what, struct error *ret_error)
{
    return error_set(ret_error, ST_CORRUPT, "page %" PRIu64 " %s", page, what);
}

static unsigned node_type(struct slice node)
{
    return get_le32(node.data + 8) & 0xffff;
}

static unsigned node_count(struct slice node)
{
    return get_le32(node.data + 8) >> 16;
}

/* Rejects cycles, and also shared subtrees, which would make a small file take exponential time. */
static enum status mark_visited(struct walk *w, uint64_t first, uint64_t count, struct error *ret_error)
{
    for (uint64_t page = first; page < first + count; page++) {
        if (w->visited[page / 8] >> page % 8 & 1)
            return reject_page(page, "is referenced twice", ret_error);
        w->visited[page / 8] |= (uint8_t)(1u << page % 8);
    }
    return ST_OK;
}

static enum status append_pages(struct bolt_reader *r, uint64_t first, uint64_t count, struct buf *out, struct error *ret_error)
{
    size_t len = count * r->page_bytes;
    enum status st = bolt_read_at(r->fd, first * r->page_bytes, buf_reserve(out, len), len, ret_error);

    buf_commit(out, len);
    r->bytes_read += len;
    return st;
}

static enum status read_node(struct walk *w, uint64_t page, struct buf *out, struct error *ret_error)
{
    struct bolt_reader *r = w->reader;
    struct slice head;
    uint64_t pages;

    if (page < BOLT_META_PAGES || page >= r->page_count)
        return reject_page(page, "is referenced, but is not a data page of the file", ret_error);
    buf_clear(out);
    RETURN_IF_ERROR(append_pages(r, page, 1, out, ret_error));
    head = buf_slice(out);
    if (get_le64(head.data) != page || (node_type(head) != BOLT_BRANCH && node_type(head) != BOLT_LEAF))
        return reject_page(page, "has an invalid header", ret_error);
    pages = (uint64_t)get_le32(head.data + 12) + 1;
    if (pages > r->page_count - page)
        return reject_page(page, "overflows past the end of the file", ret_error);
    if (pages * r->page_bytes > (node_type(head) == BOLT_LEAF ? BOLT_LEAF_BYTES_MAX : BOLT_BRANCH_BYTES_MAX))
        return reject_page(page, "has too many overflow pages", ret_error);
    RETURN_IF_ERROR(mark_visited(w, page, pages, ret_error));
    return append_pages(r, page + 1, pages - 1, out, ret_error);
}

/* `page` is only for messages. Elements must not overlap, so the bytes that a walk delivers are bounded by the size of the file. */
static enum status walk_leaf(struct walk *w, uint64_t page, struct slice node, struct error *ret_error)
{
    uint64_t used = BOLT_HEADER_BYTES + (uint64_t)node_count(node) * BOLT_ELEMENT_BYTES;

    if (used > node.len)
        return reject_page(page, "has too many elements", ret_error);
    for (unsigned i = 0; i < node_count(node); i++) {
        size_t at = BOLT_HEADER_BYTES + (size_t)i * BOLT_ELEMENT_BYTES;
        const uint8_t *element = node.data + at;
        uint64_t key_at = at + (uint64_t)get_le32(element + 4), key_len = get_le32(element + 8), value_len = get_le32(element + 12);
        struct slice key;

        if (key_at < used || key_at + key_len + value_len > node.len || key_len > BOLT_KEY_BYTES_MAX)
            return reject_page(page, "has an element with an invalid offset or length", ret_error);
        if (get_le32(element) != w->element_flags)
            return reject_page(page, "has an element of the wrong type", ret_error);
        used = key_at + key_len + value_len;
        key = slice_of(node.data + key_at, key_len);
        if (slice_compare(key, buf_slice(&w->last_key)) <= 0)
            return reject_page(page, "has keys that are out of order", ret_error);
        buf_clear(&w->last_key);
        buf_append_slice(&w->last_key, key);
        RETURN_IF_ERROR(w->element_fn(w->arg, key, slice_of(key.data + key_len, value_len), ret_error));
    }
    return ST_OK;
}

/* The keys of a branch only guide lookups. A walk follows every child and checks the order of the leaves' keys. */
static enum status walk_node(struct walk *w, uint64_t page, unsigned depth, struct error *ret_error)
{
    struct slice node;

    if (depth == BOLT_DEPTH_MAX)
        return reject_page(page, "is too deep in the tree", ret_error);
    RETURN_IF_ERROR(read_node(w, page, &w->nodes[depth], ret_error));
    node = buf_slice(&w->nodes[depth]);
    if (node_type(node) == BOLT_LEAF)
        return walk_leaf(w, page, node, ret_error);
    if (!node_count(node) || BOLT_HEADER_BYTES + (size_t)node_count(node) * BOLT_ELEMENT_BYTES > node.len)
        return reject_page(page, "has an invalid number of children", ret_error);
    for (unsigned i = 0; i < node_count(node); i++)
        RETURN_IF_ERROR(walk_node(w, get_le64(node.data + BOLT_HEADER_BYTES + (size_t)i * BOLT_ELEMENT_BYTES + 8), depth + 1, ret_error));
    return ST_OK;
}

/* ---- buckets ---- */

struct bucket_search {
    const char *name;
    bool is_found;
    struct buf value;
};

static enum status on_bucket(void *arg, struct slice name, struct slice value, struct error *ret_error)
{
    struct bucket_search *s = arg;

    (void)ret_error;
    if (slice_is(name, s->name)) {
        s->is_found = true;
        buf_append_slice(&s->value, value);
    }
    return ST_OK;
}

static enum status walk_bucket(struct walk *w, const char *name, struct slice value, struct error *ret_error)
{
    if (value.len >= BOLT_BUCKET_BYTES && get_le64(value.data))
        return walk_node(w, get_le64(value.data), 0, ret_error);
    if (value.len < BOLT_BUCKET_BYTES + BOLT_HEADER_BYTES || node_type(slice_behind(value, BOLT_BUCKET_BYTES)) != BOLT_LEAF)
        return error_set(ret_error, ST_CORRUPT, "bucket \"%s\" has an invalid header", name);
    return walk_leaf(w, w->reader->root_page, slice_behind(value, BOLT_BUCKET_BYTES), ret_error);
}

enum status bolt_reader_walk(struct bolt_reader *r, const char *bucket, bolt_element_fn element_fn, void *arg, struct error *ret_error)
{
    struct bucket_search search = {.name = bucket};
    struct walk w;
    enum status st;

    walk_init(&w, r, BOLT_ELEMENT_IS_BUCKET, on_bucket, &search);
    st = walk_node(&w, r->root_page, 0, ret_error);
    walk_fini(&w);
    if (st == ST_OK && !search.is_found)
        st = error_set(ret_error, ST_NOT_FOUND, "there is no bucket \"%s\"", bucket);
    if (st == ST_OK) {
        walk_init(&w, r, 0, element_fn, arg);
        st = walk_bucket(&w, bucket, buf_slice(&search.value), ret_error);
        walk_fini(&w);
    }
    buf_fini(&search.value);
    return st;
}
