/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares a state machine with the model (model.h), entry by entry. A difference prints the reason and aborts.
 *
 * Below cluster version 8, entries apply as in earlier releases, which the model does not describe. At version 7 it still judges the
 * entries that their proposer has checked. For all others, a rejected command must change nothing, and the leases must agree with the keys.
 * After an accepted one, the model adopts the state.
 */
#ifndef TESTS_GENERATOR_ORACLE_H
#define TESTS_GENERATOR_ORACLE_H

#include "raftd/state/state.h"
#include "tests/generator/model.h"

struct oracle_limits {
    size_t record_bytes_max, request_bytes_max;
    unsigned txn_ops_max;
    bool has_budgets; /* memory, the index or the quota is so small that a valid write may exceed it */
};

struct oracle {
    struct oracle_limits limits;
    struct model model;
    struct records *history;
    size_t history_cap;
    struct arena lasting, scratch;
};

void oracle_init(struct oracle *o, const struct oracle_limits *limits);
void oracle_fini(struct oracle *o);
/* Checks the result of an entry, and advances the model. */
void oracle_check_entry(struct oracle *o, const struct state *s, const struct command *c, enum status st);
/* Checks that a request which never reached the log had a reason for that. */
void oracle_check_refusal(struct oracle *o, const struct state *s, const struct model_command *c, enum status st);
/* Checks that readers see exactly the model's keys and leases. */
void oracle_check_state(struct oracle *o, const struct state *s);

__attribute__((noreturn)) void oracle_fail(const char *format, ...) PRINTF_LIKE(1, 2);
/* Formats bytes for a message. The result is valid until the next call. */
const char *oracle_quote(struct slice bytes);

#endif
