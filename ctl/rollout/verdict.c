/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/verdict.h"

enum host_state report_state(const struct report *r, bool is_alive, const struct tree_version *wanted)
{
    /* A restore brings back old reports and their leases, while the hosts have moved on. The restored cluster has a new ID. */
    bool is_from_backup = r->cluster_id && r->cluster_id != wanted->cluster_id;
    bool is_same_tree = r->seen_rev >= wanted->changed_rev && r->key_count == wanted->key_count;
    bool has_seen = !is_from_backup && !r->candidate && (r->seen_rev >= wanted->read_rev || is_same_tree);
    /* The host applied the tree, and rejects only a later one. After a restore, it may run a higher revision of the old cluster. */
    bool is_error_later = r->rejected_rev > wanted->read_rev && r->rev >= wanted->changed_rev && r->rev < r->rejected_rev;

    if (has_seen && !r->is_modified && r->error.len && !is_error_later)
        return HOST_REJECTED;
    if (!is_alive)
        return HOST_MISSING;
    if (!has_seen)
        return HOST_PENDING;
    return r->is_modified ? HOST_MODIFIED : HOST_APPLIED;
}

enum verdict verdict_of(const size_t state_counts[HOST_STATE_COUNT], size_t live_count, size_t file_count)
{
    bool is_gone = file_count && !live_count;

    if (state_counts[HOST_REJECTED])
        return is_gone ? VERDICT_CONTESTED : VERDICT_REJECTED;
    if (state_counts[HOST_PENDING])
        return VERDICT_OPEN;
    if (live_count < file_count)
        return VERDICT_REPLACED;
    return state_counts[HOST_MISSING] || state_counts[HOST_MODIFIED] || !state_counts[HOST_APPLIED] ? VERDICT_INCOMPLETE : VERDICT_APPLIED;
}

const char *report_label(const struct report *r, enum host_state state)
{
    if (state != HOST_PENDING || !r->candidate)
        return host_state_name(state);
    return r->is_modified ? host_state_name(HOST_MODIFIED) : r->error.len ? host_state_name(HOST_REJECTED) : "candidate";
}
