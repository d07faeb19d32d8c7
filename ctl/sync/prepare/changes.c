/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/prepare/changes.h"

/* A directory that was put in the place of a file of sync is foreign, and so is the reverse. */
static bool is_own(const struct manifest_entry *old)
{
    return old && !old->is_shared && old->found.mode && S_ISDIR(old->found.mode) == S_ISDIR(old->mode);
}

bool changes_have_same_mode(const struct manifest_entry *a, const struct manifest_entry *b)
{
    return a->mode == b->mode && a->denied == b->denied;
}

void changes_mark_shared(const struct manifest *current, struct manifest *next)
{
    for (size_t i = 0; i < next->count; i++) {
        struct manifest_entry *e = &next->entries[i];
        e->is_shared = !i || (S_ISDIR(e->mode) && S_ISDIR(e->found.mode) && !is_own(manifest_find(current, e->path)));
    }
}

const struct manifest_entry *changes_find_kept(const struct manifest *current, const struct manifest_entry *e)
{
    const struct manifest_entry *old = manifest_find(current, e->path);

    if (!old || !old->is_intact || old->is_shared != e->is_shared)
        return NULL;
    return e->is_shared || (changes_have_same_mode(old, e) && memcmp(old->sha256, e->sha256, sizeof e->sha256) == 0) ? old : NULL;
}

static void add(struct manifest *next, const struct manifest_entry *e, enum change_kind kind, bool is_foreign)
{
    manifest_add_change(next, (struct local_change){.path = e->path, .kind = kind, .is_foreign = is_foreign, .old = e->found});
}

static void plan_entry(struct manifest *next, const struct manifest_entry *e, bool is_foreign)
{
    if (e->found.mode && S_ISDIR(e->found.mode) == S_ISDIR(e->mode)) {
        add(next, e, S_ISDIR(e->mode) ? CHANGE_CHMOD : CHANGE_REPLACE, is_foreign);
        return;
    }
    if (is_foreign)
        add(next, e, CHANGE_REMOVE, true);
    add(next, e, S_ISDIR(e->mode) ? CHANGE_MKDIR : CHANGE_ADD, false);
}

const struct local_change *changes_plan(const struct manifest *current, struct manifest *next, bool is_forced)
{
    next->change_count = 0;
    for (size_t i = current->count; i > 1; i--) {
        const struct manifest_entry *old = &current->entries[i - 1], *e = manifest_find(next, old->path);
        bool must_go = S_ISDIR(old->mode) && e && is_forced; /* even with foreign entries, because a file takes its name */
        if (is_own(old) && (!e || S_ISDIR(e->mode) != S_ISDIR(old->mode)))
            add(next, old, S_ISDIR(old->mode) && !must_go ? CHANGE_RMDIR : CHANGE_REMOVE, must_go);
        if (next->is_return && !e && old->original && !old->is_proven && (is_own(old) || !old->found.mode))
            manifest_add_change(next, (struct local_change){.path = old->path, .kind = CHANGE_RESTORE, .original = old->original});
    }
    for (size_t i = 1; i < next->count; i++) {
        const struct manifest_entry *e = &next->entries[i];
        if (!e->is_shared && !changes_find_kept(current, e))
            plan_entry(next, e, e->found.mode && !is_own(manifest_find(current, e->path)));
    }
    for (size_t i = 0; i < next->change_count; i++)
        if (next->changes[i].is_foreign)
            return &next->changes[i];
    return NULL;
}
