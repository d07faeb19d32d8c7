/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/state/past_signatures.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/log.h"
#include "ctl/tree/signature.h"
#include "proto/fields.h"

#define RAN "signatures"
#define RECENT_MAX 2
#define RAN_BYTES_MAX ((RECENT_MAX + 2) * (size_t)SIGNATURE_BYTES_MAX)

Raftfs__SyncSignatures *past_signatures_load(struct mirror *m, struct arena *arena)
{
    CLEANUP(close_cleanup) int fd = walk_open_file(m->state_fd, RAN);
    Raftfs__SyncSignatures *ran = NULL;
    CLEANUP(buf_fini) struct buf bytes = {0};

    if (fd >= 0 && file_read_all(fd, RAN_BYTES_MAX, &bytes))
        ran = raftfs__sync_signatures__unpack(&arena->allocator, buf_len(&bytes), buf_slice(&bytes).data);
    if (!ran) {
        ran = arena_alloc(arena, sizeof *ran);
        raftfs__sync_signatures__init(ran);
    }
    return ran;
}

static void save(struct mirror *m, const Raftfs__SyncSignatures *ran)
{
    CLEANUP(buf_fini) struct buf bytes = {0};
    struct error error;

    buf_commit(&bytes, raftfs__sync_signatures__pack(ran, buf_reserve(&bytes, raftfs__sync_signatures__get_packed_size(ran))));
    if (mirror_write(m, RAN, buf_slice(&bytes), &error) != ST_OK)
        log_warning("sync.signature_lost",
                    "cannot return to this version once its signature expires; free space, and send SIGHUP why=\"%s\"", error.text);
}

void past_signatures_add(struct mirror *m, struct slice file, int64_t verified_s, bool is_proven)
{
    Raftfs__SyncSignature added = RAFTFS__SYNC_SIGNATURE__INIT, *list[RECENT_MAX + 1] = {&added};
    Raftfs__SyncSignatures next = RAFTFS__SYNC_SIGNATURES__INIT;
    const Raftfs__SyncSignatures *old;
    bool has_proven = is_proven, is_unchanged = false;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    old = past_signatures_load(m, &arena);
    added.file = field_of_slice(file);
    added.verified = verified_s;
    added.proven = is_proven;
    next.list = list;
    next.n_list = 1;
    for (size_t i = 0; i < old->n_list; i++) {
        Raftfs__SyncSignature *s = old->list[i];
        if (slice_equal(slice_of_field(s->file), file)) {
            is_unchanged = i == 0 && (s->proven || !is_proven);
            added.verified = s->verified;
            added.proven |= s->proven && !has_proven;
            has_proven |= added.proven;
        } else if (next.n_list < RECENT_MAX || (s->proven && !has_proven)) {
            list[next.n_list++] = s;
            has_proven |= s->proven;
        }
    }
    if (!is_unchanged)
        save(m, &next);
}
