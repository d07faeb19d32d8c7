/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the steps of a staged commit (proto/tree.proto) in memory. Keys are copied; values are borrowed. Pure. */
#ifndef CTL_CLIENT_STEP_LIST_H
#define CTL_CLIENT_STEP_LIST_H

#include <stdbool.h>

#include "proto/arena.h"
#include "proto/tree.pb-c.h"

struct step_list {
    struct arena arena;
    Raftfs__Step **list;
    size_t count, cap;
    bool restores; /* the store has accepted all of these values before */
};

void step_list_init(struct step_list *l);
void step_list_fini(struct step_list *l);

/* Appends an empty step, which the functions below then fill. If is_required, a failed condition fails the whole commit. */
void step_list_begin(struct step_list *l, bool is_required);
/* Adds the condition that every key in [from, end) has the mod revision rev; 0: that there is none. An empty end selects one key. */
void step_list_if_rev(struct step_list *l, struct slice from, struct slice end, int64_t rev);
/* Adds the condition that [from, end) has not changed since rev, when it held `keys` keys. */
void step_list_if_unchanged(struct step_list *l, struct slice from, struct slice end, int64_t rev, size_t keys);
/* Add a write for the case that the conditions hold. */
void step_list_put(struct step_list *l, struct slice key, struct slice value);
void step_list_delete(struct step_list *l, struct slice key);
/* Adds a put for the case that a condition fails. */
void step_list_else_put(struct step_list *l, struct slice key, struct slice value);
/* Attaches the key of the step's first write, which is a put, to a lease. Only a transaction can carry that. */
void step_list_attach(struct step_list *l, int64_t lease);
/* Returns that lease for a step of any list, or 0. */
int64_t step_lease(const Raftfs__Step *s);
/* Records that the step takes readers from a directory, which is the key of its first condition. */
void step_list_mark_restriction(struct step_list *l);
bool step_is_restriction(const Raftfs__Step *s);

/* Appends a step of another list, which must outlive this one. */
void step_list_borrow(struct step_list *l, Raftfs__Step *s);
/* Appends a step with the conditions of `s`, which are on single keys. If `deletes`, it deletes those of them that exist. */
void step_list_add_removal(struct step_list *l, const Raftfs__Step *s, bool deletes);

#endif
