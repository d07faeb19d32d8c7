/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the offline cache's file (-o keep=) with valid, corrupt and foreign frames. The loaded tree must serve reads, and must be
 * unchanged after it is written and loaded again.
 */
#include "fsd/offline/offline_tree.h"

#include <stdlib.h>

#include "common/crc32c.h"
#include "fskeys/request.h"
#include "tests/fuzz/fuzz.h"

#define PREFIX slice_of_text("/")

static void add_frame(struct buf *file, struct reader *in)
{
    struct slice payload = draw_bytes(in, draw_below(in, 400));
    uint8_t head[8];

    put_le32(put_le32(head, (uint32_t)payload.len), crc32c(0, payload.data, payload.len));
    buf_append(file, head, sizeof head);
    buf_append_slice(file, payload);
}

enum { GONE = 1, A_PART = 2 };

static void add_key(struct buf *file, struct reader *in)
{
    struct slice key = draw_bytes(in, draw_below(in, 4)), value = draw_bytes(in, draw_below(in, 8));
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    Mvccpb__Part part = MVCCPB__PART__INIT;
    uint64_t kind;

    kv.key = (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)key.data, .len = key.len};
    kv.value = (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)value.data, .len = value.len};
    kv.mod_revision = (int64_t)draw_number(in);
    kind = draw_below(in, 3);
    kv.version = (int64_t)value.len; /* without a key, this is an offline_mark */
    if (kind == A_PART) {
        part.of = (int64_t)draw_number(in);
        part.offset = draw_number(in);
        part.replaced = draw_number(in);
        kv.part = &part;
    }
    offline_encode_change(&kv, kind == GONE, file);
}

static void make_file(struct buf *file, struct reader *in)
{
    uint64_t damage = draw_below(in, 4);

    offline_encode_header(PREFIX, file);
    while (reader_left(in))
        (draw_below(in, 3) ? add_key : add_frame)(file, in);
    if (damage == 1)
        file->end -= draw_below(in, buf_len(file));
    if (damage == 2)
        file->data[file->start + (size_t)(buf_len(file) * 7 / 9)] ^= 1;
}

/* Reads all keys. */
static void read_all(struct offline_tree *t)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    struct range_args a = {.key = slice_of("\0", 1), .end = slice_of("\0", 1), .serializable = true};
    struct buf request = {0}, answer = {0};
    Etcdserverpb__RangeResponse *r;

    request_range(&request, &a);
    INVARIANT(offline_tree_serve(t, PATH_RANGE, buf_slice(&request), &header, &answer));
    r = etcdserverpb__range_response__unpack(NULL, buf_len(&answer), buf_slice(&answer).data);
    INVARIANT(r && r->n_kvs == offline_tree_count(t));
    etcdserverpb__range_response__free_unpacked(r, NULL);
    buf_fini(&request);
    buf_fini(&answer);
}

static void read_file(struct slice file, bool is_ours)
{
    struct offline_tree t = {0}, again = {0};
    struct offline_key *next;
    struct buf copy = {0};
    enum status st = offline_tree_load(&t, file, PREFIX);

    INVARIANT(st == ST_OK || (!is_ours && !offline_tree_count(&t)));
    if (st == ST_OK) {
        read_all(&t);
        offline_encode_header(PREFIX, &copy);
        offline_encode_position(&t, OFFLINE_MARK_BEGIN, &copy);
        next = t.keys;
        while (next)
            offline_encode_keys(&next, 100, &copy);
        offline_encode_position(&t, OFFLINE_MARK_COMMIT, &copy);
        INVARIANT(offline_tree_load(&again, buf_slice(&copy), PREFIX) == ST_OK);
        INVARIANT(offline_tree_count(&again) == offline_tree_count(&t) && again.bytes == t.bytes);
    }
    offline_tree_fini(&t);
    offline_tree_fini(&again);
    buf_fini(&copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader in = reader_of(slice_of(data, size));
    struct buf file = {0};

    read_file(slice_of(data, size), false);
    make_file(&file, &in);
    read_file(buf_slice(&file), false);
    buf_fini(&file);
    return 0;
}
