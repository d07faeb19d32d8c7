/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file of --sign. ssh-keygen opens a key several times, and accepts only the exact text that it writes. So a key that comes through a
 * pipe, or that a secret store has reformatted (common/armor.h), is passed as a clean copy. Errors never quote the file.
 */
#ifndef CTL_SIGN_SIGNING_KEY_H
#define CTL_SIGN_SIGNING_KEY_H

#include "common/buf.h"
#include "common/error.h"

struct signing_key {
    struct buf copy;    /* empty: ssh-keygen needs the path, to find the files beside it */
    const char *advice; /* in case ssh-keygen cannot sign with it */
};

/* Blocks. Fails if the file has no usable key. Call signing_key_fini even then. */
enum status signing_key_read(struct signing_key *f, const char *path, struct error *ret_error) MUST_CHECK;
void signing_key_fini(struct signing_key *f);

#endif
