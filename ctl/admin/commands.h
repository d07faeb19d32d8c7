/* SPDX-License-Identifier: Apache-2.0 */
/* The commands for day-to-day administration. */
#ifndef CTL_ADMIN_COMMANDS_H
#define CTL_ADMIN_COMMANDS_H

#include "ctl/cli/command.h"

extern const struct command get_command;
extern const struct command put_command;
extern const struct command ls_command;
extern const struct command rm_command;
extern const struct command du_command;

extern const struct command locks_command;
extern const struct command locks_break_command;
extern const struct command leases_command;
extern const struct command leases_revoke_command;

extern const struct command member_list_command;
extern const struct command member_remove_command;
extern const struct command member_transfer_command;

extern const struct command user_add_command;
extern const struct command user_grant_command;
extern const struct command user_revoke_command;
extern const struct command user_list_command;
extern const struct command user_passwd_command;
extern const struct command user_remove_command;
extern const struct command user_clean_command;

extern const struct command embedded_status_command;
extern const struct command embedded_stop_command;

#endif
