/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/removal.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/admin/machine_group.h"
#include "ctl/admin/runner.h"
#include "ctl/admin/user_hosts.h"
#include "ctl/admin/users.h"
#include "ctl/certs/registry.h"
#include "proto/certificates.h"
#include "proto/signer.pb-c.h"

#define DENIALS_PER_TXN 64 /* half of the default --max-txn-ops */
#define CONFLICTS_MAX 10   /* each machine that joins a group changes its invitation */

/* ---- the records ---- */

static bool is_member_role(Raftfs__MachineRecord__Role role)
{
    return role != RAFTFS__MACHINE_RECORD__ROLE__UNKNOWN && role != RAFTFS__MACHINE_RECORD__ROLE__MOUNT_ONLY;
}

enum status removal_get_role(struct client *c, const char *machine, Raftfs__MachineRecord__Role *ret_role, struct error *ret_error)
{
    const Raftfs__MachineRecord *record = NULL;
    CLEANUP(registry_fini) struct registry r = {0};

    registry_init(&r, c);
    RETURN_IF_ERROR(registry_get(&r, REGISTRY_MACHINES, machine, &record, ret_error));
    *ret_role = record ? record->role : RAFTFS__MACHINE_RECORD__ROLE__UNKNOWN;
    return ST_OK;
}

/* ---- withdrawing access ---- */

/* An invitation that was granted stays, because it works only with the keys in the machine's record. */
static enum status revoke_invitation(struct client *c, const char *machine, bool *ret_revoked, struct error *ret_error)
{
    CLEANUP(registry_fini) struct registry r = {0};

    registry_init(&r, c);
    for (unsigned conflicts = 0;; conflicts++) {
        const Raftfs__InvitationRecord *invitation = NULL;
        enum status st;
        RETURN_IF_ERROR(registry_get(&r, REGISTRY_INVITATIONS, machine, &invitation, ret_error));
        if (!invitation || invitation->is_granted) {
            *ret_revoked = false;
            return ST_OK;
        }
        registry_delete(&r, REGISTRY_INVITATIONS, machine);
        st = registry_commit(&r, ret_error);
        if (st == ST_OK)
            break;
        if (!r.has_conflict || conflicts == CONFLICTS_MAX)
            return st;
    }
    fprintf(stderr, "raftctl: revoked the invitation for %s\n", machine);
    *ret_revoked = true;
    return ST_OK;
}

/* Takes the keys that another voter uses out of the record. A restore by release 0.4.0 kept the keys from the saved files. */
static enum status spare_shared_keys(struct client *c, const char *machine, Raftfs__MachineRecord *record, struct error *ret_error)
{
    CLEANUP(registry_fini) struct registry others = {0};
    CLEANUP(member_set_fini) struct member_set m = {0};

    RETURN_IF_ERROR(member_set_read(&m, c, true, ret_error));
    registry_init(&others, c);
    for (size_t i = 0; i < m.count; i++) {
        const char *name = m.list[i]->name;
        const Raftfs__MachineRecord *other = NULL;
        size_t kept = 0;
        if (m.list[i]->islearner || strcmp(name, machine) == 0)
            continue;
        RETURN_IF_ERROR(registry_get(&others, REGISTRY_MACHINES, name, &other, ret_error));
        for (size_t k = 0; k < record->n_key_ids; k++)
            if (!other || !field_has_text(other->key_ids, other->n_key_ids, record->key_ids[k]))
                record->key_ids[kept++] = record->key_ids[k];
        if (kept < record->n_key_ids)
            fprintf(stderr, "raftctl: warning: member %s uses keys of %s, which stay valid until you remove that member too\n", name,
                    machine);
        record->n_key_ids = kept;
    }
    return ST_OK;
}

enum record_fate { RECORD_KEPT, RECORD_DELETED };

static enum status commit_denials(struct registry *r, const char *machine, const Raftfs__MachineRecord *record, enum record_fate fate,
                                  struct error *ret_error)
{
    for (size_t i = 0; i < record->n_key_ids; i++) {
        if (i && i % DENIALS_PER_TXN == 0)
            RETURN_IF_ERROR(registry_commit_part(r, ret_error));
        if (!field_has_text(record->key_ids, i, record->key_ids[i])) /* a transaction may put a key only once */
            registry_put(r, REGISTRY_DENIED, record->key_ids[i], slice_of_text(machine));
    }
    if (fate == RECORD_DELETED)
        registry_delete(r, REGISTRY_MACHINES, machine);
    return registry_commit(r, ret_error);
}

static enum status deny_keys(struct client *c, const char *machine, enum record_fate fate, struct error *ret_error)
{
    Raftfs__MachineRecord *record = NULL;
    CLEANUP(registry_fini) struct registry r = {0};
    bool is_voter;
    enum status st;

    registry_init(&r, c);
    RETURN_IF_ERROR(registry_get(&r, REGISTRY_MACHINES, machine, &record, ret_error));
    if (!record)
        return ST_OK;
    is_voter = record->role == RAFTFS__MACHINE_RECORD__ROLE__VOTER;
    if (is_voter)
        RETURN_IF_ERROR(spare_shared_keys(c, machine, record, ret_error));
    st = commit_denials(&r, machine, record, fate, ret_error);
    if (r.has_conflict)
        return error_set(ret_error, ST_BUSY, "%s has just got new certificates", machine);
    RETURN_IF_ERROR(st);
    if (record->n_key_ids)
        fprintf(stderr, "raftctl: the cluster now refuses the certificates of %s%s\n", machine,
                is_voter ? "; it had the CA's key, so run raftctl rotate-ca unless its disk is erased" : "");
    return ST_OK;
}

enum status removal_deny_keys(struct client *c, const char *machine, struct error *ret_error)
{
    return deny_keys(c, machine, RECORD_KEPT, ret_error);
}

void removal_warn_of_unknown_keys(const char *machine)
{
    fprintf(stderr, "raftctl: warning: %s never reported its keys, so its certificates stay valid until raftctl rotate-ca\n", machine);
}

static enum status remove_user_if_exists(struct client *c, const char *user, struct error *ret_error)
{
    enum status st = user_remove(c, user, ret_error);

    return st == ST_USER_NOT_FOUND ? ST_OK : st;
}

/* The keys come last, because the client may be using one of them. */
static enum status withdraw(struct client *c, const char *machine, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf user = {0};

    buf_printf(&user, CERT_USER_BEGIN "%s", machine);
    RETURN_IF_ERROR(remove_user_if_exists(c, buf_text(&user), ret_error));
    user_hosts_forget(c, slice_of_text("/"), buf_slice(&user), machine);
    return deny_keys(c, machine, RECORD_DELETED, ret_error);
}

/*
 * Fails if no other voting member could take over from the machine: a voter has root's key and the CA's, and a tiebreaker only root's.
 * A member without a record runs release 0.3.0, where every voter has both.
 */
static enum status check_successor(struct client *c, const char *machine, struct error *ret_error)
{
    Raftfs__MachineRecord__Role role = RAFTFS__MACHINE_RECORD__ROLE__UNKNOWN, other = role;
    CLEANUP(member_set_fini) struct member_set m = {0};

    RETURN_IF_ERROR(removal_get_role(c, machine, &role, ret_error));
    if (role != RAFTFS__MACHINE_RECORD__ROLE__VOTER && role != RAFTFS__MACHINE_RECORD__ROLE__TIEBREAKER)
        return ST_OK;
    RETURN_IF_ERROR(member_set_read(&m, c, true, ret_error));
    for (size_t i = 0; i < m.count; i++) {
        if (m.list[i]->islearner || !*m.list[i]->name || strcmp(m.list[i]->name, machine) == 0)
            continue;
        RETURN_IF_ERROR(removal_get_role(c, m.list[i]->name, &other, ret_error));
        if (other == role || other == RAFTFS__MACHINE_RECORD__ROLE__VOTER || other == RAFTFS__MACHINE_RECORD__ROLE__UNKNOWN)
            return ST_OK;
    }
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "%s is the only voter that can administer the cluster and renew its certificates; first add a voter with "
                     "raftctl invite, or restore a backup on a machine that has the CA's key",
                     machine);
}

/* Returns whether raftctl init or raftctl join has configured the client. */
static bool uses_cluster_ca(const struct client *c)
{
    return slice_has_prefix(slice_of_text(c->conf->ca_file), slice_of_text(CLIENT_DIR "/"));
}

/* ---- machine groups ---- */

/* Fails if the name is that of a group with machines, because revoking its invitation has not withdrawn them. */
static enum status check_no_group(struct client *c, const char *name, struct error *ret_error)
{
    CLEANUP(machine_group_fini) struct machine_group g = {0};

    RETURN_IF_ERROR(machine_group_read(&g, c, name, ret_error));
    if (buf_len(&g.users))
        return error_set(
            ret_error, ST_BAD_ARGUMENT,
            "%s is a machine group, and its machines keep their access; to withdraw them all, run raftctl user remove --group %s", name,
            name);
    return ST_OK;
}

/* Marks the group as withdrawn, so that a later invitation finishes the removal, and lets no further machine begin to join. */
static enum status close_group(struct client *c, const char *name, struct error *ret_error)
{
    Raftfs__GroupRecord record;
    CLEANUP(machine_group_fini) struct machine_group g = {0};
    bool is_revoked = false;

    RETURN_IF_ERROR(machine_group_read(&g, c, name, ret_error));
    if (!g.exists)
        return error_set(ret_error, ST_USER_NOT_FOUND, GROUP_MISSING_FORMAT, name);
    raftfs__group_record__init(&record);
    record.is_withdrawn = true;
    registry_update(&g.registry, REGISTRY_GROUPS, name, g.record, &record);
    RETURN_IF_ERROR(registry_commit(&g.registry, ret_error));
    return revoke_invitation(c, name, &is_revoked, ret_error);
}

/* Reads the reports once for all machines. */
static enum status remove_machines(struct client *c, struct slice users, struct error *ret_error)
{
    for (struct slice rest = users; rest.len;) {
        const char *user = options_next_value(&rest);
        bool is_revoked = false;
        RETURN_IF_ERROR(revoke_invitation(c, user + strlen(CERT_USER_BEGIN), &is_revoked, ret_error));
        RETURN_IF_ERROR(remove_user_if_exists(c, user, ret_error));
    }
    user_hosts_forget(c, slice_of_text("/"), users, NULL);
    for (struct slice rest = users; rest.len;)
        RETURN_IF_ERROR(deny_keys(c, options_next_value(&rest) + strlen(CERT_USER_BEGIN), RECORD_DELETED, ret_error));
    return ST_OK;
}

static enum status remove_closed_group(struct client *c, const char *name, struct error *ret_error)
{
    CLEANUP(machine_group_fini) struct machine_group g = {0};

    RETURN_IF_ERROR(machine_group_read(&g, c, name, ret_error));
    RETURN_IF_ERROR(machine_group_delete_roles(&g, ret_error));
    RETURN_IF_ERROR(remove_machines(c, buf_slice(&g.users), ret_error));
    registry_delete(&g.registry, REGISTRY_GROUPS, name);
    return registry_commit(&g.registry, ret_error);
}

enum status removal_remove_group(struct client *c, const char *name, struct error *ret_error)
{
    struct error inner;
    enum status st;

    RETURN_IF_ERROR(close_group(c, name, ret_error));
    st = remove_closed_group(c, name, &inner);
    if (st != ST_OK)
        return error_set(ret_error, st, "machines of the group %s may still have access; repeat the command: %s", name, inner.text);
    return ST_OK;
}

/* ---- members ---- */

static bool has_other_member(const struct member_set *m, struct slice name, const Etcdserverpb__Member *except)
{
    for (size_t i = 0; i < m->count; i++)
        if (m->list[i] != except && slice_is(name, m->list[i]->name))
            return true;
    return false;
}

/* A member has no name until its first start. */
static bool runs_on(const Etcdserverpb__Member *member, struct slice machine, const Raftfs__MachineRecord *record)
{
    struct error ignored;
    struct url url;

    if (*member->name)
        return slice_is(machine, member->name);
    return member->n_peerurls && url_parse(member->peerurls[0], &url, &ignored) == ST_OK && strcmp(url.host, record->address) == 0;
}

struct machine_search {
    const struct member_set *members;
    const Etcdserverpb__Member *member;
    struct buf *name;
};

static void match_machine(void *arg, const char *name, const void *record)
{
    const Raftfs__MachineRecord *machine = record;
    struct machine_search *s = arg;

    if (!buf_len(s->name) && is_member_role(machine->role) && runs_on(s->member, slice_of_text(name), machine) &&
        !has_other_member(s->members, slice_of_text(name), s->member))
        buf_append_text(s->name, name);
}

enum status removal_find_machine(struct client *c, const struct member_set *m, const Etcdserverpb__Member *member, struct buf *out,
                                 struct error *ret_error)
{
    struct machine_search search = {m, member, out};
    const Raftfs__MachineRecord *record = NULL;
    CLEANUP(registry_fini) struct registry r = {0};

    registry_init(&r, c);
    if (!*member->name)
        return registry_list(&r, REGISTRY_MACHINES, match_machine, &search, ret_error);
    RETURN_IF_ERROR(registry_get(&r, REGISTRY_MACHINES, member->name, &record, ret_error));
    if (record)
        match_machine(&search, member->name, record);
    return ST_OK;
}

static enum status withdraw_member(struct client *c, const struct member_set *m, uint64_t id, const char *machine, struct error *ret_error)
{
    CLEANUP(voter_client_close) struct voter_client other = {0};
    struct error inner;
    bool has_lost_member = m->connected_id == id;
    enum status st = has_lost_member ? voter_client_open(&other, m, c, 0, &inner) : ST_OK;

    if (st == ST_OK)
        st = withdraw(has_lost_member ? &other.client : c, machine, &inner);
    if (st == ST_OK)
        return ST_OK;
    return error_set(ret_error, st, "the certificates of %s may still be valid; run raftctl member remove %s on another machine: %s",
                     machine, machine, inner.text);
}

/* A member can be removed while the store rejects reads, as after the alarm CORRUPT. */
static enum status remove_member(struct client *c, const struct member_set *m, const Etcdserverpb__Member *member, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf machine = {0};
    struct error why;
    enum status lookup = removal_find_machine(c, m, member, &machine, &why);
    const char *name = buf_len(&machine) ? buf_text(&machine) : member->name;
    bool is_revoked = false;

    if (buf_len(&machine))
        RETURN_IF_ERROR(check_successor(c, name, ret_error));
    if (lookup == ST_OK && *name && revoke_invitation(c, name, &is_revoked, &why) != ST_OK)
        fprintf(stderr, "raftctl: warning: %s may still have an open invitation; see raftctl invitations: %s\n", name, why.text);
    RETURN_IF_ERROR(member_remove(m, c, member, ret_error));
    admin_print("member %s (%" PRIx64 ") was removed", *member->name ? member->name : "without a name", member->id);
    if (buf_len(&machine))
        return withdraw_member(c, m, member->id, buf_text(&machine), ret_error);
    if (lookup != ST_OK && c->tls)
        fprintf(stderr, "raftctl: warning: cannot look up its certificates; repeat the command to withdraw them: %s\n", why.text);
    else if (*member->name && uses_cluster_ca(c))
        removal_warn_of_unknown_keys(member->name);
    return ST_OK;
}

/* Removes a machine that has left the members, or has not joined yet. If there is none, ret_error keeps the caller's text. */
static enum status remove_non_member(struct client *c, const char *machine, struct error *ret_error)
{
    Raftfs__MachineRecord__Role role = RAFTFS__MACHINE_RECORD__ROLE__UNKNOWN;
    bool is_revoked = false;
    struct error ignored;

    if (removal_get_role(c, machine, &role, &ignored) != ST_OK)
        return ST_MEMBER_NOT_FOUND;
    if (role == RAFTFS__MACHINE_RECORD__ROLE__MOUNT_ONLY)
        return error_set(ret_error, ST_MEMBER_NOT_FOUND,
                         "%s only mounts, and is not a member; run raftctl user remove " CERT_USER_BEGIN "%s", machine, machine);
    RETURN_IF_ERROR(check_successor(c, machine, ret_error));
    RETURN_IF_ERROR(revoke_invitation(c, machine, &is_revoked, ret_error));
    if (is_member_role(role))
        return withdraw(c, machine, ret_error);
    return is_revoked ? check_no_group(c, machine, ret_error) : ST_MEMBER_NOT_FOUND;
}

enum status removal_remove_member(struct client *c, const char *name_or_id, struct error *ret_error)
{
    const Etcdserverpb__Member *member = NULL;
    CLEANUP(member_set_fini) struct member_set m = {0};
    enum status st;

    RETURN_IF_ERROR(member_set_read(&m, c, true, ret_error));
    st = member_set_find(&m, name_or_id, &member, ret_error);
    if (st == ST_MEMBER_NOT_FOUND)
        return remove_non_member(c, name_or_id, ret_error);
    RETURN_IF_ERROR(st);
    return remove_member(c, &m, member, ret_error);
}

/* ---- users ---- */

/* Denying the keys of a member could cost the quorum. */
static enum status deny_unless_member(struct client *c, const char *machine, Raftfs__MachineRecord__Role role, struct error *ret_error)
{
    CLEANUP(member_set_fini) struct member_set m = {0};

    RETURN_IF_ERROR(member_set_read(&m, c, true, ret_error));
    if (is_member_role(role) && has_other_member(&m, slice_of_text(machine), NULL)) {
        fprintf(stderr, "raftctl: warning: %s is still a member, and keeps its certificates; run raftctl member remove %s\n", machine,
                machine);
        return ST_OK;
    }
    RETURN_IF_ERROR(check_successor(c, machine, ret_error));
    return deny_keys(c, machine, RECORD_DELETED, ret_error);
}

/*
 * Comes before the deletion of the user, so that no interruption leaves the name free. A store that accepts no write must not prevent that
 * deletion. The user root stays, because every voter has its certificate.
 */
static enum status deny_name(struct client *c, const char *user, struct error *ret_error)
{
    CLEANUP(registry_fini) struct registry r = {0};
    bool exists = false;
    enum status st;

    RETURN_IF_ERROR(user_exists(c, user, &exists, ret_error));
    if (!exists || strcmp(user, "root") == 0 || slice_is(c->user, user))
        return ST_OK;
    registry_init(&r, c);
    st = registry_deny_user(&r, user, ret_error);
    if (st != ST_NO_SPACE && st != ST_INDEX_FULL && st != ST_CORRUPT_CLUSTER)
        return st;
    if (st != ST_CORRUPT_CLUSTER)
        st = user_defer_denial(c, user, ret_error);
    if (st != ST_OK && c->tls)
        fprintf(stderr, "raftctl: warning: cannot record the removal, so do not add that name again before raftctl rotate-ca: %s\n",
                ret_error->text);
    return ST_OK;
}

enum status removal_remove_user(struct client *c, const char *user, struct error *ret_error)
{
    const char *machine = slice_has_prefix(slice_of_text(user), slice_of_text(CERT_USER_BEGIN)) ? user + strlen(CERT_USER_BEGIN) : NULL;
    Raftfs__MachineRecord__Role role = RAFTFS__MACHINE_RECORD__ROLE__UNKNOWN;
    bool is_revoked = false;
    struct error inner;
    enum status st;

    if (machine) {
        RETURN_IF_ERROR(revoke_invitation(c, machine, &is_revoked, ret_error));
        RETURN_IF_ERROR(removal_get_role(c, machine, &role, ret_error));
    }
    if (role == RAFTFS__MACHINE_RECORD__ROLE__UNKNOWN && !is_revoked) /* a machine that is still joining has no certificates yet */
        RETURN_IF_ERROR(deny_name(c, user, ret_error));
    st = user_remove(c, user, ret_error);
    if (st != ST_OK && st != ST_USER_NOT_FOUND)
        return st;
    if (*user)
        user_hosts_forget(c, slice_of_text("/"), slice_of_text(user), NULL);
    if (!machine)
        return st;
    if (role != RAFTFS__MACHINE_RECORD__ROLE__UNKNOWN) {
        st = deny_unless_member(c, machine, role, &inner);
        if (st != ST_OK)
            return error_set(ret_error, st, "the certificates of %s may still be valid; repeat the command: %s", machine, inner.text);
        return ST_OK;
    }
    if (st == ST_OK && uses_cluster_ca(c))
        removal_warn_of_unknown_keys(machine);
    return is_revoked ? ST_OK : st;
}

enum status removal_finish(struct client *c, const char *user, struct error *ret_error)
{
    Raftfs__MachineRecord__Role role = RAFTFS__MACHINE_RECORD__ROLE__UNKNOWN;
    bool has_user = true;

    if (slice_has_prefix(slice_of_text(user), slice_of_text(CERT_USER_BEGIN)))
        RETURN_IF_ERROR(removal_get_role(c, user + strlen(CERT_USER_BEGIN), &role, ret_error));
    if (role != RAFTFS__MACHINE_RECORD__ROLE__MOUNT_ONLY)
        return ST_OK;
    RETURN_IF_ERROR(user_exists(c, user, &has_user, ret_error));
    return has_user ? ST_OK : removal_remove_user(c, user, ret_error);
}

enum status removal_remove_named(struct client *c, const char *name, struct buf *user, struct error *ret_error)
{
    struct slice group = slice_of_text(name);
    struct error why;
    bool exists = false;
    enum status st;

    RETURN_IF_ERROR(user_exists(c, name, &exists, ret_error));
    if (!exists && *name)
        RETURN_IF_ERROR(user_hosts_find_machine(c, name, user, ret_error));
    exists |= buf_len(user) > 0;
    if (!buf_len(user))
        buf_append_text(user, name);
    st = removal_remove_user(c, buf_text(user), ret_error);
    slice_strip_prefix(&group, slice_of_text(CERT_USER_BEGIN));
    if (!exists && (st == ST_OK || st == ST_USER_NOT_FOUND) && check_no_group(c, (const char *)group.data, &why) != ST_OK) {
        *ret_error = why;
        return why.status;
    }
    if (exists && st == ST_OK && check_no_group(c, (const char *)group.data, &why) == ST_BAD_ARGUMENT)
        fprintf(stderr, "raftctl: warning: %s\n", why.text);
    return st;
}
