/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/reserved.h"

#include "common/limits.h"
#include "proto/attributes.h"
#include "proto/certificates.h"
#include "proto/lock_keys.h"
#include "proto/pending.h"
#include "proto/staging.h"

#define FIRST_GENERIC_LEVEL 5u /* reserved_directories applies to the families from this cluster version on */
#define RANGES_LEVEL 6u        /* from which it also maps ranges */
#define KEPT_RECORDS_LEVEL 7u  /* from which range deletes skip certificate records */

/* ---- the shapes of keys ---- */

static bool parse_attributes(struct slice key, struct buf *subject)
{
    struct slice directory, component;

    if (!attributes_owner(key, &directory, &component) && !attributes_stamp_owner(key, &directory, &component))
        return false;
    buf_append_slice(subject, directory);
    buf_append_slice(subject, component);
    return true;
}

static bool parse_lease_name(struct slice key, struct buf *subject)
{
    (void)subject;
    return key.len > LEASE_NAME_BEGIN_BYTES && key.len <= LEASE_NAME_BEGIN_BYTES + NAME_BYTES_MAX;
}

static bool parse_lock(struct slice key, struct buf *subject)
{
    int64_t session;

    if (!lock_key_parse(key, &session))
        return false;
    buf_append(subject, key.data + LOCK_KEY_BEGIN_BYTES, key.len - LOCK_KEY_BEGIN_BYTES - 2 - LOCK_NAME_BYTES);
    return true;
}

static bool parse_pending(struct slice key, struct buf *subject)
{
    struct slice directory;
    int64_t seconds;

    if (!pending_parse(key, &directory, &seconds))
        return false;
    buf_append_slice(subject, directory);
    return true;
}

static bool parse_chunk(struct slice key, struct buf *subject)
{
    struct slice directory;

    if (!staging_parse(key, &directory))
        return false;
    buf_append_slice(subject, directory);
    return true;
}

/* Matches DIRECTORY/HOST, where the directory ends with a slash too. */
static bool parse_host(struct slice text, struct buf *subject)
{
    size_t at = text.len;

    while (at && text.data[at - 1] != '/')
        at--;
    if (at < 2 || text.data[at - 2] != '/' || at == text.len || text.len - at > NAME_BYTES_MAX)
        return false;
    buf_append(subject, text.data, at - 1);
    return true;
}

static bool parse_report(struct slice key, struct buf *subject)
{
    struct slice text = slice_behind(key, sizeof ROLLOUT_KEY_BEGIN - 1), alive = slice_of_text(ROLLOUT_ALIVE_SUFFIX);

    if (parse_host(text, subject))
        return true;
    return text.len > alive.len && slice_equal(slice_behind(text, text.len - alive.len), alive) &&
           parse_host(slice_of(text.data, text.len - alive.len), subject);
}

static bool parse_certificate(struct slice key, struct buf *subject)
{
    (void)subject;
    return key.len >= sizeof CERT_KEY_BEGIN && key.len < sizeof CERT_INVITATION_BEGIN + NAME_BYTES_MAX;
}

/* ---- the table ---- */

/* clang-format off */
#define BYTES(literal) {(const uint8_t *)(literal), sizeof(literal) - 1}

const struct key_family key_families[FAMILY_COUNT] = {
    [FAMILY_ATTRIBUTES] = {
        .name = "attributes", .prefix = BYTES(ATTRIBUTE_KEY_BEGIN), .since = 4,
        .parse_fn = parse_attributes, .example = BYTES("\0file"),
        .access = ACCESS_FILE, .is_in_tree = true},
    [FAMILY_LEASE_NAMES] = {
        .name = "lease names", .prefix = BYTES(LEASE_NAME_BEGIN), .since = 4,
        .parse_fn = parse_lease_name, .example = BYTES("name"),
        .access = ACCESS_CLAIM, .lease = LEASE_REQUIRED, .is_owned = true,
        .value_bytes_max = LEASE_OWNER_BYTES_MAX, .user_keys_max = 100000, .user_bytes_max = 16u << 20, .over_limit = ST_LEASE_NAME_LIMIT},
    [FAMILY_LOCKS] = {
        .name = "locks", .prefix = BYTES(LOCK_KEY_BEGIN), .since = 4,
        .parse_fn = parse_lock, .example = BYTES("file\0fLEASE00000000000000010000000000000001"),
        .access = ACCESS_FILE, .lease = LEASE_REQUIRED, .is_owned = true,
        .value_bytes_max = 256u << 10, .user_keys_max = 100000, .user_bytes_max = 32u << 20, .over_limit = ST_LOCK_LIMIT},
    [FAMILY_PENDING] = {
        .name = "pending rollbacks", .prefix = BYTES(PENDING_BEGIN), .since = 4,
        .parse_fn = parse_pending, .example = BYTES("\0" "3600"),
        .access = ACCESS_DIRECTORY, .lease = LEASE_FORBIDDEN, .holds_rollback = true,
        .user_keys_max = 1000, .user_bytes_max = 256u << 20, .over_limit = ST_PENDING_LIMIT},
    [FAMILY_CHUNKS] = {
        .name = "staged chunks", .prefix = BYTES(STAGING_BEGIN), .since = 5,
        .parse_fn = parse_chunk, .example = BYTES("\0LEASE000000ff"),
        .access = ACCESS_DIRECTORY, .lease = LEASE_REQUIRED,
        .user_keys_max = 100000, .user_bytes_max = 8ull << 30, .over_limit = ST_CHUNK_LIMIT},
    [FAMILY_REPORTS] = {
        .name = "rollout reports", .prefix = BYTES(ROLLOUT_KEY_BEGIN "/"), .since = 6,
        .parse_fn = parse_report, .example = BYTES("/host"),
        .access = ACCESS_OWN_KEY,
        .value_bytes_max = REPORT_BYTES_MAX, .user_keys_max = 200000, .user_bytes_max = 64u << 20, .over_limit = ST_REPORT_LIMIT},
    [FAMILY_CERTIFICATES] = {
        .name = "certificates", .prefix = BYTES(CERT_KEY_BEGIN), .since = 6,
        .parse_fn = parse_certificate, .example = BYTES("name"),
        .access = ACCESS_ADMIN, .lease = LEASE_FORBIDDEN},
};
/* clang-format on */

const struct key_family *family_of(struct slice key)
{
    for (const struct key_family *f = key_families; key.len && f < key_families + FAMILY_COUNT; f++)
        if (key.data[0] == f->prefix.data[0] && slice_has_prefix(key, f->prefix))
            return f;
    return NULL;
}

bool key_is_in_tree(struct slice key)
{
    const struct key_family *f = family_of(key);

    return !f || f->is_in_tree;
}

/* The prefix ends with ':' or '/'. */
static void prefix_end(struct slice prefix, struct buf *ret_end)
{
    buf_clear(ret_end);
    buf_append(ret_end, prefix.data, prefix.len - 1);
    buf_append_byte(ret_end, (uint8_t)(prefix.data[prefix.len - 1] + 1));
}

void family_range_end(const struct key_family *f, struct buf *ret_end)
{
    prefix_end(f->prefix, ret_end);
}

bool family_parse(const struct key_family *f, struct slice key, struct buf *ret_subject)
{
    buf_clear(ret_subject);
    return f->parse_fn(key, ret_subject) && !family_of(buf_slice(ret_subject));
}

/* ---- permissions ---- */

bool reserved_directories(struct slice key, struct slice range_end, unsigned level, struct buf *ret_key, struct buf *ret_end)
{
    const struct key_family *f = family_of(key);

    buf_clear(ret_key);
    buf_clear(ret_end);
    if (!f || f->access != ACCESS_DIRECTORY || f->since < FIRST_GENERIC_LEVEL || f->since > level)
        return false;
    if (range_end.len)
        return level >= RANGES_LEVEL && attributes_range_owners(f->prefix, key, range_end, ret_key, ret_end);
    if (!f->parse_fn(key, ret_key))
        return false;
    prefix_end(buf_slice(ret_key), ret_end);
    return true;
}

bool reserved_listing_subjects(struct slice key, struct slice range_end, struct buf *ret_key, struct buf *ret_end)
{
    const struct key_family *f = family_of(key);
    size_t last = range_end.len - 1;

    buf_clear(ret_key);
    buf_clear(ret_end);
    if (!f || (f->access != ACCESS_FILE && f->access != ACCESS_DIRECTORY) || !range_end.len || key.len < range_end.len)
        return false;
    if (memcmp(key.data, range_end.data, last) != 0 || key.data[last] + 1 != range_end.data[last])
        return false; /* range_end is not the end of a prefix of the key */
    return attributes_range_owners(f->prefix, slice_of(key.data, range_end.len), range_end, ret_key, ret_end);
}

/* ---- range deletes ---- */

size_t reserved_delete_parts(struct slice key, struct slice range_end, unsigned level, struct delete_part ret_parts[DELETE_PARTS_MAX])
{
    static const struct delete_part records = {BYTES(CERT_KEY_BEGIN), BYTES(CERT_KEY_END)},
                                    deny_list = {BYTES(CERT_DENIED_BEGIN), BYTES(CERT_DENIED_END)};
    bool is_open = range_end.len == 1 && !range_end.data[0];
    bool has_only_records = !is_open && slice_compare(key, records.key) >= 0 && slice_compare(range_end, records.range_end) <= 0;
    const struct delete_part *kept = has_only_records ? &deny_list : &records;
    size_t count = 0;

    if (level < KEPT_RECORDS_LEVEL || !range_end.len || slice_compare(key, kept->range_end) >= 0 ||
        (!is_open && slice_compare(range_end, kept->key) <= 0)) {
        ret_parts[0] = (struct delete_part){key, range_end};
        return 1;
    }
    if (slice_compare(key, kept->key) < 0)
        ret_parts[count++] = (struct delete_part){key, kept->key};
    if (is_open || slice_compare(range_end, kept->range_end) > 0)
        ret_parts[count++] = (struct delete_part){kept->range_end, range_end};
    return count;
}
