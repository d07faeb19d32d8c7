/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and changes the keys of proto/certificates.h. The calls block, and need the root role. Results live until registry_fini.
 * Changes are collected, and registry_commit applies them only if no key that registry_get has read has changed since.
 */
#ifndef CTL_CERTS_REGISTRY_H
#define CTL_CERTS_REGISTRY_H

#include "ctl/certs/envelope.h"
#include "ctl/client/key_set.h"
#include "proto/certificates.pb-c.h"

enum registry_table {
    REGISTRY_MACHINES,
    REGISTRY_DENIED,
    REGISTRY_DENIED_USERS,
    REGISTRY_INVITATIONS,
    REGISTRY_GROUPS,
    REGISTRY_UPTIME,
    REGISTRY_ROTATION,
};

struct registry {
    struct client *client;
    struct key_set read;
    struct buf compares, changes;
    bool has_ignored_rotation; /* see registry_get_rotation */
    bool has_conflict;         /* the last commit has failed because a key had changed */
};

void registry_init(struct registry *r, struct client *client);
void registry_fini(struct registry *r);

/* ret_record is the address of a pointer to the table's type of record, which is NULL if the key does not exist. */
enum status registry_get(struct registry *r, enum registry_table table, const char *name, void *ret_record,
                         struct error *ret_error) MUST_CHECK;
enum status registry_is_denied(struct registry *r, const char *key_id, bool *ret_denied, struct error *ret_error) MUST_CHECK;

/*
 * The keys of programs are not recorded, so the name of a removed user is denied instead. A rotation marks the denied names with its new CA
 * before that has signed anything, and frees the marked ones when no member trusts an older CA. Another removal clears the mark.
 */
/* Commits at once. Does nothing unless raftctl manages the cluster's certificates. */
enum status registry_deny_user(struct registry *r, const char *user, struct error *ret_error) MUST_CHECK;
/* Fails with ST_USER_EXISTS if the name is denied. */
enum status registry_check_user(struct registry *r, const char *user, struct error *ret_error) MUST_CHECK;
/* Both commit at once, and are safe to repeat. */
enum status registry_mark_denied_users(struct client *c, const char *ca_id, struct error *ret_error) MUST_CHECK;
enum status registry_free_denied_users(struct client *c, const char *ca_id, struct error *ret_error) MUST_CHECK;

/* Gets the running rotation, or NULL. Ignores one that no CA of the bundle has signed, such as one from an old backup. */
enum status registry_get_rotation(struct registry *r, struct slice bundle, Raftfs__Rotation **ret_rotation,
                                  struct error *ret_error) MUST_CHECK;

/* Returns whether several machines use the record's name. The record then does not show the progress of each. */
bool registry_is_shared_name(const Raftfs__MachineRecord *record);

typedef void (*registry_record_fn)(void *arg, const char *name, const void *record);
/* Calls record_fn for each machine or invitation, in the order of their names. A record that it changes counts as read. */
enum status registry_list(struct registry *r, enum registry_table table, registry_record_fn record_fn, void *arg,
                          struct error *ret_error) MUST_CHECK;

/* The rotation's name is empty. */
void registry_put(struct registry *r, enum registry_table table, const char *name, struct slice value);
/* Does nothing if the record equals `old`, which may be NULL. */
void registry_update(struct registry *r, enum registry_table table, const char *name, const void *old, const void *record);
/* A NULL name deletes the whole table. */
void registry_delete(struct registry *r, enum registry_table table, const char *name);
/* After a conflict, it fails with a status that has the rule RETRY_LATER. Later reads see the changes. */
enum status registry_commit(struct registry *r, struct error *ret_error) MUST_CHECK;
/* Commits changes that leave the keys that were read alone. The next commit depends on the same keys. */
enum status registry_commit_part(struct registry *r, struct error *ret_error) MUST_CHECK;

#endif
