/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the log says of leases, as rows of command_table.h have it. A lease that ends takes all its keys along, in one revision. With very many
 * keys that takes several turns (mvcc_rest): their deletes are staged, then made, and others see keys and leases as they were until it is done.
 */
#ifndef RAFTD_STATE_COMMANDS_LEASE_COMMANDS_H
#define RAFTD_STATE_COMMANDS_LEASE_COMMANDS_H

#include "raftd/state/kv/kv.h"

struct state;

enum status lease_apply_grant(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;
enum status lease_apply_revoke(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;
enum status lease_apply_keep_alive(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;
/* kv.h: of the lease that it names */
void lease_grant_spans(const ProtobufCMessage *request, kv_span_fn fn, void *arg);
void lease_revoke_spans(const ProtobufCMessage *request, kv_span_fn fn, void *arg);
/* Forget what is under way: the store that it was about is gone, or goes. */
void lease_revocation_drop(struct state *s);
/* Those that were renewed since it was proposed stay. */
enum status lease_apply_end(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;

#endif
