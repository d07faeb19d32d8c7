/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/attributes.h"

#include "common/clock.h"
#include "common/codec.h"
#include "proto/attributes.pb-c.h"
#include "proto/nesting.h"
#include "proto/pending.h"
#include "proto/wire_read.h"

static const char key_prefix[] = ATTRIBUTE_KEY_BEGIN;
#define KEY_PREFIX_BYTES (sizeof key_prefix - 1)
#define STAMP_END 1

/* Returns the offset of the last path component. The trailing '/' of a directory belongs to that component. */
static size_t component_at(bool dir, struct slice key)
{
    size_t at = dir ? key.len - 1 : key.len;

    while (at && key.data[at - 1] != '/')
        at--;
    return at;
}

void attributes_key(bool dir, struct slice key, struct buf *ret_key)
{
    size_t at;

    buf_clear(ret_key);
    if (!key.len)
        return;
    at = component_at(dir, key);
    buf_append(ret_key, key_prefix, KEY_PREFIX_BYTES);
    buf_append(ret_key, key.data, at);
    buf_append_byte(ret_key, 0);
    buf_append(ret_key, key.data + at, key.len - at);
}

void attributes_stamp_key(struct slice prefix, struct buf *ret_key)
{
    attributes_key(true, prefix, ret_key);
    if (buf_len(ret_key))
        buf_append_byte(ret_key, STAMP_END);
}

void attributes_below(struct slice prefix, struct buf *ret_prefix)
{
    buf_clear(ret_prefix);
    buf_append(ret_prefix, key_prefix, KEY_PREFIX_BYTES);
    buf_append_slice(ret_prefix, prefix);
}

void attributes_of_children(struct slice prefix, struct buf *ret_key, struct buf *ret_end)
{
    attributes_below(prefix, ret_key);
    buf_append_byte(ret_key, 0);
    attributes_below(prefix, ret_end);
    buf_append_byte(ret_end, 1);
}

bool attributes_owner(struct slice key, struct slice *ret_directory, struct slice *ret_component)
{
    size_t at;
    bool dir;

    if (!slice_strip_prefix(&key, slice_of(key_prefix, KEY_PREFIX_BYTES)))
        return false;
    dir = slice_ends_with_slash(key);
    at = component_at(dir, key);
    if (at >= key.len || key.data[at])
        return false;
    *ret_directory = slice_of(key.data, at);
    *ret_component = slice_of(key.data + at + 1, key.len - at - 1);
    return true;
}

bool attributes_owner_key(struct slice key, struct buf *ret_key)
{
    struct slice directory, component;

    if (!attributes_owner(key, &directory, &component))
        return false;
    buf_clear(ret_key);
    buf_append_slice(ret_key, directory);
    buf_append_slice(ret_key, component);
    return true;
}

/* Only a stamp key ends with '/' and STAMP_END. */
bool attributes_stamp_owner(struct slice key, struct slice *ret_directory, struct slice *ret_component)
{
    if (key.len < 2 || key.data[key.len - 1] != STAMP_END || key.data[key.len - 2] != '/')
        return false;
    return attributes_owner(slice_of(key.data, key.len - 1), ret_directory, ret_component);
}

/* Returns the prefix that all keys of the range share. */
static struct slice common_prefix(struct slice key, struct slice range_end)
{
    size_t n = 0;

    while (n < key.len && n < range_end.len && key.data[n] == range_end.data[n])
        n++;
    if (n + 1 == key.len && n + 1 == range_end.len && key.data[n] + 1 == range_end.data[n])
        n++; /* the range is exactly the keys with the prefix `key` */
    return slice_of(key.data, n);
}

bool attributes_range_owners(struct slice begin, struct slice key, struct slice range_end, struct buf *ret_key, struct buf *ret_end)
{
    struct slice prefix = common_prefix(key, range_end);
    const uint8_t *nul;

    if (!slice_strip_prefix(&prefix, begin))
        return false;
    nul = prefix.len ? memchr(prefix.data, 0, prefix.len) : NULL;
    if (nul) /* the component starts here, or later if a name contains NUL */
        prefix.len = (size_t)(nul - prefix.data);
    buf_append_slice(ret_key, prefix);
    while (prefix.len && prefix.data[prefix.len - 1] == UINT8_MAX)
        prefix.len--;
    if (!prefix.len)
        return false;
    buf_append(ret_end, prefix.data, prefix.len - 1);
    buf_append_byte(ret_end, (uint8_t)(prefix.data[prefix.len - 1] + 1));
    return true;
}

/* Extracts the file's key from a prefix of its lock keys. The file's key ends at the last NUL. */
static bool owner_of_locks(struct slice prefix, struct buf *ret_key)
{
    if (!slice_strip_prefix(&prefix, slice_of(LOCK_KEY_BEGIN, LOCK_KEY_BEGIN_BYTES)))
        return false;
    while (prefix.len && prefix.data[prefix.len - 1])
        prefix.len--;
    if (!prefix.len)
        return false;
    buf_append(ret_key, prefix.data, prefix.len - 1);
    return true;
}

bool lease_name_is_key(struct slice key)
{
    return slice_has_prefix(key, slice_of(LEASE_NAME_BEGIN, LEASE_NAME_BEGIN_BYTES));
}

/* Returns whether the range holds only `key`, whose successor is `key` followed by NUL. */
static bool is_single_key(struct slice key, struct slice range_end)
{
    return range_end.len == key.len + 1 && !range_end.data[key.len] && slice_has_prefix(range_end, key);
}

/* Maps the key of a pending publication to the range of its directory. */
static bool owners_of_pending(struct slice key, struct buf *ret_key, struct buf *ret_end)
{
    struct slice prefix;
    int64_t seconds;

    if (!pending_parse(key, &prefix, &seconds))
        return false;
    buf_append_slice(ret_key, prefix);
    buf_append(ret_end, prefix.data, prefix.len - 1);
    buf_append_byte(ret_end, '/' + 1);
    return true;
}

bool attributes_owners(struct slice key, struct slice range_end, struct buf *ret_key, struct buf *ret_end)
{
    struct slice directory, component;

    buf_clear(ret_key);
    buf_clear(ret_end);
    if (owner_of_locks(range_end.len ? common_prefix(key, range_end) : key, ret_key))
        return true;
    if (range_end.len && !is_single_key(key, range_end))
        return attributes_range_owners(slice_of(key_prefix, KEY_PREFIX_BYTES), key, range_end, ret_key, ret_end) ||
               attributes_range_owners(slice_of(PENDING_BEGIN, PENDING_BEGIN_BYTES), key, range_end, ret_key, ret_end);
    if (owners_of_pending(key, ret_key, ret_end))
        return true;
    if (!attributes_owner(key, &directory, &component) && !attributes_stamp_owner(key, &directory, &component))
        return false;
    buf_append_slice(ret_key, directory);
    buf_append_slice(ret_key, component);
    return true;
}

/* Replaces "at commit time" with the actual time, because the moved message is committed at another time. */
static void make_absolute(Raftfs__Time *t, int64_t commit_ns)
{
    if (!t || !t->is_commit)
        return;
    t->is_commit = false;
    t->seconds = commit_ns / NS_PER_S;
    t->nanoseconds = (uint32_t)(commit_ns % NS_PER_S);
}

/* Returns NULL if the message is corrupt. */
static Raftfs__Attributes *decode(struct slice message, struct arena *arena)
{
    return raftfs__attributes__unpack(&arena->allocator, message.len, message.data);
}

bool attributes_have_few_parts(struct slice message)
{
    return proto_has_few_fields(&raftfs__attributes__descriptor, message);
}

bool attributes_moved(const struct attributes_stored *stored, const struct attributes_file *from, const struct attributes_file *to,
                      struct arena *arena, struct buf *ret_message)
{
    Raftfs__Attributes corrupt = RAFTFS__ATTRIBUTES__INIT, *m = decode(stored->message, arena);

    if (!m) {
        m = &corrupt;
        m->mode = ATTRIBUTES_MODE_OF_DAMAGED;
    }
    if (!attributes_belong_to(m->create_rev ? m->create_rev : stored->rev, m->mode, stored->rev, from))
        return false;
    if ((m->mtime_rev ? m->mtime_rev : stored->rev) < from->mod_rev)
        m->mtime = NULL;
    make_absolute(m->mtime, stored->time_ns);
    make_absolute(m->atime, stored->time_ns);
    m->create_rev = to->create_rev;
    m->mtime_rev = to->mod_rev;
    buf_clear(ret_message);
    buf_commit(ret_message, raftfs__attributes__pack(m, buf_reserve(ret_message, raftfs__attributes__get_packed_size(m))));
    return true;
}

static bool is_file_id(const struct wire_field *f)
{
    return f->number == ATTRIBUTES_FILE_ID_FIELD && f->type == WIRE_FIXED64;
}

uint64_t attributes_file_id(struct slice message)
{
    struct reader r = reader_of(message);
    uint64_t id = 0;

    while (!r.bad && reader_left(&r)) {
        struct wire_field f = wire_read_field(&r);
        if (!r.bad && is_file_id(&f))
            id = get_le64(f.bytes.data);
    }
    return id;
}

void attributes_set_file_id(struct buf *message, uint64_t id)
{
    struct reader r = reader_of(buf_slice(message));
    struct buf kept = {0};

    while (!r.bad && reader_left(&r)) {
        const uint8_t *field = r.next;
        struct wire_field f = wire_read_field(&r);
        if (!r.bad && !is_file_id(&f))
            buf_append(&kept, field, (size_t)(r.next - field));
    }
    if (id) {
        wire_tag(&kept, ATTRIBUTES_FILE_ID_FIELD, WIRE_FIXED64);
        put_le64(buf_reserve(&kept, sizeof id), id);
        buf_commit(&kept, sizeof id);
    }
    buf_fini(message);
    *message = kept;
}

/* Returns false if the message is corrupt. */
static bool pack_without_times(struct slice message, struct arena *arena, struct slice *ret_packed)
{
    Raftfs__Attributes *m = decode(message, arena);
    uint8_t *bytes;

    if (!m)
        return false;
    m->create_rev = m->mtime_rev = 0;
    m->mtime = m->atime = NULL;
    bytes = arena_alloc(arena, raftfs__attributes__get_packed_size(m) + 1);
    *ret_packed = slice_of(bytes, raftfs__attributes__pack(m, bytes));
    return true;
}

bool attributes_equal_but_for_times(struct slice a, struct slice b, struct arena *arena)
{
    return pack_without_times(a, arena, &a) && pack_without_times(b, arena, &b) && slice_equal(a, b);
}
