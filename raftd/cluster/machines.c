/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/cluster/machines.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"
#include "proto/certificates.h"

#define KEY_ID_DIGITS 16u
#define KEY_ID_BASE 16

struct walk {
    struct slice prefix; /* ends with a slash */
    struct buf suffix;
    struct denied_keys *keys;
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
    struct buf end = {0};
    enum status st;

    buf_append(&end, w->prefix.data, w->prefix.len - 1);
    buf_append_byte(&end, '/' + 1);
    query.span = mvcc_span_of(w->prefix, buf_slice(&end));
    st = mvcc_range(store, &query, emit_fn, w, &result);
    buf_fini(&end);
    buf_fini(&w->suffix);
    return st;
}

static bool add_denied(const struct mvcc_kv *kv, void *arg)
{
    struct walk *w = arg;
    struct denied_keys *keys = w->keys;
    const char *id = suffix_of(w, kv);

    if (buf_len(&w->suffix) == KEY_ID_DIGITS && strspn(id, "0123456789abcdef") == KEY_ID_DIGITS) {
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
