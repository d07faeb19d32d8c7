/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes etcd snapshots. The input is the file, with its size and the checksums of its meta pages corrected. Status and restore must
 * agree: either the file is rejected with a message and no directory is created, or it yields a store that opens and can be read.
 * tests/migrate/make-samples writes the seeds, which have small pages.
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/buf.h"
#include "ctl/data/restore.h"
#include "mvcc/mvcc.h"
#include "raftd/convert/etcd/bolt_format.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/temp_dir.h"

#define PAGE_BYTES 512u

static void write_snapshot(const char *path, struct slice input)
{
    size_t len =
        BOLT_META_PAGES * PAGE_BYTES > input.len ? BOLT_META_PAGES * PAGE_BYTES : (input.len + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
    uint8_t *bytes = calloc(1, len);
    FILE *f = fopen(path, "we");

    INVARIANT(bytes && f);
    put_bytes(bytes, input.data, input.len);
    for (uint8_t *meta = bytes; meta < bytes + BOLT_META_PAGES * PAGE_BYTES; meta += PAGE_BYTES) {
        put_le32(meta + BOLT_META_MAGIC, BOLT_MAGIC);
        put_le64(meta + BOLT_META_CHECKSUM, bolt_meta_checksum(meta));
    }
    INVARIANT(fwrite(bytes, 1, len, f) == len && fclose(f) == 0);
    free(bytes);
}

static bool on_key(const struct mvcc_kv *kv, void *arg)
{
    (void)arg;
    INVARIANT(kv->key.len);
    return true;
}

static void read_member(const char *data_dir)
{
    char dir[160];
    struct mvcc_options options = {.dir = dir, .memtable_bytes = 1 << 20, .seal_entries = UINT64_MAX, .no_sync = true};
    struct mvcc_range_result result;
    struct error error;
    struct mvcc *s;
    uint32_t hash;

    snprintf(dir, sizeof dir, "%s/member/store.1", data_dir);
    INVARIANT(mvcc_open(&options, &s, &error) == ST_OK);
    mvcc_set_compacted(s, mvcc_revision(s));
    INVARIANT(mvcc_range(s, &(struct mvcc_query){.span.open = true, .values = true}, on_key, NULL, &result) == ST_OK);
    INVARIANT(mvcc_hash(s, 0, &hash) == ST_OK);
    while (mvcc_trim(s, 100))
        ;
    mvcc_close(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char dir[100], path[120], member[120], name[] = "--name=a", data_dir[140], *argv[] = {name, name, data_dir, NULL}, *none = NULL;
    struct error error = {0};
    struct conf conf;
    struct restore_options options = {.path = path, .conf = &conf, .skip_hash_check = true, .bump_revision = size % 2};
    enum status st;

    INVARIANT(freopen("/dev/null", "w", stdout)); /* discards the description of the snapshot */
    INVARIANT(temp_dir_make(dir, sizeof dir, "fuzz"));
    snprintf(path, sizeof path, "%s/snapshot", dir);
    snprintf(member, sizeof member, "%s/member-data", dir);
    snprintf(data_dir, sizeof data_dir, "--data-dir=%s", member);
    INVARIANT(conf_parse(&conf, 3, argv, &none, &error) == ST_OK);
    write_snapshot(path, slice_of(data, size));
    st = backup_restore(&options, &error);
    INVARIANT(backup_describe(path, &error) == st);
    if (st == ST_OK)
        read_member(member);
    else
        INVARIANT(error.text[0] && access(member, F_OK) < 0);
    conf_fini(&conf);
    temp_dir_remove(dir);
    return 0;
}
