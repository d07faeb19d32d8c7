/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/staging.h"

#include <inttypes.h>
#include <stdio.h>

static const char key_prefix[] = STAGING_BEGIN;
#define KEY_PREFIX_BYTES (sizeof key_prefix - 1)
#define SUFFIX_BYTES (1 + 16 + 8) /* NUL, lease and number */

void staging_key(struct slice directory, int64_t lease, uint32_t number, struct buf *ret_key)
{
    buf_clear(ret_key);
    buf_append(ret_key, key_prefix, KEY_PREFIX_BYTES);
    buf_append_slice(ret_key, directory);
    buf_append_byte(ret_key, 0);
    buf_printf(ret_key, "%016" PRIx64 "%08" PRIx32, (uint64_t)lease, number);
}

bool staging_parse(struct slice key, struct slice *ret_directory)
{
    if (!slice_strip_prefix(&key, slice_of(key_prefix, KEY_PREFIX_BYTES)) || key.len <= SUFFIX_BYTES)
        return false;
    key.len -= SUFFIX_BYTES;
    if (key.data[key.len] || !slice_ends_with_slash(key))
        return false;
    *ret_directory = key;
    return true;
}

static bool has_digits(struct slice key, const char *digits)
{
    struct slice directory;

    return staging_parse(key, &directory) && slice_is(slice_behind(key, key.len - strlen(digits)), digits);
}

bool staging_has_number(struct slice key, uint32_t number)
{
    char digits[SUFFIX_BYTES];

    snprintf(digits, sizeof digits, "%08" PRIx32, number);
    return has_digits(key, digits);
}

static bool is_fixed_key(struct slice key, uint32_t number)
{
    char digits[SUFFIX_BYTES];

    snprintf(digits, sizeof digits, "%024" PRIx32, number);
    return has_digits(key, digits);
}

bool staging_is_lock(struct slice key)
{
    return is_fixed_key(key, STAGING_LOCK_NUMBER);
}

bool staging_is_records(struct slice key)
{
    return is_fixed_key(key, STAGING_RECORDS_NUMBER);
}

Raftfs__Chunks *staging_parse_rollback(struct slice value, struct arena *arena)
{
    Raftfs__StagedRollback *r = raftfs__staged_rollback__unpack(&arena->allocator, value.len, value.data);

    return r ? r->chunks : NULL;
}
