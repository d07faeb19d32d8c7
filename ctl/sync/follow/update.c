/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/follow/update.h"

#include "common/cleanup.h"
#include "ctl/rollout/plan/keep_lease.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/sync/follow/deploy.h"
#include "ctl/sync/follow/restored_tree.h"
#include "ctl/sync/switch/install.h"
#include "ctl/sync/state/kept_edits.h"
#include "ctl/sync/state/past_signatures.h"
#include "ctl/sync/prepare/render.h"
#include "ctl/sync/store/editor_filter.h"
#include "ctl/tree/editor_files.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"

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

/* Sets u->is_file_assumed. If PATH is both a key and a directory, it is the directory. */
static enum status look_for_file(struct updater *u, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set keys = {0};
    size_t file_count;

    key_set_init(&keys);
    keys.is_keys_only = true;
    RETURN_IF_ERROR(key_set_read(&keys, u->client, file_key(u), slice_of(NULL, 0), ret_error));
    file_count = keys.count;
    if (!file_count && !u->is_file_assumed)
        return ST_OK;
    RETURN_IF_ERROR(listing_read_prefix(&keys, u->client, u->mirror->options.prefix, ret_error));
    u->is_file_assumed = keys.count == file_count;
    return ST_OK;
}

/* A file that was never installed decides nothing for good, or a stray key would lock the host out. */
enum status update_find_layout(struct updater *u, struct slice *ret_key, struct error *ret_error)
{
    struct mirror *m = u->mirror;
    enum status st;

    *ret_key = slice_of(NULL, 0);
    u->is_file_assumed &= !m->current.count && m->machine.phase == PHASE_IDLE;
    if ((m->layout != LAYOUT_UNKNOWN && !u->is_file_assumed) || !file_key(u).len)
        return ST_OK;
    st = look_for_file(u, ret_error);
    if (st == ST_PERMISSION_DENIED) /* a user with access to a directory need not have any to the key */
        return ST_OK;
    RETURN_IF_ERROR(st);
    m->layout = u->is_file_assumed ? LAYOUT_FILE : LAYOUT_UNKNOWN;
    if (!u->is_file_assumed)
        *ret_key = file_key(u);
    return ST_OK;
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
    CLEANUP(buf_fini) struct buf path = {0};

    key_to_path(m->options.prefix, &path);
    if (m->layout == LAYOUT_FILE)
        error_set(ret_error, ST_NOT_FOUND, "%.*s is not a file in the store, but %s is one; check PATH, or publish it",
                  (int)buf_len(&path) - 1, buf_text(&path), buf_text(&m->path));
    else
        error_set(ret_error, ST_NOT_FOUND, "%s is not a directory in the store; check PATH, or publish it%s", buf_text(&path),
                  m->layout == LAYOUT_UNKNOWN ? "" : "; if it is one file, give the local file instead of its directory");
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

static enum status plan_and_verify(struct updater *u, const struct listing *l, int64_t lease, bool is_check_only, struct build *b,
                                   struct error *ret_error)
{
    if (!listing_has_files(l))
        return reject_absent(u->mirror, ret_error);
    RETURN_IF_ERROR(manifest_plan(b->plan, l, update_prefix(u), ret_error));
    b->plan->prefix = u->mirror->options.prefix;
    if (!u->trust.allowed_signers)
        RETURN_IF_ERROR(editor_filter_apply(b, *u->render.command, u->applied_read_rev, ret_error));
    return trust_verify(&u->trust, &(struct trust_query){l, &u->listings, update_prefix(u), lease, is_check_only}, b, ret_error);
}

/* Every tree of the store and every candidate passes here before anything is fetched. `lease` is that of a candidate's plan. */
static enum status make_plan(struct updater *u, const struct listing *l, int64_t lease, bool is_check_only, struct build *b,
                             struct error *ret_error)
{
    struct mirror *m = u->mirror;
    enum status st = plan_and_verify(u, l, lease, is_check_only, b, ret_error);

    if (st != ST_OK) {
        u->doubts_listings |= !b->is_store_error && !lease;
        return st;
    }
    if (m->layout == LAYOUT_UNKNOWN)
        m->layout = m->options.is_in_place ? LAYOUT_IN_PLACE : LAYOUT_EXCHANGE;
    return m->layout == LAYOUT_FILE ? select_file(u, b->plan, ret_error) : ST_OK;
}

/* ---- applying ---- */

/* Deploys what the render command has made of b->plan, and copies the results to `b`. */
static enum status deploy_output(struct updater *u, struct build *b, struct manifest *output, enum deploy_mode mode,
                                 struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = walk_open_dir(u->mirror->state_fd, MIRROR_RENDERED);
    struct build rendered = {
        .mirror = u->mirror, .plan = output, .read_rev = b->read_rev, .is_on_trial = b->is_on_trial, .keeps_changes = b->keeps_changes};

    if (fd < 0)
        return mirror_fail(u->mirror, "open", MIRROR_RENDERED, ret_error);
    rendered.rendered_fd = fd;
    output->prefix = u->mirror->options.prefix;
    RETURN_IF_ERROR(deploy_run(&rendered, mode, &u->check, &u->reload, ret_error));
    b->is_changed = rendered.is_changed;
    b->is_repair = rendered.is_repair;
    b->keeps_changes = rendered.keeps_changes;
    return ST_OK;
}

/* On success, it sets b->is_changed. `name` is the directory that holds b->plan. */
static enum status render_and_deploy(struct updater *u, struct build *b, const char *name, enum deploy_mode mode, struct error *ret_error)
{
    CLEANUP(manifest_fini) struct manifest output = {0};
    struct error ignored;
    enum status st;

    manifest_init(&output);
    st = render_run(&u->render, u->mirror, name, b->plan, &output, ret_error);
    if (st == ST_OK)
        st = deploy_output(u, b, &output, mode, ret_error);
    (void)!mirror_discard(u->mirror, MIRROR_RENDERED, &ignored); /* or before the command runs again */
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
    CLEANUP(manifest_fini) struct manifest proven = {0};
    bool has_originals = false, was_promoted = false;

    for (size_t i = 1; i < m->current.count; i++)
        has_originals |= m->current.entries[i].original != 0;
    if (!has_originals || !ends_trial(u) || note_reverts(l, u->trial.proven_rev))
        return ST_OK;
    if (u->trial.is_candidate)
        RETURN_IF_ERROR(
            build_note_store_status(b, unproven_was_promoted(u->client, update_prefix(u), u->trial.id, &was_promoted, ret_error)));
    manifest_init(&proven);
    if (!u->trial.is_first && !walk_list(m->state_fd, MIRROR_PROVEN, &m->yield, &proven))
        return mirror_fail(m, "read", MIRROR_PROVEN, ret_error);
    for (size_t i = 1; i < m->current.count; i++)
        m->current.entries[i].is_proven = was_promoted || manifest_find(&proven, m->current.entries[i].path);
    return ST_OK;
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

/* The host may have missed revisions, so the note need not name its version. */
static bool has_undo_after(const struct listing *l, int64_t rev)
{
    CLEANUP(arena_fini) struct arena arena = {0};
    struct note n;

    arena_init(&arena);
    for (size_t i = 0; i < l->first_file; i++)
        if (l->keys.list[i]->mod_revision > rev && note_decode(l->keys.list[i], &arena, &n) && (n.rollback_of || n.revert_of))
            return true;
    return false;
}

/* On success, b->is_changed says whether the target would change. */
static enum status check_only(struct updater *u, const struct listing *l, int64_t lease, struct build *b, struct error *ret_error)
{
    struct error ignored;
    enum status st;

    RETURN_IF_ERROR(make_plan(u, l, lease, true, b, ret_error));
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
    return u->mirror->layout == LAYOUT_FILE ? restored_tree_write_rev(l, file_key(u)) : l->version.changed_rev;
}

/*
 * Finds out whether the target already has the files of the tree. Unless keep_rev is 0, the paths that were renewed since then may differ
 * (restored_tree.h). Fails only if the store does, and sets b->is_store_error.
 */
static enum status compare_tree(struct updater *u, const struct listing *l, int64_t keep_rev, struct build *b, bool *ret_has_tree,
                                struct error *ret_error)
{
    const struct restored_tree tree = {l, update_prefix(u), keep_rev};
    CLEANUP(manifest_fini) struct manifest plan = {0};
    struct build probe = *b;
    enum status st;

    manifest_init(&plan);
    plan.rev = b->plan->rev;
    probe.plan = &plan;
    st = check_only(u, l, 0, &probe, ret_error);
    b->is_store_error = probe.is_store_error;
    if (b->is_store_error)
        RETURN_IF_ERROR(st);
    *ret_has_tree = (st == ST_OK && !probe.is_changed) || (keep_rev && !restored_tree_reverts(&tree, &plan, &u->mirror->current));
    return ST_OK;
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

/* After a failure, the current version keeps its cluster ID and its revision. */
static enum status save_history(struct mirror *m, uint64_t cluster_id, int64_t rev, struct error *ret_error)
{
    struct manifest changed = m->current; /* borrows the entries */

    changed.cluster_id = cluster_id;
    changed.rev = rev;
    if (changed.count)
        RETURN_IF_ERROR(mirror_save(m, MIRROR_MANIFEST, &changed, ret_error));
    m->current.cluster_id = cluster_id;
    m->current.rev = rev;
    return ST_OK;
}

/* Makes the state directory belong to the store's history. Earlier releases stored no cluster ID, so only the lease shows them a restore. */
static enum status join_history(struct updater *u, const struct listing *l, struct build *b, bool *ret_is_lost, struct error *ret_error)
{
    const struct tree_version *v = &l->version;
    struct manifest *current = &u->mirror->current;
    int64_t keep_rev = 0;
    uint64_t old_id = current->cluster_id;
    bool is_lost = (old_id && old_id != v->cluster_id) || v->read_rev < current->rev || v->read_rev < u->tried_rev;
    bool has_tree = false;

    if ((!old_id && current->count) || (is_lost && u->trial.id))
        RETURN_IF_ERROR(build_note_store_status(b, keep_lease_read(u->client, v->read_rev, &keep_rev, ret_error)));
    /* init has confirmed the backup's publications. A host that returned from one would keep files that are older than the backup. */
    if (u->trial.id && !u->unproven.is_candidate && last_write_rev(u, l) < keep_rev)
        RETURN_IF_ERROR(compare_tree(u, l, 0, b, &has_tree, ret_error));
    if (has_tree)
        trial_end(&u->trial, u->mirror);
    *ret_is_lost = is_lost || keep_rev;
    if (!*ret_is_lost)
        return old_id == v->cluster_id ? ST_OK : save_history(u->mirror, v->cluster_id, current->rev, ret_error);
    RETURN_IF_ERROR(forget_history(u, ret_error));
    current->cluster_id = old_id; /* a return may have loaded an earlier manifest */
    return save_history(u->mirror, v->cluster_id, 0, ret_error);
}

/* An editor also writes the stamp, as a deletion does. Without the history, both count as no write. */
static enum status find_write_since(struct updater *u, const struct listing *l, int64_t rev, bool *ret_exists, struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing then = {0};
    enum status st;

    *ret_exists = last_write_rev(u, l) >= rev;
    if (!rev || !*ret_exists || u->mirror->layout == LAYOUT_FILE || note_exists_after(l, rev))
        return ST_OK;
    for (size_t i = 0; i < l->keys.count; i++)
        if (l->keys.list[i]->mod_revision >= rev && !editor_may_write(&l->keys, key_of(l->keys.list[i])))
            return ST_OK;
    st = listing_read(&then, u->client, update_prefix(u), rev, ret_error);
    *ret_exists = st == ST_OK && editor_files_hash_others(&then.keys) != editor_files_hash_others(&l->keys);
    return st == ST_COMPACTED ? ST_OK : st;
}

static bool has_files_from_before_restore(const struct updater *u)
{
    const struct manifest *current = &u->mirror->current;

    return current->count && !(u->trial.id ? u->trial.proven_rev : current->rev) && !u->trial.is_first;
}

static bool is_renewed(const struct updater *u, const struct listing *l, int64_t keep_rev)
{
    return !keep_rev || u->mirror->layout == LAYOUT_FILE ||
           restored_tree_is_renewed(&(struct restored_tree){l, update_prefix(u), keep_rev});
}

/* Rejects a restored tree that would change files which the host is to keep. A candidate is a new change, and ends in those files. */
static enum status check_kept(struct updater *u, const struct listing *l, struct build *b, struct update *r, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0};
    int64_t keep_rev = 0;
    bool is_written = false, has_tree = false;

    if (has_files_from_before_restore(u) && !u->unproven.is_candidate)
        RETURN_IF_ERROR(build_note_store_status(b, keep_lease_read(u->client, l->version.read_rev, &keep_rev, ret_error)));
    RETURN_IF_ERROR(build_note_store_status(b, find_write_since(u, l, keep_rev, &is_written, ret_error)));
    if (is_written && is_renewed(u, l, keep_rev))
        return ST_OK;
    u->unproven.keep.rev = keep_rev;
    buf_append_slice(&u->unproven.keep.key, KEEP_LEASE_KEY);
    if (is_written || !u->trial.id)
        RETURN_IF_ERROR(compare_tree(u, l, is_written ? keep_rev : 0, b, &has_tree, ret_error));
    if (has_tree)
        return ST_OK;
    r->keeps_own_files = true;
    key_to_path(update_prefix(u), &path);
    return error_set(ret_error, ST_STALE,
                     "the store was restored, and this host keeps its files until %.200s is published again; to load the backup's files on "
                     "all hosts, run raftctl leases revoke " KEEP_LEASE_NAME,
                     buf_text(&path));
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

static enum status prepare_state(struct updater *u, const struct listing *l, struct build *b, struct update *r, struct error *ret_error)
{
    RETURN_IF_ERROR(install_prepare(u->mirror, &u->reload, ret_error));
    RETURN_IF_ERROR(join_history(u, l, b, &r->has_found_restore, ret_error));
    RETURN_IF_ERROR(check_kept(u, l, b, r, ret_error));
    return mark_proven(u, l, b, ret_error);
}

/* A new connection alone does not run the render command, whose output may differ each time. */
static enum status apply_with_render(struct updater *u, struct build *b, enum deploy_mode mode, struct error *ret_error)
{
    struct mirror *m = u->mirror;
    bool was_rendered = u->is_rendered, is_same;

    u->is_rendered = false;
    RETURN_IF_ERROR(render_fetch(b, false, ret_error));
    is_same = !b->is_changed && b->plan->rev <= m->current.rev && m->current.rev <= b->read_rev &&
              slice_equal(b->plan->signer, m->current.signer);
    if (!was_rendered || !is_same || mirror_scan(m, ret_error) != ST_OK || !m->is_intact)
        RETURN_IF_ERROR(render_and_deploy(u, b, MIRROR_SOURCE, mode, ret_error));
    u->is_rendered = true;
    return ST_OK;
}

/* On success, b->is_changed says whether the target has changed. */
static enum status apply(struct updater *u, const struct listing *l, struct build *b, struct update *r, struct error *ret_error)
{
    struct mirror *m = u->mirror;
    enum deploy_mode mode;
    enum status st;

    u->has_plain_plan = false;
    st = prepare_state(u, l, b, r, ret_error);
    mode = choose_mode(u, l, b->plan->rev); /* records the attempt, even a failed one */
    RETURN_IF_ERROR(st);
    b->is_on_trial = u->trial.id && m->current.rev != u->trial.proven_rev;
    /* A candidate that cuts the host off shortly after each reload could otherwise answer every ticket, and be promoted. */
    if (u->unproven.is_candidate && u->unproven.marker.rev == u->left_candidate) {
        *ret_error = u->left_reason;
        return ret_error->status;
    }
    RETURN_IF_ERROR(make_plan(u, l, u->unproven.lease, false, b, ret_error));
    b->keeps_changes = keeps_changes(u, l, b->plan);
    if (!m->current.count || u->trial.is_first)
        RETURN_IF_ERROR(trust_note_first(&u->trust, m, ret_error));
    if (u->unproven.marker.rev)
        RETURN_IF_ERROR(trial_extend(&u->trial, m, &u->unproven, ret_error));
    u->has_plain_plan = !has_editor_files(b->plan);
    m->is_undoing = m->current.rev && has_undo_after(l, m->current.rev);
    st = *u->render.command ? apply_with_render(u, b, mode, ret_error) : deploy_run(b, mode, &u->check, &u->reload, ret_error);
    m->is_undoing = false;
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
    bool is_applied;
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
    is_applied = st == ST_OK;
    if (!is_applied && !b.is_store_error)
        r->rejection = *ret_error;
    u->applied_read_rev = is_applied && !u->unproven.is_candidate ? b.read_rev : 0;
    u->last_tree = (struct last_tree){0};
    if (u->has_plain_plan && !b.is_store_error)
        remember_tree(u, r, hash);
    unmark_proven(&u->mirror->current);
    manifest_fini(&plan);
    trust_end_update(&u->trust, u->mirror, is_applied || u->mirror->current.rev == r->rev, !u->unproven.marker.rev);
    r->is_switched = is_applied && b.is_changed;
    r->has_kept_changes = b.keeps_changes;
    r->fetched_count = b.fetched_count;
    u->doubts_listings |= st == ST_COMPACTED; /* also if a fetched file is not the listed one */
    u->is_continuous |= is_applied;
    if (is_applied)
        u->repair = REPAIR_IF_WRITTEN;
    if (is_applied && u->trial.id && b.keeps_changes && !b.is_on_trial)
        trial_end(&u->trial, u->mirror); /* DIR still has the proven version */
    if (!u->unproven.marker.rev && u->trial.id && u->mirror->current.rev > u->trial.id && note_reverts(l, u->trial.proven_rev))
        trial_end(&u->trial, u->mirror); /* DIR has the revert, whatever its reload did */
    if (!u->unproven.marker.rev && !b.is_store_error)
        end_trial(u, l, !is_applied);
    return b.is_store_error ? st : ST_OK;
}

/* The host's last trial may have been confirmed just before the next change, or unseen. DIR is then the proven version. */
static enum status end_trial_if_confirmed(struct updater *u, const struct listing *l, struct error *ret_error)
{
    const struct manifest *current = &u->mirror->current;
    int64_t id = u->unproven.marker.rev, next_rev = id ? id : l->version.changed_rev;
    bool was_confirmed = false;

    if (!u->trial.id || u->trial.is_candidate || next_rev <= u->trial.id || next_rev <= current->rev ||
        (current->cluster_id && current->cluster_id != l->version.cluster_id))
        return ST_OK;
    if (id)
        RETURN_IF_ERROR(unproven_was_kept(u->client, update_prefix(u), u->trial.id, id - 1, &was_confirmed, ret_error));
    else
        RETURN_IF_ERROR(unproven_was_replaced(u->client, update_prefix(u), l, u->trial.id, &was_confirmed, ret_error));
    if (was_confirmed)
        trial_end(&u->trial, u->mirror);
    return ST_OK;
}

/* Finds the unproven versions that must not begin a trial. */
static void filter_unproven(struct updater *u, const struct listing *l)
{
    int64_t id = u->unproven.marker.rev;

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
}

static enum status read_unproven(struct updater *u, struct listing *l, struct error *ret_error)
{
    enum status st = unproven_read(&u->unproven, u->client, update_prefix(u), u->host, l, ret_error);

    if (st == ST_OK)
        st = end_trial_if_confirmed(u, l, ret_error);
    filter_unproven(u, l); /* what has been read outlasts a failure */
    return st;
}

/* Kept edits must not be what makes an update fail on a full disk. */
static enum status update_with_room(struct updater *u, const struct listing *l, struct update *r, struct error *ret_error)
{
    bool has_found_restore;
    enum status st;

    RETURN_IF_ERROR(update_from(u, l, r, ret_error));
    if (!kept_edits_make_room(u->mirror, r->rejection.status))
        return ST_OK;
    has_found_restore = r->has_found_restore;
    u->last_tree.must_retry = true;
    st = update_from(u, l, r, ret_error);
    r->has_found_restore |= has_found_restore;
    return st;
}

enum status update_run(struct updater *u, struct update *ret_update, struct error *ret_error)
{
    bool is_settled = !u->request.is_probe;
    CLEANUP(listing_fini) struct listing l = {0};

    u->client->scope = update_prefix(u);
    u->client->is_pinned = true;
    RETURN_IF_ERROR(read_listing(u, &l, ret_error));
    if (!is_settled && u->request.event_rev <= l.version.changed_rev)
        RETURN_IF_ERROR(note_find_last(&l, u->client, update_prefix(u), &is_settled, ret_error));
    if (!is_settled)
        return ST_OK;
    if (u->request.has_trials)
        RETURN_IF_ERROR(read_unproven(u, &l, ret_error));
    return update_with_room(u, &l, ret_update, ret_error);
}

/* ---- checking a candidate ---- */

enum status update_prepare(struct updater *u, int64_t plan_id, enum answer *ret_answer, struct error *ret_rejection,
                           struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing l = {0};
    CLEANUP(manifest_fini) struct manifest plan = {0};
    struct plan found = {0};
    struct build b;
    enum status st;

    *ret_answer = ANSWER_NONE;
    *ret_rejection = (struct error){0};
    RETURN_IF_ERROR(read_listing(u, &l, ret_error));
    manifest_init(&plan);
    plan.rev = plan_id;
    b = build_of(u, &l, &plan);
    RETURN_IF_ERROR(plan_read_candidate(u->client, update_prefix(u), plan_id, &l, &found, ret_error));
    if (!found.id)
        return ST_OK;
    st = install_prepare(u->mirror, &u->reload, ret_error);
    if (st == ST_OK)
        st = check_only(u, &l, found.lease, &b, ret_error);
    if (st == ST_OK) {
        *ret_answer = b.is_changed && !b.is_repair ? ANSWER_READY : ANSWER_UNCHANGED;
        return ST_OK;
    }
    *ret_answer = ANSWER_REJECTED;
    if (b.is_store_error)
        return st;
    *ret_rejection = *ret_error;
    return ST_OK;
}

/* ---- without the store ---- */

bool update_offline(struct updater *u, struct update *ret_update)
{
    struct mirror *m = u->mirror;
    CLEANUP(manifest_fini) struct manifest source = {0};
    struct build b = {.plan = &source};
    struct error error = {0};

    if (m->layout == LAYOUT_UNKNOWN || install_prepare(m, &u->reload, &error) != ST_OK)
        return false;
    manifest_init(&source);
    if (!render_load(m, &source) || !slice_equal(source.prefix, m->options.prefix) || source.rev < m->current.rev)
        return false;
    b.read_rev = source.rev;
    u->is_rendered = trust_verify_source(&u->trust, m, update_prefix(u), &source, &error) == ST_OK &&
                     render_and_deploy(u, &b, MIRROR_SOURCE, DEPLOY_REVERSIBLE, &error) == ST_OK;
    *ret_update = (struct update){.rev = source.rev, .is_switched = u->is_rendered && b.is_changed};
    if (!u->is_rendered)
        ret_update->rejection = error;
    return true;
}
