/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/rollback.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/client/staged_commit.h"
#include "ctl/config/pending_state.h"
#include "ctl/rollout/records/record_store.h"
#include "ctl/tree/path.h"
#include "fskeys/reserved_ranges.h"
#include "proto/pending.h"
#include "proto/staging.h"
#include "raftd/state/members/cluster_version.h"

/* ---- cluster support ---- */

enum status rollback_check_supported(struct client *c, const struct key_set *current, struct error *ret_error)
{
    Etcdserverpb__StatusResponse r = {0};

    if (!current->is_raftd)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "--confirm: the store is etcd, which has no automatic rollback; publish without --confirm");
    RETURN_IF_ERROR(rpc_get_status(c, &r, ret_error));
    if (r.level < LEVEL_0_2)
        return error_set(
            ret_error, ST_BAD_ARGUMENT,
            "--confirm: the cluster version is too old for automatic rollback; upgrade all members, or publish without --confirm");
    return ST_OK;
}

/* ---- unconfirmed publications ---- */

enum status rollback_read_pending(struct client *c, struct slice prefix, struct key_set *k, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf from = {0}, end = {0};

    pending_range(prefix, &from, &end);
    return key_set_read(k, c, buf_slice(&from), buf_slice(&end), ret_error);
}

/* Reads the rollback keys of each parent of *top, which moves up. Stops at the first that is denied, since those above it are denied too. */
static enum status read_parents(struct client *c, struct key_set *k, struct slice *top, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf from = {0}, end = {0};

    while (top->len > 1) {
        enum status st;

        pending_range_of_one(parent_prefix(*top), &from, &end);
        st = key_set_read(k, c, buf_slice(&from), buf_slice(&end), ret_error);
        if (st != ST_OK)
            return st == ST_PERMISSION_DENIED ? ST_OK : st;
        *top = parent_prefix(*top);
    }
    return ST_OK;
}

static enum status reject_pending(struct slice prefix, int64_t rev, enum pending_state state, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0}, word = {0};

    key_to_path(prefix, &text);
    key_to_shell_path(prefix, &word);
    buf_printf(&text, ": revision %" PRId64, rev);
    if (state == PENDING_INTACT)
        buf_printf(&text,
                   " is waiting for confirmation, and its rollback would follow this publication. To undo it, run raftctl revert %" PRId64
                   " %s ; to keep it, run",
                   rev, buf_text(&word));
    else if (state == PENDING_PARTIAL)
        buf_append_text(&text,
                        " is waiting for confirmation, and some of its files have changed again. Wait until the others are rolled back;"
                        " to keep them, run");
    else
        buf_append_text(&text, " is no longer in effect, but you lack permission to cancel its rollback. Wait for its deadline, or have a "
                               "user with write permission run");
    return error_set(ret_error, ST_BUSY, "%s raftctl confirm %s", buf_text(&text), buf_text(&word));
}

void rollback_discard(struct client *c, const Mvccpb__KeyValue *pending)
{
    CLEANUP(arena_fini) struct arena arena = {0};
    struct slice prefix;
    int64_t seconds;
    Raftfs__Chunks *chunks;

    arena_init(&arena);
    chunks = staging_parse_rollback(value_of(pending), &arena);
    if (chunks && pending_parse(key_of(pending), &prefix, &seconds))
        staged_commit_discard(c, prefix, chunks);
}

static bool on_cancel(void *pending, struct records *rs)
{
    struct record *r = records_find_rev(rs, ((const Mvccpb__KeyValue *)pending)->mod_revision);

    if (r)
        r->confirm_s = 0;
    return r != NULL;
}

/* A revision writes the records of one directory, so those of further directories follow. */
enum status rollback_cancel(struct client *c, struct slice prefix, Mvccpb__KeyValue *const *pending, size_t count, bool is_dry_run,
                            int64_t *ret_rev, struct error *ret_error)
{
    struct record_edit edit = {prefix, on_cancel, pending[0]};
    CLEANUP(changes_fini) struct changes ch = {0};
    int64_t seconds;

    changes_init(&ch, prefix, is_dry_run);
    for (size_t i = 0; i < count; i++) {
        step_list_if_rev(&ch.head, key_of(pending[i]), slice_of(NULL, 0), pending[i]->mod_revision);
        step_list_delete(&ch.head, key_of(pending[i]));
    }
    (void)pending_parse(key_of(pending[0]), &edit.prefix, &seconds);
    RETURN_IF_ERROR(records_commit(&edit, &ch, c, ret_rev, ret_error));
    for (size_t i = 1; *ret_rev && !is_dry_run && i < count; i++) {
        edit.arg = pending[i];
        if (pending_parse(key_of(pending[i]), &edit.prefix, &seconds))
            records_update(&edit, c);
    }
    return ST_OK;
}

static enum status check_pending(struct client *c, Mvccpb__KeyValue *pending, bool is_dry_run, struct error *ret_error)
{
    struct slice prefix;
    int64_t seconds, rev = 0;
    enum pending_state state = PENDING_INTACT;
    enum status st;

    if (!pending_parse(key_of(pending), &prefix, &seconds))
        return ST_OK;
    RETURN_IF_ERROR(pending_state_read(c, pending, &state, ret_error));
    if (state == PENDING_OBSOLETE) { /* if the key has changed meanwhile, it stays, and the conditions of the publication notice it */
        st = rollback_cancel(c, prefix, &pending, 1, is_dry_run, &rev, ret_error);
        if (rev && !is_dry_run)
            rollback_discard(c, pending);
        if (st != ST_PERMISSION_DENIED)
            return st;
    }
    return reject_pending(prefix, pending->mod_revision, state, ret_error);
}

enum status rollback_read_overlapping(struct client *c, struct slice prefix, struct key_set *k, struct slice *ret_top,
                                      struct error *ret_error)
{
    *ret_top = prefix;
    RETURN_IF_ERROR(rollback_read_pending(c, prefix, k, ret_error));
    return read_parents(c, k, ret_top, ret_error);
}

static enum status supersede(struct client *c, Mvccpb__KeyValue *pending, struct slice directory, bool is_inside, struct error *ret_error)
{
    enum pending_state state = PENDING_INTACT;
    CLEANUP(buf_fini) struct buf path = {0};
    int64_t rev = 0;
    enum status st;

    RETURN_IF_ERROR(pending_state_read(c, pending, &state, ret_error));
    if (state == PENDING_OBSOLETE)
        return ST_OK;
    st = is_inside ? rollback_cancel(c, directory, &pending, 1, false, &rev, ret_error) : ST_PERMISSION_DENIED;
    if (st == ST_PERMISSION_DENIED) {
        key_to_shell_path(directory, &path);
        fprintf(stderr,
                "warning: revision %" PRId64
                " is waiting for confirmation, and its rollback may change the reverted files; to cancel it, run raftctl confirm %s\n",
                pending->mod_revision, buf_text(&path));
        return ST_OK;
    }
    RETURN_IF_ERROR(st);
    if (!rev)
        return error_set(ret_error, ST_STALE, "revision %" PRId64 " was confirmed or rolled back during the revert; run the command again",
                         pending->mod_revision);
    rollback_discard(c, pending);
    fprintf(stderr, "note: revision %" PRId64 " is reverted, so its automatic rollback is canceled\n", pending->mod_revision);
    return ST_OK;
}

enum status rollback_supersede(struct client *c, struct slice prefix, const struct key_set *k, int64_t rev, struct error *ret_error)
{
    struct slice directory;
    int64_t seconds;

    for (size_t i = 0; i < k->count; i++)
        if (k->list[i]->mod_revision > rev && pending_key_concerns(key_of(k->list[i]), prefix) &&
            pending_parse(key_of(k->list[i]), &directory, &seconds))
            RETURN_IF_ERROR(supersede(c, k->list[i], directory, directory.len >= prefix.len, ret_error));
    return ST_OK;
}

enum status rollback_check_none_pending(struct client *c, struct slice prefix, bool is_dry_run, struct pending_check *ret_check,
                                        struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set k = {0};

    key_set_init(&k);
    RETURN_IF_ERROR(rollback_read_overlapping(c, prefix, &k, &ret_check->top, ret_error));
    for (size_t i = 0; i < k.count; i++)
        if (pending_key_concerns(key_of(k.list[i]), prefix))
            RETURN_IF_ERROR(check_pending(c, k.list[i], is_dry_run, ret_error));
    ret_check->rev = k.rev;
    return ST_OK;
}

/* The range of a parent can hold keys that do not concern the directory, so the condition only excludes new keys there. */
void rollback_add_conditions(struct changes *ch, const struct pending_check *check)
{
    CLEANUP(buf_fini) struct buf from = {0}, end = {0};

    pending_range(ch->directory, &from, &end);
    step_list_if_rev(&ch->head, buf_slice(&from), buf_slice(&end), 0);
    for (struct slice prefix = ch->directory; prefix.len > check->top.len;) {
        prefix = parent_prefix(prefix);
        pending_range_of_one(prefix, &from, &end);
        step_list_if_unchanged(&ch->head, buf_slice(&from), buf_slice(&end), check->rev, 0);
    }
}
