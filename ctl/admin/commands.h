/* SPDX-License-Identifier: Apache-2.0 */
/* The commands for day-to-day administration. Each takes the program's arguments without the words that name it. */
#ifndef CTL_ADMIN_COMMANDS_H
#define CTL_ADMIN_COMMANDS_H

#include "common/error.h"

enum status get_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status put_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status ls_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status rm_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status du_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

enum status locks_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status locks_break_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status leases_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status leases_revoke_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

enum status member_list_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status member_remove_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status member_transfer_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

enum status user_add_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status user_list_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status user_passwd_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status user_remove_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

enum status embedded_status_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status embedded_stop_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

#endif
