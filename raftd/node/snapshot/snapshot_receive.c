/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshots: the receiving side. Jobs run in order on the storage thread; what they share with the loop changes hands with them. */
#include "raftd/node/snapshot/snapshot.h"

#include <stdlib.h>
#include <string.h>

#include "common/codec.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/transfer.h"
#include "proto/wire_read.h"
#include "raftd/node/compaction/compaction.h"
#include "raftd/node/compaction/space_monitor.h"
#include "raftd/node/core/ahead.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/state/members/cluster_version.h"

/* Elections' worth of ticks without a message: the sender has gone. */
#define SILENCE_ELECTIONS 10
/* An election's pause between two: as long a new leader has to apply what its log holds. */
#define OLDER_OFFERS_MAX 4

#define SHORT_OF_SPACE "this member is low on disk space"

enum receiver_stage {
    RECEIVER_TAKES,    /* chunks */
    RECEIVER_FINISHES, /* all are here: the last segment is written, the new store opened */
    RECEIVER_INSTALLS, /* the swap is ordered: no way back */
};

/*
 * What is on its way to become the store. Belongs to no transfer: each goes on where the one before was cut short. Jobs run in order, so
 * whatever a former transfer still had under way is in it before the next one asks what it holds.
 */
struct snapshot_partial {
    bool exists;       /* on disk, or soon */
    bool is_known;     /* `revision` is of now: no transfer has added anything since */
    bool job_runs;     /* that looks after it while there is no transfer */
    mvcc_rev revision; /* the last whole one that it holds */
    unsigned older_offers; /* one after the other: of leaders that have not applied as much */
    /* the storage thread's, while jobs are under way */
    struct mvcc_options options;
    char path[STORE_PATH_BYTES];
    struct mvcc_import *import; /* NULL: not opened yet */
};

struct snapshot_receiver {
    raft_id from;
    raft_term term; /* the leader's */
    uint64_t transfer;
    enum receiver_stage stage;
    uint64_t next, stored; /* the message that is expected; all before this one are with the import */
    mvcc_rev begin;        /* of the last revision that was there before */
    uint32_t crc;
    unsigned silent_ticks;
    unsigned jobs; /* under way */
    bool dead;     /* given up: freed when its last job has ended */
    bool awaits_voters; /* whole, and installed after node_voters_kept */
    /* of the END */
    raft_index index;
    raft_term log_term;
    mvcc_rev revision; /* until then: of the offer */
    struct buf state;
    struct members members; /* decoded from the state */
    struct store_dir dir; /* as it will be */
    struct mvcc *store;   /* the new one, open; the storage thread's while jobs are under way */
    struct leases leases; /* likewise */
    int64_t now_ns;       /* when the END came: what is left of leases counts from there */
    uint64_t index_bytes; /* the expected size of the new index, with the leases */
    bool loads_late;      /* both indexes would not fit, so the new one is loaded after the old one is freed */
    TAILQ_ENTRY(snapshot_receiver) link;
};

struct snapshot_job {
    struct node_job job;
    struct snapshot_partial *partial;
    struct snapshot_receiver *receiver; /* or NULL */
    struct buf data;                    /* a chunk's records; of an offer: who is trusted */
    bool is_piece;                      /* of leases */
    bool is_anew;                       /* what was there is not trusted, and went */
    mvcc_rev revision;                  /* what the partial store holds */
    bool remove;                        /* the partial store, too */
    uint64_t index_bytes_max;           /* of the new store, which is opened while the old one is in use; 0: no limit */
    struct mvcc *old;                   /* a store that was replaced, at old_path, and its leases */
    struct leases old_leases;
    char old_path[STORE_PATH_BYTES];
    enum status status;
    struct error error;
};

/* ---- jobs ---- */

static void receiver_free(struct node *n, struct snapshot_receiver *r)
{
    TAILQ_REMOVE(&n->snapshots->receivers, r, link);
    n->incoming_index_bytes -= r->index_bytes;
    mvcc_close(r->store);
    leases_fini(&r->leases);
    buf_fini(&r->state);
    members_fini(&r->members);
    free(r);
}

static void job_free(struct node *n, struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;
    struct snapshot_receiver *r = j->receiver;

    mvcc_close(j->old);
    leases_fini(&j->old_leases);
    buf_fini(&j->data);
    free(j);
    if (r && --r->jobs == 0 && r->dead)
        receiver_free(n, r);
}

static struct snapshot_job *job_new(struct node *n, struct snapshot_receiver *r, void (*run_fn)(struct node_job *job),
                                    void (*done_fn)(struct node *n, struct node_job *job))
{
    struct snapshot_job *j = mem_zero(sizeof *j);

    j->job = (struct node_job){.run_fn = run_fn, .done_fn = done_fn, .free_fn = job_free};
    j->partial = n->snapshots->partial;
    j->receiver = r;
    j->index_bytes_max = node_is_undersized(n) ? n->memory.keys_bytes : 0;
    if (r)
        r->jobs++;
    return j;
}

static void job_submit(struct node *n, struct snapshot_job *j)
{
    node_job_start(n, &j->job);
}

/* ---- what is there already ---- */

static void partial_init(struct node *n, bool exists)
{
    struct snapshot_partial *p = n->snapshots->partial;

    *p = (struct snapshot_partial){.exists = exists, .options = n->options.store_options};
    store_dir_name(n->options.dir, n->options.dir->generation + 1, p->path);
    p->options.dir = p->path;
}

static void run_look(struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;
    struct snapshot_partial *p = j->partial;

    j->status = p->import ? ST_OK : mvcc_import_open(&p->options, &p->import, &j->error);
    if (j->status == ST_OK)
        j->revision = mvcc_import_rewind(p->import);
}

static void run_remove(struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;
    struct snapshot_partial *p = j->partial;

    mvcc_import_free(p->import);
    p->import = NULL;
    j->status = mvcc_remove(p->path, &j->error); /* else the next one, or the next start, does it */
}

static bool has_id(struct slice ids, raft_id id)
{
    struct reader r = reader_of(ids);

    while (reader_left(&r))
        if (read_le64(&r) == id)
            return true;
    return false;
}

/* Did all of what is there come from members that are trusted? Of what nobody noted that is not known. */
static bool is_trusted(struct slice contributors, struct slice trusted)
{
    struct reader r = reader_of(contributors);

    if (!contributors.len || !snapshot_ids_make_sense(contributors))
        return false;
    while (reader_left(&r))
        if (!has_id(trusted, read_le64(&r)))
            return false;
    return true;
}

/* From now on it contributes. All others are trusted members, so the list does not grow beyond these. */
static void note_sender(struct snapshot_job *j)
{
    struct slice noted = mvcc_import_note(j->partial->import);
    uint8_t id[SNAPSHOT_ID_BYTES];
    struct buf note = {0};

    if (j->revision > 1)
        buf_append_slice(&note, noted);
    put_le64(id, j->receiver->from);
    if (!has_id(buf_slice(&note), j->receiver->from))
        buf_append(&note, id, sizeof id);
    mvcc_import_set_note(j->partial->import, buf_slice(&note));
    buf_fini(&note);
}

/* A transfer begins. It goes on behind what is there, unless somebody had a part in it whom the leader does not trust. */
static void run_open(struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;

    run_look(job);
    if (j->status == ST_OK && j->revision > 1 && !PLANTED(partial_of_corrupt_kept) &&
        !is_trusted(mvcc_import_note(j->partial->import), buf_slice(&j->data))) {
        j->is_anew = true;
        run_remove(job);
        if (j->status == ST_OK)
            run_look(job);
    }
    if (j->status == ST_OK)
        note_sender(j);
}

static void done_look(struct node *n, struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;
    struct snapshot_partial *p = n->snapshots->partial;

    p->job_runs = false;
    p->is_known = j->status == ST_OK && !n->snapshots->receiver;
    p->revision = j->revision;
    p->exists = p->exists && j->status == ST_OK;
}

static void done_removal(struct node *n, struct node_job *job)
{
    (void)job;
    n->snapshots->partial->job_runs = false;
}

/* Nobody is sending: it waits for the next one, until the store itself holds as much. */
static void partial_on_tick(struct node *n)
{
    struct snapshot_partial *p = n->snapshots->partial;

    if (!p->exists || p->job_runs)
        return;
    if (!p->is_known) {
        p->job_runs = true;
        job_submit(n, job_new(n, NULL, run_look, done_look));
    } else if (p->revision <= mvcc_revision(n->state.store)) {
        p->job_runs = true;
        p->exists = p->is_known = false;
        job_submit(n, job_new(n, NULL, run_remove, done_removal));
    }
}

/* ---- giving up ---- */

static void run_discard(struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;
    struct snapshot_receiver *r = j->receiver;

    mvcc_close(r->store);
    r->store = NULL;
    if (j->remove)
        run_remove(job);
    leases_fini(&r->leases);
}

/* With remove: what it left is worth nothing, the next one begins with nothing. */
static void receiver_discard(struct node *n, struct snapshot_receiver *r, bool remove, const char *why)
{
    struct snapshot_job *j = job_new(n, r, run_discard, NULL);

    INVARIANT(r->stage != RECEIVER_INSTALLS && !r->dead);
    snapshot_tell(n, NODE_SNAPSHOT_GIVEN_UP, r->from, r->index, why);
    r->dead = true;
    n->snapshots->receiver = NULL;
    n->snapshots->partial->is_known = false;
    n->snapshots->partial->exists = !remove;
    j->remove = remove;
    job_submit(n, j);
}

static void answer(struct node *n, const struct snapshot_message *to, enum snapshot_message_type type, uint64_t sequence)
{
    struct snapshot_message m = {.type = type,
                                 .from = n->options.member_id,
                                 .to = to->from,
                                 .term = to->term,
                                 .transfer = to->transfer,
                                 .sequence = sequence};

    n->options.send_snapshot_fn(n->options.arg, &m);
}

static void receiver_answer(struct node *n, const struct snapshot_receiver *r, enum snapshot_message_type type)
{
    struct snapshot_message m = {.type = type,
                                 .from = n->options.member_id,
                                 .to = r->from,
                                 .term = r->term,
                                 .transfer = r->transfer,
                                 .sequence = r->stored,
                                 .revision = r->begin,
                                 .index = r->index,
                                 .log_term = r->log_term};

    n->options.send_snapshot_fn(n->options.arg, &m);
}

static void receiver_refuse(struct node *n, struct snapshot_receiver *r, bool remove, const char *why)
{
    receiver_answer(n, r, SNAPSHOT_REFUSED);
    receiver_discard(n, r, remove, why);
}

/* Without space nothing is wrong with the segments that are there: the next one goes on behind them. */
static void receiver_fail(struct node *n, struct snapshot_receiver *r, const struct snapshot_job *j)
{
    if (j->status == ST_OVER_MEMORY)
        apply_stop_for_memory(n);
    receiver_refuse(n, r, j->status != ST_NO_SPACE, j->error.text);
}

/* ---- installing ---- */

static void run_retire(struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;

    mvcc_close(j->old);
    j->old = NULL;
    leases_fini(&j->old_leases);
    j->status = mvcc_remove(j->old_path, &j->error); /* else the next start does it */
}

/* The new store is the current one, on disk: from here on nothing may fail. */
static void take_over(struct node *n, struct snapshot_receiver *r)
{
    struct snapshot_job *j = job_new(n, r, run_retire, NULL);

    j->old = n->state.store;
    store_dir_name(n->options.dir, n->options.dir->generation, j->old_path);
    *n->options.dir = r->dir;
    partial_init(n, false);
    state_replace_store(&n->state, r->store, &r->leases, &j->old_leases);
    r->store = NULL;
    leases_init(&r->leases, n->options.random_seed);
    INVARIANT(PLANTED(snapshot_without_state) || state_decode(&n->state, buf_slice(&r->state)) == ST_OK); /* it was tried before */
    wal_release(n->options.wal, r->index, r->log_term);
    INVARIANT(raft_restore(n->raft, r->index, r->log_term, &n->state.members.conf) == ST_OK);
    apply_on_restored(n);
    storage_on_restored(n, r->index, r->log_term);
    compaction_on_restored(n);
    snapshot_tell(n, NODE_SNAPSHOT_INSTALLED, r->from, r->index, NULL);
    n->options.restored_fn(n->options.arg, n->state.store);
    lost_writes_on_restored(n, r->log_term);
    requests_on_applied(n, r->index);
    receiver_answer(n, r, SNAPSHOT_INSTALLED);
    r->dead = true;
    n->snapshots->receiver = NULL;
    n->is_installing = false;
    mvcc_release_all(j->old);
    job_submit(n, j);
    n->options.work_fn(n->options.arg);
}

static void make_room(const struct node *n)
{
    if (n->options.make_room_fn)
        n->options.make_room_fn(n->options.arg);
}

/* Blocks the event loop, because nothing may use the old store once its index is gone. */
static enum status load_late(struct node *n, struct snapshot_receiver *r, struct error *ret_error)
{
    enum status st;

    mvcc_drop_index(n->state.store);
    leases_fini(&n->state.leases);
    leases_init(&n->state.leases, n->options.random_seed);
    make_room(n);
    st = mvcc_load_index(r->store, &n->options.store_options, ret_error);
    return st == ST_OK ? leases_restore(&r->leases, r->store, r->now_ns, ret_error) : st;
}

static void run_swap(struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;

    j->status = store_dir_write(&j->receiver->dir, &j->error);
}

static void done_swap(struct node *n, struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;

    /* On a full disk nothing was swapped; else, which one is the store now? Only the next start can tell. */
    if (j->status == ST_NO_SPACE) {
        j->receiver->stage = RECEIVER_FINISHES;
        n->is_installing = false;
        receiver_fail(n, j->receiver, j);
    } else if (j->status != ST_OK || (j->receiver->loads_late && load_late(n, j->receiver, &j->error) != ST_OK))
        n->options.fail_fn(n->options.arg, j->error.text);
    else
        take_over(n, j->receiver);
}

static void run_finish(struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;
    struct snapshot_receiver *r = j->receiver;
    struct snapshot_partial *p = j->partial;
    struct mvcc_import_end end = {.applied_index = r->index,
                                  .applied_term = r->log_term,
                                  .revision = r->revision,
                                  .state = buf_slice(&r->state)};

    p->options.index_bytes_max = j->index_bytes_max;
    j->status = mvcc_import_finish(p->import, &end, &j->error);
    mvcc_import_free(p->import);
    p->import = NULL;
    if (j->status == ST_OK)
        j->status = (r->loads_late ? mvcc_open_without_index : mvcc_open)(&p->options, &r->store, &j->error);
    if (j->status == ST_OK)
        j->status = r->loads_late ? leases_verify(r->store, &j->error) : leases_restore(&r->leases, r->store, r->now_ns, &j->error);
}

static bool keep_voters_and_level(const struct node *n, const struct snapshot_receiver *r)
{
    bool kept = node_tell_voters(n, r->index, &r->members.conf);

    return version_is_persisted(n, r->members.level) && kept;
}

/* What it says of the voters is kept before it is in force. Meanwhile the log may have come as far. */
static void install(struct node *n, struct snapshot_receiver *r)
{
    if (!raft_wants_snapshot(n->raft, r->index, r->log_term)) {
        receiver_refuse(n, r, true, "the log has caught up");
        return;
    }
    r->awaits_voters = !keep_voters_and_level(n, r);
    if (r->awaits_voters)
        return;
    r->stage = RECEIVER_INSTALLS;
    n->is_installing = true;
    job_submit(n, job_new(n, r, run_swap, done_swap));
}

void receiver_on_voters_kept(struct node *n)
{
    if (n->snapshots->receiver && n->snapshots->receiver->awaits_voters)
        install(n, n->snapshots->receiver);
}

/*
 * Returns whether the records reflect a compaction that follows the snapshot. The entries in between can depend on what it dropped. Such
 * records come from an earlier sender that had applied more.
 */
static bool lacks_history(const struct snapshot_receiver *r)
{
    mvcc_rev base = mvcc_base(r->store), compact_rev = r->members.compacted - 1;

    return base && base >= compact_rev && !PLANTED(hold_after_offer);
}

static void done_finish(struct node *n, struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;
    struct snapshot_receiver *r = j->receiver;

    if (r->dead)
        return;
    if (j->status != ST_OK)
        receiver_fail(n, r, j);
    else if (lacks_history(r))
        receiver_refuse(n, r, true, "it lacks history that a later compaction has removed");
    else
        install(n, r);
}

/* ---- taking chunks ---- */

static void run_add(struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;

    if (PLANTED(snapshot_current_early) && store_dir_write(&j->receiver->dir, &j->error) != ST_OK)
        return;
    if (j->is_piece)
        j->status = mvcc_import_add_piece(j->partial->import, buf_slice(&j->data), &j->error);
    else
        j->status = mvcc_import_add(j->partial->import, buf_slice(&j->data), &j->error);
}

static void done_add(struct node *n, struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;
    struct snapshot_receiver *r = j->receiver;

    if (r->dead)
        return;
    if (j->status != ST_OK) {
        receiver_fail(n, r, j);
        return;
    }
    r->stored++;
    receiver_answer(n, r, SNAPSHOT_RECEIVED);
}

/*
 * A new leader soon applies what its log holds, and goes on behind what is here. One that needs this very member for that never does, and
 * the cluster would wait for ever.
 */
static bool is_ahead_for_good(struct node *n, const struct snapshot_receiver *r)
{
    struct snapshot_partial *p = n->snapshots->partial;

    p->older_offers = r->begin > r->revision ? p->older_offers + 1 : 0;
    return p->older_offers >= OLDER_OFFERS_MAX;
}

static void done_open(struct node *n, struct node_job *job)
{
    struct snapshot_job *j = (struct snapshot_job *)job;
    struct snapshot_receiver *r = j->receiver;

    if (r->dead)
        return;
    if (j->status != ST_OK) {
        receiver_fail(n, r, j);
        return;
    }
    r->begin = j->revision;
    if (j->is_anew)
        snapshot_tell(n, NODE_SNAPSHOT_RESTARTED, r->from, r->index, "part of it came from a member that the leader no longer trusts");
    if (is_ahead_for_good(n, r)) {
        n->snapshots->partial->older_offers = 0;
        receiver_refuse(n, r, true, "the leader has not applied the revisions that an earlier transfer delivered");
        return;
    }
    r->stored = 1;
    receiver_answer(n, r, SNAPSHOT_RECEIVED);
}

/* Takes the new index's memory from the clients, and decides whether it fits beside the old one. Returns false if it never fits. */
static bool plan_memory(struct node *n, struct snapshot_receiver *r, uint64_t sent_bytes)
{
    uint64_t own_bytes = node_index_bytes(n);

    if (sent_bytes > n->memory.keys_bytes && node_is_undersized(n))
        return false;
    r->index_bytes = sent_bytes;
    if (r->index_bytes > n->memory.keys_bytes)
        r->index_bytes = n->memory.keys_bytes;
    r->loads_late = own_bytes + r->index_bytes > node_index_pool_bytes(n);
    n->incoming_index_bytes += r->index_bytes;
    make_room(n);
    return true;
}

static void take_end(struct node *n, struct snapshot_receiver *r, const struct snapshot_message *m)
{
    r->index = m->index;
    r->log_term = m->log_term;
    r->revision = m->revision;
    if (!m->log_term || m->log_term > m->term || m->index > RAFT_NUMBER_MAX ||
        state_import(&n->state, m->data, &r->state, &r->members) != ST_OK) {
        receiver_refuse(n, r, false, "invalid final message");
        return;
    }
    if (!plan_memory(n, r, wire_find(m->data, SNAPSHOT_INDEX_BYTES_FIELD).value)) {
        apply_stop_for_memory(n);
        receiver_refuse(n, r, true, status_text(ST_MEMBER_TOO_SMALL));
        return;
    }
    r->now_ns = node_lease_clock(n);
    r->dir.installed_index = r->index;
    r->dir.installed_term = r->log_term;
    r->stage = RECEIVER_FINISHES;
    job_submit(n, job_new(n, r, run_finish, done_finish));
}

static void receiver_take(struct node *n, struct snapshot_receiver *r, const struct snapshot_message *m)
{
    uint32_t crc = crc32c(r->crc, m->data.data, m->data.len);
    struct snapshot_job *j;

    if (crc != m->crc) {
        receiver_refuse(n, r, false, "a chunk has a wrong checksum");
        return;
    }
    r->crc = crc;
    r->next++;
    if (m->type == SNAPSHOT_END) {
        take_end(n, r, m);
        return;
    }
    r->index = m->index;
    j = job_new(n, r, run_add, done_add);
    j->is_piece = m->type == SNAPSHOT_PIECE;
    buf_append_slice(&j->data, m->data);
    job_submit(n, j);
}

/* The offer stands for the core's announcement: terms are compared, and whoever has it already says so. */
static void receiver_begin(struct node *n, const struct snapshot_message *m)
{
    struct snapshots *all = n->snapshots;
    struct raft_message announcement = {.type = RAFT_MSG_SNAPSHOT,
                                        .from = m->from,
                                        .to = m->to,
                                        .term = m->term,
                                        .index = m->index,
                                        .log_term = m->log_term};
    struct snapshot_receiver *r;
    struct snapshot_job *j;
    struct raft_status st;

    if (all->receiver && all->receiver->stage != RECEIVER_TAKES)
        return; /* it has all it needs of an older one: good whoever leads now, and soon in place */
    if (!snapshot_ids_make_sense(m->data) || m->crc != crc32c(0, m->data.data, m->data.len)) {
        snapshot_tell(n, NODE_SNAPSHOT_REFUSED, m->from, m->index, "invalid snapshot offer");
        answer(n, m, SNAPSHOT_REFUSED, 0);
        return;
    }
    if (!members_is_removed(&n->state.members, m->from))
        space_step(n, &announcement);
    n->options.work_fn(n->options.arg);
    raft_get_status(n->raft, &st);
    if (st.hard.term != m->term || st.leader != m->from || !raft_wants_snapshot(n->raft, m->index, m->log_term)) {
        answer(n, m, SNAPSHOT_REFUSED, 0);
        return;
    }
    if (space_is_short_on_disk(n) || n->applying->lacks_memory) {
        snapshot_tell(n, NODE_SNAPSHOT_REFUSED, m->from, m->index,
                      n->applying->lacks_memory ? status_text(ST_MEMBER_TOO_SMALL) : SHORT_OF_SPACE);
        answer(n, m, SNAPSHOT_REFUSED, 0);
        return;
    }
    if (all->receiver)
        receiver_discard(n, all->receiver, false, "another transfer started");
    r = mem_zero(sizeof *r);
    leases_init(&r->leases, n->options.random_seed);
    r->from = m->from;
    r->term = m->term;
    r->transfer = m->transfer;
    r->index = m->index;
    r->revision = m->revision;
    r->crc = m->crc;
    r->dir = *n->options.dir;
    r->dir.generation++;
    r->next = 1;
    TAILQ_INSERT_TAIL(&all->receivers, r, link);
    all->receiver = r;
    all->partial->exists = true;
    all->partial->is_known = false;
    snapshot_tell(n, NODE_SNAPSHOT_RECEIVING, r->from, r->index, NULL);
    j = job_new(n, r, run_open, done_open);
    buf_append_slice(&j->data, m->data);
    job_submit(n, j);
}

void receiver_on_message(struct node *n, const struct snapshot_message *m)
{
    struct snapshot_receiver *r = n->snapshots->receiver;
    bool known = r && r->transfer == m->transfer && r->from == m->from && r->term == m->term;

    if (ahead_is_stopping(n))
        return;
    if (!known && m->type == SNAPSHOT_OFFER) {
        receiver_begin(n, m);
        return;
    }
    if (!known) {
        if (!r || r->stage == RECEIVER_TAKES)
            answer(n, m, SNAPSHOT_REFUSED, 0);
        return;
    }
    r->silent_ticks = 0;
    /* What is early was preceded by something that was lost, or does not keep to the window: it comes again. */
    if (r->stage == RECEIVER_TAKES && r->stored && m->type != SNAPSHOT_OFFER && m->sequence == r->next &&
        r->next - r->stored < SNAPSHOT_WINDOW)
        receiver_take(n, r, m);
    else
        receiver_answer(n, r, SNAPSHOT_RECEIVED);
}

void receivers_on_tick(struct node *n)
{
    struct snapshot_receiver *r = n->snapshots->receiver;
    struct raft_status st;

    if (!r) {
        partial_on_tick(n);
        return;
    }
    if (r->stage == RECEIVER_TAKES) {
        raft_get_status(n->raft, &st);
        if (st.hard.term != r->term) { /* a term has one leader, even if its heartbeats are late */
            receiver_discard(n, r, false, "the sender's term has ended");
            return;
        }
        if (space_is_short_on_disk(n)) { /* what is left is the log's */
            receiver_refuse(n, r, false, SHORT_OF_SPACE);
            return;
        }
        if (raft_get_link(n->raft, r->from).is_receiving && !PLANTED(snapshot_counts_duration))
            r->silent_ticks = 0;
        if (++r->silent_ticks > SILENCE_ELECTIONS * n->options.election_ticks) {
            receiver_discard(n, r, false, "timed out waiting for the sender");
            return;
        }
    }
    receiver_answer(n, r, SNAPSHOT_RECEIVED);
}

void receivers_init(struct node *n)
{
    n->snapshots->partial = mem_zero(sizeof *n->snapshots->partial);
    partial_init(n, n->options.dir->partial);
}

void receivers_fini(struct node *n)
{
    struct snapshots *all = n->snapshots;

    while (!TAILQ_EMPTY(&all->receivers))
        receiver_free(n, TAILQ_FIRST(&all->receivers));
    mvcc_import_free(all->partial->import);
    free(all->partial);
}

unsigned node_snapshots_from(const struct node *n, uint64_t member_id)
{
    const struct snapshot_receiver *r;
    unsigned count = 0;

    TAILQ_FOREACH (r, &n->snapshots->receivers, link)
        count += r->from == member_id;
    return count;
}
