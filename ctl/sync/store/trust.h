/* SPDX-License-Identifier: Apache-2.0 */
/*
 * --allowed-signers. Every plan from the store passes trust_verify before any file is fetched, and gets the signed digests there. The build
 * (build.h) then reuses or creates only files that have them. The calls block.
 *
 * The last verified manifest is kept in the state directory. It saves reads, and lets a host without the store verify source/ again.
 * The signatures of the versions that the host ran last do not expire (past_signatures.h).
 */
#ifndef CTL_SYNC_STORE_TRUST_H
#define CTL_SYNC_STORE_TRUST_H

#include "ctl/sign/signed_tree.h"
#include "ctl/sync/prepare/build.h"

/* Set the first field, and zero the others. The file is read for each verification. */
struct trust {
    const char *allowed_signers; /* NULL: do not verify */
    struct signed_scope scope;   /* of the last update; top_len is 0 if it is unknown */
    /* The signature that the update in progress has verified, and when. */
    uint8_t signature[SIGNATURE_BYTES_MAX];
    size_t signature_len;
    int64_t verified_s;
    /* The last verified manifest, and the file that it is a copy of. */
    struct manifest known;
    struct file_identity known_file;
};

void trust_fini(struct trust *t);
/* Fails if no tree could be verified, because the file or ssh-keygen is missing. */
enum status trust_check_setup(const struct trust *t, struct error *ret_error) MUST_CHECK;

struct trust_query {
    const struct listing *listing; /* that the plan was made from */
    struct listing_cache *cache;   /* see struct signed_query */
    struct slice prefix;           /* of the listing */
    int64_t lease;                 /* see struct signed_query */
    bool is_check_only;            /* leave the scope and the state directory as they are */
};

/* Gives b->plan its digests and its signer, or fails. It can set b->is_store_error. */
enum status trust_verify(struct trust *t, const struct trust_query *q, struct build *b, struct error *ret_error) MUST_CHECK;
/* Call it after each update, with or without trust_verify. has_run: DIR has the update's version. is_proven: that is no trial. */
void trust_end_update(struct trust *t, struct mirror *m, bool has_run, bool is_proven);
/*
 * Decides, without the store, whether the host may return to a version that DIR has had. Fails with ST_PERMISSION_DENIED if its key was
 * withdrawn. Only that can keep a host on an unproven version; outside a trial, an unsigned version and unreadable signers fail too.
 */
enum status trust_check_return(const struct trust *t, struct mirror *m, const struct manifest *version, bool is_trial,
                               struct error *ret_error) MUST_CHECK;
/* Call it before each update that installs the host's first version, or finds that on trial. */
enum status trust_note_first(const struct trust *t, struct mirror *m, struct error *ret_error) MUST_CHECK;
/*
 * Decides whether a rollback may remove the host's first version. No signature covers an absent tree, and only the store could say that the
 * rollout has ended. So that is allowed only for an hour after the last trust_note_first. Logs a refusal.
 */
bool trust_may_remove_first(const struct trust *t, struct mirror *m);
/* Gives the manifest of source/ its signer, or fails. `prefix` is that of the directory that it lists. */
enum status trust_verify_source(const struct trust *t, struct mirror *m, struct slice prefix, struct manifest *source,
                                struct error *ret_error) MUST_CHECK;

#endif
