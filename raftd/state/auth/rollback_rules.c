/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/auth/rollback_rules.h"

#include "common/cleanup.h"
#include "common/planted.h"
#include "proto/attributes.h"
#include "proto/nesting.h"
#include "proto/pending.h"
#include "proto/staging.h"
#include "raftd/state/kv/author.h"
#include "raftd/state/kv/kv_commit.h"

/* ---- the stored value ---- */

struct scope {
    struct slice directory;
    bool is_exceeded;
};

static void check_span(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    struct scope *scope = arg;

    (void)lease;
    scope->is_exceeded |= use == KEYS_OF_LEASE || !key_is_in_tree(span->from) || !kv_span_is_in_directory(span, scope->directory);
}

/* The commit confines chunks to the directory when it runs them. */
bool rollback_parse(const struct state *s, struct slice directory, struct slice value, struct arena *arena,
                    struct stored_rollback *ret_rollback)
{
    struct stored_rollback r;
    struct scope scope = {.directory = directory};

    if (s->members.level >= LEVEL_0_4 && !proto_has_few_parts(&etcdserverpb__txn_request__descriptor, value))
        return false;
    if (s->members.level >= LEVEL_0_6 && !proto_has_few_fields(&etcdserverpb__txn_request__descriptor, value))
        return false;
    r.chunks = s->members.level >= LEVEL_0_3 ? staging_parse_rollback(value, arena) : NULL;
    r.txn = r.chunks ? NULL : kv_unpack_txn(arena, value);
    if (r.txn)
        kv_txn_spans(r.txn, check_span, &scope);
    if ((!r.txn && !r.chunks) || scope.is_exceeded)
        return false;
    *ret_rollback = r;
    return true;
}

/* ---- restoring without permission ---- */

struct publication {
    struct mvcc *store;
    mvcc_rev rev;
    unsigned level; /* the cluster version whose rules apply */
};

/* Reads a key as it was before the publication. ret_kv->mod_rev is 0 if it did not exist. */
static enum status read_old(const struct publication *p, struct slice key, bool with_value, struct mvcc_kv *ret_kv)
{
    enum status st = mvcc_get(p->store, key, p->rev - 1, with_value, ret_kv);

    if (st == ST_NOT_FOUND)
        *ret_kv = (struct mvcc_kv){0};
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Below cluster version 8, a deletion does not count as a change. */
static bool has_changed_since(const struct publication *p, struct slice key)
{
    mvcc_rev created, modified;

    if (p->level >= LEVEL_0_6 && !PLANTED(rollback_revives_deleted))
        return mvcc_changed_after(p->store, key, p->rev);
    return mvcc_revisions(p->store, key, &created, &modified) && modified > p->rev;
}

static enum status check_old_value(const struct publication *p, const struct kv_write *w)
{
    struct mvcc_kv old;

    RETURN_IF_ERROR(read_old(p, w->span.from, !w->is_delete, &old));
    if (w->is_delete)
        return old.mod_rev ? ST_NOT_A_RESTORE : ST_OK;
    if (!old.mod_rev || !slice_equal(old.value, w->value))
        return ST_NOT_A_RESTORE;
    return ST_OK;
}

/* Attributes refer to the revisions of their file, so a restored value is not the old one byte for byte. */
static enum status check_old_attributes(const struct publication *p, const struct kv_write *w, struct slice file_key)
{
    struct mvcc_kv file, old;
    CLEANUP(buf_fini) struct buf message = {0};
    struct arena arena;
    bool existed, is_restored;

    if (p->level >= LEVEL_0_6 && has_changed_since(p, file_key))
        return ST_NOT_A_RESTORE; /* the old mode could expose the new content */
    RETURN_IF_ERROR(read_old(p, file_key, false, &file));
    RETURN_IF_ERROR(read_old(p, w->span.from, true, &old));
    if (p->level >= LEVEL_0_6 && !(attributes_have_few_parts(old.value) && attributes_have_few_parts(w->value)))
        return ST_NOT_A_RESTORE;
    arena_init(&arena);
    existed = file.mod_rev && old.mod_rev &&
              attributes_moved(&(struct attributes_stored){old.value, old.mod_rev, old.mod_time_ns},
                               &(struct attributes_file){file.create_rev, file.mod_rev}, &(struct attributes_file){0}, &arena, &message);
    if (w->is_delete)
        is_restored = !existed;
    else
        is_restored = existed && attributes_equal_but_for_times(buf_slice(&message), w->value, &arena);
    arena_fini(&arena);
    return is_restored ? ST_OK : ST_NOT_A_RESTORE;
}

static enum status check_restore(const struct publication *p, const struct kv_write *w)
{
    struct slice directory, component;
    CLEANUP(buf_fini) struct buf file_key = {0};

    if (!w->span.point || w->is_partial || mvcc_check_rev(p->store, p->rev - 1) != ST_OK)
        return ST_NOT_A_RESTORE;
    if (attributes_stamp_owner(w->span.from, &directory, &component)) /* it only dates its directory */
        return w->value.len ? ST_NOT_A_RESTORE : ST_OK;
    if (has_changed_since(p, w->span.from))
        return ST_NOT_A_RESTORE;
    return attributes_owner_key(w->span.from, &file_key) ? check_old_attributes(p, w, buf_slice(&file_key)) : check_old_value(p, w);
}

/* ---- each write ---- */

/* A stored rollback cannot name a chunk, so the delete of one comes from the commit that has run it. */
static bool deletes_own_key(const struct publication *p, const struct kv_write *w)
{
    const struct key_family *f = family_of(w->span.from);
    mvcc_rev created, modified;

    if (!w->is_delete || !w->span.point)
        return false;
    if (f == &key_families[FAMILY_CHUNKS])
        return true;
    return f->holds_rollback && mvcc_revisions(p->store, w->span.from, &created, &modified) && modified == p->rev;
}

enum status rollback_check_write(const struct state *s, const struct principal *who, const struct kv_write *w)
{
    const struct publication p = {s->store, who->rollback_rev, s->members.level};
    struct principal author = {.user = author_user(who->rollback_author), .auth_revision = auth_revision(&s->auth)};

    if (!key_is_in_tree(w->span.from))
        return deletes_own_key(&p, w) ? ST_OK : ST_RESERVED_KEY;
    if (PLANTED(rollback_ignores_author))
        return check_restore(&p, w);
    return auth_authorize_at(&s->auth, &author, AUTH_WRITE, &w->span, s->members.level) == ST_OK ? ST_OK : check_restore(&p, w);
}

/* ---- listing ---- */

struct listing {
    pending_key_fn fn;
    void *arg;
};

static bool list_key(const struct mvcc_kv *kv, void *arg)
{
    const struct listing *l = arg;
    struct slice directory;
    int64_t seconds;

    if (pending_parse(kv->key, &directory, &seconds))
        l->fn(l->arg, kv, directory, seconds);
    return true;
}

enum status rollback_for_each(struct mvcc *store, pending_key_fn fn, void *arg)
{
    CLEANUP(buf_fini) struct buf from = {0}, end = {0};
    struct mvcc_query query = {.no_count = true};
    struct mvcc_range_result result;

    pending_range(slice_of(NULL, 0), &from, &end);
    query.span = mvcc_span_of(buf_slice(&from), buf_slice(&end));
    if (mvcc_count(store, &query.span)) /* a walk would also pass the deleted keys */
        RETURN_IF_ERROR(mvcc_range(store, &query, list_key, &(struct listing){fn, arg}, &result));
    return ST_OK;
}
