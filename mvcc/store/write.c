/* SPDX-License-Identifier: Apache-2.0 */
/* Applying changes. */
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/store/internal.h"
#include "mvcc/record/record.h"

/* A clock that is wilder than this is cut: times go up by one a change and must never run over; and 0 is none. */
#define TIME_NS_MIN 1
#define TIME_NS_MAX (INT64_MAX / 2)
#define ROW_BYTES 32u /* about what a record takes in a segment, besides its key and value */

void mvcc_begin(struct mvcc *s, uint64_t index, uint64_t term, int64_t time_ns)
{
    INVARIANT(!s->txn.writing && index == s->applied_index + 1);
    s->txn.writing = true;
    s->txn.subs = 0;
    s->txn.corrects_times = false;
    s->applied_index = index;
    s->txn.previous_term = s->applied_term;
    s->applied_term = term;
    if (time_ns < TIME_NS_MIN)
        time_ns = TIME_NS_MIN;
    s->txn.write_time_ns = time_ns < TIME_NS_MAX ? time_ns : TIME_NS_MAX;
    buf_clear(&s->txn.author);
}

void mvcc_set_author(struct mvcc *s, struct slice author)
{
    INVARIANT(s->txn.writing && !s->txn.subs && !s->txn.staged && author.len <= MVCC_AUTHOR_BYTES_MAX);
    buf_clear(&s->txn.author);
    buf_append_slice(&s->txn.author, author);
}

void mvcc_outlast_all(struct mvcc *s)
{
    INVARIANT(s->txn.writing && !s->txn.subs);
    if (s->txn.write_time_ns <= s->last_time_ns)
        s->txn.write_time_ns = s->last_time_ns + 1;
}

void mvcc_correct_future_times(struct mvcc *s)
{
    INVARIANT(s->txn.writing && !s->txn.subs);
    s->txn.corrects_times = true;
}

void mvcc_cancel(struct mvcc *s)
{
    INVARIANT(s->txn.writing && !s->txn.subs);
    mvcc_unstage(s);
    s->txn.writing = false;
    s->applied_index--;
    s->applied_term = s->txn.previous_term;
}

bool mvcc_has_changes(const struct mvcc *s)
{
    return s->txn.subs > 0;
}

void store_count_record(struct mvcc *s, struct keyindex *k, uint64_t value_bytes, bool is_chained)
{
    uint64_t bytes = ROW_BYTES + k->key_len + value_bytes, freed = size_class_bytes(k->size_class);

    if (!is_chained) {
        freed += k->has_deltas ? delta_chains_newest_bytes(&s->chains, keyindex_key(k)) : 0;
        history_size_add(&s->history, k->main, freed + (k->tombstone ? bytes : 0));
        k->size_class = (k->tombstone ? 0 : size_class_of(bytes)) & 127;
    }
    k->has_deltas = is_chained;
}

static void add_record(struct mvcc *s, const struct mvcc_kv *kv, uint32_t flags)
{
    size_t len = record_bytes(kv);
    int64_t sub = s->txn.subs++;
    bool tombstone = flags & RECORD_TOMBSTONE;

    INVARIANT(s->txn.writing && !s->txn.rests && !s->txn.staged && sub < 1u << 31);
    record_encode(memtable_add(s->memtable, s->revision + 1, sub, len), kv, sub, flags);
    store_count_record(s, index_add(s->index, kv->key, s->revision + 1, (uint32_t)sub, tombstone), kv->value.len, flags & RECORD_PATCH);
    s->last_time_ns = kv->mod_time_ns;
    store_notify_change(s, kv, tombstone);
}

struct mvcc_counters *mvcc_counters(struct mvcc *s)
{
    return &s->counters;
}

void mvcc_on_change(struct mvcc *s, mvcc_change_fn fn, void *arg)
{
    s->change_fn = fn;
    s->change_arg = arg;
}

/* Of a key that is there: later than it was, but for changes of one entry, which are of one time. */
static int64_t next_time(const struct mvcc *s, const struct known_times *old)
{
    int64_t earliest = old->mod_ns + (old->main <= s->revision);

    if (s->txn.corrects_times && old->mod_ns > s->txn.write_time_ns + MVCC_TIME_AHEAD_MAX_NS)
        return s->txn.write_time_ns;
    return s->txn.write_time_ns > earliest || PLANTED(time_follows_clock) ? s->txn.write_time_ns : earliest;
}

/* NULL: it is not there now. */
static const struct keyindex *find_alive(const struct mvcc *s, struct slice key)
{
    const struct keyindex *k = index_find(s->index, key);

    return k && keyindex_is_alive(k) ? k : NULL;
}

/* Those of one revision lie side by side, and those of the next somewhere else: a transaction may have changed thousands. */
static size_t times_slot(const struct mvcc *s, const struct keyindex *k)
{
    return ((uint64_t)k->main * 0x9e3779b97f4a7c15u + k->sub) & s->times_mask;
}

static void expect_in_memory(const struct mvcc *s, const struct keyindex *k)
{
    const struct memtable *t = store_memtable_of(s, k->main);
    const uint8_t *record = t ? memtable_get(t, k->main, k->sub) : NULL;

    if (!record)
        return;
    mem_expect_line(record);
    mem_expect_line(record + RECORD_FIXED_BYTES - 1);
}

/* Without values, only those whose times are not known. */
static void expect_records(const struct mvcc *s, const struct keyindex *const *found, size_t count, bool values)
{
    for (size_t i = 0; i < count; i++)
        if (found[i] && (values || s->times[times_slot(s, found[i])].main != found[i]->main))
            expect_in_memory(s, found[i]);
}

void mvcc_expect(const struct mvcc *s, const struct slice *keys, size_t count, bool values)
{
    const struct keyindex *found[INDEX_EXPECT_MAX];

    for (size_t n; count; keys += n, count -= n) {
        n = count < INDEX_EXPECT_MAX ? count : INDEX_EXPECT_MAX;
        index_expect(s->index, keys, (unsigned)n, found);
        for (size_t i = 0; i < n; i++)
            if (found[i]) {
                mem_expect_line(&s->times[times_slot(s, found[i])]);
                mem_expect_line(found[i]->older);
            }
        expect_records(s, found, n, values);
    }
}

static enum status read_times(struct mvcc *s, const struct keyindex *k, struct known_times *ret_times)
{
    struct mvcc_kv old;
    uint32_t flags;
    enum status st = store_read(s, k->main, k->sub, RECORD_WITHOUT_VALUE, &old, &flags);

    if (st == ST_OK)
        *ret_times = (struct known_times){k->main, k->sub, old.create_time_ns, old.mod_time_ns};
    return st == ST_NOT_FOUND ? ST_CORRUPT : st;
}

/* When its key was made, and when it was written itself. ST_CORRUPT, ST_IO: without its record this replica would differ from the others. */
static enum status get_times(struct mvcc *s, const struct keyindex *k, struct known_times *ret_times)
{
    struct known_times *known = &s->times[times_slot(s, k)];
    enum status st = known->main == k->main && known->sub == k->sub ? ST_OK : read_times(s, k, known);

    if (st == ST_OK)
        *ret_times = *known;
    return st;
}

enum status store_next_version(struct mvcc *s, struct slice key, int64_t lease, struct mvcc_kv *ret_kv)
{
    const struct keyindex *k = find_alive(s, key);
    struct generation g = {.create_rev = s->revision + 1};
    struct known_times old = {.create_ns = s->txn.write_time_ns};
    int64_t time_ns = s->txn.write_time_ns;

    if (k) {
        enum status st = get_times(s, k, &old);
        if (st != ST_OK)
            return st;
        g = keyindex_generation(k);
        time_ns = next_time(s, &old);
    }
    *ret_kv = (struct mvcc_kv){.key = key,
                               .create_rev = g.create_rev,
                               .mod_rev = s->revision + 1,
                               .version = g.number + 1,
                               .lease = lease,
                               .create_time_ns = old.create_ns,
                               .mod_time_ns = time_ns,
                               .author = buf_slice(&s->txn.author)};
    return ST_OK;
}

enum status mvcc_foresee_put(struct mvcc *s, struct slice key)
{
    const struct keyindex *k = find_alive(s, key);
    struct known_times old;

    return k ? get_times(s, k, &old) : ST_OK;
}

enum status mvcc_put(struct mvcc *s, struct slice key, struct slice value, int64_t lease)
{
    struct mvcc_kv kv;
    enum status st = store_next_version(s, key, lease, &kv);

    if (st != ST_OK)
        return st;
    kv.value = value;
    add_record(s, &kv, 0);
    return ST_OK;
}

/* ---- changes of a part ---- */

/* A value is read once for each memtable in which it changes: nothing is built on what is known to be damaged. */
enum status mvcc_foresee_patch(struct mvcc *s, struct slice key, uint64_t *ret_len)
{
    const struct keyindex *k = find_alive(s, key);
    struct mvcc_kv kv;
    enum status st = mvcc_get(s, key, 0, k && k->main < memtable_first_main(s->memtable), &kv);

    if (st != ST_OK)
        return st;
    s->patch_read_bytes += kv.value.len;
    *ret_len = kv.value_len;
    return ST_OK;
}

enum status mvcc_patch(struct mvcc *s, struct slice key, const struct patch *patch, int64_t lease)
{
    const struct keyindex *k = find_alive(s, key);
    struct buf stored = {0};
    struct mvcc_kv kv;
    uint32_t flags;
    enum status st = store_encode_patch(s, k, key, patch, &stored, &flags);

    if (st == ST_OK)
        st = store_next_version(s, key, lease, &kv);
    if (st == ST_OK) {
        kv.value = buf_slice(&stored);
        if (k && flags & RECORD_PATCH)
            delta_chains_add(&s->chains, key, (struct mvcc_position){k->main, k->sub}, (struct mvcc_position){kv.mod_rev, s->txn.subs},
                       record_bytes(&kv));
        add_record(s, &kv, flags);
    }
    buf_fini(&stored);
    return st;
}

int64_t mvcc_delete(struct mvcc *s, const struct mvcc_span *span)
{
    struct scan c;
    const struct keyindex *k = scan_from(&c, s->index, 0, span->from);
    int64_t deleted = 0;

    s->counters.deletes++;
    /* Tombstones are versions of keys that are there: the tree does not move under the cursor. */
    for (; k; k = scan_next(&c)) {
        struct mvcc_kv kv = {
            .key = keyindex_key(k), .mod_rev = s->revision + 1, .mod_time_ns = s->txn.write_time_ns, .author = buf_slice(&s->txn.author)};
        if (span->point ? !slice_equal(kv.key, span->from) : !span->open && slice_compare(kv.key, span->to) >= 0)
            break;
        add_record(s, &kv, RECORD_TOMBSTONE);
        deleted++;
        if (span->point)
            break;
    }
    return deleted;
}

mvcc_rev mvcc_end(struct mvcc *s)
{
    INVARIANT(s->txn.writing && !s->txn.rests && !s->txn.staged);
    s->txn.writing = false;
    if (s->txn.subs) {
        record_set_last(memtable_record(s->memtable, memtable_count(s->memtable) - 1));
        s->revision++;
    }
    s->txn.subs = 0;
    return s->revision;
}
