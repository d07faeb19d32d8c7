/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/note.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/order.h"
#include "ctl/client/history.h"
#include "ctl/tree/path.h"
#include "fskeys/ns.h"
#include "proto/attributes.h"
#include "proto/attributes.pb-c.h"
#include "proto/fields.h"

#define STAMPS_AT_ONCE_MAX 32u

struct revision_note {
    int64_t rev; /* must be first, for compare_revisions */
    struct note note;
};

/* ---- writing ---- */

enum status note_check_message(const char *message, struct error *ret_error)
{
    if (message && strlen(message) > NOTE_MESSAGE_BYTES_MAX)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--message has %zu bytes; shorten it to %u", strlen(message),
                         NOTE_MESSAGE_BYTES_MAX);
    return ST_OK;
}

/* A revision can write a key only once. Each stamp has a step of its own. */
static void drop_stamps(struct step_list *steps, struct slice *stamps, size_t count)
{
    size_t kept = 0;

    qsort(stamps, count, sizeof *stamps, order_slices);
    for (size_t i = 0; i < steps->count; i++) {
        struct slice key = steps->list[i]->n_success ? slice_of_field(steps->list[i]->success[0]->key) : slice_of(NULL, 0);
        if (!bsearch(&key, stamps, count, sizeof *stamps, order_slices))
            steps->list[kept++] = steps->list[i];
    }
    steps->count = kept;
}

static void put_note(const struct note *n, struct slice directory, struct slice stamp, struct step_list *steps)
{
    Raftfs__Note m = RAFTFS__NOTE__INIT;
    uint8_t *value;

    m.directory = field_of_slice(directory);
    m.message = field_of_slice(n->message);
    m.commit = field_of_slice(n->commit);
    m.rollback_of = n->rollback_of;
    m.revert_of = n->revert_of;
    m.pending_key = field_of_slice(n->pending_key);
    value = arena_alloc(&steps->arena, raftfs__note__get_packed_size(&m));
    step_list_begin(steps, false);
    step_list_put(steps, stamp, slice_of(value, raftfs__note__pack(&m, value)));
}

void note_add_each(const struct note *n, const struct slice *directories, size_t count, struct changes *ch)
{
    CLEANUP(free_cleanup) struct slice *stamps = mem_alloc((count + 1) * sizeof *stamps);
    CLEANUP(buf_fini) struct buf key = {0};

    for (size_t i = 0; i < count; i++) {
        attributes_stamp_key(directories[i], &key);
        stamps[i] = arena_copy(&ch->steps.arena, buf_slice(&key));
    }
    drop_stamps(&ch->steps, stamps, count);
    for (size_t i = 0; i < count; i++) {
        attributes_stamp_key(directories[i], &key);
        put_note(n, directories[i], buf_slice(&key), &ch->steps);
    }
}

void note_add(const struct note *n, struct slice directory, struct changes *ch)
{
    note_add_each(n, &directory, 1, ch);
}

/* ---- reading ---- */

void note_history_init(struct note_history *h)
{
    *h = (struct note_history){0};
    arena_init(&h->arena);
}

void note_history_fini(struct note_history *h)
{
    free(h->list);
    arena_fini(&h->arena);
}

/* A directory that is renamed takes its stamp along. The note then names another directory, and is not that of the rename. */
static const Raftfs__Note *decode(const Mvccpb__KeyValue *kv, struct arena *arena)
{
    const Raftfs__Note *m = kv->value.len ? raftfs__note__unpack(&arena->allocator, kv->value.len, kv->value.data) : NULL;
    CLEANUP(buf_fini) struct buf key = {0};

    if (!m)
        return NULL;
    attributes_stamp_key(slice_of_field(m->directory), &key);
    return slice_equal(buf_slice(&key), key_of(kv)) ? m : NULL;
}

bool note_decode(const Mvccpb__KeyValue *stamp, struct arena *arena, struct note *ret_note)
{
    const Raftfs__Note *m = decode(stamp, arena);

    if (m)
        *ret_note = (struct note){slice_of_field(m->message), slice_of_field(m->commit), m->rollback_of, m->revert_of,
                                  slice_of_field(m->pending_key)};
    return m != NULL;
}

bool note_is_last_write(const struct listing *l, struct slice prefix)
{
    const Mvccpb__KeyValue *stamp;
    CLEANUP(buf_fini) struct buf key = {0};
    CLEANUP(arena_fini) struct arena arena = {0};
    struct note n;

    arena_init(&arena);
    attributes_stamp_key(prefix, &key);
    stamp = key_set_find(&l->keys, buf_slice(&key));
    return stamp && stamp->mod_revision == l->version.changed_rev && note_decode(stamp, &arena, &n) && !n.rollback_of && !n.revert_of;
}

int64_t note_find_rolled_back(const struct listing *l, int64_t rev)
{
    CLEANUP(arena_fini) struct arena arena = {0};
    int64_t found = 0;

    arena_init(&arena);
    for (size_t i = 0; !found && i < l->first_file; i++) {
        const Raftfs__Note *m = l->keys.list[i]->mod_revision > rev ? decode(l->keys.list[i], &arena) : NULL;
        found = m && m->rollback_of <= rev ? m->rollback_of : 0;
    }
    return found;
}

bool note_reverts(const struct listing *l, int64_t rev)
{
    CLEANUP(arena_fini) struct arena arena = {0};
    bool is_found = false;

    arena_init(&arena);
    for (size_t i = 0; !is_found && i < l->first_file; i++) {
        const Raftfs__Note *m = l->keys.list[i]->mod_revision > rev ? decode(l->keys.list[i], &arena) : NULL;
        is_found = m && m->revert_of && m->revert_of <= rev;
    }
    return is_found;
}

bool note_exists_after(const struct listing *l, int64_t rev)
{
    CLEANUP(arena_fini) struct arena arena = {0};
    bool exists = false;

    arena_init(&arena);
    for (size_t i = 0; !exists && i < l->first_file; i++)
        exists = l->keys.list[i]->mod_revision > rev && decode(l->keys.list[i], &arena);
    return exists;
}

const Mvccpb__KeyValue *note_find_pending(const struct listing *l, struct buf *ret_key)
{
    const Mvccpb__KeyValue *stamp = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    for (size_t i = 0; !stamp && i < l->first_file; i++) {
        const Raftfs__Note *m = l->keys.list[i]->mod_revision == l->version.changed_rev ? decode(l->keys.list[i], &arena) : NULL;
        if (m && m->pending_key.len) {
            stamp = l->keys.list[i];
            buf_append_slice(ret_key, slice_of_field(m->pending_key));
        }
    }
    return stamp;
}

/* An etcd client's deletion writes no stamp, so only the number of keys shows one that came after the last put. */
static enum status is_last_put_current(const struct listing *l, struct store_view *v, struct slice prefix, bool *ret_is_current,
                                       struct error *ret_error)
{
    struct range_args a = {.key = prefix, .rev = l->version.changed_rev, .count_only = true};
    Etcdserverpb__RangeResponse *r = NULL;
    CLEANUP(buf_fini) struct buf end = {0};

    ns_prefix_end(prefix, &end);
    a.end = buf_slice(&end);
    RETURN_IF_ERROR(store_view_range(v, &a, &r, ret_error));
    *ret_is_current = r->count == (int64_t)(l->keys.count - l->first_file);
    return ST_OK;
}

static enum status find_last(const struct listing *l, struct client *c, struct slice prefix, bool *ret_exists, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf stamp = {0};
    CLEANUP(store_view_fini) struct store_view v = {0};
    bool exists = false;

    store_view_init(&v, c);
    v.rev = l->version.read_rev;
    for (size_t i = 0; !exists && i < l->first_file; i++)
        exists = l->keys.list[i]->mod_revision == l->version.changed_rev && decode(l->keys.list[i], &v.arena);
    for (struct slice parent = prefix; !exists && parent.len > 1;) {
        const Mvccpb__KeyValue *kv = NULL;
        parent = parent_prefix(parent);
        attributes_stamp_key(parent, &stamp);
        RETURN_IF_ERROR(store_view_get(&v, buf_slice(&stamp), &kv, ret_error));
        exists = kv && kv->mod_revision == l->version.changed_rev && decode(kv, &v.arena);
    }
    if (exists && l->version.changed_rev < l->version.read_rev)
        return is_last_put_current(l, &v, prefix, ret_exists, ret_error);
    *ret_exists = exists;
    return ST_OK;
}

enum status note_find_last(const struct listing *l, struct client *c, struct slice prefix, bool *ret_exists, struct error *ret_error)
{
    enum status st = find_last(l, c, prefix, ret_exists, ret_error);

    if (st != ST_PERMISSION_DENIED && st != ST_COMPACTED)
        return st;
    *ret_exists = false;
    return ST_OK;
}

void note_history_take(struct note_history *h, const Mvccpb__Event *e)
{
    struct note n;

    if (!note_decode(e->kv, &h->arena, &n) || n.pending_key.len) /* the published directory has the message */
        return;
    h->list = mem_grow(h->list, &h->cap, h->count + 1, sizeof *h->list);
    h->list[h->count++] = (struct revision_note){e->kv->mod_revision, n};
}

static void on_event(void *arg, const Mvccpb__Event *e)
{
    note_history_take(arg, e);
}

static int compare_revisions(const void *a, const void *b)
{
    const int64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

/* Reads the stamps of up to `count` directories, from *directory upward. Sets *directory to the next one, which is empty after the root. */
static enum status read_stamps(struct history_query query, struct client *c, size_t count, struct slice *directory, struct error *ret_error)
{
    struct history_query list[STAMPS_AT_ONCE_MAX];
    CLEANUP(arena_fini) struct arena arena = {0};
    CLEANUP(buf_fini) struct buf stamp = {0};
    size_t used = 0;

    arena_init(&arena);
    while (used < count && directory->len) {
        attributes_stamp_key(*directory, &stamp);
        query.from = arena_copy(&arena, buf_slice(&stamp));
        list[used++] = query;
        *directory = directory->len == 1 ? slice_of(NULL, 0) : parent_prefix(*directory);
    }
    return history_read_together(list, used, c, ret_error);
}

/* The batches start small, because a user is often denied the directories near the root. */
enum status note_history_read_above(struct note_history *h, struct client *c, struct slice key, int64_t first_rev, int64_t last_rev,
                                    struct error *ret_error)
{
    struct history_query query = {.first_rev = first_rev, .last_rev = last_rev, .needs_values = true, .event_fn = on_event, .arg = h};
    CLEANUP(buf_fini) struct buf prefix = {0};
    struct slice directory;
    enum status st = ST_OK;

    key_to_prefix(key, &prefix);
    directory = buf_slice(&prefix);
    for (size_t count = 2; st == ST_OK && directory.len; count = MIN(2 * count, STAMPS_AT_ONCE_MAX))
        st = read_stamps(query, c, count, &directory, ret_error);
    if (h->count)
        qsort(h->list, h->count, sizeof *h->list, compare_revisions);
    return st == ST_PERMISSION_DENIED || st == ST_COMPACTED ? ST_OK : st;
}

struct note note_history_find(const struct note_history *h, int64_t rev)
{
    const struct revision_note *found = h->count ? bsearch(&rev, h->list, h->count, sizeof *h->list, compare_revisions) : NULL;

    return found ? found->note : (struct note){0};
}

bool note_history_has(const struct note_history *h, int64_t rev)
{
    return h->count && bsearch(&rev, h->list, h->count, sizeof *h->list, compare_revisions);
}
