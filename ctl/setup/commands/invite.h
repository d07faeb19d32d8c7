/* SPDX-License-Identifier: Apache-2.0 */
/* Invites a machine. Fill `arguments`, `role`, `host` and `prefix`, and then call invite_open, invite and invite_close. */
#ifndef CTL_SETUP_COMMANDS_INVITE_H
#define CTL_SETUP_COMMANDS_INVITE_H

#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/issuing/invitation.h"
#include "ctl/setup/machine/arguments.h"
#include "ctl/setup/machine/authority.h"

struct invite {
    struct setup_arguments arguments;
    Raftfs__Invitation__Role role;
    struct host host;
    struct key_pair ca, credential;
    struct buf own_endpoints;
    struct client_conf cluster; /* points into own_endpoints */
    struct buf prefix;          /* one or more, with commas between them; the machine mounts the last */
    struct buf endpoints;
    bool has_prefix; /* the command line has --prefix */
};

/* Loads the CA, and fills v->cluster. Call invite_close even after a failure. */
enum status invite_open(struct invite *v, struct error *ret_error) MUST_CHECK;
/* Records the invitation in the store, and prints it on standard output. Blocks. */
enum status invite(struct invite *v, struct error *ret_error) MUST_CHECK;
void invite_close(struct invite *v);

#endif
