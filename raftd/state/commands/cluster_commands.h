/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that change member attributes, alarms and the cluster version. command_table.h describes their parameters. */
#ifndef RAFTD_STATE_COMMANDS_CLUSTER_COMMANDS_H
#define RAFTD_STATE_COMMANDS_CLUSTER_COMMANDS_H

#include "proto/state.pb-c.h"
#include "raftd/state/commands/command_table.h"

/* Stores a member's name, client URLs and supported version. ST_BAD_MESSAGE: no such member. ST_OTHER_INCARNATION: a new data directory. */
enum status cluster_apply_publish(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;
/* Raises or clears an alarm. As in etcd, the response lists what changed. */
enum status cluster_apply_alarm(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;
/* Raises the cluster version. Returns ST_CONF_PENDING if version_may_rise does not allow it. */
enum status cluster_apply_version(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out) MUST_CHECK;
void cluster_describe_publish(const ProtobufCMessage *request, struct audit_record *ret_record);
void cluster_describe_alarm(const ProtobufCMessage *request, struct audit_record *ret_record);

/* Returns false if the version is not higher, or if a later entry than the leader saw opposes it (cluster_version.h). */
bool version_may_rise(const struct members *m, const Raftfs__State__LevelRaise *r);

#endif
