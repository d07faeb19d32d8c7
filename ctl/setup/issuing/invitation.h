/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The text of an invitation: a BEGIN line, the base64 of a raftfs.Invitation followed by its CRC-32C (little-endian), and an END line.
 * Reformatting does no harm (common/armor.h). Pure.
 * An invitation contains a private key: errors never quote it.
 */
#ifndef CTL_SETUP_ISSUING_INVITATION_H
#define CTL_SETUP_ISSUING_INVITATION_H

#include "common/buf.h"
#include "ctl/setup/machine/host.h"
#include "proto/arena.h"
#include "proto/invitation.pb-c.h"

#define INVITATION_BYTES_MAX (256u << 10)

void invitation_encode(const Raftfs__Invitation *invitation, struct buf *out);
/* Returns whether the text reaches the END line, so that a reader need not wait for more input. */
bool invitation_is_complete(struct slice text);
/* Decodes and validates an invitation, which the arena then owns. Fails with ST_BAD_ARGUMENT. */
enum status invitation_decode(struct slice text, struct arena *arena, Raftfs__Invitation **ret_invitation, struct host *ret_host,
                              struct error *ret_error) MUST_CHECK;
/* Returns whether a key prefix can be written in the options of a mount unit without quoting. */
bool invitation_is_valid_prefix(struct slice prefix);

#endif
