/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/changes.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "common/mem.h"
#include "ctl/client/lease_probe.h"
#include "ctl/client/staged_commit.h"
#include "ctl/client/txn_batch.h"
#include "ctl/tree/path.h"
#include "proto/attributes.h"
#include "proto/pending.h"

#define TXN_PARTS_CEILING (3 * (size_t)TXN_OPS_CEILING) /* the most conditions and operations that any member accepts */
#define NESTING_PARTS 3                                 /* a nested transaction and two writes */
#define EXPIRING_PARTS 4                /* for an expiring file: another nested transaction, its comparison and two deletes */
#define EXPIRING_BYTES_MAX (256u << 10) /* of the expiring files in a staged rollback, which its pending key holds */
#define EXPIRING_FILES_MAX 500u
#define REMOVALS_FACTOR 2u /* beyond those limits and up to this multiple, it only removes what has replaced them */

#define ETCD_TXN_BYTES_CEILING                                                                                                             \
    (256u << 20) /* far beyond any practical --max-request-bytes; encoding a transaction copies it several times */

void changes_init(struct changes *ch, struct slice directory, bool is_dry_run)
{
    *ch = (struct changes){.directory = directory, .permitted = directory, .is_dry_run = is_dry_run};
    step_list_init(&ch->head);
    step_list_init(&ch->steps);
    step_list_init(&ch->rollback);
    step_list_begin(&ch->head, true);
}

void changes_fini(struct changes *ch)
{
    step_list_fini(&ch->head);
    step_list_fini(&ch->steps);
    step_list_fini(&ch->rollback);
}

void changes_require_unchanged(struct changes *ch, const struct key_set *base, struct slice from, struct slice end)
{
    ch->base = base;
    step_list_if_unchanged(&ch->head, from, end, base->rev, key_set_lower_bound(base, end) - key_set_lower_bound(base, from));
}

static bool requires_unchanged(const Raftfs__Condition *c)
{
    return c->min_rev != c->max_rev;
}

static bool is_of_tree(const struct changes *ch, struct slice key)
{
    return slice_has_prefix(key, ch->directory) || slice_has_prefix(key, slice_of(ATTRIBUTE_KEY_BEGIN, sizeof ATTRIBUTE_KEY_BEGIN - 1));
}

void changes_rebase(struct changes *ch, const struct key_set *base)
{
    const Raftfs__Step *head = ch->head.list[0];

    ch->base = base;
    for (size_t i = 0; i < head->n_conditions; i++) {
        Raftfs__Condition *c = head->conditions[i];
        if (!requires_unchanged(c) || !is_of_tree(ch, slice_of_field(c->key)))
            continue;
        c->max_rev = base->rev;
        c->min_keys =
            (int64_t)(key_set_lower_bound(base, slice_of_field(c->range_end)) - key_set_lower_bound(base, slice_of_field(c->key)));
    }
}

/* ---- as a transaction ---- */

static void encode_conditions(const Raftfs__Step *s, struct buf *txn)
{
    for (size_t i = 0; i < s->n_conditions; i++) {
        const Raftfs__Condition *c = s->conditions[i];
        if (requires_unchanged(c))
            txn_if_all_older(txn, slice_of_field(c->key), slice_of_field(c->range_end), c->max_rev + 1);
        else
            txn_if_all_mod(txn, slice_of_field(c->key), slice_of_field(c->range_end), c->max_rev);
    }
}

/* The lease is that of the first write. */
static void encode_writes(Raftfs__Write *const *writes, size_t count, int64_t lease, enum txn_branch branch, struct buf *txn)
{
    for (size_t i = 0; i < count; i++)
        if (writes[i]->remove)
            txn_delete(txn, branch, slice_of_field(writes[i]->key), NO_END);
        else
            txn_put(txn, branch, slice_of_field(writes[i]->key), slice_of_field(writes[i]->value), i ? 0 : lease);
}

/* Appends a step that is not required, as a nested transaction if it has conditions. */
static void encode_optional(const Raftfs__Step *s, struct buf *txn)
{
    struct buf nested = {0}, *out = s->n_conditions ? &nested : txn;

    encode_conditions(s, out);
    encode_writes(s->success, s->n_success, step_lease(s), TXN_THEN, out);
    encode_writes(s->failure, s->n_failure, 0, TXN_ELSE, out);
    if (s->n_conditions)
        txn_nest(txn, TXN_THEN, buf_slice(&nested));
    buf_fini(&nested);
}

static struct slice file_of(const Raftfs__Step *s)
{
    return slice_of_field(s->success[0]->key);
}

/* Appends the step of a stored rollback that has a lease, in the form of proto/pending.h. */
static void encode_expiring(const Raftfs__Step *s, struct buf *txn)
{
    CLEANUP(buf_fini) struct buf step = {0}, file = {0};
    CLEANUP(step_list_fini) struct step_list removal = {0};

    step_list_init(&removal);
    step_list_add_removal(&removal, s, true);
    txn_if_lease(&file, file_of(s), step_lease(s));
    encode_writes(s->success, s->n_success, 0, TXN_THEN, &file);
    encode_writes(removal.list[0]->success, removal.list[0]->n_success, 0, TXN_ELSE, &file);
    encode_conditions(s, &step);
    txn_nest(&step, TXN_THEN, buf_slice(&file));
    txn_nest(txn, TXN_THEN, buf_slice(&step));
}

/* What the changes do to a key of the base. */
struct base_key {
    bool is_guarded; /* it is in a range that must be unchanged */
    bool is_deleted;
    bool follows_put; /* a put lies between it and the previous key */
};

/* Leaves the deletion of guarded keys to add_guarded. */
static void add_step(const struct changes *ch, const Raftfs__Step *s, struct base_key *marks, struct txn_batch *batch)
{
    if (s->n_conditions && !s->required) {
        encode_optional(s, &batch->writes);
        return;
    }
    encode_conditions(s, &batch->conditions);
    for (size_t i = 0; i < s->n_success; i++) {
        struct slice key = slice_of_field(s->success[i]->key);
        struct base_key *mark = &marks[ch->base ? key_set_lower_bound(ch->base, key) : 0];
        if (!s->success[i]->remove) {
            txn_batch_put(batch, key, slice_of_field(s->success[i]->value), i ? 0 : step_lease(s));
            mark->follows_put = true;
        } else if (mark->is_guarded && key_set_find(ch->base, key)) {
            mark->is_deleted = true;
        } else {
            txn_batch_delete(batch, key, NO_END);
        }
    }
}

/*
 * Adds the keys [first, end) of a range that must be unchanged. A transaction cannot count keys, so each that remains needs a condition,
 * except for stamps. No unknown key can lie between neighbours, so one operation deletes a run of them.
 */
static void add_guarded(const struct key_set *base, const struct base_key *marks, size_t first, size_t end, struct txn_batch *batch)
{
    CLEANUP(buf_fini) struct buf run_end = {0};

    for (size_t i = first; i < end; i++) {
        struct slice key = key_of(base->list[i]), directory, component;
        if (!marks[i].is_deleted && !attributes_stamp_owner(key, &directory, &component))
            txn_if_there(&batch->conditions, key);
        if (!marks[i].is_deleted)
            continue;
        while (i + 1 < end && marks[i + 1].is_deleted && !marks[i + 1].follows_put)
            i++;
        buf_clear(&run_end);
        buf_append_slice(&run_end, key_of(base->list[i]));
        buf_append_byte(&run_end, 0);
        txn_batch_delete(batch, key, buf_slice(&run_end));
    }
}

static size_t first_guarded(const struct changes *ch, const Raftfs__Condition *c)
{
    return key_set_lower_bound(ch->base, slice_of_field(c->key));
}

static void add_steps(const struct changes *ch, struct txn_batch *batch)
{
    const Raftfs__Step *head = ch->head.list[0];
    CLEANUP(free_cleanup) struct base_key *marks = mem_zero(((ch->base ? ch->base->count : 0) + 1) * sizeof *marks);

    for (size_t i = 0; i < head->n_conditions; i++)
        for (int64_t k = 0; k < head->conditions[i]->min_keys; k++)
            marks[first_guarded(ch, head->conditions[i]) + (size_t)k].is_guarded = true;
    add_step(ch, head, marks, batch);
    for (size_t i = 0; i < ch->steps.count; i++)
        add_step(ch, ch->steps.list[i], marks, batch);
    for (size_t i = 0; i < head->n_conditions; i++)
        if (head->conditions[i]->min_keys > 0) {
            size_t first = first_guarded(ch, head->conditions[i]);
            add_guarded(ch->base, marks, first, first + (size_t)head->conditions[i]->min_keys, batch);
        }
}

/* Adds the rollback key. The members nest its value in another transaction. */
static enum status add_rollback(const struct changes *ch, struct txn_batch *batch, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0}, txn = {0};
    size_t parts = NESTING_PARTS;

    for (size_t i = 0; i < ch->rollback.count; i++)
        parts += NESTING_PARTS + ch->rollback.list[i]->n_conditions + (step_lease(ch->rollback.list[i]) ? EXPIRING_PARTS : 0);
    if (parts > TXN_PARTS_CEILING)
        return error_set(ret_error, ST_TOO_MANY_OPS,
                         "--confirm: %zu files and directories change, too many for one rollback; publish one subdirectory at a time, or "
                         "without --confirm",
                         ch->rollback.count);
    for (size_t i = 0; i < ch->rollback.count; i++)
        if (step_lease(ch->rollback.list[i]))
            encode_expiring(ch->rollback.list[i], &txn);
        else
            encode_optional(ch->rollback.list[i], &txn);
    pending_key(ch->directory, ch->confirm_seconds, &key);
    txn_batch_put(batch, buf_slice(&key), buf_slice(&txn), 0);
    return ST_OK;
}

static enum status commit_txn(const struct changes *ch, struct leased_put *extra, struct client *c, int64_t *ret_rev,
                              struct error *ret_error)
{
    CLEANUP(txn_batch_fini) struct txn_batch batch = {.key = ch->permitted, .is_dry_run = ch->is_dry_run};

    if (extra)
        extra->is_written = false;
    if (ch->confirm_seconds)
        RETURN_IF_ERROR(add_rollback(ch, &batch, ret_error));
    add_steps(ch, &batch);
    if (extra) {
        txn_if_mod(&batch.conditions, extra->key, extra->old_rev);
        txn_put(&batch.writes, TXN_THEN, extra->key, extra->value, extra->lease);
    }
    RETURN_IF_ERROR(txn_batch_commit(&batch, c, ret_rev, ret_error));
    if (extra)
        extra->is_written = *ret_rev != 0;
    return ST_OK;
}

/* ---- as a staged commit, whose steps cannot name a lease ---- */

struct split {
    struct step_list steps, rollback; /* for the staged commit */
    struct step_list leased;          /* the steps that follow it */
    struct buf expiring;              /* the part of the rollback that is stored as a transaction */
    size_t expiring_count;            /* its steps */
    size_t expiring_bytes_max;
};

static void split_fini(struct split *p)
{
    step_list_fini(&p->steps);
    step_list_fini(&p->rollback);
    step_list_fini(&p->leased);
    buf_fini(&p->expiring);
}

static void warn_of_file(const Raftfs__Step *s, const char *effect, const char *reason)
{
    CLEANUP(buf_fini) struct buf path = {0};

    key_to_path(file_of(s), &path);
    fprintf(stderr, "raftctl: warning: %s %s, because %s\n", buf_text(&path), effect, reason);
}

/* Returns whether the step at this index takes readers from a directory with an expiring file. The steps of files are sorted. */
static bool hides_expiring_file(const struct step_list *l, size_t at)
{
    if (!step_is_restriction(l->list[at]))
        return false;
    for (size_t i = at + 1; i < l->count && l->list[i]->n_conditions; i++) {
        if (!slice_has_prefix(slice_of_field(l->list[i]->conditions[0]->key), slice_of_field(l->list[at]->conditions[0]->key)))
            return false;
        if (step_lease(l->list[i]))
            return true;
    }
    return false;
}

/* Reserves space for a step in split.expiring, within so many times the limits for expiring files. */
static bool reserve_expiring(struct split *p, size_t bytes, size_t factor)
{
    if (p->expiring_count >= factor * EXPIRING_FILES_MAX || buf_len(&p->expiring) + bytes > factor * p->expiring_bytes_max)
        return false;
    p->expiring_count++;
    return true;
}

/*
 * The chunks must not delete a file that has replaced an expiring one. That is no restore, so it would fail the whole rollback of a
 * publisher that has lost its permission (raftd/state/auth/rollback_rules.h).
 */
static void split_expiring(const Raftfs__Step *s, bool warns, struct split *p)
{
    CLEANUP(step_list_fini) struct step_list removal = {0};
    const char *effect = "would not return with the automatic rollback";

    step_list_add_removal(&p->rollback, s, false);
    if (reserve_expiring(p, raftfs__step__get_packed_size(s), 1)) {
        encode_expiring(s, &p->expiring);
        return;
    }
    step_list_init(&removal);
    step_list_add_removal(&removal, s, true);
    if (removal.list[0]->n_success && reserve_expiring(p, raftfs__step__get_packed_size(removal.list[0]), REMOVALS_FACTOR))
        encode_optional(removal.list[0], &p->expiring);
    else if (removal.list[0]->n_success)
        effect = "would stay as published after the automatic rollback";
    if (warns)
        warn_of_file(s, effect, "that has no space for more expiring files");
}

static void split_rollback(const struct changes *ch, bool warns, struct split *p)
{
    step_list_fini(&p->rollback);
    step_list_init(&p->rollback);
    buf_clear(&p->expiring);
    p->expiring_count = 0;
    p->rollback.restores = ch->rollback.restores;
    for (size_t i = 0; i < ch->rollback.count; i++) {
        Raftfs__Step *s = ch->rollback.list[i];
        if (step_lease(s)) {
            split_expiring(s, warns, p);
            continue;
        }
        step_list_borrow(&p->rollback, s);
        /* Expiring files return before the commit, so their directory must be private by then. Without space, none of them follows. */
        if (hides_expiring_file(&ch->rollback, i) && reserve_expiring(p, 0, 1))
            encode_optional(s, &p->expiring);
    }
}

/* The staged commit keeps the conditions of the steps that it leaves out. */
static void split_init(struct split *p, const struct changes *ch, struct client *c)
{
    step_list_init(&p->steps);
    step_list_init(&p->rollback);
    step_list_init(&p->leased);
    p->steps.restores = ch->steps.restores;
    for (size_t i = 0; i < ch->steps.count; i++) {
        Raftfs__Step *s = ch->steps.list[i];
        step_list_borrow(step_lease(s) ? &p->leased : &p->steps, s);
        if (step_lease(s))
            step_list_add_removal(&p->steps, s, false);
    }
    for (p->expiring_bytes_max = EXPIRING_BYTES_MAX; p->expiring_bytes_max; p->expiring_bytes_max /= 2) {
        split_rollback(ch, false, p);
        if (!buf_len(&p->expiring) || !staged_commit_is_too_large(c, ch->directory, buf_slice(&p->expiring)))
            break;
    }
    split_rollback(ch, !ch->is_dry_run, p);
}

/* Skips the steps whose files have changed again. */
static enum status commit_optional(Raftfs__Step *const *steps, size_t count, struct client *c, struct error *ret_error)
{
    CLEANUP(txn_batch_fini) struct txn_batch batch = {0};
    int64_t rev = 0;

    for (size_t i = 0; i < count; i++)
        encode_optional(steps[i], &batch.writes);
    return txn_batch_commit(&batch, c, &rev, ret_error);
}

/* The staged commit is in effect, so a failure only leaves files out. A refusal splits the steps, to find those that cause it. */
static void commit_leased(Raftfs__Step *const *steps, size_t count, struct client *c)
{
    CLEANUP(step_list_fini) struct step_list removal = {0};
    struct error why;
    enum status st = commit_optional(steps, count, c, &why);

    step_list_init(&removal);
    if (count > 1 && (lease_is_refusal(st) || status_has_rule(st, RETRY_SMALLER))) {
        commit_leased(steps, count / 2, c);
        commit_leased(steps + count / 2, count - count / 2, c);
    } else if (lease_is_refusal(st)) {
        warn_of_file(steps[0], "is not restored", lease_explain_refusal(st));
        step_list_add_removal(&removal, steps[0], true);
        if (removal.list[0]->n_success && commit_optional(removal.list, 1, c, &why) != ST_OK)
            warn_of_file(steps[0], "may still exist", why.text);
    } else {
        for (size_t i = 0; st != ST_OK && i < count; i++)
            warn_of_file(steps[i], "may not be restored", why.text);
    }
}

static enum status commit_staged(struct changes *ch, struct client *c, int64_t *ret_rev, struct error *ret_error)
{
    CLEANUP(split_fini) struct split p = {0};
    struct staged_commit s = {ch->directory, &ch->head, &p.steps, &p.rollback, ch->confirm_seconds, ch->is_dry_run, ch->is_rollback, {0}};

    split_init(&p, ch, c);
    s.expiring = buf_slice(&p.expiring);
    ch->was_staged = true;
    if (ch->extra && !ch->extra->old_rev && rpc_revoke_lease(c, ch->extra->lease, NULL) == ST_OK)
        ch->extra->lease = 0;
    RETURN_IF_ERROR(staged_commit_run(&s, c, ret_rev, ret_error));
    if (*ret_rev && p.leased.count && !ch->is_dry_run)
        commit_leased(p.leased.list, p.leased.count, c);
    return ST_OK;
}

/* ---- choosing the encoding ---- */

static size_t packed_bytes(const struct step_list *steps)
{
    size_t bytes = 0;

    for (size_t i = 0; i < steps->count; i++)
        bytes += raftfs__step__get_packed_size(steps->list[i]);
    return bytes;
}

/* Returns whether the changes exceed every transaction limit that raftd can have. Each deletion may save the condition of a guarded key. */
static bool needs_staging(const struct changes *ch)
{
    size_t parts = ch->base ? ch->base->count : 0, saved = 0, bytes = packed_bytes(&ch->steps) + packed_bytes(&ch->rollback);

    for (size_t i = 0; i < ch->steps.count; i++) {
        const Raftfs__Step *s = ch->steps.list[i];
        if (ch->base && s->n_success && s->success[0]->remove)
            saved++;
        else
            parts++;
    }
    return parts > TXN_PARTS_CEILING + saved || bytes > (size_t)REQUEST_BYTES_CEILING;
}

static bool has_unusable_lease(const struct step_list *steps, struct client *c)
{
    CLEANUP(free_cleanup) struct lease_use *uses = mem_alloc((steps->count + 1) * sizeof *uses);
    struct error ignored; /* the caller reports the failure of its commit */
    size_t count = 0;

    for (size_t i = 0; i < steps->count; i++)
        if (step_lease(steps->list[i]) && step_lease(steps->list[i]) != LEASE_KEPT)
            uses[count++] = (struct lease_use){.lease = step_lease(steps->list[i]), .key = file_of(steps->list[i])};
    if (lease_probe(c, uses, count, &ignored) != ST_OK)
        return false;
    for (size_t i = 0; i < count; i++)
        if (uses[i].refusal != ST_OK)
            return true;
    return false;
}

static bool may_be_about_extra(enum status st)
{
    return status_has_rule(st, RETRY_SMALLER) || st == ST_INDEX_FULL || st == ST_NO_SPACE || st == ST_CHUNK_LIMIT || st == ST_LEASE_LIMIT ||
           st == ST_LEASE_NOT_FOUND || st == ST_PERMISSION_DENIED;
}

enum status changes_commit(struct changes *ch, struct client *c, int64_t *ret_rev, struct error *ret_error)
{
    enum status st;

    if (needs_staging(ch) && staged_commit_is_supported(c))
        return commit_staged(ch, c, ret_rev, ret_error);
    if (ch->base && !ch->base->is_raftd && packed_bytes(&ch->steps) > ETCD_TXN_BYTES_CEILING)
        return txn_batch_explain_large_txn(packed_bytes(&ch->steps), ST_REQUEST_TOO_LARGE, ret_error);
    st = commit_txn(ch, ch->extra, c, ret_rev, ret_error);
    if (status_has_rule(st, RETRY_SMALLER) && ch->steps.count && staged_commit_is_supported(c))
        return commit_staged(ch, c, ret_rev, ret_error);
    if (lease_is_refusal(st) && has_unusable_lease(&ch->steps, c)) {
        *ret_rev = 0;
        return ST_OK;
    }
    return ch->extra && may_be_about_extra(st) ? commit_txn(ch, NULL, c, ret_rev, ret_error) : st;
}

/* A transaction that is too large becomes a staged commit, so the changes fit if that would. */
enum status changes_check_limits(const struct changes *ch, struct client *c, struct error *ret_error)
{
    struct changes probe = *ch; /* borrows the lists, which a dry run only reads */
    int64_t rev = 0;

    probe.is_dry_run = true;
    if (staged_commit_is_supported(c) && commit_staged(&probe, c, &rev, ret_error) == ST_OK)
        return ST_OK;
    return changes_commit(&probe, c, &rev, ret_error);
}
