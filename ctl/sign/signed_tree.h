/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the nearest signed directory at or above a directory of the store, and verifies it. The store is not trusted: the result is a
 * manifest that an allowed signer has signed, and the caller must compare with it whatever else it reads. The calls block.
 *
 * The message of a rejection says that the directory is "unsigned", "altered" or "untrusted".
 */
#ifndef CTL_SIGN_SIGNED_TREE_H
#define CTL_SIGN_SIGNED_TREE_H

#include "ctl/sign/verification.h"
#include "ctl/tree/listing_cache.h"

struct signed_query {
    struct client *client;
    struct signer_policy policy;
    struct slice prefix;
    const struct listing *listing; /* of the prefix, with the sizes of its markers */
    struct listing_cache *cache;   /* for the directories above the prefix; may be NULL */
    int64_t lease;                 /* of the plan whose candidate the listing shows; 0: none */
    bool reads_values;             /* instead of the member's digests */
    const struct manifest *known;  /* an earlier result, whose digests save reads; may be NULL */
    bool doubts_known;             /* read all digests before a rejection, because the store may have been restored since */
    bool omits_editor_files;       /* the result may lack those that `known` lacks, if the signature covers exactly the rest */
};

/* The directories whose changes can change the result. */
struct signed_scope {
    size_t top_len; /* of the prefix of the highest one */
    bool is_signed; /* it has a signature file, so all of its keys matter; otherwise only new signature files do */
};

struct signed_tree {
    struct manifest files; /* has the stored modes, the digests, the signature and the signer */
    struct signed_scope scope;
    bool is_store_error;  /* the failure says nothing about the tree */
    struct listing outer; /* of the signed directory, if that is above the prefix */
};

/* Call signed_tree_fini even after a failure. */
enum status signed_tree_read(struct signed_tree *t, const struct signed_query *q, struct error *ret_error) MUST_CHECK;
void signed_tree_fini(struct signed_tree *t);
/* Verifies the `files` of an earlier result again, without the store, and sets their signer. */
enum status signed_tree_reverify(struct manifest *files, const struct signer_policy *policy, struct error *ret_error) MUST_CHECK;
/* Sets the message that a directory is altered, and returns its status. */
enum status signed_tree_fail_altered(struct slice prefix, const char *why, struct error *ret_error);

#endif
