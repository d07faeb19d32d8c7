/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands that set up a cluster. They run as root, and use this machine's files (machine.h) instead of connection options.
 * They keep no record of their progress: each step looks at the files and the cluster, so a repeated command continues where it stopped.
 */
#ifndef CTL_SETUP_COMMANDS_H
#define CTL_SETUP_COMMANDS_H

#include "common/error.h"

#define INIT_ARGUMENTS "[NAME [ADDRESS]] [--from PATH]"
#define INVITE_ARGUMENTS "NAME (ADDRESS [--replica] | --mount-only) [--prefix PATH] [--read-write]"
#define JOIN_ARGUMENTS "[FILE]"
#define REPLACE_ARGUMENTS "NAME [ADDRESS]"
#define RENEW_ARGUMENTS "[--days N]"
#define CERTIFICATE_ARGUMENTS "USER DIR [--days N]"

enum status init_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status invite_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status join_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status member_replace_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status renew_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status certificate_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

#endif
