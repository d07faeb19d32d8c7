/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/disk/commit_mark.h"

#include <sys/param.h>

#include "common/planted.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/state/commands/command_table.h"

static bool is_only_voter(const struct node *n)
{
    const struct raft_conf *conf = &n->state.members.conf;

    return conf->voter_count == 1 && conf->voters[0] == n->options.member_id && !raft_conf_is_joint(conf);
}

/* ---- at startup ---- */

/* Returns the entry if the log has it with that term, else NULL. */
static const struct raft_entry *find_entry(const struct raft_options *o, raft_index index, raft_term term)
{
    const struct raft_entry *e;

    if (index <= o->snapshot_index || index - o->snapshot_index > o->entry_count)
        return NULL;
    e = o->entries[index - o->snapshot_index - 1];
    return e->term == term ? e : NULL;
}

/* Returns 0 if the mark does not match the log. An equal index and term imply equal entries up to there (Raft, section 5.3). */
static raft_index proven_commit(const struct node *n, const struct raft_options *o, raft_index applied)
{
    const struct commit_mark *mark = &n->options.commit_mark;
    raft_index index = MAX(mark->index, applied);
    const struct raft_entry *next;

    /* A checkpoint after the mark knows about later changes of the voters, whose marks a power failure may have lost. */
    if (mark->index > applied ? !find_entry(o, mark->index, mark->term) : !is_only_voter(n))
        return 0;
    while (mark->is_only_voter && (next = find_entry(o, index + 1, mark->term)) && next->type == RAFT_ENTRY_NORMAL)
        index++;
    return index;
}

void commit_mark_restore(struct node *n, struct raft_options *o, raft_index applied)
{
    raft_index proven = proven_commit(n, o, applied), marked = n->options.commit_mark.index;

    /* Every event has a mark of its own, so the entries that is_only_voter adds have not been reported. */
    n->replay_end = proven && marked > o->hard.commit ? marked : o->hard.commit;
    if (proven > o->hard.commit && !PLANTED(commit_mark_ignored))
        o->hard.commit = proven;
}

/* ---- while applying ---- */

static bool needs_mark(const struct node *n, const struct raft_entry *e)
{
    const struct commit_mark *written = &n->commit_marks->written;
    const struct command_row *row;
    struct command c;

    if (!n->options.commit_mark_fn || e->index <= written->index)
        return false;
    if (!command_parse(e, &c))
        return e->type == RAFT_ENTRY_CONF;
    row = command_row_of(c.kind);
    if (c.kind == COMMAND_LEVEL || (row && row->describe_fn))
        return true; /* it is reported as an event */
    return c.origin == n->options.member_id && !(written->is_only_voter && written->term == e->term);
}

static bool leads_in_term(const struct node *n, raft_term term)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    return st.role == RAFT_LEADER && st.hard.term == term;
}

bool commit_mark_delays(struct node *n, const struct raft_entry *e, const struct raft_entry *last)
{
    struct commit_mark *writing = &n->commit_marks->writing;

    if (!needs_mark(n, e))
        return false;
    if (writing->index)
        return true;
    if (is_only_voter(n) && leads_in_term(n, e->term) && e->type == RAFT_ENTRY_NORMAL)
        *writing = (struct commit_mark){.index = e->index, .term = e->term, .is_only_voter = true};
    else
        *writing = (struct commit_mark){.index = last->index, .term = last->term};
    n->options.commit_mark_fn(n->options.arg, writing);
    return true;
}

void node_on_commit_mark_written(struct node *n)
{
    n->commit_marks->written = n->commit_marks->writing;
    n->commit_marks->writing = (struct commit_mark){0};
    stall_on_commit_mark_written(n);
    apply_again(n);
}
