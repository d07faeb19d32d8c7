/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/plan.h"

#include <inttypes.h>

#include "ctl/rollout/json_fields.h"
#include "net/tls/digest.h"
#include "proto/staging.h"

#define TICKET_NUMBER UINT32_MAX /* above every chunk number */

void plan_key(struct slice prefix, enum plan_part part, struct buf *ret_key)
{
    staging_key(prefix, 0, part, ret_key);
}

void plan_ticket_key(struct slice prefix, struct slice host, struct buf *ret_key)
{
    uint8_t digest[DIGEST_SHA256_BYTES];
    uint64_t number = 0;

    digest_sha256(host, digest);
    for (size_t i = 0; i < sizeof number; i++)
        number = number << 8 | digest[i];
    staging_key(prefix, (int64_t)number, TICKET_NUMBER, ret_key);
}

void plan_host_list_key(struct slice prefix, const struct plan *p, uint32_t number, struct buf *ret_key)
{
    staging_key(prefix, p->lease, (uint32_t)p->chunk_count + number, ret_key);
}

void plan_encode(const struct plan *p, struct buf *out)
{
    struct json_object *object = fields_new();

    fields_add_text(object, "by", p->by);
    fields_add_text(object, "what", p->what);
    fields_add_text(object, "digest", p->digest);
    fields_add_number(object, "chunks", p->chunk_count);
    fields_add_number(object, "changed", p->changed_rev);
    fields_add_number(object, "keys", p->key_count);
    fields_add_number(object, "hold", p->hold_s);
    fields_finish(object, out);
}

struct plan plan_decode(const Mvccpb__KeyValue *kv, struct arena *arena)
{
    struct json_object *object = kv ? fields_parse(value_of(kv)) : NULL;
    struct plan p = {0};

    if (object)
        p = (struct plan){.id = kv->mod_revision,
                          .lease = kv->lease,
                          .time_ns = kv->mod_time,
                          .by = fields_text(object, "by", arena),
                          .what = fields_text(object, "what", arena),
                          .digest = fields_text(object, "digest", arena),
                          .chunk_count = fields_number(object, "chunks"),
                          .changed_rev = fields_number(object, "changed"),
                          .key_count = fields_number(object, "keys"),
                          .hold_s = fields_number(object, "hold")};
    fields_free(object);
    if (p.chunk_count < 1 || p.chunk_count > CANDIDATE_BYTES_MAX / CANDIDATE_CHUNK_BYTES || p.hold_s < 1 || p.hold_s > PLAN_HOLD_S_MAX)
        return (struct plan){0};
    return p;
}

void plan_progress_encode(const struct plan_progress *p, struct buf *out)
{
    struct json_object *object = fields_new();

    fields_add_number(object, "wave", p->wave);
    fields_add_number(object, "waves", p->wave_count);
    fields_add_number(object, "admitted", p->admitted_count);
    fields_add_number(object, "hosts", p->host_count);
    fields_add_number(object, "soak_end", p->soak_end_s);
    fields_finish(object, out);
}

struct plan_progress plan_progress_decode(const Mvccpb__KeyValue *kv)
{
    struct json_object *object = kv ? fields_parse(value_of(kv)) : NULL;
    struct plan_progress p = {0};

    if (object)
        p = (struct plan_progress){fields_number(object, "wave"), fields_number(object, "waves"), fields_number(object, "admitted"),
                                   fields_number(object, "hosts"), fields_number(object, "soak_end")};
    fields_free(object);
    return p;
}

void ticket_encode(int64_t plan_id, enum ticket t, struct buf *out)
{
    buf_printf(out, "%" PRId64 " %s", plan_id, t == TICKET_ADMITTED ? "admitted" : "withdrawn");
}

enum ticket ticket_decode(int64_t plan_id, const Mvccpb__KeyValue *kv)
{
    enum ticket found = TICKET_NONE;
    struct buf value = {0};

    for (enum ticket t = TICKET_ADMITTED; kv && t <= TICKET_WITHDRAWN; t++) {
        buf_clear(&value);
        ticket_encode(plan_id, t, &value);
        if (slice_equal(buf_slice(&value), value_of(kv)))
            found = t;
    }
    buf_fini(&value);
    return found;
}

bool plan_is_current(const struct plan *p, const struct tree_version *tree)
{
    return p->id && p->changed_rev == tree->changed_rev && p->key_count == tree->key_count;
}
