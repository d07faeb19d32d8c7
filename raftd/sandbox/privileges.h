/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What raftd gives up of what it was started with, before it reads the first byte of others: capabilities, places (reach.h), system calls
 * (syscall_filter.h), and being looked at by processes of the same user. Started by root it stays user 0, for whom its data directory and keys are;
 * --run-as names another one. It can begin anew in what is left: nothing of it is lost by that.
 */
#ifndef RAFTD_SANDBOX_PRIVILEGES_H
#define RAFTD_SANDBOX_PRIVILEGES_H

#include "raftd/config/conf.h"

/* --run-as, if it is given. First of all: the data directory is opened as that user, and made for that user if it is missing. */
enum status privileges_change_user(const struct conf *conf, struct error *ret_error) MUST_CHECK;
/* When the data directory is there, and before there is a second thread. What the kernel cannot do is told in the log. */
void privileges_give_up(const struct conf *conf);

#endif
