/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs ssh-keygen -Y of OpenSSH 8.2 or later on statements (ctl/tree/signature.h). The calls block. They fail with ST_IO if the program is
 * missing, too old or broken; a signature that it refuses is no failure. The user ID needs no account. Call them from one thread.
 */
#ifndef CTL_SIGN_SSH_KEYGEN_H
#define CTL_SIGN_SSH_KEYGEN_H

#include "ctl/tree/signature.h"

/* Fails if the program cannot sign or verify. */
enum status ssh_keygen_probe(struct error *ret_error) MUST_CHECK;
/* Appends the armored signature. `key` is a private key's file, or the public one of a key in an agent. It may prompt the user. */
enum status ssh_keygen_sign(const char *key, const char *namespace, struct slice statement, struct buf *out,
                            struct error *ret_error) MUST_CHECK;

struct keygen_answer {
    bool is_good;
    char text[600]; /* unescaped: the type and fingerprint of the key or, after a refusal, the reason */
};

/* Finds out whether the key in the signature has made it. */
enum status ssh_keygen_check(const struct signature *s, const char *namespace, struct keygen_answer *ret_answer,
                             struct error *ret_error) MUST_CHECK;
/* Finds out also whether one line of allowed signers allows that key now, under this principal. */
enum status ssh_keygen_verify(const struct signature *s, const char *namespace, struct slice line, const char *principal,
                              struct keygen_answer *ret_answer, struct error *ret_error) MUST_CHECK;

#endif
