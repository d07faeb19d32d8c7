/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/store.h"

#include <errno.h>

#include "fskeys/failover.h"

void fs_root_range(const struct fs *fs, struct slice *ret_key, struct buf *ret_end)
{
    static const uint8_t first[1] = {1};
    struct slice root = buf_slice(&fs->root);

    *ret_key = root.len ? root : slice_of(first, 1);
    ns_prefix_end(root, ret_end);
}

bool fs_is_top(const struct fs *fs, const struct ino *dir)
{
    return slice_equal(ino_key(dir), buf_slice(&fs->root));
}

bool store_may_recover(enum status st)
{
    return status_errno(st) == ETIMEDOUT || status_errno(st) == EHOSTUNREACH || st == ST_NOT_FOR_LEARNER;
}

void store_note_result(struct fs *fs, enum status st, bool is_write)
{
    if (store_may_recover(st) || st == ST_NO_SPACE)
        fs->store->may_refuse_writes = true;
    else if (st == ST_OK && is_write)
        fs->store->may_refuse_writes = false;
}

bool store_may_fail_over(const struct fs *fs, enum status st)
{
    unsigned count, current;

    grpc_channel_endpoints(fs->channel, &count, &current);
    return count > 1 && status_blames_member(st);
}

int lease_error(enum status st)
{
    switch (st) {
    case ST_OK:
        return 0;
    case ST_LEASE_NOT_FOUND:
        return ENOENT;
    case ST_LEASE_TTL_TOO_LARGE:
        return EINVAL;
    case ST_UNKNOWN_METHOD:
        return ENOTSUP; /* members of a version that has none */
    default:
        return status_errno(st);
    }
}

int lease_response_error(enum status st)
{
    return st == ST_OK ? EIO : lease_error(st);
}

struct grpc_timeout store_timeout(const struct fs *fs)
{
    return (struct grpc_timeout){loop_now_ns(fs->loop) + fs->options.timeout_ns, fs->options.idle_timeout_ns};
}

struct grpc_request *store_call(struct fs *fs, const char *path, struct slice request, grpc_done_fn done, void *arg)
{
    return grpc_unary_start(fs->channel, UNARY_PLAIN, path, request, store_timeout(fs), done, arg);
}

void store_pack(const ProtobufCMessage *message, struct buf *out)
{
    buf_commit(out, protobuf_c_message_pack(message, buf_reserve(out, protobuf_c_message_get_packed_size(message))));
}
