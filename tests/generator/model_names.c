/* SPDX-License-Identifier: Apache-2.0 */
/* Ranges, and the shapes of reserved keys as doc/formats/reserved-keys.md gives them. */
#include <inttypes.h>
#include <stdio.h>

#include "tests/generator/model_rules.h"

#define NAME_BYTES 255u
#define YEAR_S (365 * 24 * 3600)
#define CHUNK_DIGITS 24u
#define LOCK_DIGITS 48u

struct interval interval_of(struct slice key, struct slice range_end, struct arena *arena)
{
    if (!range_end.len)
        return (struct interval){key, bytes_join(arena, key, BYTES("\0")), .is_single = true};
    return (struct interval){key, range_end, .is_endless = slice_equal(range_end, BYTES("\0"))};
}

struct interval interval_of_directory(struct slice directory, struct arena *arena)
{
    return (struct interval){.from = directory, .to = bytes_join(arena, slice_of(directory.data, directory.len - 1), BYTES("0"))};
}

bool interval_has(struct interval i, struct slice key)
{
    return slice_compare(i.from, key) <= 0 && (i.is_endless || slice_compare(key, i.to) < 0);
}

bool interval_is_empty(struct interval i)
{
    return !interval_has(i, i.from);
}

/* Splits at the last occurrence of a byte, which belongs to neither part. */
static bool split_at_last(struct slice text, uint8_t byte, struct slice *ret_head, struct slice *ret_tail)
{
    for (size_t i = text.len; i-- > 0;)
        if (text.data[i] == byte) {
            *ret_head = slice_of(text.data, i);
            *ret_tail = slice_behind(text, i + 1);
            return true;
        }
    return false;
}

static bool consists_of(struct slice text, const char *alphabet)
{
    for (size_t i = 0; i < text.len; i++)
        if (!text.data[i] || !strchr(alphabet, text.data[i]))
            return false;
    return true;
}

/* Returns the length of the parent directory's key. */
static size_t parent_len_of(struct slice path)
{
    struct slice parent, name;

    return path.len && split_at_last(slice_of(path.data, path.len - 1), '/', &parent, &name) ? parent.len + 1 : 0;
}

/* PARENT NUL NAME, where only a directory's NAME has a slash, at its end. A directory's stamp has the byte 1 after that. */
static void parse_attributes(struct slice text, struct parsed_key *k, struct arena *arena)
{
    k->is_stamp = bytes_end_with(text, BYTES("/\1"));
    text.len -= k->is_stamp;
    k->parent_len = parent_len_of(text);
    k->has_shape = k->parent_len < text.len && !text.data[k->parent_len];
    if (k->has_shape)
        k->subject = bytes_join(arena, slice_of(text.data, k->parent_len), slice_behind(text, k->parent_len + 1));
}

static bool parse_lock(struct slice text, struct parsed_key *k)
{
    struct slice entry;

    return split_at_last(text, 0, &k->subject, &entry) && entry.len == 1 + LOCK_DIGITS && consists_of(slice_of(entry.data, 1), "fp") &&
           consists_of(slice_behind(entry, 1), "0123456789abcdef");
}

static bool parse_pending(struct slice text, struct parsed_key *k)
{
    struct slice digits;

    if (!split_at_last(text, 0, &k->subject, &digits) || !consists_of(digits, "0123456789"))
        return false;
    for (size_t i = 0; i < digits.len && k->seconds <= YEAR_S; i++)
        k->seconds = 10 * k->seconds + digits.data[i] - '0';
    return bytes_end_with(k->subject, BYTES("/")) && k->seconds > 0 && k->seconds <= YEAR_S;
}

/* raftd does not interpret the digits, so any bytes may stand there. */
static bool parse_chunk(struct slice text, struct parsed_key *k)
{
    if (text.len < CHUNK_DIGITS || !bytes_end_with(slice_of(text.data, text.len - CHUNK_DIGITS), BYTES("/\0")))
        return false;
    k->subject = slice_of(text.data, text.len - CHUNK_DIGITS - 1);
    return true;
}

static bool parse_report(struct slice text, struct parsed_key *k)
{
    struct slice host;

    return split_at_last(text, '/', &k->subject, &host) && bytes_end_with(k->subject, BYTES("/")) && host.len && host.len <= NAME_BYTES;
}

static enum key_kind strip_family(struct slice *key)
{
    const struct slice prefixes[] = {
        [KEY_ATTRIBUTES] = BYTES("\0attr:"),  [KEY_LEASE_NAME] = BYTES("\0lease:"), [KEY_LOCK] = BYTES("\0lock:"),
        [KEY_PENDING] = BYTES("\0pending:"),  [KEY_CHUNK] = BYTES("\0stage:"),      [KEY_REPORT] = BYTES("rollout:"),
        [KEY_CERTIFICATE] = BYTES("\0cert:"),
    };

    for (enum key_kind kind = KEY_ATTRIBUTES; kind <= KEY_CERTIFICATE; kind++)
        if ((kind != KEY_REPORT || slice_has_prefix(*key, BYTES("rollout:/"))) && slice_strip_prefix(key, prefixes[kind]))
            return kind;
    return KEY_ORDINARY;
}

struct parsed_key parse_key(struct slice key, struct arena *arena)
{
    struct parsed_key k = {.kind = strip_family(&key)};
    struct slice subject;

    switch (k.kind) {
    case KEY_ORDINARY:
        k.subject = key;
        k.has_shape = key.len > 0;
        break;
    case KEY_ATTRIBUTES:
        parse_attributes(key, &k, arena);
        break;
    case KEY_LEASE_NAME:
        k.has_shape = key.len && key.len <= NAME_BYTES;
        break;
    case KEY_LOCK:
        k.has_shape = parse_lock(key, &k);
        break;
    case KEY_PENDING:
        k.has_shape = parse_pending(key, &k);
        break;
    case KEY_CHUNK:
        k.has_shape = parse_chunk(key, &k);
        break;
    case KEY_REPORT:
        k.has_shape = parse_report(key, &k) ||
                      (bytes_end_with(key, BYTES("/alive")) && parse_report(slice_of(key.data, key.len - strlen("/alive")), &k));
        break;
    case KEY_CERTIFICATE:
        k.has_shape = key.len && key.len <= strlen("invitation/") + NAME_BYTES;
        break;
    }
    subject = k.subject;
    k.is_valid = k.has_shape && strip_family(&subject) == KEY_ORDINARY;
    return k;
}

bool is_tree_key(const struct parsed_key *k)
{
    return k->has_shape && (k->kind == KEY_ORDINARY || k->kind == KEY_ATTRIBUTES);
}

int64_t model_pending_seconds(struct slice key, struct arena *arena)
{
    struct parsed_key k = parse_key(key, arena);

    return k.has_shape ? k.seconds : 0;
}

struct slice attribute_key(struct slice owner, struct arena *arena)
{
    size_t parent_len = parent_len_of(owner);
    struct slice parent = bytes_join(arena, BYTES("\0attr:"), slice_of(owner.data, parent_len));

    return bytes_join(arena, parent, bytes_join(arena, BYTES("\0"), slice_behind(owner, parent_len)));
}

struct slice chunk_key(struct slice directory, int64_t lease, uint64_t number, struct arena *arena)
{
    char suffix[40] = {0};

    snprintf(suffix + 1, sizeof suffix - 1, "%016" PRIx64 "%08" PRIx64, (uint64_t)lease, number);
    return bytes_join(arena, bytes_join(arena, BYTES("\0stage:"), directory), slice_of(suffix, 1 + CHUNK_DIGITS));
}
