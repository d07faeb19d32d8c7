/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lease commands; command_table.h describes their parameters. A revoked lease's keys are deleted in one revision. With many keys
 * that takes several steps (mvcc_rest): the deletes are staged and then executed. Readers see the old keys and leases until the end.
 */
#ifndef RAFTD_STATE_COMMANDS_LEASE_COMMANDS_H
#define RAFTD_STATE_COMMANDS_LEASE_COMMANDS_H

#include "raftd/state/kv/kv.h"

struct state;

enum status lease_apply_grant(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;
enum status lease_apply_revoke(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;
enum status lease_apply_keep_alive(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;
/* Report the lease that the request names (kv_span_fn). */
void lease_grant_spans(const ProtobufCMessage *request, kv_span_fn fn, void *arg);
void lease_revoke_spans(const ProtobufCMessage *request, kv_span_fn fn, void *arg);
/* Abandons a revocation in progress, because its store is being closed or replaced. */
void lease_revocation_drop(struct state *s);
/* Revokes expired leases, except those renewed since the proposal, and applies lease checkpoints. */
enum status lease_apply_end(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;

/*
 * The lease of a directory's records never expires, so it ends with their key. Call the first function before a deleted key is detached,
 * and the second when the command is complete, because a later write of the command may still use the lease.
 */
void lease_note_delete(struct state *s, struct slice key);
void lease_end_unused(struct state *s);

/* Makes state_leases return the leases as they are now, until lease_view_release. Both may be called repeatedly. */
void lease_view_freeze(struct state *s);
void lease_view_release(struct state *s);

#endif
