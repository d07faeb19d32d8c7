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

    if (kv->mod_revision <= f->rev || !kv->key.len)
        return;
    f->rev = kv->mod_revision;
    f->checksum = crc32c(0, kv->value.data, kv->value.len);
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
    struct restore_probe *deleted = &p->probes[RESTORE_PROBE_DELETE];

    /* An exchange of directories deletes keys and puts them again in one revision. */
    if (e->type != MVCCPB__EVENT__EVENT_TYPE__DELETE && e->kv->mod_revision == deleted->rev &&
        slice_equal(slice_of(e->kv->key.data, e->kv->key.len), buf_slice(&p->keys[RESTORE_PROBE_DELETE])))
        deleted->rev = 0;
    if (e->kv->part) /* the checksum needs the whole value */
        return;
    record(p, e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE ? RESTORE_PROBE_DELETE : RESTORE_PROBE_PUT, e->kv);
}

void restore_check_request(struct restore_check *p, struct slice readable_key, struct buf *out)
{
    struct range_args revision = {.key = readable_key, .keys_only = true};

    txn_range(out, TXN_THEN, &revision);
    for (int kind = 0; kind < RESTORE_PROBE_KINDS; kind++) {
        struct range_args then = {.key = buf_slice(&p->keys[kind]), .rev = p->probes[kind].rev, .keys_only = kind == RESTORE_PROBE_DELETE};
        p->requested[kind] = p->probes[kind];
        if (then.rev)
            txn_range(out, TXN_THEN, &then);
    }
}

static bool probe_matches(const struct restore_probe *f, enum restore_probe_kind kind, const Mvccpb__KeyValue *kv)
{
    if (kind == RESTORE_PROBE_DELETE)
        return !kv;
    return kv && kv->mod_revision == f->rev && crc32c(0, kv->value.data, kv->value.len) == f->checksum;
}

bool restore_check_matches(const struct restore_check *p, const Etcdserverpb__TxnResponse *r)
{
    size_t at = 1;

    for (int kind = 0; kind < RESTORE_PROBE_KINDS; kind++)
        if (p->requested[kind].rev && !probe_matches(&p->requested[kind], (enum restore_probe_kind)kind, txn_kv(r, at++)))
            return false;
    return true;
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
