/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/lease_probe.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/order.h"
#include "ctl/client/txn_batch.h"
#include "fskeys/request.h"

bool lease_is_refusal(enum status st)
{
    return st == ST_LEASE_NOT_FOUND || st == ST_PERMISSION_DENIED || st == ST_LEASE_LIMIT || st == ST_LIMIT;
}

const char *lease_explain_refusal(enum status st)
{
    if (st == ST_LEASE_NOT_FOUND)
        return "its lease has ended";
    return st == ST_PERMISSION_DENIED ? "this user may not use its lease" : "the store cannot attach it to its lease";
}

/* Sends one put for each lease of a sorted list. */
static enum status try_puts(struct client *c, const struct lease_use *list, size_t count, struct error *ret_error)
{
    CLEANUP(txn_batch_fini) struct txn_batch batch = {.key = list[0].key};

    for (size_t i = 0; i < count; i++) {
        if (list[i].lease == LEASE_KEPT) /* a client may choose this ID, but txn_put cannot name it */
            return ST_LIMIT;
        if (!i || list[i].lease != list[i - 1].lease)
            txn_batch_put(&batch, list[i].key, slice_of(NULL, 0), list[i].lease);
    }
    return txn_batch_probe(&batch, c, ret_error);
}

/* Returns where the middle lease of a sorted list begins, or 0 if the list has only one lease. */
static size_t find_middle(const struct lease_use *list, size_t count)
{
    size_t first = count / 2, end = first;

    while (first && list[first - 1].lease == list[first].lease)
        first--;
    while (end < count && list[end].lease == list[first].lease)
        end++;
    return first || end == count ? first : end;
}

/* The store does not say which lease it has refused, so a failure splits the list. */
static enum status probe_sorted(struct client *c, struct lease_use *list, size_t count, struct error *ret_error)
{
    enum status st = try_puts(c, list, count, ret_error);
    size_t middle = find_middle(list, count);

    if (middle && (lease_is_refusal(st) || st == ST_INDEX_FULL || status_has_rule(st, RETRY_SMALLER))) {
        RETURN_IF_ERROR(probe_sorted(c, list, middle, ret_error));
        return probe_sorted(c, list + middle, count - middle, ret_error);
    }
    if (st == ST_PERMISSION_DENIED) /* a denial of the key itself is an error */
        RETURN_IF_ERROR(try_puts(c, &(struct lease_use){.key = list[0].key}, 1, ret_error));
    if (st == ST_INDEX_FULL) /* the lease has passed, and a rollback may use the reserve of the index */
        st = ST_OK;
    if (st != ST_OK && !lease_is_refusal(st))
        return st;
    for (size_t i = 0; i < count; i++)
        list[i].refusal = st;
    return ST_OK;
}

enum status lease_probe(struct client *c, struct lease_use *list, size_t count, struct error *ret_error)
{
    if (!count)
        return ST_OK;
    qsort(list, count, sizeof *list, order_int64s);
    return probe_sorted(c, list, count, ret_error);
}
