/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/editor_files.h"

#include "common/codec.h"
#include "net/tls/digest.h"
#include "proto/attributes.h"

static bool strip_suffix(struct slice *name, const char *suffix)
{
    size_t len = strlen(suffix);

    if (name->len <= len || !slice_is(slice_behind(*name, name->len - len), suffix))
        return false;
    name->len -= len;
    return true;
}

/* vim goes on through the alphabet, and would reach real types such as .swf and .svg. */
static bool strip_swap_suffix(struct slice *name)
{
    static const char *const suffixes[] = {".swp", ".swo", ".swn", ".swm", ".swl", ".swk", ".swx", ".swpx"};

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++)
        if (strip_suffix(name, suffixes[i]))
            return true;
    return false;
}

/* Returns the number of names that the owner can have. */
static unsigned find_owners(struct slice name, struct slice ret_owners[2])
{
    if (name.len <= 2)
        return 0;
    if (name.data[0] == '.' && strip_swap_suffix(&name)) {
        ret_owners[0] = slice_behind(name, 1);
        ret_owners[1] = name;
        return name.len > 1 ? 2 : 0;
    }
    if (slice_strip_prefix(&name, slice_of_text(".#")) || (slice_strip_prefix(&name, slice_of_text("#")) && strip_suffix(&name, "#"))) {
        ret_owners[0] = name;
        return 1;
    }
    return 0;
}

bool editor_file_matches(struct slice path, bool (*is_file_fn)(const void *arg, struct slice owner), const void *arg)
{
    size_t directory_len = path.len;
    struct slice owners[2];
    bool matches = false;

    while (directory_len && path.data[directory_len - 1] != '/')
        directory_len--;
    for (unsigned i = find_owners(slice_behind(path, directory_len), owners); !matches && i > 0; i--) {
        struct buf owner = {0};
        buf_append(&owner, path.data, directory_len);
        buf_append_slice(&owner, owners[i - 1]);
        matches = is_file_fn(arg, buf_slice(&owner));
        buf_fini(&owner);
    }
    return matches;
}

static bool has_key(const void *keys, struct slice key)
{
    return key_set_find(keys, key) != NULL;
}

bool editor_file_is_key(const struct key_set *keys, struct slice key)
{
    struct buf file = {0};
    bool matches = editor_file_matches(attributes_owner_key(key, &file) ? buf_slice(&file) : key, has_key, keys);

    buf_fini(&file);
    return matches;
}

uint64_t editor_files_hash_others(const struct key_set *keys)
{
    struct digest *d = digest_new_sha256();
    uint8_t sha256[DIGEST_SHA256_BYTES];

    for (size_t i = 0; i < keys->count; i++) {
        struct slice key = key_of(keys->list[i]), directory, component;
        uint8_t head[2 * sizeof(uint64_t)];
        if (attributes_stamp_owner(key, &directory, &component) || editor_file_is_key(keys, key))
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
