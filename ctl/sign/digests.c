/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sign/digests.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/order.h"
#include "ctl/rollout/plan/candidate.h"
#include "ctl/tree/entry.h"

/* A scan for digests passes over the known files between two others, unless the member needs a whole call for them (proto/tree.proto). */
#define GAP_FILES_MAX 1024
#define GAP_BYTES_MAX (1u << 20)

struct file {
    struct slice key; /* must be first, for order_slices */
    struct manifest_entry *entry;
    bool is_known;
};

struct files {
    struct file *list; /* sorted by key */
    size_t count;
    bool accepts_digests;
};

static bool fill_locally(struct manifest_entry *e, const struct manifest *known)
{
    const struct manifest_entry *old = known ? manifest_find(known, e->path) : NULL;

    if (key_is_candidate(e->kv)) {
        entry_get_digest(&(struct entry){.kv = e->kv}, e->sha256);
        return true;
    }
    memset(e->sha256, 0, sizeof e->sha256);
    if (!old || old->mod_rev != e->mod_rev || old->mod_time_ns != e->mod_time_ns)
        return false;
    memcpy(e->sha256, old->sha256, sizeof e->sha256);
    return true;
}

static void on_key(void *arg, Mvccpb__KeyValue *kv)
{
    const struct files *files = arg;
    const struct slice key = key_of(kv);
    struct file *f = bsearch(&key, files->list, files->count, sizeof *files->list, order_slices);

    if (!f || f->is_known)
        return;
    if (files->accepts_digests && value_is_digest(kv) && kv->value.len == DIGEST_SHA256_BYTES)
        memcpy(f->entry->sha256, kv->value.data, DIGEST_SHA256_BYTES);
    else
        digest_sha256(value_of(kv), f->entry->sha256);
}

static enum status scan(struct files *files, const struct digest_source *source, struct error *ret_error)
{
    struct store_view v = {.client = source->client, .rev = source->rev};
    struct store_scan s = {.from = files->list[0].key,
                           .needs_values = true,
                           .accepts_digests = source->accepts_digests,
                           .expects_small_values = source->accepts_digests,
                           .omits_authors = true,
                           .is_transient = true,
                           .key_fn = on_key,
                           .arg = files};
    CLEANUP(buf_fini) struct buf end = {0};

    for (const struct file *f = files->list; source->accepts_digests && f < files->list + files->count; f++)
        if (!f->is_known && (!s.min_mod_rev || f->entry->mod_rev < s.min_mod_rev))
            s.min_mod_rev = f->entry->mod_rev;
    buf_append_slice(&end, files->list[files->count - 1].key);
    buf_append_byte(&end, 0);
    s.end = buf_slice(&end);
    return store_view_scan(&v, &s, ret_error);
}

/* Returns how many files the scan covers that starts with the first one. */
static size_t count_scanned(const struct file *list, size_t count, size_t gap_files_max)
{
    uint64_t gap_bytes = 0;
    size_t end = 1;

    for (size_t i = 1; i < count && i - end <= gap_files_max && gap_bytes <= GAP_BYTES_MAX; i++) {
        gap_bytes = list[i].is_known ? gap_bytes + list[i].entry->kv->value_size : 0;
        end = list[i].is_known ? end : i + 1;
    }
    return end;
}

enum status digests_fill(struct manifest *m, const struct digest_source *source, struct error *ret_error)
{
    const struct manifest *known = source->known && slice_equal(source->known->prefix, m->prefix) ? source->known : NULL;
    CLEANUP(free_cleanup) struct file *list = mem_alloc(m->count * sizeof *list);
    size_t count = 0, unknown_count = 0;
    bool is_sorted = true;

    for (struct manifest_entry *e = m->entries; e < m->entries + m->count; e++)
        if (e->kv) {
            list[count] = (struct file){key_of(e->kv), e, fill_locally(e, known)};
            is_sorted &= !count || order_slices(&list[count - 1], &list[count]) < 0;
            unknown_count += !list[count++].is_known;
        }
    if (unknown_count && !is_sorted)
        qsort(list, count, sizeof *list, order_slices);
    for (size_t first = 0; first < count;) {
        struct files run = {list + first, 1, source->accepts_digests};

        if (!list[first].is_known) {
            run.count = count_scanned(run.list, count - first, source->accepts_digests ? GAP_FILES_MAX : 0);
            RETURN_IF_ERROR(scan(&run, source, ret_error));
        }
        first += run.count;
    }
    return ST_OK;
}
