/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/records/edit_text.h"

#include <inttypes.h>

#include "ctl/tree/path.h"

void edits_describe(const struct edits *e, enum edit_selection selection, struct buf *out)
{
    size_t count = 0;

    for (size_t i = 0; i < e->count; i++) {
        const struct edit *edit = &e->list[i];
        if ((selection == EDITS_OLD && !edit->is_old) || (selection == EDITS_RECENT && !edit->is_recent))
            continue;
        if (edit->is_left_out)
            continue;
        count++;
        if (count > EDITS_NAMED_MAX)
            continue;
        buf_append_text(out, count > 1 ? ", " : "");
        key_to_path(edit->key, out);
        if (edit->author.len)
            buf_printf(out, " (%.*s)", (int)edit->author.len, (const char *)edit->author.data);
    }
    if (count > EDITS_NAMED_MAX)
        buf_printf(out, " and %zu more", count - EDITS_NAMED_MAX);
}

static int64_t oldest_files_rev(const struct edits *e)
{
    int64_t rev = e->rev;

    for (size_t i = 0; i < e->count; i++)
        if (e->list[i].base->files_rev < rev)
            rev = e->list[i].base->files_rev;
    return rev;
}

void edits_append_diff(const struct edits *e, struct buf *out)
{
    if (e->has_old)
        buf_printf(out, "raftctl diff %" PRId64 " SOURCE_DIR ", e->rev);
    else
        buf_printf(out, "raftctl diff %" PRId64 " %" PRId64 " ", oldest_files_rev(e), e->rev);
    key_to_shell_path(e->prefix, out);
}

void edits_advise(const struct edits *e, struct buf *out)
{
    if (e->unrecorded.count) {
        unrecorded_describe(&e->unrecorded, out);
        buf_append_text(out, "; publish again, or find a good revision with raftctl log, and run raftctl revert --to REVISION ");
        key_to_shell_path(e->prefix, out);
        return;
    }
    if (!e->has_recent) {
        buf_append_text(out, "the published files have been compacted; to get them back, publish them again");
        return;
    }
    buf_append_text(out, "to take the edits back, run raftctl undo ");
    key_to_shell_path(e->prefix, out);
    buf_append_text(out, " --edits");
}
