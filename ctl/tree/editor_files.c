/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/editor_files.h"

#include "common/cleanup.h"
#include "common/codec.h"
#include "net/tls/digest.h"
#include "proto/attributes.h"

static bool has_key(const void *keys, struct slice key)
{
    return key_set_find(keys, key) != NULL;
}

bool editor_file_is_key(const struct key_set *keys, struct slice key)
{
    CLEANUP(buf_fini) struct buf file = {0};

    if (attributes_owner_key(key, &file))
        key = buf_slice(&file);
    return editor_file_matches(key, has_key, keys);
}

bool editor_may_write(const struct key_set *keys, struct slice key)
{
    struct slice directory, component;

    return attributes_stamp_owner(key, &directory, &component) || editor_file_is_key(keys, key);
}

uint64_t editor_files_hash_others(const struct key_set *keys)
{
    struct digest *d = digest_new_sha256();
    uint8_t sha256[DIGEST_SHA256_BYTES];

    for (size_t i = 0; i < keys->count; i++) {
        struct slice key = key_of(keys->list[i]);
        uint8_t head[2 * sizeof(uint64_t)];
        if (editor_may_write(keys, key))
            continue;
        put_be64(head, (uint64_t)keys->list[i]->mod_revision);
        put_be64(head + sizeof(uint64_t), key.len);
        digest_add(d, slice_of(head, sizeof head));
        digest_add(d, key);
    }
    digest_end(d, sha256);
    digest_free(d);
    return get_be64(sha256) | 1;
}
