/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/hosts/host_notes.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/rollout/hosts/hidden_parents.h"
#include "ctl/rollout/hosts/publication.h"
#include "ctl/tree/path.h"
#include "proto/editor_names.h"
#include "proto/fields.h"
#include "proto/pending.h"

void host_notes_add(const struct fleet *f, const struct note *n, struct changes *ch)
{
    CLEANUP(publication_fini) struct publication changed = {0};

    publication_of_changes(&changed, ch);
    for (size_t i = 0; i < f->count; i++) {
        struct slice prefix = f->hosts[i].prefix;
        if (prefix.len > ch->directory.len && (!i || !slice_equal(prefix, f->hosts[i - 1].prefix)) && publication_touches(&changed, prefix))
            note_add(n, prefix, ch);
    }
}

void host_notes_add_pending(const struct tree *t, struct changes *ch)
{
    CLEANUP(free_cleanup) struct slice *directories = mem_alloc((t->count + 1) * sizeof *directories);
    CLEANUP(publication_fini) struct publication changed = {0};
    CLEANUP(buf_fini) struct buf pending = {0};
    size_t count = 0;

    publication_of_changes(&changed, ch);
    for (size_t i = 0; i < t->count; i++) {
        struct slice key = t->list[i].key;
        if (key.len > ch->directory.len && slice_ends_with_slash(key) && limit_depth(key).len == key.len &&
            publication_touches(&changed, key))
            directories[count++] = key;
    }
    pending_key(ch->directory, ch->confirm_seconds, &pending);
    note_add_each(&(struct note){.pending_key = buf_slice(&pending)}, directories, count, ch);
}

static bool is_any_owner(const void *arg, struct slice owner)
{
    (void)arg;
    (void)owner;
    return true;
}

void host_notes_add_for_editor_names(const struct note *n, struct changes *ch)
{
    struct slice directory = {0};

    for (size_t i = ch->steps.count; i--;) { /* note_add moves a step to the end */
        const Raftfs__Write *w = ch->steps.list[i]->n_success ? ch->steps.list[i]->success[0] : NULL;
        struct slice key = w && !w->remove ? slice_of_field(w->key) : slice_of(NULL, 0);
        if (!slice_has_prefix(key, ch->directory) || !editor_file_matches(key, is_any_owner, NULL) ||
            slice_equal(parent_prefix(key), directory))
            continue;
        directory = parent_prefix(key);
        note_add(n, directory, ch);
    }
}

/* A failed read gives no warning: the revert is in effect, and must not look failed. */
static bool has_vanished(struct client *c, struct slice key, bool is_file)
{
    struct error ignored;
    CLEANUP(key_set_fini) struct key_set k = {0};
    bool exists = true;

    if (!is_file)
        return hidden_has_prefix(c, key, &exists, &ignored) == ST_OK && !exists;
    key_set_init(&k);
    k.is_keys_only = true;
    return key_set_read(&k, c, key, slice_of(NULL, 0), &ignored) == ST_OK && !k.count;
}

/* Returns whether an earlier host of the fleet syncs the same path. */
static bool is_repeated(const struct fleet *f, size_t at)
{
    const struct host *h = &f->hosts[at];

    while (at-- && slice_equal(f->hosts[at].prefix, h->prefix))
        if (slice_equal(f->hosts[at].report.file, h->report.file))
            return true;
    return false;
}

void host_notes_warn_vanished(const struct fleet *f, const struct changes *ch, struct client *c)
{
    CLEANUP(publication_fini) struct publication changed = {0};
    CLEANUP(buf_fini) struct buf key = {0}, path = {0};

    publication_of_changes(&changed, ch);
    fflush(stdout);
    for (size_t i = 0; i < f->count; i++) {
        bool is_file = f->hosts[i].report.file.len > 0;
        buf_clear(&key);
        buf_append_slice(&key, f->hosts[i].prefix);
        buf_append_slice(&key, f->hosts[i].report.file);
        if (is_repeated(f, i) || !publication_touches(&changed, buf_slice(&key)) || !has_vanished(c, buf_slice(&key), is_file))
            continue;
        buf_clear(&path);
        key_to_path(buf_slice(&key), &path);
        fprintf(stderr, "warning: %s no longer exists, so its hosts keep the files of their last proven version. To remove them, %s\n",
                buf_text(&path), is_file ? "stop sync on each host, and delete the file there" : "publish an empty directory at that path");
    }
}
