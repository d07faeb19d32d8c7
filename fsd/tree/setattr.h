/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Setting attributes: a new message takes the place of the one that is there, if the file is still the same and nobody was faster; else again.
 * What was set and how it ended is in the store before the call returns.
 */
#ifndef FSD_TREE_SETATTR_H
#define FSD_TREE_SETATTR_H

#include "fsd/client/op.h"

/* What is to be changed of op->ino: 0, or why not. What is so already is left out. */
int setattr_prepare(struct op *op, const struct attributes_change *c);
/* Then do it, if anything is left; done(op, error). */
void setattr_commit(struct op *op, void (*done)(struct op *op, int error));

/* ops_attr.c */
/* A new op on an inode; NULL: it was answered. */
struct op *op_on_inode(fuse_req_t req, fuse_ino_t id, const char *what);
/* The answer to a call that sets something. */
void op_reply_attributes(struct op *op);
/* found(op, op->ino) when all is known that a stat says. */
void op_find_attributes(struct op *op, void (*found)(struct op *op, struct ino *i));

#endif
