/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A sealed segment with bytes changed: in the TDB file, and in the side file that some have, whose checksum is made right again. The
 * store opens it or refuses, and every read ends in an answer or a refusal. The input draws a segment of format 4, or chooses a
 * recorded one of format 1 or 2.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/crc32c.h"
#include "common/file.h"
#include "common/mem.h"
#include "mvcc/transfer.h"
#include "tests/fuzz/drawn_store.h"
#include "tests/unit/old_segments.h"
#include "tests/unit/temp_dir.h"

static char dir[100], tdb[160], keys[160];

static void make_store(struct reader *in)
{
    struct mvcc_options o = {.dir = dir, .memtable_bytes = UINT64_MAX, .seal_entries = UINT64_MAX, .no_sync = true};
    struct error error = {0};
    struct mvcc_seal *seal;
    uint64_t index, term;
    struct mvcc *s = drawn_store_open(&o, in);

    seal = mvcc_seal_begin(s, slice_of("state", 5));
    INVARIANT(seal && mvcc_seal_write(seal, &error) == ST_OK);
    INVARIANT(mvcc_seal_end(s, seal, &index, &term, &error) == ST_OK);
    mvcc_close(s);
}

/* Writes a file from memory, or fills the memory from the file if it is still empty. */
static void mirror_file(const char *path, struct buf *bytes)
{
    int fd = open(path, O_RDWR | O_CREAT, 0600);
    struct stat st;

    INVARIANT(fd >= 0 && fstat(fd, &st) == 0);
    if (buf_len(bytes)) {
        INVARIANT(file_write_all(fd, bytes->data, buf_len(bytes)));
    } else {
        INVARIANT(read(fd, buf_reserve(bytes, (size_t)st.st_size), (size_t)st.st_size) == st.st_size);
        buf_commit(bytes, (size_t)st.st_size);
    }
    close(fd);
}

/* Each sample is unpacked only once, because that starts a program. */
static void copy_sample(struct reader *in)
{
    static struct sample {
        const char *name;
        struct buf tdb, keys;
    } samples[] = {{.name = "short"}, {.name = "sparse"}};
    struct sample *sample = &samples[draw_below(in, 2)];

    if (!buf_len(&sample->tdb))
        INVARIANT(old_segments_unpack(sample->name, dir));
    mirror_file(tdb, &sample->tdb);
    mirror_file(keys, &sample->keys);
}

static void change_file(struct reader *in, const char *path, bool seal)
{
    int fd = open(path, O_RDWR);
    struct stat st;
    uint8_t *data;

    INVARIANT(fd >= 0 && fstat(fd, &st) == 0 && st.st_size > 20);
    data = mem_alloc((size_t)st.st_size);
    INVARIANT(pread(fd, data, (size_t)st.st_size, 0) == st.st_size);
    for (uint64_t n = draw_below(in, 5); n; n--)
        data[draw_below(in, (uint64_t)st.st_size)] = draw_u8(in);
    if (seal)
        put_le32(data + 8, crc32c(0, data + 12, (size_t)st.st_size - 12));
    INVARIANT(pwrite(fd, data, (size_t)st.st_size, 0) == st.st_size);
    if (draw_below(in, 20) == 1)
        INVARIANT(ftruncate(fd, (off_t)draw_below(in, (uint64_t)st.st_size)) == 0);
    close(fd);
    free(data);
}

static bool on_kv(const struct mvcc_kv *kv, void *arg)
{
    *(uint64_t *)arg += kv->key.len + kv->value.len;
    return true;
}

static bool on_event(const struct mvcc_event *e, void *arg)
{
    return on_kv(&e->kv, arg);
}

static void read_all(struct mvcc *s)
{
    struct mvcc_query q = {.span = mvcc_span_of(slice_of("", 1), slice_of("", 1)), .values = true};
    struct mvcc_range_result result;
    uint64_t sum = 0;
    uint32_t hash;
    enum status st = mvcc_range(s, &q, on_kv, &sum, &result);

    INVARIANT(st == ST_OK || st == ST_CORRUPT || st == ST_IO);
    st = mvcc_history(s, mvcc_base(s) ? mvcc_base(s) + 1 : 2, mvcc_revision(s), on_event, &sum);
    INVARIANT(st == ST_OK || st == ST_CORRUPT || st == ST_IO);
    st = mvcc_hash(s, 0, &hash);
    INVARIANT(st == ST_OK || st == ST_CORRUPT || st == ST_IO);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct mvcc_options o = {.dir = dir, .memtable_bytes = UINT64_MAX, .seal_entries = UINT64_MAX, .no_sync = true};
    struct reader in = reader_of(slice_of(data, size));
    bool packs = size % 2; /* no byte of it: those of the corpus have their meaning */
    struct error error = {0};
    struct mvcc *s;

    INVARIANT(temp_dir_make(dir, sizeof dir, "fuzz"));
    snprintf(tdb, sizeof tdb, "%s/0000000000000001.tdb", dir);
    snprintf(keys, sizeof keys, "%s/0000000000000001.keys", dir);
    if (packs)
        make_store(&in);
    else
        copy_sample(&in);
    if (draw_below(&in, 2) && !packs)
        change_file(&in, keys, draw_below(&in, 4) != 0);
    if (draw_below(&in, 2))
        change_file(&in, tdb, false);
    if (mvcc_open(&o, &s, &error) == ST_OK) {
        mvcc_set_compacted(s, mvcc_base(s) ? mvcc_base(s) + 1 : -1);
        read_all(s);
        mvcc_close(s);
    } else {
        INVARIANT(error.text[0]);
    }
    unlink(tdb);
    unlink(keys);
    rmdir(dir);
    return 0;
}
