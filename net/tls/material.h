/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The key material of a TLS context: the loaded content of its files, and the rules for reloading them.
 *
 * Its parts are the pair (own certificate and key), the CAs, and each file of revocation lists. Each part is renewed on its own, so a
 * broken key delays no revocation. A renewal that cannot be used is reported once, and the previous version stays in use. A renewal
 * that is not valid yet is read again when it becomes valid, and one that cannot be read is tried again at every refresh.
 */
#ifndef NET_TLS_MATERIAL_H
#define NET_TLS_MATERIAL_H

#include <sys/stat.h>

#include "net/tls/context.h"
#include "net/tls/file.h"

enum tls_part { TLS_PAIR, TLS_CAS, TLS_LISTS /* the first such file */, TLS_PART_COUNT = TLS_LISTS + TLS_CRL_FILES_MAX };

/* Distinguishes one content of a path from the next. */
struct tls_file_version {
    dev_t device;
    ino_t inode;
    off_t bytes;
    struct timespec written, changed;
};

struct tls_material {
    /* Set by the owner. */
    const struct tls_options *options;
    bool (*can_handshake_fn)(void *arg, const struct tls_file *pair); /* tests a renewed pair */
    void *arg;
    /* Read by the owner. */
    struct tls_file parts[TLS_PART_COUNT];
    struct tls_revoked *revoked;
    /* Private. */
    struct tls_source {
        struct tls_file_version versions[2]; /* of the part's files, when they were last read */
        int64_t retry_s;                     /* wall clock time at which unchanged files are read again */
        int64_t rejected_s;                  /* they are also read again if the clock is set back before this time */
        bool is_unreadable;
    } sources[TLS_PART_COUNT];
    int64_t lists_checked_s; /* lists that expired before this time have been reported */
};

/* ST_BAD_ARGUMENT names the file and the problem. Call tls_material_fini in any case. */
enum status tls_material_load(struct tls_material *m, struct error *ret_error) MUST_CHECK;
/* Reads the files that have changed. Returns true if a part was replaced. */
bool tls_material_refresh(struct tls_material *m);
/* Reads only the CA file, if it has changed. Returns true if the CAs were replaced. */
bool tls_material_refresh_cas(struct tls_material *m);
/* True while certificates are required and no version of a revocation file has been read. The owner must then refuse all of them. */
bool tls_material_awaits_lists(const struct tls_material *m);
void tls_material_fini(struct tls_material *m);

#endif
