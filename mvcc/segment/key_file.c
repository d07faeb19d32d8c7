/* SPDX-License-Identifier: Apache-2.0 */
/* A key file is built in memory, and is written and read as a whole. */
#include "mvcc/segment/key_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/crc32c.h"
#include "common/file.h"
#include "common/limits.h"

#define MAGIC_1 "RFTKEYS1" /* without create revision and number */
#define MAGIC_2 "RFTKEYS2"
#define MAGIC_BYTES 8
#define HEADER_BYTES 32
#define ROW_BYTES 32
#define TOMBSTONE (1u << 31)

static uint8_t *append_space(struct buf *b, size_t len)
{
    uint8_t *space = buf_reserve(b, len);

    buf_commit(b, len);
    return space;
}

void key_file_add(struct key_file *s, const struct mvcc_kv *kv, int64_t sub, bool tombstone)
{
    uint8_t *p;

    if (!s->count++)
        memset(append_space(&s->bytes, HEADER_BYTES), 0, HEADER_BYTES);
    p = append_space(&s->bytes, ROW_BYTES + kv->key.len);
    p = put_le64(p, (uint64_t)kv->mod_rev);
    p = put_le32(p, (uint32_t)sub | (tombstone ? TOMBSTONE : 0));
    p = put_le32(p, (uint32_t)kv->key.len);
    p = put_le64(put_le64(p, (uint64_t)kv->create_rev), (uint64_t)kv->version);
    put_bytes(p, kv->key.data, kv->key.len);
}

void key_file_fini(struct key_file *s)
{
    buf_fini(&s->bytes);
}

static bool write_synced(int fd, const uint8_t *bytes, size_t len, bool no_sync)
{
    bool ok = true;

    for (size_t at = 0, part; ok && at < len; at += part) {
        part = MIN(len - at, SEGMENT_SYNC_BYTES);
        ok = file_write_all(fd, bytes + at, part) && (no_sync || fsync(fd) == 0);
    }
    return ok;
}

bool key_file_write(struct key_file *s, const char *path, uint64_t sequence, bool no_sync)
{
    uint8_t *head = s->count ? s->bytes.data + s->bytes.start : memset(append_space(&s->bytes, HEADER_BYTES), 0, HEADER_BYTES);
    size_t len = buf_len(&s->bytes);
    int fd, error;
    bool ok;

    put_bytes(head, MAGIC_2, MAGIC_BYTES);
    put_le64(put_le64(head + 16, sequence), s->count);
    put_le32(head + 8, crc32c(0, head + 12, len - 12));
    fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    ok = fd >= 0 && write_synced(fd, head, len, no_sync);
    error = errno;
    if (fd >= 0 && close(fd) < 0 && ok) {
        error = errno;
        ok = false;
    }
    key_file_fini(s);
    errno = error;
    return ok;
}

static bool read_file(const char *path, struct buf *out)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    struct stat st;
    bool ok = fd >= 0 && fstat(fd, &st) == 0;

    while (ok && buf_len(out) < (size_t)st.st_size) {
        size_t left = (size_t)st.st_size - buf_len(out);
        ssize_t n = read(fd, buf_reserve(out, left), left);
        if (n < 0 && errno == EINTR)
            continue;
        ok = n > 0;
        if (ok)
            buf_commit(out, (size_t)n);
    }
    if (fd >= 0)
        close(fd);
    return ok;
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
