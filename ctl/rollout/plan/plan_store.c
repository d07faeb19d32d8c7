/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/plan/plan_store.h"

#include <inttypes.h>

#include "ctl/rollout/plan/candidate.h"
#include "ctl/tree/path.h"

#define NO_END slice_of(NULL, 0)

enum status stored_plan_read(struct stored_plan *s, struct client *c, struct slice prefix, struct error *ret_error)
{
    const Mvccpb__KeyValue *found[PART_PROGRESS + 1] = {0};
    struct buf key = {0};
    enum status st = ST_OK;

    *s = (struct stored_plan){0};
    key_set_init(&s->keys);
    for (enum plan_part part = PART_PLAN; st == ST_OK && part <= (found[PART_PLAN] ? PART_PROGRESS : PART_DRIVER); part++) {
        plan_key(prefix, part, &key);
        st = key_set_read(&s->keys, c, buf_slice(&key), NO_END, ret_error);
        found[part] = key_set_find(&s->keys, buf_slice(&key));
    }
    s->plan = plan_decode(found[PART_PLAN], &s->keys.arena);
    s->progress = plan_progress_decode(found[PART_PROGRESS]);
    s->plan_rev = found[PART_PLAN] ? found[PART_PLAN]->mod_revision : 0;
    s->driver_rev = found[PART_DRIVER] ? found[PART_DRIVER]->mod_revision : 0;
    s->lease = s->plan.id ? s->plan.lease : found[PART_DRIVER] ? found[PART_DRIVER]->lease : 0;
    if (st == ST_OK && s->plan.id) {
        struct listing l;
        st = listing_read(&l, c, prefix, s->keys.rev, ret_error);
        s->is_current = st == ST_OK && plan_is_current(&s->plan, &l);
        listing_fini(&l);
    }
    buf_fini(&key);
    return st;
}

void stored_plan_fini(struct stored_plan *s)
{
    key_set_fini(&s->keys);
}

void stored_plan_describe(const struct stored_plan *s, struct slice prefix, struct buf *out)
{
    const struct plan *p = &s->plan;

    buf_append_slice(out, p->by);
    buf_append_text(out, p->is_check_only ? " is checking " : " is rolling out ");
    buf_append_slice(out, p->what);
    buf_append_text(out, p->is_check_only ? " for " : " to ");
    key_to_shell_path(prefix, out);
    if (s->progress.wave)
        buf_printf(out, ", and is in wave %" PRId64 " of %" PRId64, s->progress.wave, s->progress.wave_count);
}

enum status stored_plan_refuse(const struct stored_plan *s, struct slice prefix, struct error *ret_error)
{
    struct buf text = {0};

    stored_plan_describe(s, prefix, &text);
    buf_append_text(&text, "; nothing was published. Wait for the end, or run raftctl rollout ");
    key_to_shell_path(prefix, &text);
    error_set(ret_error, ST_BUSY, "%s --abort", buf_text(&text));
    buf_fini(&text);
    return ST_BUSY;
}

enum status plan_check_none(struct client *c, struct slice prefix, struct error *ret_error)
{
    struct stored_plan s;
    enum status st = stored_plan_read(&s, c, prefix, ret_error);

    if (st == ST_OK && s.is_current && !s.plan.is_check_only)
        st = stored_plan_refuse(&s, prefix, ret_error);
    stored_plan_fini(&s);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

enum status plan_list_staged(struct key_set *k, struct client *c, struct slice prefix, struct error *ret_error)
{
    struct buf key = {0};
    enum status st;

    k->is_keys_only = true;
    buf_append(&key, STAGING_BEGIN, sizeof STAGING_BEGIN - 1);
    buf_append_slice(&key, prefix);
    st = listing_read_prefix(k, c, buf_slice(&key), ret_error);
    buf_fini(&key);
    return st;
}

enum status plan_list_overlapping(struct key_set *k, struct client *c, struct slice prefix, enum plan_part part, struct error *ret_error)
{
    struct buf key = {0};
    enum status st = plan_list_staged(k, c, prefix, ret_error);

    while ((st == ST_OK || st == ST_PERMISSION_DENIED) && prefix.len > 1) {
        prefix = parent_prefix(prefix);
        plan_key(prefix, part, &key);
        st = key_set_read(k, c, buf_slice(&key), NO_END, ret_error);
    }
    buf_fini(&key);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

enum status plan_find_running(struct client *c, struct slice prefix, struct buf *ret_directory, struct buf *ret_text,
                              struct error *ret_error)
{
    struct slice directory;
    struct key_set k;
    enum status st;

    key_set_init(&k);
    st = plan_list_overlapping(&k, c, prefix, PART_PLAN, ret_error);
    for (size_t i = 0; st == ST_OK && i < k.count; i++) {
        struct stored_plan s;
        if (!plan_key_parse(key_of(k.list[i]), PART_PLAN, &directory) ||
            (buf_len(ret_directory) && buf_len(ret_directory) <= directory.len))
            continue;
        st = stored_plan_read(&s, c, directory, ret_error);
        if (st == ST_OK && s.is_current && !s.plan.is_check_only) {
            buf_clear(ret_directory);
            buf_clear(ret_text);
            buf_append_slice(ret_directory, directory);
            stored_plan_describe(&s, directory, ret_text);
        }
        stored_plan_fini(&s);
    }
    key_set_fini(&k);
    return st;
}

enum status plan_read_chunks(struct client *c, struct slice prefix, int64_t lease, uint32_t first, uint32_t count, int64_t rev,
                             struct buf *out, struct error *ret_error)
{
    struct buf key = {0};
    bool is_found = true;
    enum status st = ST_OK;

    for (uint32_t i = 0; st == ST_OK && is_found && i < count; i++) {
        struct key_set chunk;
        key_set_init(&chunk);
        chunk.rev = rev;
        staging_key(prefix, lease, first + i, &key);
        st = key_set_read(&chunk, c, buf_slice(&key), NO_END, ret_error);
        is_found = chunk.count && chunk.list[0]->value.len <= CANDIDATE_CHUNK_BYTES;
        if (is_found)
            buf_append_slice(out, value_of(chunk.list[0]));
        key_set_fini(&chunk);
    }
    buf_fini(&key);
    return st;
}

/* All chunks but the last are full. */
static enum status apply_chunks(const struct plan *p, struct client *c, struct slice prefix, struct listing *l, struct error *ret_error)
{
    struct buf bytes = {0};
    enum status st = plan_read_chunks(c, prefix, p->lease, 0, (uint32_t)p->chunk_count, l->version.read_rev, &bytes, ret_error);
    bool is_whole = buf_len(&bytes) > (size_t)(p->chunk_count - 1) * CANDIDATE_CHUNK_BYTES;

    if (st == ST_OK && !(is_whole && candidate_apply(l, prefix, p, buf_slice(&bytes))))
        st = error_set(ret_error, ST_BAD_MESSAGE, "the candidate of the rollout is corrupt; end it with raftctl rollout PATH --abort");
    buf_fini(&bytes);
    return st;
}

enum status plan_read_candidate(struct client *c, struct slice prefix, int64_t id, struct listing *l, struct plan *ret_plan,
                                struct error *ret_error)
{
    struct buf key = {0};
    struct key_set k;
    struct plan p;
    enum status st;

    key_set_init(&k);
    k.rev = l->version.read_rev;
    plan_key(prefix, PART_PLAN, &key);
    st = key_set_read(&k, c, buf_slice(&key), NO_END, ret_error);
    p = plan_decode(k.count ? k.list[0] : NULL, &k.arena);
    p.by = p.what = p.digest = p.files_digest = NO_END;
    if (p.id == id && plan_is_current(&p, l) && (st = apply_chunks(&p, c, prefix, l, ret_error)) == ST_OK)
        *ret_plan = p;
    key_set_fini(&k);
    buf_fini(&key);
    return st;
}

void plan_add_deletion(enum plan_part part, int64_t rev, struct changes *ch)
{
    struct buf key = {0};

    plan_key(ch->directory, part, &key);
    step_list_if_rev(&ch->head, buf_slice(&key), NO_END, rev);
    plan_key(ch->directory, PART_PLAN, &key);
    step_list_delete(&ch->head, buf_slice(&key));
    buf_fini(&key);
}
