/* SPDX-License-Identifier: Apache-2.0 */
/*
 * TDB's format, of which this much is used: a header; 4 bytes for the list of free space, which stays empty; for each hash the place of a record, or 0;
 * then records. Numbers are the machine's.
 */
#include "mvcc/fill.h"

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/file.h"
#include "common/limits.h"
#include "common/mem.h"

#define HEADER_BYTES 168
#define VERSION_AT 32
#define FORMAT_VERSION 0x2601196du
#define HASH_SIZE_AT 36
#define HEADS_AT (HEADER_BYTES + 4)
#define RECORD_MAGIC 0x26011999u
#define DELETED_MAGIC 0xfee1deadu
#define ALIGNMENT 4
#define CHAIN_MAX 1000u  /* nobody reads on ahead in a longer one */
#define EXPECTED_LINES 4 /* of a record: then the processor has seen where it goes */

struct record_head {
    uint32_t next; /* of the same hash, or 0 */
    uint32_t room; /* behind this, with the length of all of it at the end */
    uint32_t key_len, value_len;
    uint32_t hash, magic;
};

bool fill_begin(struct fill *f, const char *path, uint32_t hash_size, bool no_sync)
{
    *f = (struct fill){.hash_size = hash_size, .no_sync = no_sync, .end = HEADS_AT + (uint64_t)hash_size * sizeof *f->heads};
    f->heads = mem_zero(hash_size * sizeof *f->heads);
    f->fd = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
    return f->fd >= 0 && lseek(f->fd, (off_t)f->end, SEEK_SET) >= 0;
}

static bool write_pending(struct fill *f)
{
    struct slice bytes = buf_slice(&f->pending);
    bool ok = file_write_all(f->fd, bytes.data, bytes.len);

    buf_clear(&f->pending);
    return ok;
}

bool fill_add(struct fill *f, uint32_t hash, struct slice key, struct slice value)
{
    uint64_t room = (key.len + value.len + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT + sizeof(uint32_t);
    uint64_t whole = sizeof(struct record_head) + room;
    uint32_t *head = &f->heads[hash % f->hash_size], len = (uint32_t)whole;
    struct record_head r = {.next = *head,
                            .room = (uint32_t)room,
                            .key_len = (uint32_t)key.len,
                            .value_len = (uint32_t)value.len,
                            .hash = hash,
                            .magic = RECORD_MAGIC};
    uint8_t *p;

    if (f->end + whole > UINT32_MAX) {
        errno = EFBIG;
        return false;
    }
    p = buf_reserve(&f->pending, whole);
    memset(p + whole - sizeof len - ALIGNMENT, 0, ALIGNMENT);
    memcpy(p, &r, sizeof r);
    memcpy(p + sizeof r, key.data, key.len);
    memcpy(p + sizeof r + key.len, value.data, value.len);
    memcpy(p + whole - sizeof len, &len, sizeof len);
    buf_commit(&f->pending, whole);
    *head = (uint32_t)f->end;
    f->end += whole;
    if (buf_len(&f->pending) < SEGMENT_SYNC_BYTES)
        return true;
    return write_pending(f) && (f->no_sync || fdatasync(f->fd) == 0);
}

uint64_t fill_place(const struct fill *f, size_t key_len)
{
    return f->end + sizeof(struct record_head) + key_len;
}

bool fill_end(struct fill *f)
{
    return write_pending(f) && lseek(f->fd, HEADS_AT, SEEK_SET) >= 0 && file_write_all(f->fd, f->heads, f->hash_size * sizeof *f->heads) &&
           (f->no_sync || fsync(f->fd) == 0);
}

void fill_fini(struct fill *f)
{
    if (f->fd >= 0)
        close(f->fd);
    free(f->heads);
    buf_fini(&f->pending);
}

/* ---- the map ---- */

static uint32_t read_at(const struct fill_map *m, size_t at)
{
    uint32_t n;

    memcpy(&n, m->bytes + at, sizeof n);
    return m->is_swapped ? __builtin_bswap32(n) : n;
}

static struct record_head head_at(const struct fill_map *m, size_t at)
{
    return (struct record_head){
        .next = read_at(m, at + offsetof(struct record_head, next)),
        .key_len = read_at(m, at + offsetof(struct record_head, key_len)),
        .value_len = read_at(m, at + offsetof(struct record_head, value_len)),
        .hash = read_at(m, at + offsetof(struct record_head, hash)),
        .magic = read_at(m, at + offsetof(struct record_head, magic)),
    };
}

static size_t place_of(const struct fill_map *m, uint32_t hash)
{
    return HEADS_AT + (size_t)(hash % m->hash_size) * sizeof(uint32_t);
}

bool fill_map_open(struct fill_map *m, int fd)
{
    uint32_t header[2]; /* the version, and behind it the number of chains */
    struct stat s;
    uint32_t hash_size;
    bool is_swapped;
    void *bytes;

    if (fstat(fd, &s) < 0)
        return false;
    errno = 0;
    if (s.st_size < HEADS_AT || pread(fd, header, sizeof header, VERSION_AT) != sizeof header)
        return false;
    is_swapped = header[0] == __builtin_bswap32(FORMAT_VERSION);
    hash_size = is_swapped ? __builtin_bswap32(header[1]) : header[1];
    if (!hash_size || hash_size > ((uint64_t)s.st_size - HEADS_AT) / sizeof hash_size)
        return false;
    bytes = mmap(NULL, (size_t)s.st_size, PROT_READ, MAP_SHARED, fd, 0);
    if (bytes == MAP_FAILED)
        return false;
    *m = (struct fill_map){.bytes = bytes, .len = (size_t)s.st_size, .hash_size = hash_size, .is_swapped = is_swapped};
    return true;
}

void fill_map_close(struct fill_map *m)
{
    if (m->bytes)
        munmap((void *)(uintptr_t)m->bytes, m->len);
    *m = (struct fill_map){0};
}

enum status fill_map_find(const struct fill_map *m, uint32_t hash, struct slice key, struct slice *ret_value)
{
    uint32_t at = read_at(m, place_of(m, hash)), passed = 0;
    struct record_head r;

    /* A chain may have any length. One that is damaged can be a ring: it comes by a place again that was noted after 1, 2, 4, 8... records. */
    for (uint64_t i = 1; at; i++, at = r.next) {
        if (at == passed || m->len < sizeof r || at > m->len - sizeof r)
            return ST_CORRUPT;
        if ((i & (i - 1)) == 0)
            passed = at;
        r = head_at(m, at);
        if (r.magic != RECORD_MAGIC && r.magic != DELETED_MAGIC)
            return ST_CORRUPT;
        if (r.hash != hash || r.key_len != key.len || r.magic == DELETED_MAGIC)
            continue;
        if ((uint64_t)r.key_len + r.value_len > m->len - at - sizeof r)
            return ST_CORRUPT;
        if (memcmp(m->bytes + at + sizeof r, key.data, key.len) != 0)
            continue;
        *ret_value = slice_of(m->bytes + at + sizeof r + key.len, r.value_len);
        return ST_OK;
    }
    return ST_NOT_FOUND;
}

void fill_map_expect(const struct fill_map *m, uint32_t hash)
{
    mem_expect_line(m->bytes + place_of(m, hash));
}

void fill_map_expect_record(const struct fill_map *m, uint32_t hash)
{
    uint32_t at = read_at(m, place_of(m, hash));

    for (unsigned line = 0; line < EXPECTED_LINES && at < m->len; line++, at += CACHE_LINE_BYTES)
        mem_expect_line(m->bytes + at);
}

/* ---- touching ---- */

#define REST_BYTES 65536u                /* read at once */
#define NEIGHBOURHOOD_BYTES (256u << 10) /* a power of two */

static void read_neighbours(const struct fill_file *f, uint64_t at)
{
    if (f->neighbours &&
        posix_fadvise(f->fd, (off_t)(at & ~(uint64_t)(NEIGHBOURHOOD_BYTES - 1)), NEIGHBOURHOOD_BYTES, POSIX_FADV_WILLNEED) == 0)
        *f->neighbours += NEIGHBOURHOOD_BYTES;
}

/* What is in memory is had without waiting, where the file system can do that. */
size_t fill_read(const struct fill_file *f, void *out, size_t least, size_t len, uint64_t at, bool *waited)
{
    struct iovec part = {.iov_base = out, .iov_len = len};
    ssize_t n = preadv2(f->fd, &part, 1, (off_t)at, RWF_NOWAIT);

    if (n >= (ssize_t)least)
        return (size_t)n;
    if (n >= 0 || errno == EAGAIN) {
        *waited = true;
        read_neighbours(f, at);
    }
    n = pread(f->fd, out, len, (off_t)at);
    return n >= (ssize_t)least ? (size_t)n : 0;
}

bool fill_read_over(const struct fill_file *f, uint64_t at, uint64_t len, bool *waited)
{
    uint8_t bytes[REST_BYTES];

    for (size_t part; len; at += part, len -= part) {
        part = len < sizeof bytes ? (size_t)len : sizeof bytes;
        if (!fill_read(f, bytes, part, part, at, waited))
            return false;
    }
    return true;
}

bool fill_look_at(struct fill_file *f)
{
    bool waited = false;

    return fill_read(f, &f->hash_size, sizeof f->hash_size, sizeof f->hash_size, HASH_SIZE_AT, &waited) && f->hash_size;
}

bool fill_touch(const struct fill_file *f, uint32_t hash, struct slice key, uint32_t len_max, struct fill_touch *ret)
{
    uint8_t first[sizeof ret->bytes];
    size_t least = sizeof(struct record_head) + key.len, got;
    struct record_head r = {0};
    uint32_t at, done;

    ret->waited = false;
    ret->len = ret->got = 0;
    if (!fill_read(f, &at, sizeof at, sizeof at, HEADS_AT + (uint64_t)(hash % f->hash_size) * sizeof at, &ret->waited))
        return false;
    for (unsigned i = 0;; i++, at = r.next) {
        got = at && i < CHAIN_MAX && least <= sizeof first ? fill_read(f, first, least, sizeof first, at, &ret->waited) : 0;
        if (!got)
            return false;
        memcpy(&r, first, sizeof r);
        if (r.hash == hash && r.key_len == key.len && memcmp(first + sizeof r, key.data, key.len) == 0)
            break;
    }
    ret->len = r.value_len;
    done = ret->got = got - least < r.value_len ? (uint32_t)(got - least) : r.value_len;
    memcpy(ret->bytes, first + least, done);
    return r.value_len > len_max || fill_read_over(f, at + least + done, r.value_len - done, &ret->waited);
}
