/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/follow/update.h"

#include "ctl/rollout/plan/keep_lease.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/sync/follow/deploy.h"
#include "ctl/sync/switch/install.h"
#include "ctl/sync/state/past_signatures.h"
#include "ctl/sync/prepare/render.h"
#include "ctl/sync/store/editor_filter.h"
#include "ctl/tree/editor_files.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "proto/attributes.h"

void updater_fini(struct updater *u)
{
    unproven_fini(&u->unproven);
    trust_fini(&u->trust);
    listing_cache_clear(&u->listings);
}

static struct slice file_key(const struct updater *u)
{
    struct slice prefix = u->mirror->options.prefix;

    return slice_of(prefix.data, prefix.len - 1);
}

struct slice update_prefix(const struct updater *u)
{
    return u->mirror->layout == LAYOUT_FILE && file_key(u).len ? parent_prefix(file_key(u)) : u->mirror->options.prefix;
}

/*
 * If PATH is both a key and a directory, it is the directory. A user with access to a directory need not have any to the key. A file that was
 * never installed decides nothing for good, or a stray key would lock the host out.
 */
enum status update_find_layout(struct updater *u, struct slice *ret_key, struct error *ret_error)
{
    struct mirror *m = u->mirror;
    struct key_set keys;
    size_t file_count;
    enum status st;

    *ret_key = slice_of(NULL, 0);
    u->is_file_assumed &= !m->current.count && m->machine.phase == PHASE_IDLE;
    if ((m->layout != LAYOUT_UNKNOWN && !u->is_file_assumed) || !file_key(u).len)
        return ST_OK;
    key_set_init(&keys);
    keys.is_keys_only = true;
    st = key_set_read(&keys, u->client, file_key(u), slice_of(NULL, 0), ret_error);
    file_count = keys.count;
    if (st == ST_OK && (file_count || u->is_file_assumed))
        st = listing_read_prefix(&keys, u->client, m->options.prefix, ret_error);
    if (st == ST_OK) {
        u->is_file_assumed = (file_count || u->is_file_assumed) && keys.count == file_count;
        m->layout = u->is_file_assumed ? LAYOUT_FILE : LAYOUT_UNKNOWN;
    }
    if (st == ST_OK && !u->is_file_assumed)
        *ret_key = file_key(u);
    key_set_fini(&keys);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

/* ---- planning ---- */

static enum status read_listing(struct updater *u, struct listing *l, struct error *ret_error)
{
    if (u->doubts_listings)
        listing_cache_clear(&u->listings);
    u->doubts_listings = false;
    return listing_cache_read(&u->listings, l, u->client, update_prefix(u), 0, ret_error);
}

/* An absent tree is more likely a typing error or an accident than a wish for an empty directory. */
static enum status reject_absent(struct mirror *m, struct error *ret_error)
{
    struct buf path = {0};

    key_to_path(m->options.prefix, &path);
    if (m->layout == LAYOUT_FILE)
        error_set(ret_error, ST_NOT_FOUND, "%.*s is not a file in the store, but %s is one; check PATH, or publish it",
                  (int)buf_len(&path) - 1, buf_text(&path), buf_text(&m->path));
    else
        error_set(ret_error, ST_NOT_FOUND, "%s is not a directory in the store; check PATH, or publish it%s", buf_text(&path),
                  m->layout == LAYOUT_UNKNOWN ? "" : "; if it is one file, give the local file instead of its directory");
    buf_fini(&path);
    return ST_NOT_FOUND;
}

/* The render command finds the file under its name in the store. */
static enum status select_file(struct updater *u, struct manifest *plan, struct error *ret_error)
{
    for (size_t i = 1; i < plan->count; i++) {
        const struct manifest_entry *e = &plan->entries[i];
        if (e->kv && slice_equal(key_of(e->kv), file_key(u)) && !strchr(e->path, '/')) {
            manifest_keep_one(plan, e, *u->render.command ? e->path : buf_text(&u->mirror->name));
            return ST_OK;
        }
    }
    return reject_absent(u->mirror, ret_error);
}

/* Every tree of the store and every candidate passes here before anything is fetched. `lease` is that of a candidate's plan. */
static enum status make_plan(struct updater *u, const struct listing *l, int64_t lease, bool is_check_only, struct build *b,
                             struct error *ret_error)
{
    struct mirror *m = u->mirror;
    struct manifest *plan = b->plan;
    enum status st = l->first_file < l->keys.count ? manifest_plan(plan, l, update_prefix(u), ret_error) : reject_absent(m, ret_error);

    plan->prefix = m->options.prefix;
    if (st == ST_OK && !u->trust.allowed_signers)
        st = editor_filter_apply(b, *u->render.command, u->applied_read_rev, ret_error);
    if (st == ST_OK)
        st = trust_verify(&u->trust, &(struct trust_query){l, &u->listings, update_prefix(u), lease, is_check_only}, b, ret_error);
    u->doubts_listings |= st != ST_OK && !b->is_store_error && !lease;
    if (st == ST_OK && m->layout == LAYOUT_UNKNOWN)
        m->layout = m->options.is_in_place ? LAYOUT_IN_PLACE : LAYOUT_EXCHANGE;
    return st == ST_OK && m->layout == LAYOUT_FILE ? select_file(u, plan, ret_error) : st;
}

/* ---- applying ---- */

/* Sets b->is_changed. `name` is the directory that holds b->plan. */
static enum status render_and_deploy(struct updater *u, struct build *b, const char *name, enum deploy_mode mode, struct error *ret_error)
{
    struct manifest output;
    struct build rendered = {
        .mirror = u->mirror, .plan = &output, .read_rev = b->read_rev, .is_on_trial = b->is_on_trial, .keeps_changes = b->keeps_changes};
    struct error ignored;
    enum status st;

    manifest_init(&output);
    st = render_run(&u->render, u->mirror, name, b->plan, &output, ret_error);
    output.prefix = u->mirror->options.prefix;
    rendered.rendered_fd = walk_open_dir(u->mirror->state_fd, MIRROR_RENDERED);
    if (st == ST_OK && rendered.rendered_fd < 0)
        st = mirror_fail(u->mirror, "open", MIRROR_RENDERED, ret_error);
    if (st == ST_OK)
        st = deploy_run(&rendered, mode, &u->check, &u->reload, ret_error);
    walk_close(rendered.rendered_fd);
    (void)!mirror_discard(u->mirror, MIRROR_RENDERED, &ignored); /* or before the command runs again */
    manifest_fini(&output);
    b->is_changed = rendered.is_changed;
    b->is_repair = rendered.is_repair;
    b->keeps_changes = rendered.keeps_changes;
    return st;
}

static bool ends_trial(const struct updater *u)
{
    return u->trial.id && !u->unproven.marker.rev && u->mirror->current.rev != u->trial.proven_rev;
}

static void unmark_proven(struct manifest *current)
{
    for (size_t i = 0; i < current->count; i++)
        current->entries[i].is_proven = false;
}

/*
 * Any write ends a trial, and may delete files of its own. What --force has replaced comes back only for the files that the trial has
 * added, and only if its version was not published.
 */
static enum status mark_proven(struct updater *u, const struct listing *l, struct build *b, struct error *ret_error)
{
    struct mirror *m = u->mirror;
    struct manifest proven;
    bool has_originals = false, was_promoted = false;
    enum status st = ST_OK;

    for (size_t i = 1; i < m->current.count; i++)
        has_originals |= m->current.entries[i].original != 0;
    if (!has_originals || !ends_trial(u) || note_reverts(l, u->trial.proven_rev))
        return ST_OK;
    if (u->trial.is_candidate)
        st = unproven_was_promoted(u->client, update_prefix(u), u->trial.id, &was_promoted, ret_error);
    b->is_store_error = st != ST_OK;
    manifest_init(&proven);
    if (st == ST_OK && !u->trial.is_first && !walk_list(m->state_fd, MIRROR_PROVEN, &m->yield, &proven))
        st = mirror_fail(m, "read", MIRROR_PROVEN, ret_error);
    for (size_t i = 1; st == ST_OK && i < m->current.count; i++)
        m->current.entries[i].is_proven = was_promoted || manifest_find(&proven, m->current.entries[i].path);
    manifest_fini(&proven);
    return st;
}

/*
 * After a failed reload, sync goes back only to a version that is worth it: not to one that the service was failing on, and not to one
 * that is being rolled back or reverted. A retry does not count the harm of its own first attempt.
 */
static enum deploy_mode choose_mode(struct updater *u, const struct listing *l, int64_t rev)
{
    const struct mirror *m = u->mirror;

    if (rev != u->tried_rev)
        u->was_failing = u->request.is_unhealthy || m->machine.needs_reload;
    u->tried_rev = rev;
    if (ends_trial(u) || note_find_rolled_back(l, m->current.rev))
        return DEPLOY_RETURN;
    if (note_reverts(l, m->current.rev))
        return DEPLOY_REVERT;
    return u->was_failing ? DEPLOY_FINAL : DEPLOY_REVERSIBLE;
}

/* On success, b->is_changed says whether the target would change. */
static enum status check_only(struct updater *u, const struct listing *l, int64_t lease, struct build *b, struct error *ret_error)
{
    struct error ignored;
    enum status st = make_plan(u, l, lease, true, b, ret_error);

    if (st != ST_OK)
        return st;
    if (!*u->render.command)
        return deploy_run(b, DEPLOY_CHECK_ONLY, &u->check, &u->reload, ret_error);
    st = render_fetch(b, true, ret_error);
    if (st == ST_OK)
        st = render_and_deploy(u, b, b->is_changed ? MIRROR_CANDIDATE : MIRROR_SOURCE, DEPLOY_CHECK_ONLY, ret_error);
    (void)!mirror_discard(u->mirror, MIRROR_CANDIDATE, &ignored); /* or the next one replaces it */
    return st;
}

/* ---- restores ---- */

/* Returns the last write to what the host syncs. For one file, the rest of its directory does not count. */
static int64_t last_write_rev(const struct updater *u, const struct listing *l)
{
    const Mvccpb__KeyValue *file, *attributes;
    struct buf key = {0};

    if (u->mirror->layout != LAYOUT_FILE)
        return l->version.changed_rev;
    attributes_key(false, file_key(u), &key);
    file = key_set_find(&l->keys, file_key(u));
    attributes = key_set_find(&l->keys, buf_slice(&key));
    buf_fini(&key);
    if (!file)
        return 0;
    return attributes && attributes->mod_revision > file->mod_revision ? attributes->mod_revision : file->mod_revision;
}

/* Returns whether the target already has the files of the tree. If the store fails, it sets b->is_store_error and *ret_status. */
static bool has_tree(struct updater *u, const struct listing *l, struct build *b, enum status *ret_status, struct error *ret_error)
{
    struct manifest plan;
    struct build probe = *b;
    enum status st;

    manifest_init(&plan);
    plan.rev = b->plan->rev;
    probe.plan = &plan;
    st = check_only(u, l, 0, &probe, ret_error);
    manifest_fini(&plan);
    b->is_store_error = probe.is_store_error;
    if (b->is_store_error)
        *ret_status = st;
    return st == ST_OK && !probe.is_changed;
}

/*
 * A restored store reuses revisions, so the files get the revision 0. No rollout of the lost history can be confirmed any more, so a trial
 * ends first. The manifest changes last, so this is repeated after a crash.
 */
static enum status forget_history(struct updater *u, struct error *ret_error)
{
    struct mirror *m = u->mirror;
    enum status st = u->trial.id ? trial_return(&u->trial, m, &u->trust, &u->reload, ret_error) : ST_OK;

    u->is_rendered = false;
    u->left_candidate = u->tried_rev = u->applied_read_rev = 0;
    u->last_tree = (struct last_tree){0};
    u->repair = REPAIR_ALWAYS;
    return u->trial.id ? st : render_forget(m, ret_error);
}

/* Makes the state directory belong to the store's history. Earlier releases stored no cluster ID, so only the lease shows them a restore. */
static enum status join_history(struct updater *u, const struct listing *l, struct build *b, bool *ret_is_lost, struct error *ret_error)
{
    const struct tree_version *v = &l->version;
    struct manifest *current = &u->mirror->current;
    int64_t old_rev, keep_rev = 0;
    uint64_t old_id = current->cluster_id;
    bool is_lost = (old_id && old_id != v->cluster_id) || v->read_rev < current->rev || v->read_rev < u->tried_rev;
    bool needs_lease = (!old_id && current->count) || (is_lost && u->trial.id);
    enum status st = needs_lease ? keep_lease_read(u->client, v->read_rev, &keep_rev, ret_error) : ST_OK;

    b->is_store_error = st != ST_OK;
    is_lost |= keep_rev != 0;
    /* init has confirmed the backup's publications. A host that returned from one would keep files that are older than the backup. */
    if (u->trial.id && !u->unproven.is_candidate && last_write_rev(u, l) < keep_rev && has_tree(u, l, b, &st, ret_error))
        trial_end(&u->trial, u->mirror);
    *ret_is_lost = st == ST_OK && is_lost;
    if (*ret_is_lost)
        st = forget_history(u, ret_error);
    if (st != ST_OK || (!is_lost && old_id == v->cluster_id))
        return st;
    old_rev = current->rev;
    current->rev = is_lost ? 0 : old_rev;
    current->cluster_id = v->cluster_id;
    if (current->count)
        st = mirror_save(u->mirror, MIRROR_MANIFEST, current, ret_error);
    if (st != ST_OK) {
        current->rev = old_rev;
        current->cluster_id = old_id;
    }
    return st;
}

/* An editor also writes the stamp, as a deletion does. Without the history, both count as no write. */
static enum status find_write_since(struct updater *u, const struct listing *l, int64_t rev, bool *ret_exists, struct error *ret_error)
{
    struct listing then;
    enum status st;

    *ret_exists = last_write_rev(u, l) >= rev;
    if (!rev || !*ret_exists || u->mirror->layout == LAYOUT_FILE || note_exists_after(l, rev))
        return ST_OK;
    for (size_t i = 0; i < l->keys.count; i++)
        if (l->keys.list[i]->mod_revision >= rev && !editor_may_write(&l->keys, key_of(l->keys.list[i])))
            return ST_OK;
    st = listing_read(&then, u->client, update_prefix(u), rev, ret_error);
    *ret_exists = st == ST_OK && editor_files_hash_others(&then.keys) != editor_files_hash_others(&l->keys);
    listing_fini(&then);
    return st == ST_COMPACTED ? ST_OK : st;
}

/* Rejects a restored tree that would change files which the host is to keep. A candidate is a new change, and ends in those files. */
static enum status check_kept(struct updater *u, const struct listing *l, struct build *b, struct error *ret_error)
{
    const struct manifest *current = &u->mirror->current;
    int64_t keep_rev = 0;
    bool is_written = false;
    enum status st = ST_OK;

    if (current->count && !(u->trial.id ? u->trial.proven_rev : current->rev) && !u->trial.is_first && !u->unproven.is_candidate)
        st = keep_lease_read(u->client, l->version.read_rev, &keep_rev, ret_error);
    if (st == ST_OK)
        st = find_write_since(u, l, keep_rev, &is_written, ret_error);
    b->is_store_error = st != ST_OK;
    if (st != ST_OK || is_written)
        return st;
    u->unproven.keep.rev = keep_rev;
    buf_append_slice(&u->unproven.keep.key, KEEP_LEASE_KEY);
    if ((!u->trial.id && has_tree(u, l, b, &st, ret_error)) || st != ST_OK)
        return st;
    return error_set(ret_error, ST_STALE,
                     "the store was restored, and this host keeps its files until a publication changes them in the store; to load the "
                     "backup's files on all hosts, run raftctl leases revoke " KEEP_LEASE_NAME);
}

/* ---- updating ---- */

/*
 * A repair has no return, so a rollout that writes only other hosts' files must not cause one. Nor must the end of a rollout that the host
 * has rejected, missed or left already.
 */
static bool keeps_changes(const struct updater *u, const struct listing *l, const struct manifest *plan)
{
    int64_t current_rev = u->mirror->current.rev, changed_rev = l->version.changed_rev;
    bool is_unconcerned = u->repair == REPAIR_IF_WRITTEN && !u->unproven.is_candidate;

    for (size_t i = 0; is_unconcerned && i < plan->count; i++)
        is_unconcerned = plan->entries[i].mod_rev <= current_rev;
    return is_unconcerned || u->repair == REPAIR_NEVER || (u->trial.id && !u->unproven.marker.rev && current_rev == u->trial.proven_rev) ||
           (changed_rev > current_rev && note_find_rolled_back(l, changed_rev - 1));
}

static bool has_editor_files(const struct manifest *m)
{
    for (size_t i = 1; i < m->count; i++)
        if (manifest_is_editor_file(m, &m->entries[i]))
            return true;
    return false;
}

/* On success, b->is_changed says whether the target has changed. */
static enum status apply(struct updater *u, const struct listing *l, struct build *b, struct update *r, struct error *ret_error)
{
    struct mirror *m = u->mirror;
    enum status st = install_prepare(m, &u->reload, ret_error);
    enum deploy_mode mode;
    bool was_rendered;

    if (st == ST_OK)
        st = join_history(u, l, b, &r->has_found_restore, ret_error);
    if (st == ST_OK)
        st = check_kept(u, l, b, ret_error);
    if (st == ST_OK)
        st = mark_proven(u, l, b, ret_error);
    mode = choose_mode(u, l, b->plan->rev);
    b->is_on_trial = u->trial.id && m->current.rev != u->trial.proven_rev;
    was_rendered = u->is_rendered;
    /* A candidate that cuts the host off shortly after each reload could otherwise answer every ticket, and be promoted. */
    if (st == ST_OK && u->unproven.is_candidate && u->unproven.marker.rev == u->left_candidate)
        st = (*ret_error = u->left_reason).status;
    if (st == ST_OK)
        st = make_plan(u, l, u->unproven.lease, false, b, ret_error);
    b->keeps_changes = keeps_changes(u, l, b->plan);
    if (st == ST_OK && (!m->current.count || u->trial.is_first))
        st = trust_note_first(&u->trust, m, ret_error);
    if (st == ST_OK && u->unproven.marker.rev)
        st = trial_extend(&u->trial, m, &u->unproven, ret_error);
    u->has_plain_plan = st == ST_OK && !has_editor_files(b->plan);
    if (st != ST_OK)
        return st;
    if (!*u->render.command)
        return deploy_run(b, mode, &u->check, &u->reload, ret_error);
    u->is_rendered = false;
    st = render_fetch(b, false, ret_error);
    /* A new connection alone does not run the command, whose output may differ each time. */
    if (st == ST_OK && was_rendered && !b->is_changed && b->plan->rev <= m->current.rev && m->current.rev <= b->read_rev &&
        slice_equal(b->plan->signer, m->current.signer))
        u->is_rendered = mirror_scan(m, ret_error) == ST_OK && m->is_intact;
    if (st == ST_OK && !u->is_rendered)
        st = render_and_deploy(u, b, MIRROR_SOURCE, mode, ret_error);
    u->is_rendered = st == ST_OK;
    return st;
}

static struct build build_of(const struct updater *u, const struct listing *l, struct manifest *plan)
{
    return (struct build){.mirror = u->mirror,
                          .client = u->client,
                          .plan = plan,
                          .rendered_fd = -1,
                          .read_rev = l->version.read_rev,
                          .is_continuous = u->is_continuous};
}

/*
 * If the host rejects what the store has after a rollout has failed, it goes back to what it had. The store may have no tree then, or one that
 * the host had rejected before. Any writer can forge the note of a rollback, so the earlier version must still be trusted.
 */
static void end_trial(struct updater *u, const struct listing *l, bool is_rejected)
{
    struct mirror *m = u->mirror;
    int64_t failed_rev = is_rejected && m->machine.phase == PHASE_IDLE ? note_find_rolled_back(l, m->current.rev) : 0;
    struct error ignored; /* the rejection is reported, and the deadline or the retry brings another attempt */

    if (is_rejected && u->trial.id && m->current.rev != u->trial.proven_rev &&
        (u->trial.is_candidate || (m->current.rev == u->trial.id && !listing_has_write(l, u->trial.id)))) {
        (void)!trial_return(&u->trial, m, &u->trust, &u->reload, &ignored);
        u->repair = REPAIR_NEVER;
        return;
    }
    trial_end(&u->trial, m);
    if (failed_rev && m->current.is_first && trust_may_remove_first(&u->trust, m))
        (void)!deploy_nothing(m, &u->reload, &ignored);
    else if (failed_rev && !m->current.is_first)
        (void)!deploy_rewind(m, failed_rev, &u->trust, false, &u->reload, &ignored);
    if (m->current.rev < failed_rev && m->current.signature.len)
        past_signatures_add(m, m->current.signature, clock_wall_ns() / NS_PER_S, true);
}

static bool is_last_tree(const struct updater *u, const struct listing *l, uint64_t hash)
{
    const struct last_tree *last = &u->last_tree;

    return hash == last->hash && l->version.cluster_id == last->version.cluster_id && !note_exists_after(l, last->version.changed_rev);
}

/* Returns whether the update is due only to an editor. It would repeat the check and the reloads of a rejected version. */
static bool keeps_rejection(const struct updater *u, const struct listing *l, uint64_t hash)
{
    const struct last_tree *last = &u->last_tree;
    int64_t event_rev = u->request.event_rev;
    bool is_tree_event =
        event_rev != last->event_rev && (event_rev <= l->version.changed_rev || l->version.key_count != last->version.key_count);

    return last->rejection.status != ST_OK && !last->must_retry && is_tree_event && last->marker_rev == u->unproven.marker.rev &&
           is_last_tree(u, l, hash);
}

/* An open editor makes no new version. A new revision alone would run the render command, and end the return to the previous version. */
static int64_t choose_revision(const struct updater *u, const struct listing *l, uint64_t hash)
{
    int64_t rev = l->version.changed_rev;

    if (u->unproven.is_candidate)
        return u->unproven.marker.rev;
    if (u->request.event_rev > rev && u->request.event_rev <= l->version.read_rev)
        rev = u->request.event_rev;
    return u->last_tree.rev && rev > u->last_tree.rev && is_last_tree(u, l, hash) ? u->last_tree.rev : rev;
}

static void remember_tree(struct updater *u, const struct update *r, uint64_t hash)
{
    u->last_tree = (struct last_tree){.rev = u->unproven.is_candidate ? 0 : r->rev,
                                      .version = r->version,
                                      .hash = hash,
                                      .event_rev = u->request.event_rev,
                                      .marker_rev = u->unproven.marker.rev,
                                      .rejection = r->rejection};
}

static enum status update_from(struct updater *u, const struct listing *l, struct update *r, struct error *ret_error)
{
    struct manifest plan;
    struct build b = build_of(u, l, &plan);
    uint64_t hash = editor_files_hash_others(&l->keys);
    enum status st;

    *r = (struct update){.version = l->version, .rev = choose_revision(u, l, hash)};
    if (keeps_rejection(u, l, hash)) {
        r->is_skipped = true;
        r->rejection = u->last_tree.rejection;
        remember_tree(u, r, hash);
        return ST_OK;
    }
    manifest_init(&plan);
    plan.rev = r->rev;
    st = apply(u, l, &b, r, ret_error);
    if (st != ST_OK && !b.is_store_error)
        r->rejection = *ret_error;
    u->applied_read_rev = st == ST_OK && !u->unproven.is_candidate ? b.read_rev : 0;
    u->last_tree = (struct last_tree){0};
    if (u->has_plain_plan && !b.is_store_error)
        remember_tree(u, r, hash);
    unmark_proven(&u->mirror->current);
    manifest_fini(&plan);
    trust_end_update(&u->trust, u->mirror, st == ST_OK || u->mirror->current.rev == r->rev, !u->unproven.marker.rev);
    r->is_switched = st == ST_OK && b.is_changed;
    r->has_kept_changes = b.keeps_changes;
    r->fetched_count = b.fetched_count;
    u->doubts_listings |= st == ST_COMPACTED; /* also if a fetched file is not the listed one */
    u->is_continuous |= st == ST_OK;
    if (st == ST_OK)
        u->repair = REPAIR_IF_WRITTEN;
    if (st == ST_OK && u->trial.id && b.keeps_changes && !b.is_on_trial)
        trial_end(&u->trial, u->mirror); /* DIR still has the proven version */
    if (!u->unproven.marker.rev && u->trial.id && u->mirror->current.rev > u->trial.id && note_reverts(l, u->trial.proven_rev))
        trial_end(&u->trial, u->mirror); /* DIR has the revert, whatever its reload did */
    if (!u->unproven.marker.rev && !b.is_store_error)
        end_trial(u, l, st != ST_OK);
    return b.is_store_error ? st : ST_OK;
}

/* The host's last trial may have been confirmed just before the next change, or unseen. DIR is then the proven version. */
static enum status read_unproven(struct updater *u, struct listing *l, struct error *ret_error)
{
    enum status st = unproven_read(&u->unproven, u->client, update_prefix(u), u->host, l, ret_error);
    int64_t id = u->unproven.marker.rev, next_rev = id ? id : l->version.changed_rev;
    bool was_confirmed = false;

    if (st == ST_OK && u->trial.id && !u->trial.is_candidate && next_rev > u->trial.id && next_rev > u->mirror->current.rev &&
        (!u->mirror->current.cluster_id || u->mirror->current.cluster_id == l->version.cluster_id))
        st = id ? unproven_was_kept(u->client, update_prefix(u), u->trial.id, id - 1, &was_confirmed, ret_error)
                : unproven_was_replaced(u->client, update_prefix(u), l, u->trial.id, &was_confirmed, ret_error);
    if (was_confirmed)
        trial_end(&u->trial, u->mirror);
    if (u->unproven.is_blind && u->trial.id != id &&
        (u->mirror->current.rev >= id || (u->mirror->current.count && !u->mirror->current.rev)))
        unproven_drop_marker(&u->unproven); /* its trial is over, or the note is from a backup */
    if (id && !u->unproven.is_candidate && note_reverts(l, id - 1))
        unproven_drop_marker(&u->unproven); /* a return to the proven version would undo the revert */
    if (u->unproven.is_candidate && u->unproven.ticket.rev <= u->foreign_rev && id != u->trial.id && id != u->left_candidate) {
        u->left_candidate = id;
        u->left = DEPARTURE_NONE;
        error_set(&u->left_reason, ST_STALE,
                  "another process with this name was admitted to the wave; give each machine its own --name, or its own store user");
    }
    return st;
}

enum status update_run(struct updater *u, struct update *ret_update, struct error *ret_error)
{
    bool is_settled = !u->request.is_probe;
    struct listing l;
    enum status st;

    u->client->scope = update_prefix(u);
    u->client->is_pinned = true;
    st = read_listing(u, &l, ret_error);
    if (st == ST_OK && !is_settled && u->request.event_rev <= l.version.changed_rev)
        st = note_find_last(&l, u->client, update_prefix(u), &is_settled, ret_error);
    if (!is_settled) {
        listing_fini(&l);
        return st;
    }
    if (st == ST_OK && u->request.has_trials)
        st = read_unproven(u, &l, ret_error);
    if (st == ST_OK)
        st = update_from(u, &l, ret_update, ret_error);
    listing_fini(&l);
    return st;
}

/* ---- checking a candidate ---- */

enum status update_prepare(struct updater *u, int64_t plan_id, enum answer *ret_answer, struct error *ret_rejection,
                           struct error *ret_error)
{
    struct listing l;
    struct manifest plan;
    struct plan found = {0};
    enum status st = read_listing(u, &l, ret_error);
    struct build b = build_of(u, &l, &plan);

    *ret_answer = ANSWER_NONE;
    *ret_rejection = (struct error){0};
    manifest_init(&plan);
    plan.rev = plan_id;
    if (st == ST_OK)
        st = plan_read_candidate(u->client, update_prefix(u), plan_id, &l, &found, ret_error);
    if (st == ST_OK && found.id) {
        st = install_prepare(u->mirror, &u->reload, ret_error);
        if (st == ST_OK)
            st = check_only(u, &l, found.lease, &b, ret_error);
        *ret_answer = st != ST_OK ? ANSWER_REJECTED : b.is_changed && !b.is_repair ? ANSWER_READY : ANSWER_UNCHANGED;
    }
    if (*ret_answer == ANSWER_REJECTED && !b.is_store_error) {
        *ret_rejection = *ret_error;
        st = ST_OK;
    }
    manifest_fini(&plan);
    listing_fini(&l);
    return st;
}

/* ---- without the store ---- */

bool update_offline(struct updater *u, struct update *ret_update)
{
    struct mirror *m = u->mirror;
    struct manifest source;
    struct error error = {0};
    bool is_intact;

    manifest_init(&source);
    is_intact = m->layout != LAYOUT_UNKNOWN && install_prepare(m, &u->reload, &error) == ST_OK && render_load(m, &source) &&
                slice_equal(source.prefix, m->options.prefix) && source.rev >= m->current.rev;
    if (is_intact) {
        struct build b = {.plan = &source, .read_rev = source.rev};
        u->is_rendered = trust_verify_source(&u->trust, m, update_prefix(u), &source, &error) == ST_OK &&
                         render_and_deploy(u, &b, MIRROR_SOURCE, DEPLOY_REVERSIBLE, &error) == ST_OK;
        *ret_update = (struct update){.rev = source.rev, .is_switched = u->is_rendered && b.is_changed};
        if (!u->is_rendered)
            ret_update->rejection = error;
    }
    manifest_fini(&source);
    return is_intact;
}
