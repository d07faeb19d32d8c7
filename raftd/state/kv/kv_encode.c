/* SPDX-License-Identifier: Apache-2.0 */
/* How keys and headers are written into answers. */
#include "proto/wire.h"
#include "raftd/state/kv/author.h"
#include "raftd/state/kv/kv.h"

/* Field numbers of proto/kv.proto and proto/rpc.proto. */
enum { KV_KEY = 1, KV_CREATE = 2, KV_MOD = 3, KV_VERSION = 4, KV_VALUE = 5, KV_LEASE = 6 };
enum { KV_VALUE_SIZE = 1000, KV_CREATE_TIME = 1001, KV_MOD_TIME = 1002, KV_GROUP = 1003, KV_GROUP_IS_KEY = 1004, KV_AUTHOR = 1005, KV_PART = 1006 };
enum { KV_ROLLBACK_AUTHOR = 1010 }; /* its tag is as long as that of KV_AUTHOR */
enum { PART_OF = 1, PART_OFFSET = 2, PART_REPLACED = 3, PART_OVERWRITES = 4 };

void kv_encode_header(struct buf *out, uint32_t field, const struct kv_header *h, mvcc_rev revision)
{
    wire_message(out, field,
                 wire_uint_len(1, h->cluster_id) + wire_uint_len(2, h->member_id) +
                     wire_uint_len(3, (uint64_t)revision) + wire_uint_len(4, h->raft_term));
    wire_uint(out, 1, h->cluster_id);
    wire_uint(out, 2, h->member_id);
    wire_int(out, 3, revision);
    wire_uint(out, 4, h->raft_term);
}

static size_t part_len(const struct mvcc_kv *kv)
{
    return wire_uint_len(PART_OF, (uint64_t)kv->part_of) + wire_uint_len(PART_OFFSET, kv->part.offset) +
           wire_uint_len(PART_REPLACED, kv->part.replaced) + wire_bytes_len(PART_OVERWRITES, kv->part.overwrites.len);
}

static void encode_part(struct buf *out, const struct mvcc_kv *kv)
{
    wire_message(out, KV_PART, part_len(kv));
    wire_int(out, PART_OF, kv->part_of);
    wire_uint(out, PART_OFFSET, kv->part.offset);
    wire_uint(out, PART_REPLACED, kv->part.replaced);
    wire_bytes(out, PART_OVERWRITES, kv->part.overwrites);
}

void kv_encode(struct buf *out, uint32_t field, const struct mvcc_kv *kv, unsigned extras)
{
    bool in_part = extras & KV_PARTS && kv->part_of;
    struct slice author = extras & KV_AUTHORS ? kv->author : slice_of(NULL, 0), value = in_part ? kv->part.bytes : kv->value;
    size_t len = wire_bytes_len(KV_KEY, kv->key.len) + wire_uint_len(KV_CREATE, (uint64_t)kv->create_rev) +
                 wire_uint_len(KV_MOD, (uint64_t)kv->mod_rev) + wire_uint_len(KV_VERSION, (uint64_t)kv->version) +
                 wire_bytes_len(KV_VALUE, value.len) + wire_uint_len(KV_LEASE, (uint64_t)kv->lease);

    len += wire_bytes_len(KV_AUTHOR, author.len);
    if (extras & KV_ATTRIBUTES)
        len += wire_uint_len(KV_VALUE_SIZE, kv->value_len) + wire_uint_len(KV_CREATE_TIME, (uint64_t)kv->create_time_ns) +
               wire_uint_len(KV_MOD_TIME, (uint64_t)kv->mod_time_ns) + wire_uint_len(KV_GROUP, kv->group) +
               wire_uint_len(KV_GROUP_IS_KEY, kv->group_is_key);
    if (in_part)
        len += wire_bytes_len(KV_PART, part_len(kv));
    wire_message(out, field, len);
    wire_bytes(out, KV_KEY, kv->key);
    wire_int(out, KV_CREATE, kv->create_rev);
    wire_int(out, KV_MOD, kv->mod_rev);
    wire_int(out, KV_VERSION, kv->version);
    wire_bytes(out, KV_VALUE, value);
    wire_int(out, KV_LEASE, kv->lease);
    wire_bytes(out, author_is_rollback(author) ? KV_ROLLBACK_AUTHOR : KV_AUTHOR, author); /* a message, as it was stored */
    if (in_part)
        encode_part(out, kv);
    if (!(extras & KV_ATTRIBUTES))
        return;
    wire_uint(out, KV_VALUE_SIZE, kv->value_len);
    wire_int(out, KV_CREATE_TIME, kv->create_time_ns);
    wire_int(out, KV_MOD_TIME, kv->mod_time_ns);
    wire_bool(out, KV_GROUP, kv->group);
    wire_bool(out, KV_GROUP_IS_KEY, kv->group_is_key);
}

/* AlarmResponse: header = 1, alarms = 2 {memberID = 1, alarm = 2}. */
void kv_encode_alarms(struct buf *out, const struct kv_header *h, mvcc_rev revision, const struct alarm *list, size_t count)
{
    kv_encode_header(out, 1, h, revision);
    for (size_t i = 0; i < count; i++) {
        wire_message(out, 2, wire_uint_len(1, list[i].id) + wire_uint_len(2, list[i].type));
        wire_uint(out, 1, list[i].id);
        wire_uint(out, 2, list[i].type);
    }
}
