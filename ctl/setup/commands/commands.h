/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands that set up a cluster. They run as root, and use this machine's files (machine.h) instead of connection options.
 * They keep no record of their progress: each step looks at the files and the cluster, so a repeated command continues where it stopped.
 */
#ifndef CTL_SETUP_COMMANDS_COMMANDS_H
#define CTL_SETUP_COMMANDS_COMMANDS_H

#include "ctl/cli/command.h"

extern const struct command init_command;
extern const struct command invite_command;
extern const struct command invitations_command;
extern const struct command invitations_revoke_command;
extern const struct command join_command;
extern const struct command endpoints_command;
extern const struct command member_move_command;
extern const struct command member_rejoin_command;
extern const struct command member_replace_command;
extern const struct command renew_command;
extern const struct command certificate_command;
extern const struct command renew_certificate_command;
extern const struct command user_prune_command;
extern const struct command rotate_ca_command;
extern const struct command signer_command;

#endif
