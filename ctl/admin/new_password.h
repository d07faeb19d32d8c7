/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the password that a user is to get. It never comes from the command line, where other local users could see it. */
#ifndef CTL_ADMIN_NEW_PASSWORD_H
#define CTL_ADMIN_NEW_PASSWORD_H

#include "common/buf.h"
#include "common/error.h"

/*
 * Reads the first line of `file` or, if that is empty, of standard input, without the blanks around it. On a terminal it prompts twice.
 * Rejects an empty password. Call secret_fini even after a failure.
 */
enum status new_password_read(const char *file, struct buf *ret_password, struct error *ret_error) MUST_CHECK;

#endif
