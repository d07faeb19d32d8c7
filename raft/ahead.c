/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A member is ahead if it has committed entries that its leader lacks. That takes voters that run on older copies of their data. Only
 * committed entries are compared, because others may differ in any cluster (doc/design/raft.md).
 */
#include "common/crc32c.h"
#include "raft/internal.h"

#define FINGERPRINT_BYTES 256u /* a command starts with its request ID and its time */

uint32_t raft_entry_fingerprint(const struct raft_entry *e)
{
    return crc32c(0, e->data, e->len < FINGERPRINT_BYTES ? e->len : FINGERPRINT_BYTES);
}

/* ---- on the leader ---- */

static bool has_committed_in_term(const struct raft *r)
{
    return r->log.commit >= r->term_start;
}

bool raft_is_ahead(const struct raft *r, raft_id id)
{
    int slot = raft_slot(r, id);

    return slot >= 0 && r->progress[slot].ahead;
}

void raft_note_ahead(struct raft *r, raft_id id, raft_index index)
{
    int slot = raft_slot(r, id);

    if (r->role == RAFT_LEADER && slot >= 0)
        r->progress[slot].ahead = index;
}

/* A member acknowledges either entries that this leader has sent, or its own commit index. */
bool raft_validate_ack(const struct raft *r, struct progress *p, raft_index index)
{
    if (index > raft_log_last(&r->log)) {
        if (has_committed_in_term(r))
            p->ahead = index;
        return false;
    }
    if (index < p->ahead)
        p->ahead = 0; /* the member no longer has that entry */
    return !p->ahead;
}

bool raft_get_log_check(const struct raft *r, raft_id id, struct raft_message *ret_message)
{
    struct raft_message m = {.type = RAFT_MSG_TERM_RANGE, .from = r->options.id, .to = id, .term = r->term, .index = r->term_start};
    int slot = raft_slot(r, id);

    if (r->role != RAFT_LEADER || slot < 0)
        return false;
    if (r->progress[slot].ahead) {
        m.type = RAFT_MSG_AHEAD_NOTICE;
        m.index = r->progress[slot].ahead;
    } else if (r->progress[slot].match || !has_committed_in_term(r)) {
        return false;
    }
    m.commit = r->log.commit;
    m.context = r->term_fingerprint;
    *ret_message = m;
    return true;
}

/* ---- on the member ---- */

/* Compares a committed entry of the leader with the nearest one whose term this member knows. Terms never fall along a log. */
static bool contradicts_commit(const struct raft_log *l, raft_index index, raft_term term)
{
    raft_index nearest = index < l->commit ? index : l->commit;
    raft_term own;

    if (!index || !term)
        return false;
    if (nearest < l->snapshot_index)
        nearest = l->snapshot_index;
    own = raft_log_term(l, nearest);
    if (term > own)
        return index <= nearest;
    return term < own && index >= nearest;
}

/* Reverted voters use the numbers of lost terms again. The first entry of a term is empty, so the second tells two such terms apart. */
static bool term_contradicts_commit(const struct raft_log *l, const struct raft_message *m)
{
    bool has_second = m->index >= l->snapshot_index && m->index < l->commit;

    if (!m->index || m->commit < m->index)
        return false;
    if (contradicts_commit(l, m->index, m->term) || contradicts_commit(l, m->commit, m->term))
        return true;
    if (!has_second || m->commit == m->index)
        return false;
    return raft_entry_fingerprint(*raft_log_slot(l, m->index + 1)) != m->context;
}

static bool append_contradicts_commit(const struct raft_log *l, const struct raft_message *m)
{
    if (m->index > m->commit || m->log_term > m->term)
        return false;
    if (!raft_entries_make_sense(m))
        return false;
    for (size_t i = 0; i < m->entry_count && m->entries[i]->index <= m->commit; i++)
        if (contradicts_commit(l, m->entries[i]->index, m->entries[i]->term))
            return true;
    return contradicts_commit(l, m->index, m->log_term);
}

/*
 * A member that leads, or follows another leader, must not stop for a former one. A member without a leader also checks older terms: its
 * response would depose the sender, and it could then win the election and stop all other voters.
 */
static bool is_from_own_leader(const struct raft *r, const struct raft_message *m)
{
    if (m->term > r->term)
        return m->term - r->term <= RAFT_TERM_LEAP_MAX;
    return !r->leader || r->leader == m->from;
}

bool raft_proves_ahead(const struct raft *r, const struct raft_message *m)
{
    const struct raft_log *l = &r->log;
    bool is_committed_here = m->index && m->index <= l->commit;

    if (!is_from_own_leader(r, m))
        return false;
    switch (m->type) {
    case RAFT_MSG_TERM_RANGE:
        return term_contradicts_commit(l, m);
    case RAFT_MSG_APPEND:
        return append_contradicts_commit(l, m);
    case RAFT_MSG_READ_INDEX_RESPONSE: /* the leader has committed an entry of its term, at that index or before it */
        return is_committed_here && m->term > raft_log_term(l, l->commit);
    case RAFT_MSG_AHEAD_NOTICE:
        return is_committed_here;
    default:
        return false;
    }
}
