/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/restore_check.h"

#include "common/crc32c.h"
#include "fskeys/request.h"

bool restore_check_same_cluster(struct restore_check *p, const Etcdserverpb__ResponseHeader *h)
{
    if (!h->cluster_id)
        return true;
    if (!p->cluster_id)
        p->cluster_id = h->cluster_id;
    return p->cluster_id == h->cluster_id;
}

static void record(struct restore_check *p, enum restore_probe_kind kind, const Mvccpb__KeyValue *kv)
{
    struct restore_probe *f = &p->probes[kind];

    if (p->is_frozen || kv->mod_revision < f->rev || !kv->key.len)
        return;
    /* An exchange of directories puts a stamp twice in one revision, and the store keeps the last value. */
    if (kv->mod_revision == f->rev && !slice_equal(slice_of(kv->key.data, kv->key.len), buf_slice(&p->keys[kind])))
        return;
    *f = (struct restore_probe){.rev = kv->mod_revision, .checksum = crc32c(0, kv->value.data, kv->value.len)};
    buf_clear(&p->keys[kind]);
    buf_append(&p->keys[kind], kv->key.data, kv->key.len);
}

void restore_check_record(struct restore_check *p, const Mvccpb__KeyValue *kv)
{
    if (kv->value.len)
        record(p, RESTORE_PROBE_PUT, kv);
}

void restore_check_record_event(struct restore_check *p, const Mvccpb__Event *e)
{
    if (e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE)
        record(p, RESTORE_PROBE_DELETE, e->kv);
    else
        record(p, e->kv->part || kv_lacks_value(e->kv) ? RESTORE_PROBE_DELTA : RESTORE_PROBE_PUT, e->kv);
}

void restore_check_request(const struct restore_check *p, struct buf *out)
{
    for (int kind = 0; kind < RESTORE_PROBE_KINDS; kind++) {
        const struct restore_probe *f = &p->probes[kind];
        struct range_args a = {
            .key = buf_slice(&p->keys[kind]), .rev = f->is_compacted ? 0 : f->rev, .keys_only = kind != RESTORE_PROBE_PUT};
        if (f->rev)
            txn_range(out, TXN_THEN, &a);
    }
}

static bool probe_matches(const struct restore_probe *f, enum restore_probe_kind kind, const Mvccpb__KeyValue *kv)
{
    if (f->is_compacted && (!kv || kv->mod_revision > f->rev))
        return true;
    if (kind == RESTORE_PROBE_DELETE) /* an exchange of directories deletes keys and puts them again in one revision */
        return !kv || kv->mod_revision == f->rev;
    if (!kv || kv->mod_revision != f->rev)
        return false;
    return kind == RESTORE_PROBE_DELTA || crc32c(0, kv->value.data, kv->value.len) == f->checksum;
}

bool restore_check_matches(const struct restore_check *p, const Etcdserverpb__TxnResponse *r)
{
    size_t at = 0;

    for (int kind = 0; kind < RESTORE_PROBE_KINDS; kind++)
        if (p->probes[kind].rev && !probe_matches(&p->probes[kind], (enum restore_probe_kind)kind, txn_kv(r, at++)))
            return false;
    return true;
}

bool restore_check_note_compaction(struct restore_check *p)
{
    struct restore_probe *oldest = NULL;

    for (struct restore_probe *f = p->probes; f < p->probes + RESTORE_PROBE_KINDS; f++) {
        if (!f->rev || f->is_compacted)
            continue;
        if (!oldest || f->rev < oldest->rev)
            oldest = f;
    }
    if (oldest)
        oldest->is_compacted = true;
    return oldest != NULL;
}

void restore_check_forget(struct restore_check *p)
{
    for (int kind = 0; kind < RESTORE_PROBE_KINDS; kind++) {
        p->probes[kind].rev = 0;
        buf_fini(&p->keys[kind]);
    }
}

void restore_check_fini(struct restore_check *p)
{
    restore_check_forget(p);
    p->cluster_id = 0;
}
