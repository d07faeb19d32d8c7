/* SPDX-License-Identifier: Apache-2.0 */
/* Each chunk of rows (chunk_table.h) becomes one piece. */
#include "raftd/state/lease/lease_image.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/codec.h"
#include "common/planted.h"
#include "proto/state.pb-c.h"
#include "proto/wire.h"

enum { PIECE_LEASES = 1, PIECE_KEYS = 2 };
enum { LEASE_ID = 1, LEASE_TTL = 2, LEASE_RENEWED = 3, LEASE_LEFT = 4, LEASE_CHECKPOINTED = 5, LEASE_USER = 6 };
enum { KEYS_LEASE = 1, KEYS_KEYS = 2 };

void lease_image_take(struct lease_image *image, const struct leases *l, int64_t now_ns)
{
    *image = (struct lease_image){.copy = leases_copy(l), .now_ns = now_ns};
}

void lease_image_fini(struct lease_image *image)
{
    leases_fini(&image->copy);
}

size_t lease_image_pieces(const struct lease_image *image)
{
    return image->copy.by_id.chunk_count + image->copy.keys.chunk_count;
}

static void append_lease(const struct lease_image *image, const struct lease *lease, struct buf *out)
{
    int64_t left_ns = lease_end(&image->copy, lease) - image->now_ns;
    size_t opened = wire_open(out, PIECE_LEASES);

    wire_int(out, LEASE_ID, lease->id);
    wire_int(out, LEASE_TTL, lease->ttl_s);
    wire_uint(out, LEASE_RENEWED, lease->renewed);
    wire_uint(out, LEASE_LEFT, left_ns > 0 ? (uint64_t)(left_ns / NS_PER_MS) : 0);
    wire_bool(out, LEASE_CHECKPOINTED, lease->is_checkpointed);
    wire_uint(out, LEASE_USER, lease->user);
    wire_close(out, opened);
}

/* Each row is a lease ID followed by a key, so the keys of one lease are adjacent. */
static void append_keys(const struct lease_image *image, size_t chunk, struct buf *out)
{
    struct chunk_table_cursor cursor = {.chunk = chunk};
    struct slice row;
    size_t opened = 0;
    int64_t last = 0;

    while (chunk_table_next(&image->copy.keys, &cursor, &row, NULL) && cursor.chunk == chunk) {
        int64_t id = (int64_t)get_be64(row.data);
        if (opened && id != last) {
            wire_close(out, opened);
            opened = 0;
        }
        if (!opened) {
            opened = wire_open(out, PIECE_KEYS);
            wire_int(out, KEYS_LEASE, id);
        }
        last = id;
        wire_bytes(out, KEYS_KEYS, slice_of(row.data + 8, row.len - 8));
    }
    if (opened)
        wire_close(out, opened);
}

void lease_image_append(const struct lease_image *image, size_t piece, struct buf *out)
{
    const struct chunk_table *leases = &image->copy.by_id;
    struct chunk_table_cursor cursor = {.chunk = piece};
    const uint8_t *lease;
    struct slice key;

    if (piece >= leases->chunk_count) {
        append_keys(image, piece - leases->chunk_count, out);
        return;
    }
    while (chunk_table_next(leases, &cursor, &key, &lease) && cursor.chunk == piece)
        append_lease(image, (const void *)lease, out);
}

/* ---- the summary ---- */

static void append_summary(const Raftfs__State__LeaseSummary *summary, struct buf *out)
{
    Raftfs__State__BesideMembers beside = RAFTFS__STATE__BESIDE_MEMBERS__INIT;
    Raftfs__State__LeaseSummary copy = *summary;

    beside.leases = &copy;
    buf_commit(out,
               raftfs__state__beside_members__pack(&beside, buf_reserve(out, raftfs__state__beside_members__get_packed_size(&beside))));
}

void leases_encode_summary(const struct leases *l, struct buf *out)
{
    Raftfs__State__LeaseSummary summary = RAFTFS__STATE__LEASE_SUMMARY__INIT;

    if (!leases_count(l))
        return;
    summary.leases = l->by_id.count;
    summary.keys = l->keys.count;
    summary.term_index = l->term_count ? l->terms[l->term_count - 1].index : 0;
    append_summary(&summary, out);
}

void leases_copy_summary(struct slice state, struct buf *out)
{
    Raftfs__State__BesideMembers *beside = raftfs__state__beside_members__unpack(NULL, state.len, state.data);

    if (beside && beside->leases)
        append_summary(beside->leases, out);
    if (beside)
        raftfs__state__beside_members__free_unpacked(beside, NULL);
}

bool leases_has_summary(struct slice state)
{
    CLEANUP(buf_fini) struct buf summary = {0};

    leases_copy_summary(state, &summary); /* a state without leases has no summary */
    return buf_len(&summary);
}

/* ---- restoring ---- */

static enum status restore_lease(struct leases *l, const Raftfs__State__Lease *row, int64_t now_ns)
{
    struct lease lease = {.id = row->id,
                          .ttl_s = row->ttl,
                          .user = row->user,
                          .renewed = row->renewed,
                          .ends_ns = lease_expiry_from_remaining(now_ns, row->left_ms),
                          .is_checkpointed = row->is_told,
                          .is_restored = l->loaded_index && row->renewed > l->loaded_index && !PLANTED(lease_keeps_old_index)};

    return row->id && row->ttl > 0 ? leases_add(l, &lease, now_ns) : ST_CORRUPT;
}

static enum status restore_keys(struct leases *l, const Raftfs__State__LeasedKeys *row)
{
    if (!leases_find(l, row->lease))
        return ST_CORRUPT;
    for (size_t i = 0; i < row->n_keys; i++)
        leases_attach(l, slice_of(row->keys[i].data, row->keys[i].len), row->lease);
    return ST_OK;
}

enum status leases_restore_piece(struct leases *l, struct arena *arena, struct slice piece, int64_t now_ns)
{
    Raftfs__State__LeasePiece *p = raftfs__state__lease_piece__unpack(&arena->allocator, piece.len, piece.data);
    enum status st = p ? ST_OK : ST_CORRUPT;

    for (size_t i = 0; st == ST_OK && i < p->n_leases; i++)
        st = restore_lease(l, p->leases[i], now_ns);
    for (size_t i = 0; st == ST_OK && i < p->n_keys; i++)
        st = restore_keys(l, p->keys[i]);
    arena_reset(arena);
    return st == ST_OK ? ST_OK : ST_CORRUPT;
}

enum status leases_finish_restore(struct leases *l, struct slice state, raft_term term)
{
    Raftfs__State__BesideMembers *beside = raftfs__state__beside_members__unpack(NULL, state.len, state.data);
    const Raftfs__State__LeaseSummary *summary = beside ? beside->leases : NULL;
    bool is_complete = beside && l->by_id.count == (summary ? summary->leases : 0) && l->keys.count == (summary ? summary->keys : 0);

    l->term = term;
    l->terms[0] = (struct lease_term){.index = summary ? summary->term_index : 0, .since_ns = LEASE_TERM_RESTORED};
    l->term_count = 1;
    if (beside)
        raftfs__state__beside_members__free_unpacked(beside, NULL);
    return is_complete ? ST_OK : ST_CORRUPT;
}
