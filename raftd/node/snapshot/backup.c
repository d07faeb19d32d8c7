/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/snapshot/backup.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/codec.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "common/planted.h"
#include "raftd/node/compaction/compaction.h"
#include "raftd/node/compaction/space_pressure.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/read_ahead.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"

#define STEP_BYTES (1u << 20)
#define STEP_RECORDS 1024u
#define STALL_NS (10 * NS_PER_S)

struct backup {
    LIST_ENTRY(backup) link;
    struct node *node;
    struct node_request *read; /* the read index that the export waits for, or NULL */
    bool is_current;           /* a quorum has confirmed it */
    struct mvcc *store;
    struct mvcc_hold hold;
    struct read_ahead ahead;
    struct mvcc_position at;
    bool is_begun, is_aborted;
    int64_t step_ns;        /* the time of the last step */
    uint64_t applied_bytes; /* apply_bytes at the start */
    bool has_tail;          /* it is captured after the last record was exported */
    struct backup_tail tail;
};

static void begin_export(struct backup *b)
{
    b->store = b->node->state.store;
    b->at = mvcc_export_begin(b->store, 1);
    b->step_ns = b->node->now_ns;
    b->applied_bytes = apply_bytes(b->node);
    mvcc_hold(b->store, &b->hold, mvcc_base(b->store));
}

static void on_read(void *arg, enum status st, struct slice answer)
{
    struct backup *b = arg;

    (void)answer;
    b->read = NULL;
    b->is_current = st == ST_OK || PLANTED(backup_confirmed_anyway);
    b->ahead.done_fn(b->ahead.arg);
}

struct backup *backup_begin(struct node *n, void (*ready_fn)(void *arg), void *arg)
{
    struct backup *b = mem_zero(sizeof *b);

    b->node = n;
    b->ahead.done_fn = ready_fn;
    b->ahead.arg = arg;
    LIST_INSERT_HEAD(&n->backups, b, link);
    b->is_current = PLANTED(backup_without_read_index);
    if (b->is_current || node_read(n, INT64_MAX, on_read, b, &b->read) != ST_OK)
        b->read = NULL;
    return b;
}

bool backup_is_unconfirmed(const struct backup *b)
{
    return !b->read && !b->is_current;
}

void backup_end(struct backup *b)
{
    if (!b)
        return;
    LIST_REMOVE(b, link);
    if (b->read)
        node_cancel(b->node, b->read);
    mvcc_release(&b->hold);
    read_ahead_fini(&b->ahead);
    if (b->has_tail)
        backup_tail_fini(&b->tail);
    free(b);
}

/* A backup that makes progress may finish if little is written meanwhile: a member with a full disk needs backups too. */
static bool blocks_reclaiming(const struct backup *b)
{
    const struct node *n = b->node;

    if (!b->hold.is_held || mvcc_is_trimmed(b->store) || mvcc_has_to_trim(b->store))
        return false;
    if (n->disk->space.need == SPACE_PRESSURE_MAX && apply_bytes(n) - b->applied_bytes > space_in_flight_max(n))
        return true;
    return n->disk->space.need > SPACE_PRESSURE_MAX / 2 && n->now_ns - b->step_ns > STALL_NS;
}

void backups_abort_for_space(struct node *n)
{
    struct backup *b;

    LIST_FOREACH (b, &n->backups, link) {
        if (!blocks_reclaiming(b))
            continue;
        b->is_aborted = true;
        mvcc_release(&b->hold);
        compaction_start_reclaiming(n);
    }
}

const char *backup_explain(enum status st)
{
    if (st == ST_NO_SPACE)
        return "the backup was too slow and writes needed its space; use a faster destination or give the member more space";
    if (st == ST_CORRUPT_CLUSTER)
        return "the alarm CORRUPT is active, so this member's data may be wrong; see raftctl status";
    if (st == ST_CORRUPT)
        return "a stored record is damaged; use another member, or delete the key whose read fails, write it again, and compact";
    if (st == ST_RECORD_TOO_LARGE)
        return "a stored key is too large for a backup; find it with raftctl check on a stopped member, delete it, and compact";
    return st == ST_STOPPED ? "a snapshot from the leader replaced the store; retry the backup" : status_text(st);
}

uint32_t backup_crc(uint32_t kind, struct slice payload)
{
    uint8_t head[8];

    put_le32(put_le32(head, kind), (uint32_t)payload.len);
    return crc32c(crc32c(0, head, sizeof head), payload.data, payload.len);
}

/* Fills in the header that open_frame reserved at `from`. Removes the frame if it is empty. */
static void close_frame(struct buf *out, size_t from, enum backup_frame kind)
{
    struct slice payload =
        slice_of(out->data + out->start + from + BACKUP_FRAME_HEADER_BYTES, buf_len(out) - from - BACKUP_FRAME_HEADER_BYTES);

    if (payload.len)
        put_le32(put_le32(put_le32(out->data + out->start + from, kind), (uint32_t)payload.len), backup_crc(kind, payload));
    else
        out->end -= BACKUP_FRAME_HEADER_BYTES;
}

static size_t open_frame(struct buf *out)
{
    size_t from = buf_len(out);

    (void)buf_reserve(out, BACKUP_FRAME_HEADER_BYTES);
    buf_commit(out, BACKUP_FRAME_HEADER_BYTES);
    return from;
}

enum status backup_append_records(struct mvcc *store, struct mvcc_position *at, mvcc_rev upto, struct buf *out)
{
    size_t from = open_frame(out);
    enum status st = mvcc_export(store, at, upto, STEP_BYTES, STEP_RECORDS, out);

    if (buf_len(out) - from - BACKUP_FRAME_HEADER_BYTES > BACKUP_FRAME_BYTES_MAX) { /* releases before 0.6 could store such a record */
        out->end = out->start + from;
        return ST_RECORD_TOO_LARGE;
    }
    close_frame(out, from, BACKUP_RECORDS);
    return st;
}

void backup_tail_init(struct backup_tail *t, const struct state *s, uint64_t cluster_id, int64_t lease_clock_ns)
{
    *t = (struct backup_tail){0};
    put_le64(put_le64(buf_reserve(&t->end, BACKUP_END_BYTES), (uint64_t)mvcc_revision(s->store)), cluster_id);
    buf_commit(&t->end, BACKUP_END_BYTES);
    state_encode(s, &t->end);
    lease_image_take(&t->leases, state_leases(s), lease_clock_ns);
}

void backup_tail_fini(struct backup_tail *t)
{
    lease_image_fini(&t->leases);
    buf_fini(&t->end);
}

bool backup_tail_append(struct backup_tail *t, struct buf *out)
{
    size_t from = open_frame(out);

    while (t->pieces < lease_image_pieces(&t->leases) && buf_len(out) - from < STEP_BYTES)
        lease_image_append(&t->leases, t->pieces++, out);
    close_frame(out, from, BACKUP_LEASES);
    if (t->pieces < lease_image_pieces(&t->leases))
        return false;
    from = open_frame(out);
    buf_append_slice(out, buf_slice(&t->end));
    close_frame(out, from, BACKUP_END);
    return true;
}

static enum status export_records(struct backup *b, struct buf *out)
{
    mvcc_rev upto, now = mvcc_revision(b->store);
    size_t from = buf_len(out);
    enum status st;

    if (!read_ahead_is_there(b->node, &b->ahead, b->at.main, &upto))
        return ST_OK;
    st = backup_append_records(b->store, &b->at, MIN(upto, now), out);
    if (buf_len(out) == from) /* all records of this step were compacted */
        b->ahead.done_fn(b->ahead.arg);
    return st;
}

enum status backup_step(struct backup *b, struct buf *out, bool *ret_is_last)
{
    *ret_is_last = false;
    if (b->read)
        return ST_OK;
    if (node_refuses_reads(b->node))
        return ST_CORRUPT_CLUSTER;
    if (!b->store)
        begin_export(b);
    if (b->is_aborted)
        return ST_NO_SPACE;
    if (!b->has_tail && !b->hold.is_held) /* a snapshot has replaced the store; a later one may have the same address */
        return ST_STOPPED;
    b->step_ns = b->node->now_ns;
    if (!b->is_begun)
        buf_append(out, BACKUP_MAGIC, BACKUP_MAGIC_BYTES);
    b->is_begun = true;
    if (!b->has_tail && b->at.main <= mvcc_revision(b->store))
        return export_records(b, out);
    if (!b->has_tail) {
        backup_tail_init(&b->tail, &b->node->state, b->node->options.cluster_id, node_lease_clock(b->node));
        b->has_tail = true;
        mvcc_release(&b->hold);
    }
    *ret_is_last = backup_tail_append(&b->tail, out);
    return ST_OK;
}
