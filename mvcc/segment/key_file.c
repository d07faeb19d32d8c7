/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a key file as a whole, and validates it before it reports any key. */
#include "mvcc/segment/key_file.h"

#include <fcntl.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/crc32c.h"
#include "common/file.h"

#define MAGIC_1 "RFTKEYS1" /* without create revision and number */
#define MAGIC_2 "RFTKEYS2"
#define MAGIC_BYTES 8
#define HEADER_BYTES 32
#define TOMBSTONE (1u << 31)

static bool read_file(const char *path, struct buf *out)
{
    CLEANUP(close_cleanup) int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

    return fd >= 0 && file_read_all(fd, SIZE_MAX, out);
}

static struct segment_key read_row(struct reader *r, bool numbers)
{
    struct segment_key k = {.main = (int64_t)read_le64(r)};
    uint32_t sub = read_le32(r), len = read_le32(r);

    k.sub = sub & ~TOMBSTONE;
    k.tombstone = sub & TOMBSTONE;
    if (numbers) {
        k.create_rev = (int64_t)read_le64(r);
        k.number = (int64_t)read_le64(r);
    }
    k.key = read_slice(r, len);
    return k;
}

static bool follows_gap(const struct segment_key *k, bool is_same_revision, int64_t previous_main, int64_t next_sub)
{
    if (is_same_revision)
        return k->sub != next_sub;
    return k->main != previous_main + 1 || k->sub;
}

/* Checks what the index relies on: the rows are in order, within the segment's revisions, and without gaps after its base. */
static bool is_complete(const struct segment_meta *meta, struct reader r, bool numbers)
{
    int64_t main = meta->first_rev - 1, next_sub = 0; /* of the previous row */
    uint64_t count = 0;

    for (; reader_left(&r) && !r.bad; count++) {
        struct segment_key k = read_row(&r, numbers);
        bool same = count && k.main == main;
        if (k.main > meta->base && main < meta->base)
            main = meta->base; /* gaps up to the base come from compaction */
        if (same ? k.sub < next_sub : k.main <= main)
            return false;
        if (k.main > meta->base && follows_gap(&k, same, main, next_sub))
            return false;
        main = k.main;
        next_sub = (int64_t)k.sub + 1;
    }
    if (r.bad || count != meta->record_count)
        return false;
    if (meta->next_rev - 1 <= meta->base) /* the last revisions may be compacted */
        return main < meta->next_rev;
    return main == meta->next_rev - 1;
}

bool key_file_read(const char *path, const struct segment_meta *meta, bool with_numbers, segment_key_fn key_fn, void *arg)
{
    CLEANUP(buf_fini) struct buf b = {0};
    struct reader r;
    bool numbers;

    if (!read_file(path, &b) || buf_len(&b) < HEADER_BYTES)
        return false;
    numbers = memcmp(b.data, MAGIC_2, MAGIC_BYTES) == 0;
    if (!numbers && (with_numbers || memcmp(b.data, MAGIC_1, MAGIC_BYTES) != 0))
        return false;
    if (get_le32(b.data + 8) != crc32c(0, b.data + 12, buf_len(&b) - 12))
        return false;
    if (get_le64(b.data + 16) != meta->sequence || get_le64(b.data + 24) != meta->record_count)
        return false;
    r = reader_of(buf_slice(&b));
    read_bytes(&r, HEADER_BYTES);
    if (!is_complete(meta, r, numbers))
        return false;
    while (reader_left(&r)) {
        struct segment_key k = read_row(&r, numbers);
        key_fn(arg, &k);
    }
    return true;
}
