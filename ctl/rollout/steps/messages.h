/* SPDX-License-Identifier: Apache-2.0 */
/* What a rollout says about its hosts. Lines go to standard error, unless stated otherwise. */
#ifndef CTL_ROLLOUT_STEPS_MESSAGES_H
#define CTL_ROLLOUT_STEPS_MESSAGES_H

#include "ctl/rollout/hosts/roster.h"
#include "ctl/rollout/hosts/waves.h"
#include "ctl/rollout/steps/poll.h"

struct narrator {
    const struct roster *roster;
    bool is_revert;          /* a host that fails is reported, and does not end the wait */
    struct status_line line; /* is erased before each message */
    bool has_named_upgrades;
};

/* Appends "host NAME", and its synced path if that is not the published directory. */
void narrate_host(const struct narrator *n, const struct participant *p, struct buf *out);
/* Appends the host, and why it has failed. `change` is what it may have rejected. */
void narrate_fault(const struct narrator *n, const struct participant *p, const char *change, struct buf *out);
/* Prints "LABEL: host NAME TEXT". */
void narrate_line(struct narrator *n, const char *label, const struct participant *p, const char *text);

/* Appends the hosts of roster.hidden_hosts, why they are hidden, and the command that shows them. */
void narrate_hidden_hosts(const struct narrator *n, struct buf *out);
/* Names the hosts whose release is too old for a rollout. Only the first call prints. */
void narrate_upgrades(struct narrator *n);
/* Calls narrate_upgrades. Also names the hosts that are missing, and with has_waves those that the waves cannot reach. */
void narrate_gaps(struct narrator *n, bool has_waves);
/* Names the hosts that prove less than others, because they have no health command. */
void narrate_weaknesses(struct narrator *n);
/* Names the hosts that have turned out not to be covered since the last call. */
void narrate_losses(struct narrator *n);
/* Names the hosts that have failed in the waves, because the publication reaches them too. */
void narrate_second_attempts(struct narrator *n);
/* After a long wait, appends the first host that has not answered to the text of a status line. A log then gets a new line. */
void narrate_slow_host(const struct narrator *n, int64_t waited_ns, bool needs_final_health, struct buf *out);
void narrate_waves(struct narrator *n, const struct waves *w, int64_t now_ns, int64_t soak_left_s);
/* Names the hosts that are not as they were after a failure. Returns the number of those that may still have the change. */
size_t narrate_return(struct narrator *n, int64_t published_rev, int64_t rollback_rev);
/* Prints the answers to --check-only on standard output. */
void narrate_answers(struct narrator *n);

#endif
