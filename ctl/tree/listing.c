/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/listing.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "fskeys/ns.h"
#include "proto/attributes.h"
#include "proto/directory_ranges.h"

enum status listing_read_prefix(struct key_set *k, struct client *c, struct slice prefix, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf end = {0};

    ns_prefix_end(prefix, &end);
    return key_set_read(k, c, prefix, buf_slice(&end), ret_error);
}

void listing_init(struct listing *l, int64_t rev)
{
    *l = (struct listing){0};
    key_set_init(&l->keys);
    l->keys.rev = rev;
}

void listing_set_version(struct listing *l, uint64_t cluster_id)
{
    l->version = (struct tree_version){.read_rev = l->keys.rev, .key_count = (int64_t)l->keys.count, .cluster_id = cluster_id};
    for (size_t i = 0; i < l->keys.count; i++)
        if (l->keys.list[i]->mod_revision > l->version.changed_rev)
            l->version.changed_rev = l->keys.list[i]->mod_revision;
}

static enum status read_listing(struct listing *l, struct client *c, struct slice prefix, bool is_comparable, struct error *ret_error)
{
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_in_key_order(prefix);
    enum status st = ST_OK;

    for (unsigned i = 0; st == ST_OK && i < ranges.count; i++) {
        bool has_files = ranges.list[i].part == DIRECTORY_FILES;
        l->keys.expects_small_values = !has_files;
        l->keys.is_keys_only = has_files && !is_comparable;
        l->keys.accepts_digests = has_files && is_comparable;
        st = key_set_read(&l->keys, c, buf_slice(&ranges.list[i].from), buf_slice(&ranges.list[i].end), ret_error);
        if (!has_files)
            l->first_file = l->keys.count;
    }
    listing_set_version(l, c->cluster_id);
    return st;
}

enum status listing_read(struct listing *l, struct client *c, struct slice prefix, int64_t rev, struct error *ret_error)
{
    return listing_read_since(l, c, prefix, 0, rev, ret_error);
}

enum status listing_read_comparable(struct listing *l, struct client *c, struct slice prefix, int64_t rev, struct error *ret_error)
{
    listing_init(l, rev);
    return read_listing(l, c, prefix, true, ret_error);
}

enum status listing_read_since(struct listing *l, struct client *c, struct slice prefix, int64_t first_rev, int64_t rev,
                               struct error *ret_error)
{
    listing_init(l, rev);
    l->keys.min_mod_rev = first_rev;
    return read_listing(l, c, prefix, false, ret_error);
}

bool listing_renew(struct listing *l, struct client *c, struct slice prefix)
{
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_in_key_order(prefix);
    CLEANUP(buf_fini) struct buf request = {0};
    const Etcdserverpb__TxnResponse *r = NULL;
    struct error ignored;
    int64_t count = 0;

    for (unsigned i = 0; i < ranges.count; i++) {
        const struct range_args a = {.key = buf_slice(&ranges.list[i].from), .end = buf_slice(&ranges.list[i].end), .count_only = true};

        txn_if_all_older(&request, a.key, a.end, l->keys.rev + 1);
        txn_range(&request, TXN_THEN, &a);
    }
    if (rpc_call(c, RPC_TXN, buf_slice(&request), &l->keys.arena, &r, &ignored) != ST_OK)
        return false;
    if (client_note_read(c, r->header->cluster_id, r->header->revision, &ignored) != ST_OK)
        return false;
    if (r->header->cluster_id != l->version.cluster_id || r->header->revision < l->keys.rev) /* the store was restored */
        return false;
    for (unsigned i = 0; i < ranges.count; i++)
        count += txn_answer(r, i) ? txn_answer(r, i)->count : 0;
    if (!r->succeeded || count != l->version.key_count)
        return false;
    l->version.read_rev = l->keys.rev = r->header->revision;
    return true;
}

enum status listing_read_marker_sizes(struct listing *l, struct client *c, struct error *ret_error)
{
    CLEANUP(free_cleanup) struct slice *markers = NULL;
    CLEANUP(key_set_fini) struct key_set values = {0};
    size_t count = 0;

    if (l->keys.is_raftd)
        return ST_OK;
    markers = mem_alloc((l->keys.count + 1) * sizeof *markers);
    for (size_t i = l->first_file; i < l->keys.count; i++) {
        struct slice key = key_of(l->keys.list[i]);
        if (slice_ends_with_slash(key))
            markers[count++] = key;
    }
    key_set_init(&values);
    values.rev = l->keys.rev;
    RETURN_IF_ERROR(key_set_read_each(&values, c, markers, count, ret_error));
    for (size_t i = l->first_file; i < l->keys.count; i++) {
        const Mvccpb__KeyValue *marker = key_set_find(&values, key_of(l->keys.list[i]));
        if (marker)
            l->keys.list[i]->value_size = marker->value.len;
    }
    return ST_OK;
}

void listing_narrow(struct listing *l, struct slice prefix)
{
    size_t kept = l->first_file;

    for (size_t i = l->first_file; i < l->keys.count; i++)
        if (slice_has_prefix(key_of(l->keys.list[i]), prefix))
            l->keys.list[kept++] = l->keys.list[i];
    l->keys.count = kept;
}

/* The stamp that holds the note of a publication. A rollback can leave it as it is. */
static bool is_note(const Mvccpb__KeyValue *kv)
{
    struct slice directory, component;

    return kv->value.len && attributes_stamp_owner(key_of(kv), &directory, &component);
}

bool listing_has_write(const struct listing *l, int64_t rev)
{
    for (size_t i = 0; i < l->keys.count; i++)
        if (l->keys.list[i]->mod_revision == rev && !is_note(l->keys.list[i]))
            return true;
    return l->version.changed_rev == rev;
}

const Mvccpb__KeyValue *listing_find_last_write(const struct listing *l)
{
    for (size_t i = l->keys.count; i--;)
        if (l->keys.list[i]->mod_revision == l->version.changed_rev)
            return l->keys.list[i];
    return NULL;
}

void listing_take(struct listing *l, struct listing *from)
{
    *l = *from;
    arena_take(&l->keys.arena, &from->keys.arena);
    listing_init(from, 0);
}

void listing_fini(struct listing *l)
{
    key_set_fini(&l->keys);
}
