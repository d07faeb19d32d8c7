/* SPDX-License-Identifier: Apache-2.0 */
/* Converts users, roles and the state of authentication between etcd's three auth buckets and struct auth. Passwords stay hashed. */
#ifndef RAFTD_CONVERT_ETCD_ETCD_AUTH_H
#define RAFTD_CONVERT_ETCD_ETCD_AUTH_H

#include "auth/auth.h"
#include "raftd/convert/etcd/bolt_reader.h"
#include "raftd/convert/etcd/bolt_writer.h"

/*
 * Fills an empty `auth`, which the caller frees even after a failure. Entries that grant nothing and that raftd cannot store are counted
 * in *ret_dropped: permissions on an empty range, and grants of roles that do not exist. Fails like bolt_reader_walk.
 */
enum status etcd_auth_read(struct bolt_reader *r, struct auth *auth, uint64_t *ret_dropped, struct error *ret_error) MUST_CHECK;
/* Writes the three buckets. Runs bcrypt once for each password that was set through raftd. */
void etcd_auth_write(struct bolt_writer *w, const struct auth *auth);

#endif
