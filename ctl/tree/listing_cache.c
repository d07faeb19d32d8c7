/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/listing_cache.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/tree/listing_delta.h"

struct cached_listing {
    struct buf prefix;
    struct listing listing;
    bool is_valid;
    uint64_t connection; /* the client's connection_count at the last read; 0: another client made it */
    size_t packed_bytes; /* of the arena when it last had no replaced or deleted keys */
};

/* ---- memory ---- */

static void free_slot(struct cached_listing *s)
{
    if (!s)
        return;
    listing_fini(&s->listing);
    buf_fini(&s->prefix);
    free(s);
}

/* Moves the directory's slot to the front. A new one replaces the least recently used. */
static struct cached_listing *use_slot(struct listing_cache *cache, struct slice prefix)
{
    struct cached_listing *s;
    size_t at = 0;

    while (at < LISTING_CACHE_SLOTS - 1 && cache->slots[at] && !slice_equal(buf_slice(&cache->slots[at]->prefix), prefix))
        at++;
    s = cache->slots[at];
    if (!s || !slice_equal(buf_slice(&s->prefix), prefix)) {
        free_slot(s);
        s = mem_zero(sizeof *s);
        buf_append_slice(&s->prefix, prefix);
        listing_init(&s->listing, 0);
    }
    for (; at; at--)
        cache->slots[at] = cache->slots[at - 1];
    cache->slots[0] = s;
    return s;
}

/* Copies the fields that a listing has. */
static Mvccpb__KeyValue *copy_key(const Mvccpb__KeyValue *kv, struct arena *arena)
{
    Mvccpb__KeyValue *copy = arena_alloc(arena, sizeof *copy);

    *copy = *kv;
    copy->base = (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(kv->base.descriptor);
    copy->key = field_of_slice(arena_copy(arena, key_of(kv)));
    copy->value = field_of_slice(arena_copy(arena, value_of(kv)));
    copy->author = copy->rollback_author = NULL;
    copy->part = NULL;
    return copy;
}

/* Makes `to` list the keys of `from`, without copying them. */
static void share_keys(struct listing *to, const struct listing *from)
{
    to->keys.count = 0;
    for (size_t i = 0; i < from->keys.count; i++)
        key_set_append(&to->keys, from->keys.list[i]);
    to->keys.rev = from->keys.rev;
    to->keys.is_raftd = from->keys.is_raftd;
    to->first_file = from->first_file;
    to->version = from->version;
}

/* Takes the result of listing_read_delta. Once the arena has doubled, all keys move to a new one. */
static void adopt(struct cached_listing *s, const struct listing *next)
{
    struct key_set *k = &s->listing.keys;
    int64_t old_rev = s->listing.version.changed_rev;
    bool packs = arena_bytes(&k->arena) > 2 * s->packed_bytes;
    CLEANUP(arena_fini) struct arena garbage = {0};

    arena_init(&garbage);
    if (packs)
        arena_take(&garbage, &k->arena);
    share_keys(&s->listing, next);
    for (size_t i = 0; i < k->count; i++)
        if (packs || k->list[i]->mod_revision > old_rev)
            k->list[i] = copy_key(k->list[i], &k->arena);
    if (packs)
        s->packed_bytes = arena_bytes(&k->arena);
}

/* ---- reading ---- */

/*
 * A new connection may lead to a restored store, which reuses revisions and can have the same cluster ID. The listing belongs to the
 * store's history if it is the tree as of its last write, and that write has the same commit time there. etcd records no times.
 */
static enum status check_history(const struct cached_listing *s, struct client *c, struct error *ret_error)
{
    const Mvccpb__KeyValue *last = listing_find_last_write(&s->listing);
    CLEANUP(key_set_fini) struct key_set found = {0};
    CLEANUP(listing_fini) struct listing then = {0};

    if (!last || !last->mod_time)
        return ST_STALE;
    key_set_init(&found);
    found.rev = last->mod_revision;
    found.is_keys_only = true;
    RETURN_IF_ERROR(key_set_read(&found, c, key_of(last), slice_of(NULL, 0), ret_error));
    if (!found.count || found.list[0]->mod_revision != last->mod_revision || found.list[0]->mod_time != last->mod_time)
        return ST_STALE;
    return listing_read_delta(&then, &s->listing, c, buf_slice(&s->prefix), last->mod_revision, ret_error);
}

/* A failure leaves the slot as it was. ST_STALE may come without a message. */
static enum status refresh(struct cached_listing *s, struct client *c, int64_t rev, struct error *ret_error)
{
    const struct tree_version *old = &s->listing.version;
    uint64_t connection = c->connection_count;
    CLEANUP(listing_fini) struct listing next = {0};

    if (s->connection != connection)
        RETURN_IF_ERROR(check_history(s, c, ret_error));
    RETURN_IF_ERROR(listing_read_delta(&next, &s->listing, c, buf_slice(&s->prefix), rev, ret_error));
    if (c->connection_count != connection || next.version.cluster_id != old->cluster_id || next.version.read_rev < old->read_rev)
        return ST_STALE;
    adopt(s, &next);
    s->connection = connection;
    return ST_OK;
}

static enum status read_all(struct listing *l, struct client *c, struct slice prefix, int64_t rev, struct error *ret_error)
{
    RETURN_IF_ERROR(listing_read(l, c, prefix, rev, ret_error));
    return listing_read_marker_sizes(l, c, ret_error);
}

static enum status refill(struct cached_listing *s, struct client *c, int64_t rev, struct error *ret_error)
{
    enum status st;

    listing_fini(&s->listing);
    s->connection = c->connection_count;
    st = read_all(&s->listing, c, buf_slice(&s->prefix), rev, ret_error);
    s->is_valid = st == ST_OK && s->connection == c->connection_count;
    s->packed_bytes = arena_bytes(&s->listing.keys.arena);
    return st;
}

/* These failures say nothing against the cached listing, and a full one would fail too. */
static bool is_outage(enum status st)
{
    return st == ST_DEADLINE || st == ST_TOO_MANY_REQUESTS || status_grpc_code(st) == GRPC_UNAVAILABLE;
}

enum status listing_cache_read(struct listing_cache *cache, struct listing *l, struct client *c, struct slice prefix, int64_t rev,
                               struct error *ret_error)
{
    struct cached_listing *s;
    enum status st;

    if (!cache)
        return read_all(l, c, prefix, rev, ret_error);
    s = use_slot(cache, prefix);
    st = s->is_valid ? refresh(s, c, rev, ret_error) : ST_STALE;
    if (st == ST_STALE || (st != ST_OK && !is_outage(st)))
        st = refill(s, c, rev, ret_error);
    listing_init(l, rev);
    RETURN_IF_ERROR(st);
    share_keys(l, &s->listing);
    return ST_OK;
}

void listing_cache_note_new_client(struct listing_cache *cache)
{
    for (size_t i = 0; i < LISTING_CACHE_SLOTS && cache->slots[i]; i++)
        cache->slots[i]->connection = 0;
}

void listing_cache_clear(struct listing_cache *cache)
{
    for (size_t i = 0; i < LISTING_CACHE_SLOTS; i++)
        free_slot(cache->slots[i]);
    *cache = (struct listing_cache){0};
}
