/* SPDX-License-Identifier: Apache-2.0 */
/* A machine has one store user. A join under another name replaces that user, and this module names the rights that the machine loses. */
#ifndef CTL_SETUP_CLUSTER_LOST_RIGHTS_H
#define CTL_SETUP_CLUSTER_LOST_RIGHTS_H

#include "ctl/certs/identity.h"

struct machine_rights {
    struct identity identity;
    bool has_joined;
    bool is_known;       /* the store has listed the rights */
    struct buf prefixes; /* see rights_list.h */
};

/* Reads the rights of the installed certificate, in one attempt. Blocks. */
void machine_rights_read(const char *endpoints, struct machine_rights *ret_rights);
void machine_rights_fini(struct machine_rights *r);
/* Warns on standard error if the installed certificate names another machine than `before`, with fewer rights. Blocks. */
void machine_rights_warn_of_loss(const char *endpoints, const struct machine_rights *before);

#endif
