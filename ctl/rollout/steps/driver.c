/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/steps/driver.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/rollout/plan/candidate.h"
#include "ctl/tree/editor_files.h"
#include "ctl/tree/note.h"
#include "ctl/tree/signature.h"

#define PUTS_PER_TXN 100               /* etcd allows 128 operations by default */
#define ROSTER_FIRST_CHUNK 0x80000000u /* above the chunks of the candidate */
#define ROSTER_CHUNKS_MAX 1024
#define PROMOTION_ATTEMPTS_MAX 8

/* ---- transactions ---- */

/* Sends and clears a transaction. *ret_rev is 0 if a condition failed. */
static enum status send_txn(struct driver *d, struct buf *request, int64_t *ret_rev, struct error *ret_error)
{
    const Etcdserverpb__TxnResponse *result = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(rpc_call(d->client, RPC_TXN, buf_slice(request), &arena, &result, ret_error));
    *ret_rev = result->succeeded ? result->header->revision : 0;
    buf_clear(request);
    return ST_OK;
}

static void add_condition(struct slice prefix, enum plan_part part, int64_t rev, struct buf *request)
{
    CLEANUP(buf_fini) struct buf key = {0};

    plan_key(prefix, part, &key);
    txn_if_mod(request, buf_slice(&key), rev);
}

static void add_put(const struct driver *d, struct slice prefix, enum plan_part part, struct slice value, struct buf *request)
{
    CLEANUP(buf_fini) struct buf key = {0};

    plan_key(prefix, part, &key);
    txn_put(request, TXN_THEN, buf_slice(&key), value, d->lease.id);
}

static enum status send_as_driver(struct driver *d, struct buf *request, int64_t *ret_rev, struct error *ret_error)
{
    add_condition(d->roster->prefix, PART_PLAN, d->plan.id, request);
    add_condition(d->roster->prefix, PART_DRIVER, d->driver_rev, request);
    return send_txn(d, request, ret_rev, ret_error);
}

/* ---- plans ---- */

static enum status upload(struct driver *d, struct slice prefix, uint32_t number, struct slice bytes, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0}, key = {0};
    int64_t rev;

    for (; bytes.len; number++) {
        size_t len = bytes.len < CANDIDATE_CHUNK_BYTES ? bytes.len : CANDIDATE_CHUNK_BYTES;
        staging_key(prefix, d->lease.id, number, &key);
        txn_put(&request, TXN_THEN, buf_slice(&key), slice_of(bytes.data, len), d->lease.id);
        bytes = slice_behind(bytes, len);
        RETURN_IF_ERROR(send_txn(d, &request, &rev, ret_error));
    }
    return ST_OK;
}

/* A candidate cannot be empty. If only a parent's signature concerns a site, the site has no signature file, so deleting one does nothing. */
static void encode_no_change(struct slice prefix, struct buf *out)
{
    CLEANUP(step_list_fini) struct step_list steps = {0};
    CLEANUP(buf_fini) struct buf key = {0};

    step_list_init(&steps);
    step_list_begin(&steps, false);
    step_list_delete(&steps, signature_key(prefix, &key));
    candidate_encode(&steps, prefix, out);
}

static enum status describe_base(struct client *c, struct slice prefix, int64_t rev, struct plan *p, struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing l = {0};

    RETURN_IF_ERROR(listing_read(&l, c, prefix, rev, ret_error));
    p->changed_rev = l.version.changed_rev;
    p->key_count = l.version.key_count;
    p->cluster_id = l.version.cluster_id;
    p->tree_hash = editor_files_hash_others(&l.keys);
    return ST_OK;
}

/* It replaces a plan with the mod revision old_rev, which is no longer in effect. */
static enum status create_plan(struct driver *d, struct site *site, const struct step_list *steps, int64_t base_rev, int64_t old_rev,
                               struct error *ret_error)
{
    bool is_top = slice_equal(site->prefix, d->roster->prefix);
    CLEANUP(buf_fini) struct buf bytes = {0}, value = {0}, request = {0};
    struct plan p = d->plan;
    enum status st = describe_base(d->client, site->prefix, base_rev, &p, ret_error);

    if (st == ST_COMPACTED)
        st = describe_base(d->client, site->prefix, 0, &p, ret_error);
    RETURN_IF_ERROR(st);
    candidate_encode(steps, is_top ? NO_END : site->prefix, &bytes);
    if (!buf_len(&bytes))
        encode_no_change(site->prefix, &bytes);
    p.chunk_count = (int64_t)((buf_len(&bytes) + CANDIDATE_CHUNK_BYTES - 1) / CANDIDATE_CHUNK_BYTES);
    p.digest = is_top ? p.digest : NO_END; /* only the whole rollout can be resumed */
    plan_encode(&p, &value);
    add_condition(site->prefix, PART_PLAN, old_rev, &request);
    add_put(d, site->prefix, PART_PLAN, buf_slice(&value), &request);
    if (is_top)
        add_put(d, site->prefix, PART_DRIVER, NO_END, &request);
    RETURN_IF_ERROR(upload(d, site->prefix, 0, buf_slice(&bytes), ret_error));
    RETURN_IF_ERROR(send_txn(d, &request, &site->plan_id, ret_error));
    if (!site->plan_id)
        return error_set(ret_error, ST_BUSY, "another rollout began at the same time; run the command again");
    if (is_top)
        d->driver_rev = d->plan.id = site->plan_id;
    return ST_OK;
}

static enum status ensure_plan(struct driver *d, struct site *site, const struct step_list *steps, int64_t base_rev,
                               struct error *ret_error)
{
    CLEANUP(stored_plan_fini) struct stored_plan old = {0};

    RETURN_IF_ERROR(stored_plan_read(&old, d->client, site->prefix, ret_error));
    if (old.plan.id && old.plan.lease == d->lease.id) {
        site->plan_id = old.plan.id;
        return ST_OK;
    }
    /* This publisher holds the lock, which also covers the subdirectories. */
    old.is_abandoned = site->prefix.len > d->roster->prefix.len && !old.plan.is_check_only;
    if (old.is_current)
        return stored_plan_refuse(&old, site->prefix, ret_error);
    return create_plan(d, site, steps, base_rev, old.plan_rev, ret_error);
}

/* The plan of the published directory comes first, because it makes the rollout one that can be resumed and aborted. */
static enum status ensure_plans(struct driver *d, const struct step_list *steps, int64_t base_rev, struct error *ret_error)
{
    struct roster *r = d->roster;

    RETURN_IF_ERROR(ensure_plan(d, roster_site(r, r->prefix), steps, base_rev, ret_error));
    for (struct participant *p = r->hosts; p < r->hosts + r->count; p++)
        if (p->role == ROLE_WAITING && !p->site->plan_id)
            RETURN_IF_ERROR(ensure_plan(d, p->site, steps, base_rev, ret_error));
    return ST_OK;
}

static enum status store_rollout(struct driver *d, const struct step_list *steps, int64_t base_rev, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf hosts = {0};

    RETURN_IF_ERROR(lease_keeper_grant(&d->lease, d->client, d->plan.hold_s, ret_error));
    roster_encode(d->roster, &hosts);
    RETURN_IF_ERROR(upload(d, d->roster->prefix, ROSTER_FIRST_CHUNK, buf_slice(&hosts), ret_error));
    return ensure_plans(d, steps, base_rev, ret_error);
}

enum status driver_start(struct driver *d, const struct step_list *steps, int64_t base_rev, struct error *ret_error)
{
    enum status st = store_rollout(d, steps, base_rev, ret_error);

    if (st != ST_OK) {
        lease_keeper_revoke(&d->lease);
        d->driver_rev = 0;
    }
    return st;
}

/* ---- resuming ---- */

enum status driver_take_over(struct driver *d, const struct plan *running, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0}, hosts = {0};

    d->plan.id = running->id;
    d->plan.hold_s = running->hold_s;
    lease_keeper_adopt(&d->lease, d->client, running->lease, running->hold_s);
    add_condition(d->roster->prefix, PART_PLAN, d->plan.id, &request);
    add_put(d, d->roster->prefix, PART_DRIVER, NO_END, &request);
    RETURN_IF_ERROR(send_txn(d, &request, &d->driver_rev, ret_error));
    if (!d->driver_rev)
        return error_set(ret_error, ST_BUSY, "the rollout of these files has just ended; run the command again");
    RETURN_IF_ERROR(
        plan_read_chunks(d->client, d->roster->prefix, d->lease.id, ROSTER_FIRST_CHUNK, ROSTER_CHUNKS_MAX, 0, &hosts, ret_error));
    roster_decode(d->roster, buf_slice(&hosts));
    return ST_OK;
}

static void take_ticket(struct participant *p, struct ticket t)
{
    if (t.plan_id != p->site->plan_id || (t.kind != TICKET_ADMITTED && t.kind != TICKET_WITHDRAWN))
        return;
    p->role = t.kind == TICKET_ADMITTED ? ROLE_ADMITTED : ROLE_FAILED;
    p->is_exposed = true;
    p->ticket_rev = t.rev;
    p->admitted_rev = p->site->plan_id;
}

enum status driver_resume(struct driver *d, const struct step_list *steps, int64_t base_rev, struct error *ret_error)
{
    struct roster *r = d->roster;
    CLEANUP(free_cleanup) struct slice *keys = mem_alloc((r->count + 1) * sizeof *keys);
    CLEANUP(key_set_fini) struct key_set tickets = {0};
    CLEANUP(buf_fini) struct buf key = {0};
    size_t count = 0;

    RETURN_IF_ERROR(ensure_plans(d, steps, base_rev, ret_error));
    key_set_init(&tickets);
    for (const struct participant *p = r->hosts; p < r->hosts + r->count; p++) {
        plan_ticket_key(p->site->prefix, p->name, &key);
        if (p->site->plan_id)
            keys[count++] = arena_copy(&tickets.arena, buf_slice(&key));
    }
    RETURN_IF_ERROR(key_set_read_each(&tickets, d->client, keys, count, ret_error));
    for (struct participant *p = r->hosts; p < r->hosts + r->count; p++) {
        plan_ticket_key(p->site->prefix, p->name, &key);
        take_ticket(p, ticket_decode(key_set_find(&tickets, buf_slice(&key))));
    }
    return ST_OK;
}

/* ---- driving ---- */

static enum status write_progress(struct driver *d, const struct plan_progress *progress, struct error *ret_error)
{
    const struct roster *r = d->roster;
    CLEANUP(buf_fini) struct buf request = {0}, value = {0};
    int64_t rev = 0;

    plan_progress_encode(progress, &value);
    for (size_t i = 0; i < r->site_count; i++) {
        if (r->sites[i]->plan_id)
            add_put(d, r->sites[i]->prefix, PART_PROGRESS, buf_slice(&value), &request);
        if (buf_len(&request) && (i + 1 == r->site_count || (i + 1) % PUTS_PER_TXN == 0))
            RETURN_IF_ERROR(send_as_driver(d, &request, &rev, ret_error));
    }
    d->progress = *progress;
    return ST_OK;
}

/* Writes up to PUTS_PER_TXN tickets from the host *next on, and moves *next after the last of them. */
static enum status write_tickets(struct driver *d, size_t *next, struct error *ret_error)
{
    struct participant *batch[PUTS_PER_TXN];
    CLEANUP(buf_fini) struct buf key = {0}, value = {0}, request = {0};
    size_t count = 0;
    int64_t rev = 0;

    for (; *next < d->roster->count && count < PUTS_PER_TXN; ++*next) {
        struct participant *p = &d->roster->hosts[*next];
        if (!p->due)
            continue;
        plan_ticket_key(p->site->prefix, p->name, &key);
        buf_clear(&value);
        ticket_encode(p->site->plan_id, p->due, &value);
        txn_put(&request, TXN_THEN, buf_slice(&key), buf_slice(&value), d->lease.id);
        batch[count++] = p;
    }
    if (!count)
        return ST_OK;
    RETURN_IF_ERROR(send_as_driver(d, &request, &rev, ret_error));
    for (size_t i = 0; rev && i < count; i++) {
        if (batch[i]->due == TICKET_ADMITTED && !batch[i]->admitted_rev)
            batch[i]->admitted_rev = rev;
        batch[i]->ticket_rev = rev;
        batch[i]->due = TICKET_NONE;
    }
    return ST_OK;
}

static enum status write_due(struct driver *d, const struct plan_progress *progress, struct error *ret_error)
{
    if (memcmp(progress, &d->progress, sizeof *progress) != 0)
        RETURN_IF_ERROR(write_progress(d, progress, ret_error));
    for (size_t next = 0; next < d->roster->count;)
        RETURN_IF_ERROR(write_tickets(d, &next, ret_error));
    return ST_OK;
}

/* If the lease is gone, so is the plan, and the next driver_check says that. */
enum status driver_write(struct driver *d, const struct plan_progress *progress, struct error *ret_error)
{
    enum status st = write_due(d, progress, ret_error);

    return st == ST_LEASE_NOT_FOUND ? ST_OK : st;
}

enum status driver_check(struct driver *d, struct buf *ret_reason, struct error *ret_error)
{
    CLEANUP(stored_plan_fini) struct stored_plan s = {0};

    RETURN_IF_ERROR(stored_plan_read(&s, d->client, d->roster->prefix, ret_error));
    if (s.plan.id != d->plan.id) {
        buf_append_text(ret_reason, "it was aborted, or its lease expired");
        return ST_OK;
    }
    if (s.driver_rev != d->driver_rev) {
        d->driver_rev = 0;
        return error_set(ret_error, ST_STALE, "another raftctl publish of the same files has taken over this rollout");
    }
    if (!s.is_current)
        buf_append_text(ret_reason, "another writer changed the directory (see raftctl log)");
    return ST_OK;
}

/* ---- ending ---- */

static bool has_write(const struct step_list *steps, struct slice key)
{
    for (size_t i = 0; i < steps->count; i++)
        if (steps->list[i]->n_success && slice_equal(slice_of_field(steps->list[i]->success[0]->key), key))
            return true;
    return false;
}

/* A publication leaves only its own files, so it deletes those that editors have added during the waves. */
static void rebase(struct changes *ch, const struct key_set *now)
{
    for (size_t i = 0; i < now->count; i++) {
        struct slice key = key_of(now->list[i]);
        if (editor_file_is_key(now, key) && !key_set_find(ch->base, key) && !has_write(&ch->steps, key)) {
            step_list_begin(&ch->steps, false);
            step_list_delete(&ch->steps, key);
        }
    }
    changes_rebase(ch, now);
}

/* Commits on top of `now` if only the files of editors distinguish that from the base. Otherwise the original conditions decide. */
static enum status commit_on(const struct listing *now, struct recording *g, struct changes *ch, int64_t *ret_rev, struct error *ret_error)
{
    const struct key_set *base = ch->base;
    size_t head_writes = ch->head.list[0]->n_success;
    enum status st;

    if (editor_files_hash_others(&now->keys) == editor_files_hash_others(base) && !note_exists_after(now, base->rev))
        rebase(ch, &now->keys);
    st = recording_commit(g, ch, ret_rev, ret_error);
    changes_rebase(ch, base);
    ch->head.list[0]->n_success = head_writes; /* a staged commit adds its pending key */
    return st;
}

/* An editor can write between the listing and the commit, so the commit is repeated as long as the tree keeps changing. */
enum status driver_promote(const struct driver *d, struct recording *g, struct changes *ch, int64_t *ret_rev, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};
    struct tree_version tried = {0};

    plan_key(d->roster->prefix, PART_DRIVER, &key);
    step_list_if_rev(&ch->head, buf_slice(&key), NO_END, d->driver_rev);
    plan_add_deletion(PART_PLAN, d->plan.id, ch);
    *ret_rev = 0;
    for (unsigned i = 0; !*ret_rev && i < PROMOTION_ATTEMPTS_MAX; i++) {
        CLEANUP(listing_fini) struct listing now = {0};

        if (listing_read(&now, d->client, ch->directory, 0, ret_error) != ST_OK) /* the commit reports a failure of the store */
            return recording_commit(g, ch, ret_rev, ret_error);
        if (i && now.version.changed_rev == tried.changed_rev && now.version.key_count == tried.key_count)
            break;
        tried = now.version;
        RETURN_IF_ERROR(commit_on(&now, g, ch, ret_rev, ret_error));
    }
    return ST_OK;
}

enum status driver_stop(struct driver *d, struct error *ret_error)
{
    int64_t rev = 0;
    CLEANUP(changes_fini) struct changes ch = {0};

    changes_init(&ch, d->roster->prefix, false);
    plan_add_deletion(PART_DRIVER, d->driver_rev, &ch);
    RETURN_IF_ERROR(changes_commit(&ch, d->client, &rev, ret_error));
    if (rev)
        lease_keeper_revoke(&d->lease);
    d->driver_rev = 0;
    return ST_OK;
}
