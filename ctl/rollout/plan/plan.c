/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/plan/plan.h"

#include <inttypes.h>

#include "common/cleanup.h"
#include "common/decimal.h"
#include "ctl/tree/editor_files.h"
#include "ctl/tree/note.h"
#include "net/tls/digest.h"
#include "proto/json_fields.h"

#define TICKET_NUMBER UINT32_MAX /* above every chunk number */
#define REVERT_NUMBER (UINT32_MAX - 1)
#define WAITER_NUMBER (UINT32_MAX - 2)

static const char *const ticket_names[] = {[TICKET_PREPARE] = "prepare", [TICKET_ADMITTED] = "admitted", [TICKET_WITHDRAWN] = "withdrawn"};

void plan_key(struct slice prefix, enum plan_part part, struct buf *ret_key)
{
    staging_key(prefix, 0, part, ret_key);
}

bool plan_key_parse(struct slice key, enum plan_part part, struct slice *ret_prefix)
{
    CLEANUP(buf_fini) struct buf expected = {0};
    struct slice prefix;
    bool is_part;

    if (!staging_parse(key, &prefix))
        return false;
    plan_key(prefix, part, &expected);
    is_part = slice_equal(key, buf_slice(&expected));
    if (is_part)
        *ret_prefix = prefix;
    return is_part;
}

static int64_t hash_of(struct slice name)
{
    uint8_t digest[DIGEST_SHA256_BYTES];
    uint64_t number = 0;

    digest_sha256(name, digest);
    for (size_t i = 0; i < sizeof number; i++)
        number = number << 8 | digest[i];
    return (int64_t)number;
}

void plan_ticket_key(struct slice prefix, struct slice host, struct buf *ret_key)
{
    staging_key(prefix, hash_of(host), TICKET_NUMBER, ret_key);
}

void plan_revert_key(struct slice prefix, struct slice reverted, struct buf *ret_key)
{
    staging_key(prefix, hash_of(reverted), REVERT_NUMBER, ret_key);
}

void plan_waiter_key(struct slice prefix, int64_t lease, struct buf *ret_key)
{
    staging_key(prefix, lease, WAITER_NUMBER, ret_key);
}

bool plan_is_waiter_key(struct slice key)
{
    return staging_has_number(key, WAITER_NUMBER);
}

bool plan_is_ticket_key(struct slice key)
{
    return staging_has_number(key, TICKET_NUMBER);
}

bool plan_is_revert_key(struct slice key)
{
    return staging_has_number(key, REVERT_NUMBER);
}

void plan_encode(const struct plan *p, struct buf *out)
{
    struct json_object *object = fields_new();

    fields_add_text(object, "by", p->by);
    fields_add_text(object, "what", p->what);
    fields_add_text(object, "digest", p->digest);
    if (p->digest.len)
        fields_add_text(object, "files", p->files_digest);
    fields_add_number(object, "chunks", p->chunk_count);
    fields_add_number(object, "changed", p->changed_rev);
    fields_add_number(object, "keys", p->key_count);
    fields_add_id(object, "tree", p->tree_hash);
    fields_add_id(object, "cluster", p->cluster_id);
    fields_add_number(object, "hold", p->hold_s);
    if (p->is_check_only)
        fields_add_number(object, "check_only", 1);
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
                          .files_digest = fields_text(object, "files", arena),
                          .chunk_count = fields_number(object, "chunks"),
                          .changed_rev = fields_number(object, "changed"),
                          .key_count = fields_number(object, "keys"),
                          .tree_hash = fields_id(object, "tree"),
                          .cluster_id = fields_id(object, "cluster"),
                          .hold_s = fields_number(object, "hold"),
                          .is_check_only = fields_number(object, "check_only") > 0};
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

void ticket_encode(int64_t plan_id, enum ticket_kind kind, struct buf *out)
{
    buf_printf(out, "%" PRId64 " %s", plan_id, ticket_names[kind]);
}

struct ticket ticket_decode(const Mvccpb__KeyValue *kv)
{
    struct slice name = kv ? value_of(kv) : slice_of(NULL, 0), digits = slice_cut_at(&name, ' ');
    struct ticket t = {.rev = kv ? kv->mod_revision : 0};
    const uint64_t id_max = INT64_MAX - 8; /* all releases must agree on which tickets are valid */
    uint64_t id;

    if (!decimal_parse(digits, id_max, &id))
        return t;
    for (enum ticket_kind kind = TICKET_PREPARE; id && kind <= TICKET_WITHDRAWN; kind++)
        if (slice_is(name, ticket_names[kind]))
            t = (struct ticket){kind, (int64_t)id, t.rev};
    return t;
}

bool plan_is_current(const struct plan *p, const struct listing *tree)
{
    const struct tree_version *v = &tree->version;

    if (!p->id || p->cluster_id != v->cluster_id)
        return false;
    if (p->changed_rev == v->changed_rev && p->key_count == v->key_count)
        return true;
    return p->tree_hash == editor_files_hash_others(&tree->keys) && !note_exists_after(tree, p->changed_rev);
}
