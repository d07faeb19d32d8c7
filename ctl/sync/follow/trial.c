/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/follow/trial.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "ctl/sync/disk/boot_id.h"
#include "ctl/sync/follow/deploy.h"
#include "ctl/sync/state/kept_edits.h"
#include "ctl/sync/state/past_signatures.h"
#include "ctl/sync/switch/install.h"
#include "proto/json_fields.h"

#define TRIAL "trial"
#define TRIAL_MANIFEST "trial.manifest"
#define TRIAL_BYTES_MAX 1024
#define RETRY_NS (10 * NS_PER_S)

static void set_signer(struct trial *t, struct slice signer)
{
    snprintf(t->proven_signer, sizeof t->proven_signer, "%.*s", (int)signer.len, signer.len ? (const char *)signer.data : "");
}

void trial_load(struct trial *t, struct mirror *m)
{
    char text[TRIAL_BYTES_MAX];
    CLEANUP(close_cleanup) int fd = walk_open_file(m->state_fd, TRIAL);
    ssize_t len = fd < 0 ? 0 : read(fd, text, sizeof text);
    struct json_object *object = len > 0 ? fields_parse(slice_of(text, (size_t)len)) : NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    *t = (struct trial){0};
    if (object && (walk_exists(m->state_fd, MIRROR_PROVEN) || fields_number(object, "first")))
        *t = (struct trial){fields_number(object, "id"),
                            fields_number(object, "candidate") != 0,
                            fields_number(object, "proven"),
                            slice_is(fields_text(object, "boot", &arena), boot_id().text) ? fields_number(object, "deadline") : 0,
                            "",
                            fields_number(object, "first") != 0};
    if (t->id)
        set_signer(t, fields_text(object, "signer", &arena));
    fields_free(object);
}

static enum status save(const struct trial *t, struct mirror *m, struct error *ret_error)
{
    struct json_object *object = fields_new();
    CLEANUP(buf_fini) struct buf text = {0};

    fields_add_number(object, "id", t->id);
    fields_add_number(object, "candidate", t->is_candidate);
    fields_add_number(object, "proven", t->proven_rev);
    fields_add_number(object, "first", t->is_first);
    fields_add_number(object, "deadline", t->deadline_ns);
    fields_add_text(object, "boot", slice_of_text(boot_id().text));
    fields_add_text(object, "signer", slice_of_text(t->proven_signer));
    fields_finish(object, &text);
    return mirror_write(m, TRIAL, buf_slice(&text), ret_error);
}

/* A return needs the signature, which must not expire meanwhile. An earlier trial may have ended without an update that says so. */
static enum status keep_signature(struct mirror *m, struct error *ret_error)
{
    unlinkat(m->state_fd, TRIAL_MANIFEST, 0);
    if (!m->current.signature.len)
        return ST_OK;
    past_signatures_add(m, m->current.signature, clock_wall_ns() / NS_PER_S, true);
    return mirror_save(m, TRIAL_MANIFEST, &m->current, ret_error);
}

enum status trial_extend(struct trial *t, struct mirror *m, const struct unproven *u, struct error *ret_error)
{
    struct trial next = {u->marker.rev,
                         u->is_candidate,
                         t->id ? t->proven_rev : m->current.rev,
                         u->asked_ns + u->period_ns,
                         "",
                         t->id ? t->is_first : !m->current.count};
    bool has_copy = t->id || next.is_first;
    struct error ignored;

    if (!has_copy)
        RETURN_IF_ERROR(build_copy(m, MIRROR_PROVEN, false, &has_copy, ret_error));
    if (!has_copy)
        return ST_OK;
    if (!t->id)
        RETURN_IF_ERROR(keep_signature(m, ret_error));
    if (t->id || m->is_intact) /* the copy includes local changes, which have no signer */
        set_signer(&next, t->id ? slice_of_text(t->proven_signer) : m->current.signer);
    if (t->id == next.id && !u->is_candidate)
        next.deadline_ns = t->deadline_ns > u->asked_ns + UNPROVEN_GRACE_NS ? t->deadline_ns : u->asked_ns + UNPROVEN_GRACE_NS;
    if (t->id != next.id)
        RETURN_IF_ERROR(save(&next, m, ret_error));
    else if (t->deadline_ns != next.deadline_ns)
        (void)save(&next, m, &ignored); /* an earlier deadline on disk is safe */
    *t = next;
    return ST_OK;
}

int64_t trial_recheck_ns(const struct trial *t, const struct unproven *u)
{
    if (!t->id || t->id != u->marker.rev)
        return INT64_MAX;
    return t->deadline_ns - (u->is_candidate ? u->period_ns : UNPROVEN_GRACE_NS) * 2 / 3;
}

static enum status install_copy(const struct trial *t, struct mirror *m, const struct trust *trust, const struct hook *reload,
                                struct error *ret_error)
{
    CLEANUP(manifest_fini) struct manifest proven = {0}, list = {0};
    CLEANUP(close_cleanup) int fd = -1;

    manifest_init(&proven);
    manifest_init(&list);
    RETURN_IF_ERROR(mirror_load(m, TRIAL_MANIFEST, &proven, ret_error));
    RETURN_IF_ERROR(trust_check_return(trust, m, &proven, true, ret_error));
    if (walk_list(m->state_fd, MIRROR_PROVEN, &m->yield, &list))
        fd = walk_open_dir(m->state_fd, MIRROR_PROVEN);
    if (fd < 0)
        return mirror_fail(m, "read", MIRROR_PROVEN, ret_error);
    list.rev = t->proven_rev;
    if (*t->proven_signer)
        manifest_adopt_signature(&list, &proven);
    manifest_set_signer(&list, slice_of_text(t->proven_signer));
    return deploy_return(&(struct build){.mirror = m, .plan = &list, .rendered_fd = fd}, reload, ret_error);
}

static enum status install_proven(const struct trial *t, struct mirror *m, const struct trust *trust, const struct hook *reload,
                                  struct error *ret_error)
{
    RETURN_IF_ERROR(install_prepare(m, reload, ret_error));
    if (t->is_first)
        return deploy_nothing(m, reload, ret_error);
    RETURN_IF_ERROR(deploy_rewind(m, t->proven_rev + 1, trust, true, reload, ret_error));
    return m->current.rev == t->proven_rev ? ST_OK : install_copy(t, m, trust, reload, ret_error);
}

enum status trial_return(struct trial *t, struct mirror *m, const struct trust *trust, const struct hook *reload, struct error *ret_error)
{
    enum status st = install_proven(t, m, trust, reload, ret_error);

    if (kept_edits_make_room(m, st))
        st = install_proven(t, m, trust, reload, ret_error);
    if (st == ST_OK || st == ST_PERMISSION_DENIED || (m->machine.phase == PHASE_IDLE && m->current.rev == t->proven_rev))
        trial_end(t, m); /* a failed reload is retried without the trial */
    else
        t->deadline_ns = clock_monotonic_ns() + RETRY_NS;
    return st;
}

void trial_end(struct trial *t, struct mirror *m)
{
    struct error ignored;

    *t = (struct trial){0};
    if (unlinkat(m->state_fd, TRIAL, 0) == 0)
        (void)fsync(m->state_fd);
    unlinkat(m->state_fd, TRIAL_MANIFEST, 0);
    (void)!mirror_discard(m, MIRROR_PROVEN, &ignored); /* or the next trial replaces it */
}
