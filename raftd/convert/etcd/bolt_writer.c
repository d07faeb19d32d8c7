/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/convert/etcd/bolt_writer.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/file.h"
#include "common/mem.h"
#include "net/tls/digest.h"
#include "raftd/convert/etcd/bolt_format.h"

#define PAGE_BYTES BOLT_WRITER_PAGE_BYTES
#define IO_BYTES (1u << 20)
#define NODE_ELEMENTS_MIN 2u /* bbolt's rebalancing expects every branch to have two children */
#define ENTRY_HEADER_BYTES 8u

/* The elements of one level that are not yet in a node. Each entry is: 4 key length, 4 value length, key, value. */
struct level {
    struct buf entries; /* above the leaves, the value is the child's page ID */
    size_t count;
};

struct bucket {
    const char *name;
    uint64_t root_page;
};

struct bolt_writer {
    int fd, error;
    struct buf output; /* pages that are not yet written */
    uint64_t page_count;
    uint32_t element_flags;
    struct level levels[BOLT_DEPTH_MAX]; /* of the current tree; 0 is the leaves */
    unsigned height;
    struct bucket buckets[BOLT_WRITER_BUCKETS_MAX];
    unsigned bucket_count;
};

/* ---- pages ---- */

static void flush_output(struct bolt_writer *w)
{
    if (!w->error && !file_write_all(w->fd, buf_slice(&w->output).data, buf_len(&w->output)))
        w->error = errno;
    buf_clear(&w->output);
}

/* Returns zeroed pages, which are valid until the next call. */
static uint8_t *append_pages(struct bolt_writer *w, size_t count)
{
    uint8_t *pages;

    if (buf_len(&w->output) >= IO_BYTES)
        flush_output(w);
    pages = memset(buf_reserve(&w->output, count * PAGE_BYTES), 0, count * PAGE_BYTES);
    buf_commit(&w->output, count * PAGE_BYTES);
    w->page_count += count;
    return pages;
}

static uint8_t *put_header(uint8_t *at, uint64_t page, enum bolt_page_type type, size_t count, size_t overflow)
{
    return put_le32(put_le32(put_le64(at, page), type | (uint32_t)count << 16), (uint32_t)overflow);
}

/* ---- trees ---- */

static void add_entry(struct bolt_writer *w, unsigned depth, struct slice key, struct slice value)
{
    struct level *l = &w->levels[depth];

    INVARIANT(depth < BOLT_DEPTH_MAX);
    put_le32(put_le32(buf_reserve(&l->entries, ENTRY_HEADER_BYTES), (uint32_t)key.len), (uint32_t)value.len);
    buf_commit(&l->entries, ENTRY_HEADER_BYTES);
    buf_append_slice(&l->entries, key);
    buf_append_slice(&l->entries, value);
    l->count++;
    if (w->height <= depth)
        w->height = depth + 1;
}

static void read_entry(struct reader *r, struct slice *ret_key, struct slice *ret_value)
{
    uint32_t key_len = read_le32(r), value_len = read_le32(r);

    *ret_key = read_slice(r, key_len);
    *ret_value = read_slice(r, value_len);
}

/* Returns how many entries the next node takes: those that fit in a page, but never so that a node gets only one. */
static size_t plan_node(const struct level *l, bool is_leaf, size_t *ret_bytes)
{
    struct reader r = reader_of(buf_slice(&l->entries));
    size_t count = 0, bytes = BOLT_HEADER_BYTES;

    for (; count < l->count; count++) {
        struct slice key, value;
        size_t more;

        read_entry(&r, &key, &value);
        more = BOLT_ELEMENT_BYTES + key.len + (is_leaf ? value.len : 0);
        if (bytes + more > PAGE_BYTES && count >= NODE_ELEMENTS_MIN && l->count - count >= NODE_ELEMENTS_MIN)
            break;
        bytes += more;
    }
    *ret_bytes = bytes;
    return count;
}

/* Turns the first entries of a level into a node, and adds that node to the level above. */
static void write_node(struct bolt_writer *w, unsigned depth)
{
    struct level *l = &w->levels[depth];
    struct reader r = reader_of(buf_slice(&l->entries));
    struct slice first_key = {0};
    size_t bytes, count = plan_node(l, !depth, &bytes), pages = (bytes + PAGE_BYTES - 1) / PAGE_BYTES;
    uint64_t page = w->page_count;
    uint8_t *element = put_header(append_pages(w, pages), page, depth ? BOLT_BRANCH : BOLT_LEAF, count, pages - 1);
    uint8_t *data = element + count * BOLT_ELEMENT_BYTES, child[8];

    for (size_t i = 0; i < count; i++) {
        uint32_t offset = (uint32_t)(data - element);
        struct slice key, value;

        read_entry(&r, &key, &value);
        if (!i)
            first_key = key;
        data = put_bytes(data, key.data, key.len);
        if (depth) {
            element = put_bytes(put_le32(put_le32(element, offset), (uint32_t)key.len), value.data, value.len);
        } else {
            element = put_le32(put_le32(put_le32(put_le32(element, w->element_flags), offset), (uint32_t)key.len), (uint32_t)value.len);
            data = put_bytes(data, value.data, value.len);
        }
    }
    put_le64(child, page);
    add_entry(w, depth + 1, first_key, slice_of(child, sizeof child));
    buf_consume(&l->entries, buf_len(&l->entries) - reader_left(&r));
    l->count -= count;
}

/* Returns whether a node can be written now and still leave entries for the level's last node. */
static bool level_is_full(const struct level *l, bool is_leaf)
{
    size_t bytes;

    return buf_len(&l->entries) > 2 * PAGE_BYTES && plan_node(l, is_leaf, &bytes) < l->count;
}

void bolt_writer_put(struct bolt_writer *w, struct slice key, struct slice value)
{
    INVARIANT(w->bucket_count && key.len && key.len <= BOLT_KEY_BYTES_MAX);
    add_entry(w, 0, key, value);
    for (unsigned depth = 0; depth < w->height; depth++)
        while (level_is_full(&w->levels[depth], !depth))
            write_node(w, depth);
}

/* Writes the remaining nodes, and returns the page ID of the root. An empty tree is one empty leaf. */
static uint64_t end_tree(struct bolt_writer *w)
{
    unsigned depth = 0;
    struct slice top;
    uint64_t root_page;

    if (!w->height)
        write_node(w, 0);
    for (; !depth || depth + 1 < w->height || w->levels[depth].count > 1; depth++)
        while (w->levels[depth].count)
            write_node(w, depth);
    top = buf_slice(&w->levels[depth].entries); /* one entry, which ends with the root's page ID */
    root_page = get_le64(top.data + top.len - sizeof root_page);
    buf_clear(&w->levels[depth].entries);
    w->levels[depth].count = 0;
    w->height = 0;
    return root_page;
}

/* ---- the file ---- */

struct bolt_writer *bolt_writer_new(int fd)
{
    struct bolt_writer *w = mem_zero(sizeof *w);

    w->fd = fd;
    append_pages(w, BOLT_META_PAGES);
    return w;
}

void bolt_writer_free(struct bolt_writer *w)
{
    for (unsigned i = 0; i < BOLT_DEPTH_MAX; i++)
        buf_fini(&w->levels[i].entries);
    buf_fini(&w->output);
    free(w);
}

int bolt_writer_error(const struct bolt_writer *w)
{
    return w->error;
}

static void end_bucket(struct bolt_writer *w)
{
    if (w->bucket_count)
        w->buckets[w->bucket_count - 1].root_page = end_tree(w);
}

void bolt_writer_begin_bucket(struct bolt_writer *w, const char *name)
{
    INVARIANT(w->bucket_count < BOLT_WRITER_BUCKETS_MAX);
    end_bucket(w);
    w->buckets[w->bucket_count++].name = name;
}

static int compare_buckets(const void *a, const void *b)
{
    return strcmp(((const struct bucket *)a)->name, ((const struct bucket *)b)->name);
}

static uint64_t write_root_bucket(struct bolt_writer *w)
{
    qsort(w->buckets, w->bucket_count, sizeof *w->buckets, compare_buckets);
    w->element_flags = BOLT_ELEMENT_IS_BUCKET;
    for (unsigned i = 0; i < w->bucket_count; i++) {
        uint8_t value[BOLT_BUCKET_BYTES] = {0};

        put_le64(value, w->buckets[i].root_page);
        bolt_writer_put(w, slice_of_text(w->buckets[i].name), slice_of(value, sizeof value));
    }
    return end_tree(w);
}

static void append_meta(struct bolt_writer *w, unsigned number, uint64_t root_page, uint64_t page_count)
{
    uint8_t *page = append_pages(w, 1);

    put_header(page, number, BOLT_META, 0, 0);
    put_le32(page + BOLT_META_MAGIC, BOLT_MAGIC);
    put_le32(page + BOLT_META_VERSION, BOLT_VERSION);
    put_le32(page + BOLT_META_PAGE_BYTES, PAGE_BYTES);
    put_le64(page + BOLT_META_ROOT, root_page);
    put_le64(page + BOLT_META_FREELIST, BOLT_NO_FREELIST);
    put_le64(page + BOLT_META_PAGE_COUNT, page_count);
    put_le64(page + BOLT_META_TRANSACTION, number); /* bbolt writes transaction n to meta page n % 2 */
    put_le64(page + BOLT_META_CHECKSUM, bolt_meta_checksum(page));
}

static void rewind_file(struct bolt_writer *w)
{
    flush_output(w);
    if (!w->error && lseek(w->fd, 0, SEEK_SET) < 0)
        w->error = errno;
}

/* The meta pages come first but are known last, so the checksum needs a second pass over the file. */
static void append_checksum(struct bolt_writer *w)
{
    struct digest *digest = digest_new_sha256();
    uint8_t *bytes = buf_reserve(&w->output, IO_BYTES);
    ssize_t got;

    while (!w->error && (got = read(w->fd, bytes, IO_BYTES)) != 0) {
        if (got > 0)
            digest_add(digest, slice_of(bytes, (size_t)got));
        else if (errno != EINTR)
            w->error = errno;
    }
    digest_end(digest, bytes);
    digest_free(digest);
    buf_commit(&w->output, DIGEST_SHA256_BYTES);
    flush_output(w);
}

int bolt_writer_finish(struct bolt_writer *w)
{
    uint64_t root_page, page_count;

    end_bucket(w);
    root_page = write_root_bucket(w);
    page_count = w->page_count;
    rewind_file(w);
    for (unsigned i = 0; i < BOLT_META_PAGES; i++)
        append_meta(w, i, root_page, page_count);
    rewind_file(w);
    append_checksum(w);
    return w->error;
}
