/* SPDX-License-Identifier: Apache-2.0 */
/* A list of rights on directories. Each is 'r' or 'w' and a prefix, and is followed by a NUL. Pure. */
#ifndef CTL_SETUP_CLUSTER_RIGHTS_LIST_H
#define CTL_SETUP_CLUSTER_RIGHTS_LIST_H

#include "common/buf.h"
#include "proto/auth.pb-c.h"

/* Appends a permission to the struct buf `arg`, if it is one on files. It is a user_right_fn. */
void rights_list_add(void *arg, const char *role, const Authpb__Permission *p);
bool rights_list_covers(struct slice rights, struct slice right);

#endif
