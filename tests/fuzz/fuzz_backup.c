/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes backups whose frames hold real records or arbitrary bytes, mostly with valid checksums. A backup must either be described and
 * restore to a member that opens, or be rejected with an error message.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/auth.h"
#include "common/buf.h"
#include "ctl/data/export.h"
#include "ctl/data/restore.h"
#include "mvcc/transfer.h"
#include "net/tls/digest.h"
#include "raftd/node/snapshot/backup.h"
#include "tests/fuzz/drawn_store.h"
#include "tests/unit/temp_dir.h"

static void add_frame(struct buf *out, uint32_t kind, struct slice payload, struct reader *in)
{
    uint8_t head[BACKUP_FRAME_HEADER_BYTES];
    uint32_t crc = draw_below(in, 50) == 1 ? 0 : backup_crc(kind, payload);

    put_le32(put_le32(put_le32(head, kind), (uint32_t)payload.len), crc);
    buf_append(out, head, sizeof head);
    buf_append_slice(out, payload);
}

static void corrupt(struct buf *b, struct reader *in)
{
    for (uint64_t n = draw_below(in, 4); n && buf_len(b); n--)
        b->data[b->start + draw_below(in, buf_len(b))] = draw_u8(in);
}

static void add_records(struct buf *out, const char *dir, mvcc_rev *ret_revision, struct reader *in)
{
    struct mvcc_options o = {.dir = dir, .memtable_bytes = 1 << 20, .seal_entries = UINT64_MAX, .no_sync = true};
    struct mvcc *s = drawn_store_open(&o, in);
    struct mvcc_position at = mvcc_export_begin(s, 1);
    struct buf records = {0};

    *ret_revision = mvcc_revision(s);
    INVARIANT(mvcc_export(s, &at, *ret_revision, SIZE_MAX, UINT32_MAX, &records) == ST_OK);
    if (draw_below(in, 2))
        corrupt(&records, in);
    add_frame(out, BACKUP_RECORDS, buf_slice(&records), in);
    buf_fini(&records);
    mvcc_close(s);
}

static void add_end(struct buf *out, const struct conf *conf, mvcc_rev revision, struct reader *in)
{
    uint8_t head[BACKUP_END_BYTES];
    struct auth auth = {0};
    struct buf end = {0};

    put_le64(put_le64(head, (uint64_t)revision), draw_number(in));
    buf_append(&end, head, sizeof head);
    members_encode(&conf->initial, &end);
    auth_encode(&auth, &end);
    if (draw_below(in, 2))
        corrupt(&end, in);
    add_frame(out, BACKUP_END, buf_slice(&end), in);
    buf_fini(&end);
}

static void seal(struct buf *out)
{
    static const uint8_t zeros[BACKUP_BLOCK_BYTES];
    uint8_t digest[DIGEST_SHA256_BYTES];
    struct digest *d = digest_new_sha256();

    buf_append(out, zeros, (BACKUP_BLOCK_BYTES - buf_len(out) % BACKUP_BLOCK_BYTES) % BACKUP_BLOCK_BYTES);
    digest_add(d, buf_slice(out));
    digest_end(d, digest);
    digest_free(d);
    buf_append(out, digest, sizeof digest);
}

static void write_backup(const char *path, const char *store, const struct conf *conf, struct reader *in)
{
    struct buf out = {0};
    mvcc_rev revision;
    FILE *f;

    buf_append(&out, BACKUP_MAGIC, BACKUP_MAGIC_BYTES);
    add_records(&out, store, &revision, in);
    for (uint64_t n = draw_below(in, 3); n; n--)
        add_frame(&out, (uint32_t)draw_below(in, 5), draw_bytes(in, draw_below(in, 300)), in);
    add_end(&out, conf, revision, in);
    seal(&out);
    if (draw_below(in, 20) == 1)
        corrupt(&out, in);
    f = fopen(path, "we");
    INVARIANT(f && fwrite(out.data + out.start, 1, buf_len(&out), f) == buf_len(&out) && fclose(f) == 0);
    buf_fini(&out);
}

static void open_member(const char *data_dir)
{
    char dir[160];
    struct mvcc_options o = {.dir = dir, .memtable_bytes = 1 << 20, .seal_entries = UINT64_MAX, .no_sync = true};
    struct error error = {0};
    struct mvcc *s;

    snprintf(dir, sizeof dir, "%s/member/store.1", data_dir);
    INVARIANT(mvcc_open(&o, &s, &error) == ST_OK);
    mvcc_close(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader in = reader_of(slice_of(data, size));
    char dir[100], store[120], path[120], member[120], name[] = "--name=a", data_dir[140], *argv[] = {name, name, data_dir, NULL},
                                                       *none = NULL;
    struct restore_options order = {.path = path};
    struct error error = {0};
    struct conf conf;
    char exported[120];

    INVARIANT(freopen("/dev/null", "w", stdout)); /* discards the description of the backup */
    INVARIANT(temp_dir_make(dir, sizeof dir, "fuzz"));
    snprintf(store, sizeof store, "%s/store", dir);
    snprintf(path, sizeof path, "%s/backup", dir);
    snprintf(member, sizeof member, "%s/member-data", dir);
    snprintf(data_dir, sizeof data_dir, "--data-dir=%s", member);
    INVARIANT(conf_parse(&conf, 3, argv, &none, &error) == ST_OK);
    write_backup(path, store, &conf, &in);
    order.conf = &conf;
    order.bump_revision = draw_below(&in, 3) ? 0 : (int64_t)draw_below(&in, 1000);
    INVARIANT(backup_describe(path, &error) == ST_OK || error.text[0]);
    error.text[0] = 0;
    snprintf(exported, sizeof exported, "%s/exported", dir);
    INVARIANT(backup_export(path, exported, &error) == ST_OK || error.text[0]);
    error.text[0] = 0;
    if (backup_restore(&order, &error) == ST_OK)
        open_member(member);
    else
        INVARIANT(error.text[0]);
    conf_fini(&conf);
    temp_dir_remove(dir);
    return 0;
}
