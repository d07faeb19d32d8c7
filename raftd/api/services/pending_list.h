/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The unconfirmed publications for the cluster report. Of those that it may read, a caller gets the PENDING_SHOWN_MAX that are due first.
 */
#ifndef RAFTD_API_SERVICES_PENDING_LIST_H
#define RAFTD_API_SERVICES_PENDING_LIST_H

#include "proto/report.h"
#include "raftd/api/core/context.h"

#define PENDING_SHOWN_MAX 100u

struct pending_list {
    /* The result of pending_list_select, in key order. */
    Raftfs__PendingPublication *shown[PENDING_SHOWN_MAX];
    size_t shown_count;

    /* private */
    struct arena arena;
    struct pending_entry *entries; /* earliest deadline first */
    size_t count, cap;
    bool has_selected;
    struct buf user; /* for whom `shown` was selected */
};

/* Reads the pending keys. The list is empty or partial if the store cannot be read. */
void pending_list_init(struct pending_list *l, struct api *a);
void pending_list_fini(struct pending_list *l);
/* Selects the publications for a caller. Returns false, and does nothing, if the last call was for the same user. */
bool pending_list_select(struct pending_list *l, const struct api *a, const struct principal *who);

#endif
