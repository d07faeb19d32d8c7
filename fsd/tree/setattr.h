/* SPDX-License-Identifier: Apache-2.0 */
/* Reads (ops_attr.c) and changes (ops_setattr.c) the attributes of an inode. */
#ifndef FSD_TREE_SETATTR_H
#define FSD_TREE_SETATTR_H

#include "fsd/client/op.h"

/* Prepares a change of op->ino's attributes, omitting values that are already set. Returns 0 or an errno. */
int setattr_prepare(struct op *op, const struct attributes_change *c);
/* Commits the prepared change, if any is left, then calls done. */
void setattr_commit(struct op *op, void (*done)(struct op *op, int error));

/* Returns a new op with op->ino set, or NULL after replying with an error. */
struct op *op_on_inode(fuse_req_t req, fuse_ino_t id, const char *what);
/* Sets op->via_other_view if the caller has reached op->ino below .leases/NAME/keys, which an inode does not show. Call it once. */
void op_detect_lease_path(struct op *op);
/* Replies to a setattr request with the attributes of op->ino. */
void op_reply_attributes(struct op *op);
/* Calls found(op, op->ino) once everything that stat(2) reports is known. */
void op_find_attributes(struct op *op, void (*found)(struct op *op, struct ino *i));

#endif
