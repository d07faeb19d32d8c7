/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/host_notes.h"

#include <stdlib.h>

#include "common/mem.h"
#include "ctl/rollout/publication.h"
#include "ctl/tree/path.h"
#include "proto/pending.h"

void host_notes_add(const struct fleet *f, const struct note *n, struct changes *ch)
{
    struct publication changed = {0};

    publication_of_changes(&changed, ch);
    for (size_t i = 0; i < f->count; i++) {
        struct slice prefix = f->hosts[i].prefix;
        if (prefix.len > ch->directory.len && (!i || !slice_equal(prefix, f->hosts[i - 1].prefix)) && publication_touches(&changed, prefix))
            note_add(n, prefix, ch);
    }
    publication_fini(&changed);
}

void host_notes_add_pending(const struct tree *t, struct changes *ch)
{
    struct slice *directories = mem_alloc((t->count + 1) * sizeof *directories);
    struct publication changed = {0};
    struct buf pending = {0};
    size_t count = 0;

    publication_of_changes(&changed, ch);
    for (size_t i = 0; i < t->count; i++) {
        struct slice key = t->list[i].key;
        if (key.len > ch->directory.len && key.data[key.len - 1] == '/' && limit_depth(key).len == key.len &&
            publication_touches(&changed, key))
            directories[count++] = key;
    }
    pending_key(ch->directory, ch->confirm_seconds, &pending);
    note_add_each(&(struct note){.pending_key = buf_slice(&pending)}, directories, count, ch);
    publication_fini(&changed);
    buf_fini(&pending);
    free(directories);
}
