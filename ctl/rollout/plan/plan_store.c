/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/plan/plan_store.h"

#include <inttypes.h>

#include "common/cleanup.h"
#include "common/units.h"
#include "ctl/rollout/plan/candidate.h"
#include "ctl/tree/path.h"

static enum status read_part(struct key_set *k, struct client *c, struct slice prefix, enum plan_part part, const Mvccpb__KeyValue **ret_kv,
                             struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};

    plan_key(prefix, part, &key);
    RETURN_IF_ERROR(key_set_read(k, c, buf_slice(&key), NO_END, ret_error));
    *ret_kv = key_set_find(k, buf_slice(&key));
    return ST_OK;
}

enum status stored_plan_read(struct stored_plan *s, struct client *c, struct slice prefix, struct error *ret_error)
{
    const Mvccpb__KeyValue *plan = NULL, *driver = NULL, *progress = NULL;
    CLEANUP(listing_fini) struct listing l = {0};

    *s = (struct stored_plan){0};
    key_set_init(&s->keys);
    RETURN_IF_ERROR(read_part(&s->keys, c, prefix, PART_PLAN, &plan, ret_error));
    RETURN_IF_ERROR(read_part(&s->keys, c, prefix, PART_DRIVER, &driver, ret_error));
    if (plan)
        RETURN_IF_ERROR(read_part(&s->keys, c, prefix, PART_PROGRESS, &progress, ret_error));
    s->plan = plan_decode(plan, &s->keys.arena);
    s->progress = plan_progress_decode(progress);
    s->plan_rev = plan ? plan->mod_revision : 0;
    s->driver_rev = driver ? driver->mod_revision : 0;
    if (!s->plan.id) {
        s->lease = driver ? driver->lease : 0;
        return ST_OK;
    }
    s->lease = s->plan.lease;
    RETURN_IF_ERROR(listing_read(&l, c, prefix, s->keys.rev, ret_error));
    s->is_current = plan_is_current(&s->plan, &l);
    return ST_OK;
}

void stored_plan_fini(struct stored_plan *s)
{
    key_set_fini(&s->keys);
}

/* Returns whether the directory may have a lock. The user of a subdirectory may read that key only without its value. */
static bool may_have_lock(const struct stored_plan *s, struct client *c, struct slice prefix)
{
    CLEANUP(key_set_fini) struct key_set k = {0};
    const Mvccpb__KeyValue *lock = NULL;
    struct error ignored; /* the result is only for advice */

    key_set_init(&k);
    k.rev = s->keys.rev;
    k.is_keys_only = true;
    return read_part(&k, c, prefix, PART_LOCK, &lock, &ignored) != ST_OK || lock;
}

/* Only the published directory has a driver key. The plan of a subdirectory belongs to the lock of one of its parents. */
void stored_plan_check_publisher(struct stored_plan *s, struct client *c, struct slice prefix)
{
    if (!s->is_current || s->plan.is_check_only) /* a check ends together with its lock */
        return;
    if (s->driver_rev) {
        s->is_abandoned = !may_have_lock(s, c, prefix);
        return;
    }
    s->is_abandoned = true;
    while (s->is_abandoned && prefix.len > 1) {
        prefix = parent_prefix(prefix);
        s->is_abandoned = !may_have_lock(s, c, prefix);
    }
}

void stored_plan_describe(const struct stored_plan *s, struct slice prefix, struct buf *out)
{
    const struct plan *p = &s->plan;

    buf_append_slice(out, p->by);
    if (s->is_abandoned)
        buf_append_text(out, " was rolling out ");
    else
        buf_append_text(out, p->is_check_only ? " is checking " : " is rolling out ");
    buf_append_slice(out, p->what);
    buf_append_text(out, p->is_check_only ? " for " : " to ");
    key_to_shell_path(prefix, out);
    if (s->is_abandoned)
        buf_append_text(out, ", but that publisher is gone");
    else if (s->progress.wave)
        buf_printf(out, ", and is in wave %" PRId64 " of %" PRId64, s->progress.wave, s->progress.wave_count);
}

void stored_plan_advise_abort(const struct stored_plan *s, struct slice prefix, struct buf *out)
{
    buf_printf(out, "Its rollout ends at most %s after its last contact (--hold). To end it at once, run raftctl rollout ",
               units_format_seconds(s->plan.hold_s).text);
    key_to_shell_path(prefix, out);
    buf_append_text(out, " --abort");
}

enum status stored_plan_refuse(const struct stored_plan *s, struct slice prefix, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0};

    stored_plan_describe(s, prefix, &text);
    buf_append_text(&text, "; nothing was published. ");
    if (s->is_abandoned) {
        stored_plan_advise_abort(s, prefix, &text);
        return error_set(ret_error, ST_BUSY, "%s", buf_text(&text));
    }
    buf_append_text(&text, "Wait for the end, or run raftctl rollout ");
    key_to_shell_path(prefix, &text);
    return error_set(ret_error, ST_BUSY, "%s --abort", buf_text(&text));
}

enum status plan_check_none(struct client *c, struct slice prefix, struct error *ret_error)
{
    CLEANUP(stored_plan_fini) struct stored_plan s = {0};
    CLEANUP(key_set_fini) struct key_set k = {0};
    const Mvccpb__KeyValue *plan = NULL;
    enum status st;

    key_set_init(&k);
    st = read_part(&k, c, prefix, PART_PLAN, &plan, ret_error); /* usually the only read */
    if (st == ST_OK && plan)
        st = stored_plan_read(&s, c, prefix, ret_error);
    if (st != ST_OK)
        return st == ST_PERMISSION_DENIED ? ST_OK : st;
    stored_plan_check_publisher(&s, c, prefix);
    return s.is_current && !s.plan.is_check_only ? stored_plan_refuse(&s, prefix, ret_error) : ST_OK;
}

enum status plan_list_staged(struct key_set *k, struct client *c, struct slice prefix, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};

    k->is_keys_only = true;
    buf_append(&key, STAGING_BEGIN, sizeof STAGING_BEGIN - 1);
    buf_append_slice(&key, prefix);
    return listing_read_prefix(k, c, buf_slice(&key), ret_error);
}

enum status plan_list_overlapping(struct key_set *k, struct client *c, struct slice prefix, enum plan_part part, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};
    enum status st = plan_list_staged(k, c, prefix, ret_error);

    while ((st == ST_OK || st == ST_PERMISSION_DENIED) && prefix.len > 1) {
        prefix = parent_prefix(prefix);
        plan_key(prefix, part, &key);
        st = key_set_read(k, c, buf_slice(&key), NO_END, ret_error);
    }
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

/* All plans of a rollout have one lease, and the highest is that of the published directory. */
static struct slice find_published(const struct key_set *plans, struct slice directory, int64_t lease)
{
    struct slice other;

    for (size_t i = 0; i < plans->count; i++)
        if (plans->list[i]->lease == lease && plan_key_parse(key_of(plans->list[i]), PART_PLAN, &other) && other.len < directory.len)
            directory = other;
    return directory;
}

static void set_running(struct running_waves *w, const struct stored_plan *s, struct slice directory, struct slice published)
{
    buf_clear(&w->directory);
    buf_clear(&w->path);
    buf_clear(&w->text);
    buf_append_slice(&w->directory, directory);
    key_to_shell_path(published, &w->path);
    w->is_stopped = published.len < directory.len;
    if (w->is_stopped)
        buf_printf(&w->text,
                   "a later change has stopped the rollout of %s, but its publisher has yet to release the hosts of subdirectories",
                   buf_text(&w->path));
    else
        stored_plan_describe(s, directory, &w->text);
}

enum status running_waves_find(struct running_waves *w, struct client *c, struct slice prefix, struct error *ret_error)
{
    struct slice directory;
    CLEANUP(key_set_fini) struct key_set k = {0};

    key_set_init(&k);
    RETURN_IF_ERROR(plan_list_overlapping(&k, c, prefix, PART_PLAN, ret_error));
    for (size_t i = 0; i < k.count; i++) {
        CLEANUP(stored_plan_fini) struct stored_plan s = {0};
        if (!plan_key_parse(key_of(k.list[i]), PART_PLAN, &directory) ||
            (buf_len(&w->directory) && buf_len(&w->directory) <= directory.len))
            continue;
        RETURN_IF_ERROR(stored_plan_read(&s, c, directory, ret_error));
        if (s.is_current && !s.plan.is_check_only)
            set_running(w, &s, directory, find_published(&k, directory, s.lease));
    }
    return ST_OK;
}

void running_waves_fini(struct running_waves *w)
{
    buf_fini(&w->directory);
    buf_fini(&w->path);
    buf_fini(&w->text);
}

enum status plan_read_chunks(struct client *c, struct slice prefix, int64_t lease, uint32_t first, uint32_t count, int64_t rev,
                             struct buf *out, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};

    for (uint32_t i = 0; i < count; i++) {
        CLEANUP(key_set_fini) struct key_set chunk = {0};

        key_set_init(&chunk);
        chunk.rev = rev;
        staging_key(prefix, lease, first + i, &key);
        RETURN_IF_ERROR(key_set_read(&chunk, c, buf_slice(&key), NO_END, ret_error));
        if (!chunk.count || chunk.list[0]->value.len > CANDIDATE_CHUNK_BYTES)
            break;
        buf_append_slice(out, value_of(chunk.list[0]));
    }
    return ST_OK;
}

/* All chunks but the last are full. */
static enum status apply_chunks(const struct plan *p, struct client *c, struct slice prefix, struct listing *l, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf bytes = {0};
    bool is_whole;

    RETURN_IF_ERROR(plan_read_chunks(c, prefix, p->lease, 0, (uint32_t)p->chunk_count, l->version.read_rev, &bytes, ret_error));
    is_whole = buf_len(&bytes) > (size_t)(p->chunk_count - 1) * CANDIDATE_CHUNK_BYTES;
    if (!is_whole || !candidate_apply(l, prefix, p, buf_slice(&bytes)))
        return error_set(ret_error, ST_BAD_MESSAGE, "the candidate of the rollout is corrupt; end it with raftctl rollout PATH --abort");
    return ST_OK;
}

enum status plan_read_candidate(struct client *c, struct slice prefix, int64_t id, struct listing *l, struct plan *ret_plan,
                                struct error *ret_error)
{
    const Mvccpb__KeyValue *kv = NULL;
    CLEANUP(key_set_fini) struct key_set k = {0};
    struct plan p;

    key_set_init(&k);
    k.rev = l->version.read_rev;
    RETURN_IF_ERROR(read_part(&k, c, prefix, PART_PLAN, &kv, ret_error));
    p = plan_decode(kv, &k.arena);
    p.by = p.what = p.digest = p.files_digest = NO_END;
    if (p.id != id || !plan_is_current(&p, l))
        return ST_OK;
    RETURN_IF_ERROR(apply_chunks(&p, c, prefix, l, ret_error));
    *ret_plan = p;
    return ST_OK;
}

void plan_add_deletion(enum plan_part part, int64_t rev, struct changes *ch)
{
    CLEANUP(buf_fini) struct buf key = {0};

    plan_key(ch->directory, part, &key);
    step_list_if_rev(&ch->head, buf_slice(&key), NO_END, rev);
    plan_key(ch->directory, PART_PLAN, &key);
    step_list_delete(&ch->head, buf_slice(&key));
}
