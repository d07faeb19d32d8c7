/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/entry.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/rng.h"
#include "proto/fields.h"

mode_t entry_default_mode(bool is_dir)
{
    return is_dir ? S_IFDIR | DIR_MODE_DEFAULT : S_IFREG | FILE_MODE_DEFAULT;
}

mode_t entry_published_mode(mode_t mode)
{
    return S_ISDIR(mode) ? mode & ~(mode_t)S_ISGID : mode;
}

bool key_is_file(const Mvccpb__KeyValue *kv)
{
    return kv && kv->key.len && (!slice_ends_with_slash(slice_of_field(kv->key)) || value_size_of(kv));
}

void entry_set_attributes(struct entry *e, bool is_dir, const Mvccpb__KeyValue *stored, struct arena *arena)
{
    bool has_own_key = e->kv && (e->kv->group ? e->kv->group_is_key : e->kv->key.len == e->key.len);
    struct attributes *a;

    if (is_dir)
        e->kind = ENTRY_DIR;
    else
        e->kind = e->kv ? ENTRY_FILE : ENTRY_MISSING;
    e->mode = entry_default_mode(is_dir);
    if (!stored || !has_own_key) /* a directory's attributes are bound to its marker */
        return;
    a = arena_alloc(arena, sizeof *a);
    attributes_read(a, stored, stored->mod_time, arena);
    e->file_id = attributes_id_of(a, e->kv->create_revision);
    if (!attributes_of_key(a, e->kv))
        return;
    e->attributes = a;
    if (!is_dir && S_ISLNK(a->mode)) {
        e->kind = ENTRY_LINK;
        e->mode = S_IFLNK | ACCESSPERMS;
    } else if (a->set & ATTRIBUTE_MODE) {
        e->mode = (e->mode & S_IFMT) | (a->mode & ALLPERMS);
    }
}

struct entry entry_of_key(const struct key_set *keys, struct slice key, bool is_dir, struct arena *arena)
{
    struct entry e = {.key = key, .kv = key_set_find(keys, key)};
    CLEANUP(buf_fini) struct buf attributes = {0};

    attributes_key(is_dir, key, &attributes);
    entry_set_attributes(&e, is_dir, key_set_find(keys, buf_slice(&attributes)), arena);
    return e;
}

struct slice entry_value(const struct entry *e)
{
    return e->kv ? value_of(e->kv) : e->value;
}

uint64_t entry_size(const struct entry *e)
{
    if (e->digest)
        return e->digest->size;
    return e->kv ? value_size_of(e->kv) : e->value.len;
}

bool entry_lacks_value(const struct entry *e)
{
    return e->digest && !e->value.len;
}

static bool has_stored_digest(const struct entry *e)
{
    return e->kv && value_is_digest(e->kv);
}

void entry_get_digest(const struct entry *e, uint8_t ret_sha256[DIGEST_SHA256_BYTES])
{
    if (e->digest)
        memcpy(ret_sha256, e->digest->sha256, DIGEST_SHA256_BYTES);
    else if (has_stored_digest(e) && e->kv->value.len == DIGEST_SHA256_BYTES)
        memcpy(ret_sha256, e->kv->value.data, DIGEST_SHA256_BYTES);
    else
        digest_sha256(entry_value(e), ret_sha256);
}

static bool has_whole_value(const struct entry *e)
{
    return !entry_lacks_value(e) && !has_stored_digest(e);
}

bool entry_has_same_value(const struct entry *a, const struct entry *b)
{
    uint8_t of_a[DIGEST_SHA256_BYTES], of_b[DIGEST_SHA256_BYTES];

    if (has_whole_value(a) && has_whole_value(b))
        return slice_equal(entry_value(a), entry_value(b));
    if (entry_size(a) != entry_size(b))
        return false;
    entry_get_digest(a, of_a);
    entry_get_digest(b, of_b);
    return memcmp(of_a, of_b, sizeof of_a) == 0;
}

int64_t entry_mtime_s(const struct entry *e)
{
    const struct attributes *a = e->attributes;
    const Mvccpb__KeyValue *newest = e->stamp && e->stamp->mod_revision > e->kv->mod_revision ? e->stamp : e->kv;

    return a && a->set & ATTRIBUTE_MTIME && a->mtime_rev >= newest->mod_revision ? a->mtime.tv_sec : newest->mod_time / NS_PER_S;
}

uint64_t entry_next_id(const struct entry *e)
{
    int64_t attributes_rev = e->attributes ? e->attributes->rev : 0;
    struct rng rng = {(uint64_t)(attributes_rev > e->kv->mod_revision ? attributes_rev : e->kv->mod_revision)};

    return rng_next(&rng) | (FILE_ID_UNCHANGED + 1);
}

static bool has_same_owner(const struct entry *a, const struct entry *b)
{
    static const struct attributes none;
    const struct attributes *x = a->attributes ? a->attributes : &none, *y = b->attributes ? b->attributes : &none;

    return !((x->set ^ y->set) & (ATTRIBUTE_UID | ATTRIBUTE_GID)) && x->uid == y->uid && x->gid == y->gid;
}

bool entry_loses_readers(const struct entry *from, const struct entry *to)
{
    mode_t all = from->kind == ENTRY_DIR ? S_IXUSR | S_IXGRP | S_IXOTH : S_IRUSR | S_IRGRP | S_IROTH;

    if ((to->mode & all) == all)
        return false;
    return from->mode & ~to->mode & all || !has_same_owner(from, to);
}

static struct slice encode(const struct entry *e, const Mvccpb__KeyValue *stored, const struct attributes_change *change, bool is_written,
                           struct arena *arena)
{
    struct attributes_file file = {.create_rev = e->kv ? e->kv->create_revision : 0,
                                   .mod_rev = e->kv && !is_written ? e->kv->mod_revision : 0};
    bool keeps_old = e->attributes && !(is_written && e->kind == ENTRY_LINK);
    CLEANUP(attributes_fini) struct attributes old = {0};
    CLEANUP(buf_fini) struct buf message = {0};

    attributes_read_retained(&old, stored, stored ? stored->mod_time : 0, arena);
    /* The only possible error is ENOSPC, and the message is complete then too. */
    (void)attributes_change(keeps_old ? &old : NULL, change, &file, arena, &message);
    attributes_set_file_id(&message, e->file_id);
    return arena_copy(arena, buf_slice(&message));
}

struct slice entry_encode_id(const struct entry *e, const Mvccpb__KeyValue *stored, struct arena *arena)
{
    return encode(e, stored, &(struct attributes_change){0}, true, arena);
}

struct slice entry_encode_unchanged(const struct entry *e, const Mvccpb__KeyValue *stored, struct arena *arena)
{
    return encode(e, stored, &(struct attributes_change){.set = ATTRIBUTE_MODE, .mode = e->mode}, false, arena);
}

struct slice entry_encode_mode(const struct entry *e, const Mvccpb__KeyValue *stored, mode_t mode, bool is_written, struct arena *arena)
{
    struct entry after = *e;
    bool is_replaced = e->kv && (e->kind == ENTRY_LINK || S_ISLNK(mode));

    after.mode = mode;
    if (is_replaced || (is_written && e->kind == ENTRY_FILE && entry_loses_readers(e, &after)))
        after.file_id = entry_next_id(e);
    return encode(&after, stored, &(struct attributes_change){.set = ATTRIBUTE_MODE, .mode = mode}, is_written, arena);
}
