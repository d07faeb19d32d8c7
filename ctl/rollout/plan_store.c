/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/plan_store.h"

#include <inttypes.h>

#include "ctl/rollout/candidate.h"
#include "ctl/tree/changes.h"
#include "ctl/tree/path.h"
#include "proto/staging.h"
#include "proto/wire.h"

#define NO_END slice_of(NULL, 0)

enum status stored_plan_read(struct stored_plan *s, struct client *c, struct slice prefix, int64_t rev, struct error *ret_error)
{
    const Mvccpb__KeyValue *found[PART_PROGRESS + 1] = {0};
    struct buf key = {0};
    enum status st = ST_OK;

    *s = (struct stored_plan){0};
    key_set_init(&s->keys);
    s->keys.rev = rev;
    for (enum plan_part part = PART_PLAN; st == ST_OK && part <= PART_PROGRESS && (part == PART_PLAN || found[PART_PLAN]); part++) {
        plan_key(prefix, part, &key);
        st = key_set_read(&s->keys, c, buf_slice(&key), NO_END, ret_error);
        found[part] = key_set_find(&s->keys, buf_slice(&key));
    }
    s->plan = plan_decode(found[PART_PLAN], &s->keys.arena);
    s->progress = plan_progress_decode(found[PART_PROGRESS]);
    s->plan_rev = found[PART_PLAN] ? found[PART_PLAN]->mod_revision : 0;
    s->driver_rev = found[PART_DRIVER] ? found[PART_DRIVER]->mod_revision : 0;
    buf_fini(&key);
    return st;
}

void stored_plan_fini(struct stored_plan *s)
{
    key_set_fini(&s->keys);
}

enum status stored_plan_refuse(const struct stored_plan *s, struct slice prefix, struct error *ret_error)
{
    struct buf path = {0};

    key_to_shell_path(prefix, &path);
    error_set(ret_error, ST_BUSY,
              "%.*s is rolling out %.*s to %s, and is in wave %" PRId64 " of %" PRId64
              "; nothing was published. Wait for the end, or run raftctl rollout %s --abort",
              (int)s->plan.by.len, (const char *)s->plan.by.data, (int)s->plan.what.len, (const char *)s->plan.what.data, buf_text(&path),
              s->progress.wave, s->progress.wave_count, buf_text(&path));
    buf_fini(&path);
    return ST_BUSY;
}

enum status plan_check_none(struct client *c, struct slice prefix, const struct tree_version *tree, struct error *ret_error)
{
    struct stored_plan s;
    enum status st = stored_plan_read(&s, c, prefix, 0, ret_error);

    if (st == ST_OK && plan_is_current(&s.plan, tree))
        st = stored_plan_refuse(&s, prefix, ret_error);
    stored_plan_fini(&s);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

enum status plan_read_candidate(const struct plan *p, struct client *c, struct slice prefix, struct listing *l, struct error *ret_error)
{
    struct buf key = {0}, bytes = {0};
    bool is_whole = true;
    enum status st = ST_OK;

    for (uint32_t i = 0; st == ST_OK && is_whole && i < p->chunk_count; i++) {
        struct key_set chunk;
        key_set_init(&chunk);
        chunk.rev = l->version.read_rev;
        staging_key(prefix, p->lease, i, &key);
        st = key_set_read(&chunk, c, buf_slice(&key), NO_END, ret_error);
        is_whole = chunk.count && chunk.list[0]->value.len <= CANDIDATE_CHUNK_BYTES;
        if (is_whole)
            buf_append_slice(&bytes, value_of(chunk.list[0]));
        key_set_fini(&chunk);
    }
    if (st == ST_OK && !(is_whole && candidate_apply(l, prefix, p, buf_slice(&bytes))))
        st = error_set(ret_error, ST_BAD_MESSAGE, "the candidate of the rollout is corrupt; end it with raftctl rollout PATH --abort");
    buf_fini(&key);
    buf_fini(&bytes);
    return st;
}

enum status plan_delete(struct client *c, struct slice prefix, enum plan_part part, int64_t rev, int64_t *ret_rev, struct error *ret_error)
{
    struct buf key = {0};
    struct changes ch;
    enum status st;

    changes_init(&ch, prefix, false);
    plan_key(prefix, part, &key);
    step_list_if_rev(&ch.head, buf_slice(&key), NO_END, rev);
    plan_key(prefix, PART_PLAN, &key);
    step_list_delete(&ch.head, buf_slice(&key));
    st = changes_commit(&ch, c, ret_rev, ret_error);
    changes_fini(&ch);
    buf_fini(&key);
    return st;
}

void plan_discard(struct client *c, int64_t lease)
{
    struct buf request = {0};
    struct error ignored;

    wire_int(&request, 1, lease);
    (void)!rpc_send(c, RPC_LEASE_REVOKE, buf_slice(&request), &ignored);
    buf_fini(&request);
}
