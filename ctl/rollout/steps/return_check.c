/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/steps/return_check.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/rollout/steps/outcome.h"

#define HOSTS_NAMED_MAX 20
#define SMALL_ROLLBACK_BYTES 4096u /* fits into any transaction, so it is not worth a write to the store */
#define LABEL "may not return"

/* Returns NULL if there is none. The rule for signatures is that of trust_check_return in sync. */
static const char *find_obstacle(const struct report *r, bool has_trial)
{
    if (!r->distrusts_own || (has_trial && !r->signer.len))
        return NULL;
    return r->signer.len ? "no longer accepts the signature of its version, so it would keep a failed change; "
                           "first publish the current files with an allowed key"
                         : "verifies signatures and runs an unsigned version, so it would keep a failed change; --confirm lets it return";
}

static void check_hosts(struct narrator *n, bool has_trial)
{
    size_t count = 0;

    narrate_upgrades(n);
    for (struct participant *p = n->roster->hosts; p < n->roster->hosts + n->roster->count; p++) {
        const struct report *r = p->seen && p->seen->is_alive ? &p->seen->report : NULL;
        const char *obstacle = r ? find_obstacle(r, has_trial) : NULL;
        p->was_modified = r && r->is_modified;
        p->was_rejecting = r && r->error.len && !r->is_modified;
        if (obstacle && count++ < HOSTS_NAMED_MAX)
            narrate_line(n, LABEL, p, obstacle);
    }
    if (count > HOSTS_NAMED_MAX)
        fprintf(stderr, LABEL ": %zu more\n", count - HOSTS_NAMED_MAX);
}

/* A rollback writes the keys that the publication writes, so it has the permissions. But it can be far larger, as after a deletion. */
static void check_rollback(struct rollout *r)
{
    CLEANUP(changes_fini) struct changes ch = {0};
    struct error why;
    size_t bytes = 0;
    int64_t rev;
    enum status st;

    if (!r->publication.saved.count)
        return;
    undo_predict_now(&r->publication.saved);
    undo_build(&r->publication.saved, true, &ch);
    outcome_mark_rollback(r, &ch);
    ch.is_rollback = false; /* or a staged commit skips its probe */
    for (size_t i = 0; i < ch.steps.count; i++)
        bytes += raftfs__step__get_packed_size(ch.steps.list[i]);
    st = bytes > SMALL_ROLLBACK_BYTES ? changes_commit(&ch, r->client, &rev, &why) : ST_OK;
    if (st != ST_OK && st != ST_INDEX_FULL) /* the rollback may use the reserve of the index */
        fprintf(stderr, LABEL ": any host, because a dry run of the rollback has failed: %s\n", why.text);
}

void return_check_rollout(struct rollout *r, const struct changes *ch)
{
    check_hosts(&r->narrator, ch->confirm_seconds != 0);
    check_rollback(r);
}

enum status return_check_unconfirmed(struct client *c, const struct changes *ch, struct preview *preview, struct error *ret_error)
{
    CLEANUP(publication_fini) struct publication changed = {0};
    CLEANUP(roster_fini) struct roster roster = {0};

    publication_of_changes(&changed, ch);
    roster_init(&roster, ch->directory, &changed);
    RETURN_IF_ERROR(roster_poll(&roster, c, ret_error));
    check_hosts(&(struct narrator){.roster = &roster}, true);
    preview_roster(preview, &roster);
    return ST_OK;
}
