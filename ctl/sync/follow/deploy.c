/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/follow/deploy.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/log.h"
#include "common/mem.h"
#include "ctl/sync/prepare/changes.h"
#include "ctl/sync/prepare/check.h"
#include "ctl/sync/prepare/private_modes.h"
#include "ctl/sync/switch/install.h"
#include "ctl/sync/switch/retime.h"
#include "ctl/sync/prepare/render.h"
#include "ctl/sync/state/rewind.h"
#include "ctl/sync/switch/switch.h"

#define LOCK_TIMEOUTS 4 /* the holder runs a check and at most two reloads */

static bool create_dir(struct mirror *m, mode_t mode)
{
    const char *path = mirror_dir(m);
    mode_t old_umask;
    struct stat s;
    int result;

    if (m->layout == LAYOUT_FILE || walk_exists(AT_FDCWD, path))
        return true;
    old_umask = umask(0); /* only a default ACL may limit the mode */
    result = mkdir(path, mode & ALLPERMS);
    umask(old_umask);
    if (result < 0)
        return errno == EEXIST;
    if (lstat(path, &s) == 0 && lchown(path, m->options.owner.uid, m->options.owner.gid) == 0 &&
        (!(mode & S_ISGID) || fchmodat(AT_FDCWD, path, (s.st_mode & ALLPERMS) | S_ISGID, AT_SYMLINK_NOFOLLOW) == 0))
        return true;
    rmdir(path);
    return false;
}

/* Syncs that share DIR take turns, so that none checks or reloads half of another's version. A file system without locks gets none. */
static enum status lock_dir(struct mirror *m, const struct manifest *plan, int64_t timeout_ns, int *ret_fd, struct error *ret_error)
{
    int64_t deadline_ns = clock_monotonic_ns() + LOCK_TIMEOUTS * timeout_ns;
    struct stat s;

    for (;; loop_yield_pause(&m->yield)) { /* the holder may remove a DIR that it has created */
        *ret_fd = create_dir(m, plan->entries[0].mode) ? walk_open_dir(AT_FDCWD, mirror_dir(m)) : -1;
        if (*ret_fd < 0)
            return error_set(ret_error, ST_IO, "cannot create or open the directory %s: %s", mirror_dir(m), strerror(errno));
        if ((flock(*ret_fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) && fstat(*ret_fd, &s) == 0 && s.st_nlink)
            return ST_OK;
        if (clock_monotonic_ns() > deadline_ns)
            return error_set(ret_error, ST_BUSY, "another process keeps %s locked; lslocks names it", mirror_dir(m));
        close(*ret_fd);
    }
}

/* Takes what DIR has at the paths of the plan from the scan of the current version. Returns false if that scan cannot tell. */
static bool copy_found(const struct mirror *m, struct manifest *plan)
{
    for (size_t i = 0; i < plan->count; i++) {
        const struct manifest_entry *old = manifest_find(&m->current, plan->entries[i].path);
        if (!old && (m->has_foreign || !m->current.count))
            return false;
        plan->entries[i].found = old ? old->found : (struct file_access){0};
    }
    return true;
}

/* Compares DIR with the current version, and finds what it has at the paths of the plan. */
static enum status inspect(struct mirror *m, struct manifest *plan, struct error *ret_error)
{
    CLEANUP(scan_fini) struct scan s = {.skips_contents = true};

    RETURN_IF_ERROR(mirror_scan(m, ret_error));
    if (!copy_found(m, plan) && !walk_scan(AT_FDCWD, mirror_dir(m), plan, &m->yield, &s))
        return error_set(ret_error, ST_IO, "cannot list %s: %s", mirror_dir(m), strerror(errno));
    if (mirror_is_shared(m))
        changes_mark_shared(&m->current, plan);
    for (size_t i = 0; i < plan->count; i++) {
        const struct manifest_entry *old = manifest_find(&m->current, plan->entries[i].path);
        plan->entries[i].original = old ? old->original : 0;
    }
    if (m->layout == LAYOUT_EXCHANGE && !m->current.count && !m->is_empty)
        plan->entries[0].original = mirror_find_unused(m, MIRROR_ORIGINAL, 1);
    if (m->layout == LAYOUT_EXCHANGE)
        plan->was_empty = m->is_empty && !(m->current.count && m->current.entries[0].found.mode);
    else
        plan->was_empty = !m->current.count &&
                          (m->layout == LAYOUT_FILE ? !plan->entries[1].found.mode : s.found_count <= 1u + mirror_has_state_inside(m));
    return ST_OK;
}

static enum status check_version(struct mirror *m, struct manifest *plan, const struct hook *check, struct error *ret_error)
{
    if (mirror_is_shared(m))
        RETURN_IF_ERROR(in_place_prepare(m, plan, ret_error));
    if (*check->command) {
        retime_for_check(m, plan);
        RETURN_IF_ERROR(check_run(check, m, plan, ret_error));
        RETURN_IF_ERROR(inspect(m, plan, ret_error)); /* DIR may have changed meanwhile */
        if (mirror_is_shared(m))
            RETURN_IF_ERROR(in_place_prepare(m, plan, ret_error));
    }
    for (size_t i = 0; mirror_is_shared(m) && i < plan->count; i++) {
        const struct manifest_entry *kept = changes_find_kept(&m->current, &plan->entries[i]);
        if (kept)
            manifest_adopt(&plan->entries[i], kept);
    }
    return ST_OK;
}

/* A sync of one file, or into directories that exist already, sets the mode of no directory. */
static void warn_of_blocked_directory(struct mirror *m, const struct manifest *plan)
{
    for (const struct manifest_entry *e = plan->entries; e < plan->entries + plan->count; e++)
        if (!e->is_shared && chmod_blocks_directory(&m->options.chmod, e->mode)) {
            log_warning("sync.directory_blocked",
                        "--chmod applies to directories too, so the group or others cannot reach the files in them; give directories "
                        "their own mode, as in D750,F640 dir=\"%s\" mode=%04o",
                        mirror_dir(m), e->mode & ALLPERMS);
            return;
        }
}

/* Records that DIR's files are also those of the plan's revision. */
static enum status relabel(const struct build *b, struct error *ret_error)
{
    struct mirror *m = b->mirror;

    if (!b->fetched_count && b->plan->rev <= m->current.rev && m->current.rev <= b->read_rev && m->current.layout == m->layout &&
        slice_equal(m->current.signer, b->plan->signer) && slice_equal(m->current.signature, b->plan->signature))
        return ST_OK;
    RETURN_IF_ERROR(mirror_save(m, MIRROR_MANIFEST, b->plan, ret_error));
    manifest_swap(&m->current, b->plan);
    return ST_OK;
}

/* Turns a plan with the current version's source into that version, under the plan's revisions. */
static void adopt_current(struct manifest *plan, const struct manifest *current)
{
    CLEANUP(manifest_fini) struct manifest copy = {0};
    CLEANUP(buf_fini) struct buf bytes = {0};

    manifest_init(&copy);
    manifest_encode(current, &bytes);
    manifest_decode(&copy, buf_slice(&bytes));
    for (struct manifest_entry *e = copy.entries; e < copy.entries + copy.count; e++) {
        const struct manifest_entry *planned = manifest_find(plan, e->path);
        e->mod_rev = planned ? planned->mod_rev : 0;
        e->mod_time_ns = planned ? planned->mod_time_ns : 0;
    }
    copy.rev = plan->rev;
    copy.is_first = plan->is_first;
    manifest_adopt_signature(&copy, plan);
    manifest_swap(plan, &copy);
}

/* Gives the current version the revisions of a plan with the same source, and leaves DIR as it is. */
static enum status keep_changes(struct build *b, const struct hook *reload, struct error *ret_error)
{
    RETURN_IF_ERROR(mirror_discard(b->mirror, MIRROR_BUILD, ret_error));
    adopt_current(b->plan, &b->mirror->current);
    RETURN_IF_ERROR(relabel(b, ret_error));
    return install_resume(b->mirror, reload, ret_error);
}

/* Rewinds if that leads to the plan's version. A sparse build finds the plan's digests without a copy of the unchanged files. */
static enum status rewind_to_plan(struct build *b, const struct hook *reload, bool *ret_is_rewound, struct error *ret_error)
{
    size_t bytes = b->plan->count * sizeof *b->plan->entries;
    CLEANUP(free_cleanup) struct manifest_entry *planned = memcpy(mem_alloc(bytes), b->plan->entries, bytes);
    CLEANUP(manifest_fini) struct manifest earlier = {0}, last = {0};
    struct build probe = *b;
    enum status st;

    manifest_init(&earlier);
    manifest_init(&last);
    probe.is_sparse = true;
    probe.kept = NULL;
    st = build_run(&probe, ret_error);
    b->is_store_error = probe.is_store_error;
    RETURN_IF_ERROR(st);
    *ret_is_rewound = !manifest_has_same_source(b->plan, &b->mirror->current) && rewind_load(b->mirror, &earlier, &last) &&
                      manifest_has_same_source(&earlier, b->plan);
    if (!*ret_is_rewound) {
        memcpy(b->plan->entries, planned, bytes);
        return ST_OK;
    }
    b->fetched_count = probe.fetched_count;
    b->is_changed = b->keeps_changes = true;
    RETURN_IF_ERROR(install_rewind(b->mirror, &last, reload, ret_error));
    return keep_changes(b, reload, ret_error);
}

static bool has_same_entries(const struct manifest *a, const struct manifest *b)
{
    if (a->count != b->count)
        return false;
    for (size_t i = 0; i < a->count; i++) {
        const struct manifest_entry *x = &a->entries[i], *y = &b->entries[i];
        bool is_same = x->mode == y->mode && (S_ISDIR(x->mode) || memcmp(x->sha256, y->sha256, sizeof x->sha256) == 0);
        if (strcmp(x->path, y->path) != 0 || !(is_same || x->is_shared))
            return false;
    }
    return true;
}

/* Decides what to do with a plan that has been built. */
static enum status install_plan(struct build *b, enum deploy_mode mode, const struct hook *check, const struct hook *reload,
                                struct error *ret_error)
{
    struct mirror *m = b->mirror;
    bool is_same = (b->keeps_changes || rewind_exists(m)) && manifest_has_same_source(b->plan, &m->current);

    b->keeps_changes &= is_same && mode != DEPLOY_CHECK_ONLY;
    b->is_changed &= !b->keeps_changes;
    if (b->keeps_changes)
        return keep_changes(b, reload, ret_error);
    if (b->is_changed)
        RETURN_IF_ERROR(check_version(m, b->plan, check, ret_error));
    if (mode == DEPLOY_CHECK_ONLY) {
        b->is_repair = has_same_entries(b->plan, &m->current);
        return mirror_discard(m, MIRROR_BUILD, ret_error);
    }
    if (!is_same)
        RETURN_IF_ERROR(rewind_drop(m, ret_error));
    if (!b->is_changed) {
        RETURN_IF_ERROR(relabel(b, ret_error));
        return install_resume(m, reload, ret_error);
    }
    private_modes_log(m, b->plan);
    warn_of_blocked_directory(m, b->plan);
    if (*check->command)
        retime_checked(m, b->plan);
    /* The service cannot run on an empty DIR, so a failed reload is no reason to go back to it. */
    return install_run(m, b->plan, mode != DEPLOY_REVERSIBLE || (m->layout == LAYOUT_EXCHANGE && m->is_empty), reload, ret_error);
}

static bool is_same_rollout(const struct build *b)
{
    return b->is_on_trial || b->plan->rev <= b->mirror->current.rev;
}

/* had_dir says whether DIR existed before lock_dir. */
static enum status build_and_install(struct build *b, enum deploy_mode mode, bool had_dir, const struct hook *check,
                                     const struct hook *reload, struct error *ret_error)
{
    struct mirror *m = b->mirror;
    CLEANUP(close_cleanup) int dir_fd = -1;
    bool is_rewound = false;

    RETURN_IF_ERROR(inspect(m, b->plan, ret_error));
    private_modes_plan(m, b->plan);
    b->plan->dir = m->current.count || !had_dir ? m->current.dir : b->plan->entries[0].found;
    if (!is_same_rollout(b) && mode != DEPLOY_RETURN && mode != DEPLOY_CHECK_ONLY)
        RETURN_IF_ERROR(rewind_drop(m, ret_error));
    dir_fd = walk_open_dir(AT_FDCWD, mirror_dir(m));
    b->old = &m->current;
    b->old_fd = dir_fd;
    b->is_old_intact = m->is_intact;
    b->kept = mirror_is_shared(m) || mode == DEPLOY_CHECK_ONLY || rewind_needs(m, MIRROR_PREVIOUS) ? NULL : MIRROR_PREVIOUS;
    b->is_sparse = mirror_is_shared(m) && !*check->command;
    if (mode == DEPLOY_RETURN && rewind_exists(m))
        RETURN_IF_ERROR(rewind_to_plan(b, reload, &is_rewound, ret_error));
    if (is_rewound)
        return ST_OK;
    RETURN_IF_ERROR(build_run(b, ret_error));
    return install_plan(b, mode, check, reload, ret_error);
}

enum status deploy_run(struct build *b, enum deploy_mode mode, const struct hook *check, const struct hook *reload, struct error *ret_error)
{
    struct mirror *m = b->mirror;
    bool had_dir = walk_exists(AT_FDCWD, mirror_dir(m));
    CLEANUP(close_cleanup) int lock_fd = -1;
    enum status st;

    b->plan->layout = m->layout;
    b->plan->cluster_id = m->current.cluster_id;
    b->plan->is_first = !m->current.count || (m->current.is_first && is_same_rollout(b));
    b->plan->is_return = mode == DEPLOY_RETURN || mode == DEPLOY_REVERT;
    chmod_apply(&m->options.chmod, b->plan);
    st = mirror_is_shared(m) ? lock_dir(m, b->plan, check->timeout_ns, &lock_fd, ret_error) : ST_OK;
    if (st == ST_OK)
        st = build_and_install(b, mode, had_dir, check, reload, ret_error);
    if (lock_fd >= 0 && !had_dir && !m->current.count && m->machine.phase == PHASE_IDLE)
        rmdir(mirror_dir(m));
    return st;
}

enum status deploy_rewind(struct mirror *m, int64_t before_rev, const struct trust *trust, bool is_trial, const struct hook *reload,
                          struct error *ret_error)
{
    CLEANUP(manifest_fini) struct manifest earlier = {0}, last = {0};
    CLEANUP(close_cleanup) int lock_fd = -1;

    manifest_init(&earlier);
    manifest_init(&last);
    RETURN_IF_ERROR(render_forget(m, ret_error));
    if (mirror_is_shared(m) && m->current.count)
        RETURN_IF_ERROR(lock_dir(m, &m->current, reload->timeout_ns, &lock_fd, ret_error));
    if (m->current.rev < before_rev || !rewind_load(m, &earlier, &last) || earlier.rev >= before_rev)
        return ST_OK;
    RETURN_IF_ERROR(trust_check_return(trust, m, &earlier, is_trial, ret_error));
    return install_rewind(m, &last, reload, ret_error);
}

enum status deploy_return(struct build *b, const struct hook *reload, struct error *ret_error)
{
    const struct hook no_check = {"check", "", reload->timeout_ns};

    RETURN_IF_ERROR(render_forget(b->mirror, ret_error)); /* or a start without the store would render the undone tree again */
    b->plan->prefix = b->mirror->options.prefix;
    return deploy_run(b, DEPLOY_RETURN, &no_check, reload, ret_error);
}

enum status deploy_nothing(struct mirror *m, const struct hook *reload, struct error *ret_error)
{
    CLEANUP(manifest_fini) struct manifest none = {0};

    if (m->current.count <= 1)
        return ST_OK;
    manifest_init(&none);
    manifest_add(&none, MANIFEST_ROOT, m->current.entries[0].mode);
    none.is_none = true;
    return deploy_return(&(struct build){.mirror = m, .plan = &none, .rendered_fd = -1}, reload, ret_error);
}
