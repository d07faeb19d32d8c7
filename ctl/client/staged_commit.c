/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/staged_commit.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/limits.h"
#include "common/progress.h"
#include "ctl/client/interrupt.h"
#include "ctl/client/lease_keeper.h"
#include "ctl/client/rpc.h"
#include "ctl/client/txn_batch.h"
#include "fskeys/request.h"
#include "proto/fields.h"
#include "proto/pending.h"
#include "proto/staging.h"
#include "proto/wire.h"
#include "raftd/state/kv/kv_budget.h"

#define CHUNK_BYTES (1u << 20)              /* halved until the members accept it */
#define CHEAP_PROBE_BYTES (64u << 10)       /* half a second at 1 Mbit/s */
#define ROLLBACK_GRACE_S (30 * 24 * 3600ll) /* how long a rollback stays possible after its deadline, for example during an alarm */
#define RECORD_OVERHEAD_BYTES 128u          /* what a member stores with each key, with a typical author */
#define COMMIT_BYTES_PER_S (4u << 20)       /* the slowest commit that the client waits for */
#define MIB(bytes) (((bytes) + (1u << 20) - 1) >> 20)

/* ---- requests ---- */

static void append_message(const ProtobufCMessage *m, struct buf *out)
{
    buf_commit(out, protobuf_c_message_pack(m, buf_reserve(out, protobuf_c_message_get_packed_size(m) + 1)));
}

/* ret_response may be NULL. */
static enum status call(struct client *c, enum rpc_method method, const ProtobufCMessage *request, struct arena *arena, void *ret_response,
                        struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf bytes = {0};

    append_message(request, &bytes);
    return rpc_call(c, method, buf_slice(&bytes), arena, ret_response, ret_error);
}

bool staged_commit_is_supported(struct client *c)
{
    Etcdserverpb__StatusResponse status = {0};
    struct error ignored;

    return rpc_get_status(c, &status, &ignored) == ST_OK && status.level > 0;
}

/* ---- checks before the upload ---- */

struct upload {
    struct staged_commit *s;
    struct client *client;
    struct arena arena; /* for responses */
    uint64_t change_bytes, rollback_bytes, sent_bytes;
    Etcdserverpb__StatusResponse status;
    Raftfs__Step *largest;
    size_t largest_bytes, largest_extra_bytes, chunk_bytes;
    bool upload_checks_size; /* of the largest step, which the probe then leaves out */
    bool is_uploaded;
    int64_t lease;
    struct lease_keeper keeper;
    uint32_t chunk_count;
    struct progress progress;
};

/*
 * Returns about how many bytes the steps take in the store. Only steps that restore may use the extra bytes of a chunk. Otherwise a
 * publication could write a value that its revert has no space for.
 */
static uint64_t measure(struct upload *u, const struct step_list *l)
{
    size_t extra = l->restores ? STAGING_EXTRA_BYTES : 0;
    uint64_t sum = 0;

    for (size_t i = 0; i < l->count; i++) {
        size_t bytes = raftfs__step__get_packed_size(l->list[i]);
        if (l->list[i]->n_success && bytes > u->largest_bytes + extra) {
            u->largest = l->list[i];
            u->largest_bytes = bytes - extra;
            u->largest_extra_bytes = extra;
        }
        sum += bytes + RECORD_OVERHEAD_BYTES * l->list[i]->n_success;
    }
    return sum;
}

static void encode_chunk(Raftfs__Step **steps, size_t count, struct buf *ret_chunk)
{
    Raftfs__Chunk chunk = RAFTFS__CHUNK__INIT;

    chunk.steps = steps;
    chunk.n_steps = count;
    buf_clear(ret_chunk);
    append_message(&chunk.base, ret_chunk);
}

/* A probe crosses every link, like the upload. That is too costly for a large step which only an unusually low limit would reject. */
static bool is_worth_probing(size_t step_bytes)
{
    return step_bytes <= CHEAP_PROBE_BYTES || step_bytes > REQUEST_BYTES_MAX - STAGING_EXTRA_BYTES;
}

static void explain_if_too_large(const Raftfs__Step *step, enum status st, struct error *ret_error)
{
    if (step && step->n_success && (st == ST_REQUEST_TOO_LARGE || st == ST_MESSAGE_TOO_LARGE)) {
        const Raftfs__Write *w = step->success[0];
        txn_batch_explain_large_value(slice_of(w->key.data, w->key.len), w->value.len, ret_error);
    }
}

/* Sends the largest step as a dry run, so that the store checks its size, the user's permission and the alarms. */
static enum status probe(struct upload *u, int64_t *ret_rev, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0}, chunk = {0};
    CLEANUP(txn_batch_fini) struct txn_batch batch = {.key = u->s->directory, .is_dry_run = true};
    enum status st;

    staging_key(u->s->directory, 0, 0, &key);
    u->upload_checks_size = !u->s->is_dry_run && !is_worth_probing(u->largest_bytes);
    encode_chunk(&u->largest, u->largest && !u->upload_checks_size, &chunk);
    txn_batch_put(&batch, buf_slice(&key), slice_behind(buf_slice(&chunk), u->upload_checks_size ? 0 : u->largest_extra_bytes), 0);
    st = txn_batch_commit(&batch, u->client, ret_rev, ret_error);
    if (st == ST_PERMISSION_DENIED)
        st = client_explain_denial(u->client, ADVICE_READ_WRITE, u->s->directory, ret_error);
    explain_if_too_large(u->largest, st, ret_error);
    return st;
}

bool staged_commit_is_too_large(struct client *c, struct slice directory, struct slice expiring)
{
    CLEANUP(buf_fini) struct buf key = {0}, value = {0};
    CLEANUP(txn_batch_fini) struct txn_batch batch = {.key = directory, .is_dry_run = true};
    struct error ignored; /* the commit reports any other failure */
    int64_t rev;

    staging_key(directory, 0, 0, &key);
    buf_append_slice(&value, expiring);
    buf_append_slice(&value, expiring); /* leaves half of the request to the rest of the commit */
    txn_batch_put(&batch, buf_slice(&key), buf_slice(&value), 0);
    return status_has_rule(txn_batch_commit(&batch, c, &rev, &ignored), RETRY_SMALLER);
}

static uint64_t key_memory(const struct step_list *l)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < l->count; i++)
        for (size_t k = 0; k < l->list[i]->n_success; k++)
            sum += kv_key_memory(l->list[i]->success[k]->key.len);
    return sum;
}

/* Predicts what the members will decide (kv_budget.h). The upload lowers the disk budget by half of its size. */
static enum status check_budget(const struct upload *u, const Etcdserverpb__StatusResponse *status, struct error *ret_error)
{
    uint64_t of_changes = key_memory(u->s->changes), of_rollback = key_memory(u->s->rollback);
    uint64_t memory = of_changes > of_rollback ? of_changes : of_rollback;

    if (memory > status->commandmemory)
        return error_set(ret_error, ST_OVER_MEMORY,
                         "the changed files need %" PRIu64 " MiB of memory, and one change may take %" PRIu64
                         " MiB, a quarter of the smallest voter's (raftd --memory-bytes); change one subdirectory at a time",
                         MIB(memory), status->commandmemory >> 20);
    if (u->change_bytes + (u->change_bytes + u->rollback_bytes) / 2 > status->commanddisk)
        return error_set(ret_error, ST_NO_SPACE,
                         "database space exceeded: applying the changes needs %" PRIu64
                         " MiB of free disk space on each member. Compact the history, or free disk space",
                         MIB(4 * u->change_bytes + 3 * u->rollback_bytes / 2));
    return ST_OK;
}

/* The changes are stored twice until the chunks are compacted. A small commit may cross the quota, as a transaction may. */
static enum status check_space(struct upload *u, struct error *ret_error)
{
    uint64_t largest = u->change_bytes > u->rollback_bytes ? u->change_bytes : u->rollback_bytes;
    uint64_t needed = 2 * u->change_bytes + u->rollback_bytes;

    if (largest > COMMIT_BYTES_MAX)
        return error_set(ret_error, ST_REQUEST_TOO_LARGE,
                         "the changes%s take %" PRIu64 " MiB, and one revision holds %llu MiB; change one subdirectory at a time",
                         largest == u->change_bytes ? "" : " of the rollback", MIB(largest), COMMIT_BYTES_MAX >> 20);
    if (u->change_bytes + u->rollback_bytes <= REQUEST_BYTES_MAX)
        return ST_OK;
    if (u->status.available && u->status.available <= needed)
        return error_set(ret_error, ST_NO_SPACE,
                         "database space exceeded: the changes and their staged copy need %" PRIu64 " MiB, and the member has %" PRIu64
                         " MiB left. Compact the history, free disk space, or raise --quota-backend-bytes",
                         MIB(needed), u->status.available >> 20);
    return check_budget(u, &u->status, ret_error);
}

/* ---- the upload ---- */

/* The lease is renewed during the requests too, because one chunk can take a minute to reach the members over slow links. */
static enum status keep_lease(struct upload *u, struct error *ret_error)
{
    if (!u->lease)
        RETURN_IF_ERROR(lease_keeper_grant(&u->keeper, u->client, STAGING_TTL_S, ret_error));
    u->lease = u->keeper.id;
    return ST_OK;
}

static bool needs_size_check(const struct upload *u, Raftfs__Step **steps, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (steps[i] == u->largest)
            return u->upload_checks_size && !u->largest_extra_bytes;
    return false;
}

/* The store grants the extra bytes of a chunk only to a plain put. A transaction has the ordinary limit. */
static enum status send_chunk(struct upload *u, struct slice key, struct slice chunk, bool checks_size, struct error *ret_error)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    CLEANUP(buf_fini) struct buf request = {0};

    put.key = field_of_slice(key);
    put.value = field_of_slice(chunk);
    put.lease = u->lease;
    if (checks_size)
        txn_put(&request, TXN_THEN, key, chunk, u->lease);
    else
        append_message(&put.base, &request);
    return rpc_call(u->client, checks_size ? RPC_TXN : RPC_PUT, buf_slice(&request), &u->arena, NULL, ret_error);
}

static enum status put_chunk(struct upload *u, Raftfs__Step **steps, size_t count, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0}, chunk = {0};
    enum status st;

    RETURN_IF_ERROR(keep_lease(u, ret_error));
    staging_key(u->s->directory, u->lease, u->chunk_count, &key);
    encode_chunk(steps, count, &chunk);
    st = send_chunk(u, buf_slice(&key), buf_slice(&chunk), needs_size_check(u, steps, count), ret_error);
    if (count == 1)
        explain_if_too_large(steps[0], st, ret_error);
    RETURN_IF_ERROR(st);
    u->chunk_count++;
    u->sent_bytes += buf_len(&chunk);
    for (size_t i = 0; i < count; i++)
        u->sent_bytes += RECORD_OVERHEAD_BYTES * steps[i]->n_success;
    return ST_OK;
}

/* Returns how many steps from `first` on fit into one chunk; at least one. */
static size_t count_fitting(const struct upload *u, const struct step_list *l, size_t first)
{
    size_t bytes = raftfs__step__get_packed_size(l->list[first]);

    for (size_t i = first + 1; i < l->count; i++) {
        bytes += 1 + WIRE_LEN_BYTES + raftfs__step__get_packed_size(l->list[i]);
        if (bytes > u->chunk_bytes)
            return i - first;
    }
    return l->count - first;
}

static enum status upload_steps(struct upload *u, const struct step_list *l, Raftfs__Chunks *ret_chunks, struct error *ret_error)
{
    uint64_t total = u->change_bytes + u->rollback_bytes;
    uint32_t first = u->chunk_count;

    for (size_t done = 0; done < l->count;) {
        size_t count = count_fitting(u, l, done);
        enum status st;

        if (!u->s->is_rollback && interrupt_take() != INTERRUPT_NONE)
            return error_set(ret_error, ST_BAD_ARGUMENT, "a signal has interrupted the upload");
        st = put_chunk(u, l->list + done, count, ret_error);
        if (status_has_rule(st, RETRY_SMALLER) && count > 1) { /* the members have a lower --max-request-bytes than the default */
            u->chunk_bytes /= 2;
            continue;
        }
        RETURN_IF_ERROR(st);
        done += count;
        progress_update(&u->progress, "uploading", u->sent_bytes < total ? u->sent_bytes : total, total);
    }
    ret_chunks->lease = u->lease;
    ret_chunks->first = first;
    ret_chunks->count = u->chunk_count - first;
    return ST_OK;
}

/* Uploads the rollback, and adds the pending key that refers to it. */
static enum status upload_rollback(struct upload *u, struct error *ret_error)
{
    Raftfs__StagedRollback rollback = RAFTFS__STAGED_ROLLBACK__INIT;
    Raftfs__ExpiringRollback expiring = RAFTFS__EXPIRING_ROLLBACK__INIT;
    Raftfs__Chunks chunks = RAFTFS__CHUNKS__INIT;
    CLEANUP(buf_fini) struct buf key = {0}, value = {0};

    RETURN_IF_ERROR(upload_steps(u, u->s->rollback, &chunks, ret_error));
    rollback.chunks = &chunks;
    append_message(&rollback.base, &value);
    expiring.txn = field_of_slice(u->s->expiring);
    append_message(&expiring.base, &value);
    pending_key(u->s->directory, u->s->confirm_seconds, &key);
    step_list_put(u->s->head, buf_slice(&key), arena_copy(&u->s->head->arena, buf_slice(&value)));
    return ST_OK;
}

/* ---- the commit ---- */

static Raftfs__CommitRequest commit_request(struct slice directory, Raftfs__Chunks *chunks)
{
    Raftfs__CommitRequest request = RAFTFS__COMMIT_REQUEST__INIT;

    request.directory = field_of_slice(directory);
    request.chunks = chunks;
    return request;
}

/* The timeout grows with the size, because the member responds only after it has applied everything. */
static enum status commit(struct upload *u, Raftfs__Chunks *chunks, int64_t *ret_rev, struct error *ret_error)
{
    Raftfs__CommitRequest request = commit_request(u->s->directory, chunks);
    const Raftfs__CommitResponse *response = NULL;
    const struct client_conf *conf = u->client->conf;
    struct client_conf patient = *conf;
    enum status st;

    request.head = u->s->head->list[0];
    request.lease_ttl = u->s->confirm_seconds ? u->s->confirm_seconds + ROLLBACK_GRACE_S : 0;
    patient.timeout_ns += (int64_t)(u->change_bytes / COMMIT_BYTES_PER_S) * NS_PER_S;
    u->client->conf = &patient;
    st = call(u->client, RPC_COMMIT, &request.base, &u->arena, &response, ret_error);
    u->client->conf = conf;
    if (response)
        *ret_rev = response->header->revision;
    return st;
}

static enum status upload_and_commit(struct upload *u, int64_t *ret_rev, struct error *ret_error)
{
    Raftfs__Chunks chunks = RAFTFS__CHUNKS__INIT;

    RETURN_IF_ERROR(upload_steps(u, u->s->changes, &chunks, ret_error));
    if (u->s->confirm_seconds)
        RETURN_IF_ERROR(upload_rollback(u, ret_error));
    u->is_uploaded = true;
    return commit(u, &chunks, ret_rev, ret_error);
}

/* Removes the chunks if that is safe, and adds the outcome to the message. A failed condition is not an error. */
static enum status handle_failure(struct upload *u, enum status st, int64_t *ret_rev, struct error *ret_error)
{
    struct error inner = *ret_error;

    if (u->is_uploaded && (status_has_rule(st, RETRY_OUTCOME_UNKNOWN) || st == ST_BAD_MESSAGE))
        return error_set(ret_error, st, "%s. " OUTCOME_UNKNOWN, inner.text);
    /* In any doubt the lease is left to expire, because the rollback of an applied commit needs it. */
    if (u->lease && !status_has_rule(st, RETRY_OUTCOME_UNKNOWN) && (!u->is_uploaded || !u->s->confirm_seconds || st == ST_STALE))
        rpc_revoke_lease(u->client, u->lease, NULL);
    if (st == ST_STALE) {
        *ret_rev = 0;
        return ST_OK;
    }
    if (st == ST_LEASE_NOT_FOUND)
        return error_set(ret_error, st, "the uploaded changes expired or were removed, so nothing was changed; run the command again");
    return error_set(ret_error, st, "%s. Nothing was changed", inner.text);
}

enum status staged_commit_run(struct staged_commit *s, struct client *c, int64_t *ret_rev, struct error *ret_error)
{
    struct upload u = {.s = s, .client = c, .chunk_bytes = CHUNK_BYTES};
    int64_t probed_rev = 0;
    enum status st;

    RETURN_IF_ERROR(rpc_get_status(c, &u.status, ret_error));
    u.change_bytes = measure(&u, s->changes);
    u.rollback_bytes = measure(&u, s->rollback);
    if (!s->is_rollback) /* a full index refuses the probe, but not the rollback */
        RETURN_IF_ERROR(probe(&u, &probed_rev, ret_error));
    RETURN_IF_ERROR(check_space(&u, ret_error));
    if (s->is_dry_run) {
        *ret_rev = probed_rev;
        return ST_OK;
    }
    arena_init(&u.arena);
    st = upload_and_commit(&u, ret_rev, ret_error);
    lease_keeper_stop(&u.keeper);
    progress_end(&u.progress);
    arena_fini(&u.arena);
    return st == ST_OK ? ST_OK : handle_failure(&u, st, ret_rev, ret_error);
}

void staged_commit_discard(struct client *c, struct slice directory, Raftfs__Chunks *chunks)
{
    Raftfs__CommitRequest request = commit_request(directory, chunks);
    struct error why;
    unsigned repeats = 0;
    enum status st;

    request.discard = true;
    do
        st = call(c, RPC_COMMIT, &request.base, NULL, NULL, &why);
    while (rpc_should_repeat(c, st, &repeats));
    if (status_has_rule(st, RETRY_LATER))
        fprintf(stderr, "raftctl: warning: the canceled rollback may take up space until its lease ends (see raftctl leases): %s\n",
                why.text);
}
