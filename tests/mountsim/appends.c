/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/appends.h"

#include <stdio.h>
#include <string.h>

#include "common/mem.h"
#include "tests/mountsim/exceptions.h"

struct append {
    unsigned number;
    int64_t begun_rev, ended_rev;
    bool is_acknowledged;
};

static struct {
    struct append *list;
    size_t count, cap;
} all;

void appends_note(unsigned number, int64_t begun_rev, bool is_acknowledged)
{
    TRACE("record %u is %s", number, is_acknowledged ? "acknowledged" : "in doubt");
    all.list = mem_grow(all.list, &all.cap, all.count + 1, sizeof *all.list);
    all.list[all.count++] = (struct append){number, begun_rev, history_revision(), is_acknowledged};
}

static bool is_undone(const struct append *a)
{
    if (a->begun_rev >= history_restore_rev() || a->ended_rev <= history_backup_rev())
        return false;
    return exception_accept(EXCEPTION_UNDONE_APPEND, PATH_LOG, "record %u is newer than the backup of revision %d", a->number,
                            (int)history_backup_rev());
}

void appends_judge(struct slice log)
{
    for (size_t at = 0; at < all.count; at++) {
        const struct append *a = &all.list[at];
        char start[16];
        size_t len = (size_t)snprintf(start, sizeof start, "<%u>", a->number);
        const uint8_t *first = memmem(log.data, log.len, start, len);

        if (!first && a->is_acknowledged && !is_undone(a))
            world_alarm("append: the log lacks the acknowledged record %u", a->number);
        if (first && memmem(first + 1, log.len - (size_t)(first + 1 - log.data), start, len))
            world_alarm("append: the log has record %u twice", a->number);
    }
}
