/* SPDX-License-Identifier: Apache-2.0 */
/* This machine's certificates, keys and trusted CAs. The calls block. */
#ifndef CTL_SETUP_MACHINE_CREDENTIALS_H
#define CTL_SETUP_MACHINE_CREDENTIALS_H

#include "ctl/certs/envelope.h"
#include "ctl/setup/machine/authority.h"
#include "ctl/setup/machine/machine.h"

struct credential_files {
    const char *certificate, *key;
    const char *staged_key; /* a new key of raftctl join, until its certificate is installed */
    enum machine_access key_access;
};
extern const struct credential_files credential_files[KIND_COUNT];

/* A zeroed struct is empty, and so is the buffer of a missing file. */
struct credentials {
    struct key_pair pairs[KIND_COUNT];
    struct key_pair ca;      /* the bundle of all trusted CAs and, on a voter, the key of the current one */
    struct key_pair next_ca; /* on a voter during a rotation; the certificate is empty until the machine trusts it */
    struct buf member_cas;   /* the bundle that raftd trusts */
};

enum status credentials_load(struct credentials *c, struct error *ret_error) MUST_CHECK;
void credentials_fini(struct credentials *c);
/* Reads the mount's certificate. Returns false if that is missing or damaged. */
bool credentials_read_identity(struct identity *ret_identity) MUST_CHECK;
/* Appends the extra names for the member's next certificate: host->sans, or else those of the installed one. */
enum status credentials_choose_sans(const struct host *host, struct buf *out, struct error *ret_error) MUST_CHECK;
/* Appends the certificates of the CAs whose keys this machine holds. */
void credentials_append_held_cas(const struct credentials *c, struct buf *bundle);
/* Returns the key of the CA with this ID, or an empty slice. */
struct slice credentials_find_ca_key(const struct credentials *c, const char *id);
/* Returns whether one of this machine's own keys has this ID. */
bool credentials_has_key(const struct credentials *c, const char *id);

/* Waits until no other process changes the files. Closing *ret_fd releases the lock. Hold it for the functions below. */
enum status credentials_lock(int *ret_fd, struct error *ret_error) MUST_CHECK;
/* Works as credentials_lock, but reports a long wait. A service that cannot reach the cluster holds the lock until its timeout. */
enum status credentials_lock_aloud(int *ret_fd, struct error *ret_error) MUST_CHECK;
/* Installs what a signer has granted. Sets *has_changed if it changes a file; `c` is outdated then. Safe to repeat after a crash. */
enum status credentials_install(const struct credentials *c, const Raftfs__SignerResponse *response, bool *has_changed,
                                struct error *ret_error) MUST_CHECK;
/* Issues and installs the certificates of a voter. It keeps valid keys, so that a certificate and its key match at every moment. */
enum status credentials_certify_voter(const struct host *host, int64_t lifetime_s, struct error *ret_error) MUST_CHECK;

#endif
