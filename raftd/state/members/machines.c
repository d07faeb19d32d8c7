/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/members/machines.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "proto/certificates.h"

#define KEY_ID_DIGITS 16u
#define KEY_ID_BASE 16
#define GROUP_SUFFIX_DIGITS 8u /* of its key ID end the name of a machine of a group */
#define MEMBER_KEYS_MAX 9u     /* 3, and those that the member has replaced */

struct denial {
    uint64_t id;
    uint32_t name_digest;
    mvcc_rev rev;
};

struct walk {
    struct slice prefix; /* ends with a slash */
    struct buf suffix;
    struct denied_keys *keys;
    struct denial *denials;
    size_t denial_count, denial_cap;
    machine_fn *fn;
    void *arg;
};

static const char *suffix_of(struct walk *w, const struct mvcc_kv *kv)
{
    buf_clear(&w->suffix);
    buf_append_slice(&w->suffix, slice_behind(kv->key, w->prefix.len));
    return buf_text(&w->suffix);
}

static enum status walk_prefix(struct mvcc *store, struct walk *w, mvcc_emit_fn emit_fn)
{
    struct mvcc_query query = {.values = true, .no_count = true};
    struct mvcc_range_result result;
    CLEANUP(buf_fini) struct buf end = {0};
    enum status st;

    buf_append(&end, w->prefix.data, w->prefix.len - 1);
    buf_append_byte(&end, '/' + 1);
    query.span = mvcc_span_of(w->prefix, buf_slice(&end));
    st = mvcc_range(store, &query, emit_fn, w, &result);
    buf_fini(&w->suffix);
    return st;
}

static bool is_key_id(struct buf *text)
{
    return buf_len(text) == KEY_ID_DIGITS && strspn(buf_text(text), "0123456789abcdef") == KEY_ID_DIGITS;
}

static bool add_denied(const struct mvcc_kv *kv, void *arg)
{
    struct walk *w = arg;
    struct denied_keys *keys = w->keys;
    const char *id = suffix_of(w, kv);

    if (is_key_id(&w->suffix)) {
        keys->ids = mem_grow(keys->ids, &keys->cap, keys->count + 1, sizeof *keys->ids);
        keys->ids[keys->count++] = strtoull(id, NULL, KEY_ID_BASE);
    }
    return true;
}

enum status machines_read_denied(struct mvcc *store, struct denied_keys *keys)
{
    struct walk w = {.prefix = slice_of(CERT_DENIED_BEGIN, sizeof CERT_DENIED_BEGIN - 1), .keys = keys};

    return walk_prefix(store, &w, add_denied);
}

bool machines_is_user_denied(struct mvcc *store, const char *user)
{
    CLEANUP(buf_fini) struct buf key = {0};
    mvcc_rev created, modified;

    buf_append(&key, CERT_DENIED_USER_BEGIN, sizeof CERT_DENIED_USER_BEGIN - 1);
    buf_append_text(&key, user);
    return mvcc_revisions(store, buf_slice(&key), &created, &modified);
}

/* Skips the machines of groups, which can be too many to sort on the event loop. */
static bool add_denial(const struct mvcc_kv *kv, void *arg)
{
    struct walk *w = arg;
    const char *id = suffix_of(w, kv);
    struct slice name = kv->value;

    if (!is_key_id(&w->suffix) ||
        (name.len > GROUP_SUFFIX_DIGITS && memcmp(name.data + name.len - GROUP_SUFFIX_DIGITS, id, GROUP_SUFFIX_DIGITS) == 0))
        return true;
    w->denials = mem_grow(w->denials, &w->denial_cap, w->denial_count + 1, sizeof *w->denials);
    w->denials[w->denial_count++] = (struct denial){strtoull(id, NULL, KEY_ID_BASE), crc32c(0, name.data, name.len), kv->mod_rev};
    return true;
}

static int compare_newest_first(const void *left, const void *right)
{
    const struct denial *l = left, *r = right;

    if (l->rev != r->rev)
        return l->rev < r->rev ? 1 : -1;
    if (l->name_digest != r->name_digest)
        return l->name_digest < r->name_digest ? -1 : 1;
    return (l->id > r->id) - (l->id < r->id);
}

static bool is_same_removal(const struct denial *a, const struct denial *b)
{
    return a->rev == b->rev && a->name_digest == b->name_digest;
}

/* Appends the keys of the removals that have denied from `min` to `max` keys. */
static void append_removals(const struct walk *w, size_t min, size_t max, struct buf *ids)
{
    for (size_t first = 0, end = 0; first < w->denial_count; first = end) {
        while (end < w->denial_count && is_same_removal(&w->denials[first], &w->denials[end]))
            end++;
        if (end - first < min || end - first > max)
            continue;
        for (size_t i = first; i < end && buf_len(ids) / KEY_ID_DIGITS < REMOVED_KEYS_MAX; i++)
            buf_printf(ids, "%016" PRIx64, w->denials[i].id);
    }
}

/*
 * A denial records no role. But one transaction denies the keys of a member, and a machine that only mounts has a single key. A large removal
 * is probably that of hosts with a shared name, so it must not push a member out of the list.
 */
enum status machines_read_removed(struct mvcc *store, struct removed_keys *keys)
{
    struct walk w = {.prefix = slice_of(CERT_DENIED_BEGIN, sizeof CERT_DENIED_BEGIN - 1)};
    enum status st = walk_prefix(store, &w, add_denial);

    if (st != ST_OK) {
        free(w.denials);
        return st;
    }
    if (w.denial_count)
        qsort(w.denials, w.denial_count, sizeof *w.denials, compare_newest_first);
    buf_clear(&keys->ids);
    append_removals(&w, 2, MEMBER_KEYS_MAX, &keys->ids);
    append_removals(&w, MEMBER_KEYS_MAX + 1, SIZE_MAX, &keys->ids);
    keys->digest = crc32c(0, buf_text(&keys->ids), buf_len(&keys->ids));
    free(w.denials);
    return ST_OK;
}

static bool visit_machine(const struct mvcc_kv *kv, void *arg)
{
    struct walk *w = arg;
    Raftfs__MachineRecord *record = raftfs__machine_record__unpack(NULL, kv->value.len, kv->value.data);

    if (record) {
        w->fn(w->arg, suffix_of(w, kv), record);
        raftfs__machine_record__free_unpacked(record, NULL);
    }
    return true;
}

void machines_for_each(struct mvcc *store, machine_fn *fn, void *arg)
{
    struct walk w = {.prefix = slice_of(CERT_MACHINE_BEGIN, sizeof CERT_MACHINE_BEGIN - 1), .fn = fn, .arg = arg};

    (void)walk_prefix(store, &w, visit_machine);
}
