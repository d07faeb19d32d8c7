/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/issuing/grant.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/crc32c.h"
#include "common/log.h"
#include "common/units.h"
#include "ctl/admin/grants.h"
#include "ctl/admin/users.h"
#include "ctl/certs/applicant.h"
#include "ctl/certs/convergence.h"
#include "ctl/certs/registry.h"
#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/machine/credentials.h"
#include "net/tls/digest.h"
#include "net/tls/message.h"

#define RECORD_KEYS_MAX 1024   /* a member has up to 3, but machines that only mount may share a name */
#define SKIP_STORE_NS NS_PER_S /* so that queued requests do not each wait for a timeout */
#define NEW_INVITATION "; get a new one with raftctl invite"

struct grant {
    struct client *client;
    struct uptime_meter *meter;
    struct arena arena;
    struct registry registry;
    struct registry claim; /* of an invitation; it is committed first */
    struct credentials own;
    struct buf issuers;  /* the CAs whose certificates prove an identity */
    struct slice ca_key; /* that signs now */
    int64_t now_s;
    struct applicant applicant;
    struct host host;
    struct machine_terms terms;
    struct buf sans;
    int64_t lifetime_max_s;
    bool is_in_group;
    char group[TLS_NAME_BYTES];
    Raftfs__SignerResponse response;
    ProtobufCBinaryData issued[KIND_COUNT];
};

static bool is_reissuing(const struct grant *g)
{
    return g->response.rotation && g->response.rotation->phase >= RAFTFS__ROTATION__PHASE__REISSUE;
}

static enum status read_rotation(struct grant *g, struct error *ret_error)
{
    const Raftfs__Rotation *rotation;

    RETURN_IF_ERROR(registry_get_rotation(&g->registry, buf_slice(&g->issuers), &g->response.rotation, ret_error));
    if (!is_reissuing(g))
        return ST_OK;
    rotation = g->response.rotation;
    g->ca_key = credentials_find_ca_key(&g->own, rotation->id);
    for (size_t i = 0; rotation->phase == RAFTFS__ROTATION__PHASE__REISSUE && i < rotation->n_retired_ids; i++)
        bundle_add(&g->issuers, bundle_find(buf_slice(&g->own.ca.certificate), rotation->retired_ids[i]));
    return ST_OK;
}

static enum status set_terms(struct grant *g, const char *address, int64_t lifetime_s, struct error *ret_error)
{
    const Raftfs__SignerRequest *r = g->applicant.request;
    const struct identity *id = &g->applicant.identity;

    buf_clear(&g->sans);
    if (!r->sets_sans && !r->invitation.len && g->applicant.count > KIND_MEMBER)
        identity_list_sans(slice_of_field(r->certificates[KIND_MEMBER]), &g->sans);
    g->terms = (struct machine_terms){g->host.name, g->host.address, id->role, lifetime_s, r->sets_sans ? r->sans : buf_text(&g->sans)};
    if (lifetime_s < LIFETIME_MIN_S || lifetime_s > LIFETIME_MAX_S)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the invitation has an invalid lifetime" NEW_INVITATION);
    return host_parse(id->machine, id->role == ROLE_MOUNT_ONLY ? NULL : address, &g->host, ret_error);
}

/* ---- the response ---- */

static ProtobufCBinaryData move_to_arena(struct grant *g, struct buf *b)
{
    struct slice copy = arena_copy(&g->arena, buf_slice(b));

    buf_fini(b);
    return field_of_slice(copy);
}

/* A rotation that this signer cannot verify may have replaced its CA, and a machine that dropped the new CA would be locked out. */
static void state_trust(struct grant *g, const Raftfs__Relayed *relayed)
{
    if (!g->registry.has_ignored_rotation)
        g->response.current_ca = field_of_slice(bundle_find_for_key(buf_slice(&g->own.ca.certificate), g->ca_key));
    g->response.removed_keys = relayed->removed_keys;
    g->response.has_removed_keys = relayed->has_removed_keys;
}

static bool has_outdated_trust(const struct grant *g)
{
    const Raftfs__SignerResponse *r = &g->response;

    return convergence_has_replaced_ca(g->applicant.request, r) ||
           (r->has_removed_keys && g->applicant.request->removed_digest != crc32c(0, r->removed_keys.data, r->removed_keys.len));
}

static enum status issue_certificates(struct grant *g, struct error *ret_error)
{
    for (enum certificate_kind kind = 0; kind < g->applicant.count; kind++) {
        struct slice presented = slice_of_field(g->applicant.request->certificates[kind]);
        struct buf certificate = {0};
        if (!identity_issue(&g->terms, kind, presented, buf_slice(&g->own.ca.certificate), g->ca_key, &certificate))
            return error_set(ret_error, ST_UNREACHABLE, AUTHORITY_CANNOT_SIGN);
        g->issued[kind] = move_to_arena(g, &certificate);
    }
    g->response.certificates = g->issued;
    g->response.n_certificates = g->applicant.count;
    return ST_OK;
}

static enum status encrypt_key(struct grant *g, struct slice key, ProtobufCBinaryData *ret_field, struct error *ret_error)
{
    struct buf ciphertext = {0};

    if (!key.len)
        return error_set(ret_error, ST_UNREACHABLE, "no reachable voter has the key of the new CA; run raftctl rotate-ca again");
    if (!tls_message_encrypt(slice_of_field(g->applicant.request->certificates[KIND_MOUNT]), key, &ciphertext))
        return error_set(ret_error, ST_BAD_ARGUMENT, "cannot encrypt to " MACHINE_MOUNT_KEY "; move that file away, and run raftctl renew");
    *ret_field = move_to_arena(g, &ciphertext);
    return ST_OK;
}

/* After the first phase every voter has the new key, so no certificate of the old CA can obtain it any more. */
static enum status share_next_key(struct grant *g, struct error *ret_error)
{
    const Raftfs__Rotation *rotation = g->response.rotation;
    const Raftfs__SignerRequest *r = g->applicant.request;

    if (g->terms.role != ROLE_VOTER || !rotation || is_reissuing(g) || field_has_text(r->held_ids, r->n_held_ids, rotation->id))
        return ST_OK;
    return encrypt_key(g, credentials_find_ca_key(&g->own, rotation->id), &g->response.next_key, ret_error);
}

/* ---- the cluster's state ---- */

static enum status check_deny_list(struct grant *g, struct error *ret_error)
{
    for (size_t i = 0; i < g->applicant.count; i++) {
        bool is_denied = false;
        RETURN_IF_ERROR(registry_is_denied(&g->registry, g->applicant.certificates[i].key_id, &is_denied, ret_error));
        if (is_denied)
            return error_set(ret_error, ST_STALE, "the keys of %s were withdrawn; join with a new invitation", g->host.name);
    }
    return ST_OK;
}

static enum status check_user(struct grant *g, struct error *ret_error)
{
    bool exists = false;

    RETURN_IF_ERROR(user_exists(g->client, g->host.user, &exists, ret_error));
    if (!exists)
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "the user %s was removed, or is newer than a restored backup; join with a new invitation", g->host.user);
    return ST_OK;
}

static enum status commit_record(struct grant *g, bool denies_other_keys, struct error *ret_error);

/*
 * A replica that a restore has dropped may return with its keys. Any other machine needs an invitation. Its keys may be newer than the
 * restored backup, so they are recorded for raftctl status and for a removal.
 */
static enum status handle_non_member(struct grant *g, const struct member_set *members, struct error *ret_error)
{
    const Raftfs__MachineRecord *old = NULL;
    const Etcdserverpb__Member *ignored;
    bool has_role;

    RETURN_IF_ERROR(registry_get(&g->registry, REGISTRY_MACHINES, g->host.name, &old, ret_error));
    has_role = old && (int)old->role == (int)g->terms.role;
    if (has_role && old->is_missing && g->terms.role == ROLE_REPLICA &&
        field_has_text(old->key_ids, old->n_key_ids, g->applicant.certificates[KIND_MEMBER].key_id)) {
        if (!g->applicant.request->rejoins)
            return error_set(ret_error, ST_PERMISSION_DENIED, "the cluster was restored without %s; run raftctl member rejoin",
                             g->host.name);
        RETURN_IF_ERROR(cluster_find_host(members, &g->host, true, &ignored, ret_error));
        return cluster_add_learner(g->client, &g->host, true, ret_error);
    }
    if (!old || has_role)
        RETURN_IF_ERROR(commit_record(g, false, ret_error));
    return error_set(ret_error, ST_PERMISSION_DENIED, "%s is not a member any more; join with a new invitation", g->host.name);
}

/* A member has no name until it has started, and its address may be about to change. */
static enum status check_membership(struct grant *g, struct error *ret_error)
{
    CLEANUP(member_set_fini) struct member_set members = {0};
    bool is_member = false;

    RETURN_IF_ERROR(member_set_read(&members, g->client, false, ret_error));
    for (size_t i = 0; i < members.count; i++) {
        const Etcdserverpb__Member *m = members.list[i];
        is_member |= *m->name ? strcmp(m->name, g->host.name) == 0 : field_has_text(m->peerurls, m->n_peerurls, g->host.peer_url);
        if (m->isreplica && g->terms.role == ROLE_REPLICA && g->applicant.request->is_forced && strcmp(m->name, g->host.name) == 0)
            RETURN_IF_ERROR(cluster_move_member(g->client, m, &g->host, ret_error)); /* for raftctl member move */
    }
    if (!is_member && g->terms.role != ROLE_MOUNT_ONLY)
        return handle_non_member(g, &members, ret_error);
    if (is_member && g->terms.role == ROLE_MOUNT_ONLY)
        return error_set(ret_error, ST_PERMISSION_DENIED, "%s is the name of a member; join with a new invitation", g->host.name);
    return ST_OK;
}

static void describe_applicant(struct grant *g, Raftfs__MachineRecord *record)
{
    record->role = (Raftfs__MachineRecord__Role)g->terms.role;
    record->address = g->host.address;
    record->expires_s = record->overdue_s = INT64_MAX;
    for (size_t i = 0; i < g->applicant.count; i++) {
        struct identity *id = &g->applicant.certificates[i];
        if (!field_has_text(record->key_ids, record->n_key_ids, id->key_id))
            record->key_ids[record->n_key_ids++] = id->key_id;
        record->expires_s = id->expires_s < record->expires_s ? id->expires_s : record->expires_s;
        record->overdue_s = id->overdue_s < record->overdue_s ? id->overdue_s : record->overdue_s;
    }
    if (g->applicant.request->invitation.len) /* the machine's first report describes its files */
        return;
    record->has_replaced_ca = convergence_has_replaced_ca(g->applicant.request, &g->response);
    record->removed_digest = g->applicant.request->removed_digest;
    if (g->response.rotation) {
        record->rotation_id = g->response.rotation->id;
        record->rotation_phase = applicant_get_phase(&g->applicant, g->response.rotation);
    }
}

static bool is_recent(int64_t stamp_s, int64_t now_s)
{
    return stamp_s && stamp_s <= now_s && stamp_s > now_s - SEEN_STEP_S;
}

/* Keeps recent times, so that most reports write nothing. */
static enum status stamp_record(struct grant *g, const Raftfs__MachineRecord *old, Raftfs__MachineRecord *record, struct error *ret_error)
{
    bool is_host = g->terms.role == ROLE_MOUNT_ONLY, keeps;

    if (is_host)
        RETURN_IF_ERROR(uptime_note_report(g->meter, g->client, ret_error));
    keeps = old && is_recent(old->seen_s, g->now_s) && (!is_host || is_recent(old->seen_uptime_s, g->meter->uptime_s));
    record->seen_s = keeps ? old->seen_s : g->now_s;
    if (is_host)
        record->seen_uptime_s = keeps ? old->seen_uptime_s : g->meter->uptime_s;
    return ST_OK;
}

/* Machines that share a name would otherwise overwrite each other's dates with every report. */
static bool is_redundant_report(const struct grant *g, const Raftfs__MachineRecord *old, const Raftfs__MachineRecord *record)
{
    return old && !old->is_missing && registry_is_shared_name(old) && old->n_key_ids == record->n_key_ids &&
           old->has_replaced_ca == record->has_replaced_ca && old->removed_digest == record->removed_digest &&
           record->overdue_s <= old->overdue_s && g->now_s < record->overdue_s;
}

/*
 * Earlier keys of the name are denied, or else stay in the record, so that a removal denies them. The signer's own keys are not denied:
 * a restore by release 0.4.0 took them from the saved files of another machine.
 */
static enum status commit_record(struct grant *g, bool denies_other_keys, struct error *ret_error)
{
    const Raftfs__MachineRecord *old = NULL;
    char *ids[RECORD_KEYS_MAX];
    Raftfs__MachineRecord record;

    RETURN_IF_ERROR(registry_get(&g->registry, REGISTRY_MACHINES, g->host.name, &old, ret_error));
    raftfs__machine_record__init(&record);
    record.key_ids = ids;
    describe_applicant(g, &record);
    /* After a restore with another CA, a machine that only mounts returns with new keys. It does not share the name with its old ones. */
    denies_other_keys |= old && old->is_missing && g->applicant.request->invitation.len && !registry_is_shared_name(old);
    for (size_t i = 0; old && i < old->n_key_ids; i++) {
        if (field_has_text(ids, record.n_key_ids, old->key_ids[i]) || (denies_other_keys && credentials_has_key(&g->own, old->key_ids[i])))
            continue;
        if (denies_other_keys)
            registry_put(&g->registry, REGISTRY_DENIED, old->key_ids[i], slice_of_text(g->host.name));
        else if (record.n_key_ids < RECORD_KEYS_MAX)
            ids[record.n_key_ids++] = old->key_ids[i];
        else
            return error_set(ret_error, ST_LIMIT,
                             "more than %d keys (RECORD_KEYS_MAX) use the name %s; invite each machine under its own name", RECORD_KEYS_MAX,
                             g->host.name);
    }
    RETURN_IF_ERROR(stamp_record(g, old, &record, ret_error));
    record.lifetime_max_s = g->lifetime_max_s;
    if (old && registry_is_shared_name(&record) && old->lifetime_max_s > record.lifetime_max_s)
        record.lifetime_max_s = old->lifetime_max_s;
    if (denies_other_keys || !is_redundant_report(g, old, &record))
        registry_update(&g->registry, REGISTRY_MACHINES, g->host.name, old, &record);
    return registry_commit(&g->registry, ret_error);
}

/* ---- a renewal ---- */

static bool needs_certificates(const struct grant *g)
{
    const Raftfs__SignerRequest *r = g->applicant.request;
    bool is_due = r->is_forced;

    if (g->terms.role == ROLE_VOTER) /* it issues its own */
        return false;
    for (enum certificate_kind kind = 0; !is_due && kind < g->applicant.count; kind++)
        is_due = identity_is_due(slice_of_field(r->certificates[kind]), kind, &g->terms, g->now_s);
    return is_due || (is_reissuing(g) && applicant_get_phase(&g->applicant, g->response.rotation) < RAFTFS__ROTATION__PHASE__REISSUE);
}

/* A machine may shorten its lifetime, and restore that of its invitation. A voter signs for itself, so no limit applies to it. */
static enum status keep_terms(struct grant *g, const Raftfs__MachineRecord *record, struct error *ret_error)
{
    const Raftfs__SignerRequest *r = g->applicant.request;
    const struct identity *id = &g->applicant.identity;
    int64_t max_s = record && record->lifetime_max_s && id->role != ROLE_VOTER ? record->lifetime_max_s : id->lifetime_s;
    int64_t kept_s = id->lifetime_s < max_s ? id->lifetime_s : max_s;

    if (r->lifetime_s > max_s)
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "the lifetime of this machine is limited to %s; for a longer one, join again with raftctl invite --lifetime",
                         units_format_seconds(max_s).text);
    g->lifetime_max_s = max_s;
    return set_terms(g, r->address, r->lifetime_s ? r->lifetime_s : kept_s, ret_error);
}

/* Release 0.3.0 had no deny list. It relied on expiry to end an old invitation, and the access of a machine whose name was used again. */
static enum status check_superseded(const struct grant *g, const Raftfs__MachineRecord *record, struct error *ret_error)
{
    for (size_t i = 0; record && i < g->applicant.count; i++) {
        const struct identity *id = &g->applicant.certificates[i];
        if (id->role == ROLE_UNKNOWN && g->now_s > id->expires_s && !field_has_text(record->key_ids, record->n_key_ids, id->key_id))
            return error_set(ret_error, ST_PERMISSION_DENIED,
                             "the certificate has expired, and another machine has the name %s; join with an invitation for another name",
                             g->host.name);
    }
    return ST_OK;
}

static enum status authorize_renewal(struct grant *g, struct error *ret_error)
{
    const Raftfs__MachineRecord *record = NULL;

    RETURN_IF_ERROR(registry_get(&g->registry, REGISTRY_MACHINES, g->applicant.identity.machine, &record, ret_error));
    RETURN_IF_ERROR(keep_terms(g, record, ret_error));
    RETURN_IF_ERROR(check_deny_list(g, ret_error));
    RETURN_IF_ERROR(check_superseded(g, record, ret_error));
    if (g->terms.role == ROLE_MOUNT_ONLY) /* a member needs its certificates even if its mount has no user */
        RETURN_IF_ERROR(check_user(g, ret_error));
    return check_membership(g, ret_error);
}

/* The record has the certificates that the machine has presented, so a machine that cannot store new ones becomes overdue. */
static enum status grant_renewal(struct grant *g, struct error *ret_error)
{
    enum status st;

    RETURN_IF_ERROR(authorize_renewal(g, ret_error));
    st = commit_record(g, false, ret_error);
    /* A full store must not keep a machine's files outdated. The next report shows the error. */
    if (st == ST_NO_SPACE && (needs_certificates(g) || has_outdated_trust(g)))
        st = ST_OK;
    RETURN_IF_ERROR(st);
    if (needs_certificates(g))
        RETURN_IF_ERROR(issue_certificates(g, ret_error));
    return share_next_key(g, ret_error);
}

/* The quorum may depend on a tiebreaker's renewal. A removed one gains nothing, because its keys stay the same and stay denied. */
static enum status grant_without_store(struct grant *g, const struct error *cause, struct error *ret_error)
{
    const Raftfs__SignerRequest *r = g->applicant.request;

    if (r->invitation.len || g->applicant.identity.role != ROLE_TIEBREAKER)
        return error_set(ret_error, ST_UNREACHABLE, "the CA service cannot read the store: %s", cause->text);
    if (tls_has_issuer(slice_of_field(r->certificates[KIND_MOUNT]), buf_slice(&g->own.next_ca.certificate)))
        g->ca_key = buf_slice(&g->own.next_ca.key);
    RETURN_IF_ERROR(keep_terms(g, NULL, ret_error));
    return needs_certificates(g) ? issue_certificates(g, ret_error) : ST_OK;
}

/* ---- a join ---- */

static enum status find_invitation(struct grant *g, struct registry *registry, Raftfs__InvitationRecord **ret_record,
                                   struct error *ret_error)
{
    const struct identity *id = &g->applicant.identity;
    struct slice presented = slice_of_field(g->applicant.request->invitation);
    Raftfs__InvitationRecord *v = NULL;

    if (g->now_s > id->expires_s)
        return error_set(ret_error, ST_PERMISSION_DENIED, "the invitation for %s has expired" NEW_INVITATION, id->machine);
    if (g->now_s < id->begins_s)
        return error_set(ret_error, ST_PERMISSION_DENIED, "the invitation for %s is not valid yet, so a clock was wrong" NEW_INVITATION,
                         id->machine);
    if (is_reissuing(g) && !tls_has_issuer(presented, slice_of_field(g->response.rotation->certificate)))
        return error_set(ret_error, ST_PERMISSION_DENIED, "the invitation is from the CA that is being replaced" NEW_INVITATION);
    RETURN_IF_ERROR(registry_get(registry, REGISTRY_INVITATIONS, id->machine, &v, ret_error));
    if (!v || !slice_equal(slice_of_field(v->certificate), presented))
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "the invitation for %s was revoked, or a later one has replaced it" NEW_INVITATION, id->machine);
    *ret_record = v;
    return ST_OK;
}

/* Binds the invitation to the applicant's keys. The commit is separate, so that only one machine gets any further. */
static enum status claim_invitation(struct grant *g, Raftfs__InvitationRecord *v, const char *key_ids, struct error *ret_error)
{
    const char *name = g->applicant.identity.machine;

    if (*v->used_by && strcmp(v->used_by, key_ids) != 0)
        return error_set(ret_error, ST_PERMISSION_DENIED, "the invitation for %s has already been used" NEW_INVITATION, name);
    if (*v->used_by)
        return ST_OK;
    v->used_by = field_of_text(key_ids);
    registry_update(&g->claim, REGISTRY_INVITATIONS, name, NULL, v);
    return registry_commit(&g->claim, ret_error);
}

/*
 * Names the applicant, and turns one use of a group's invitation into an invitation for that name, which lasts until the machine has its
 * record. Sets v->is_granted if it has that already. Fails with ST_STALE if the name is taken, so that the machine makes another key.
 */
static enum status claim_share(struct grant *g, Raftfs__InvitationRecord *v, const char *key_id, struct error *ret_error)
{
    Raftfs__InvitationRecord share = *v, *earlier = NULL;
    char *name = g->applicant.identity.machine;
    const Raftfs__MachineRecord *machine = NULL;
    bool has_user = false;

    memcpy(g->group, name, sizeof g->group);
    identity_name_in_group(g->group, key_id, name);
    RETURN_IF_ERROR(host_parse(name, NULL, &g->host, ret_error));
    RETURN_IF_ERROR(registry_get(&g->claim, REGISTRY_MACHINES, name, &machine, ret_error));
    RETURN_IF_ERROR(registry_get(&g->claim, REGISTRY_INVITATIONS, name, &earlier, ret_error));
    RETURN_IF_ERROR(user_exists(g->client, g->host.user, &has_user, ret_error));
    v->is_granted = machine && field_has_text(machine->key_ids, machine->n_key_ids, key_id);
    if (v->is_granted || (earlier && strcmp(earlier->used_by, key_id) == 0 &&
                          slice_equal(slice_of_field(earlier->certificate), slice_of_field(v->certificate))))
        return ST_OK;
    if (machine || earlier || has_user)
        return error_set(ret_error, ST_STALE, "the name %s is in use; run raftctl join again", name);
    if (v->use_count >= v->uses_max)
        return error_set(ret_error, ST_PERMISSION_DENIED, "all %u uses of the invitation for %s have been used" NEW_INVITATION, v->uses_max,
                         g->group);
    v->use_count++;
    share.uses_max = share.use_count = 0;
    share.used_by = field_of_text(key_id);
    registry_update(&g->claim, REGISTRY_INVITATIONS, g->group, NULL, v);
    registry_update(&g->claim, REGISTRY_INVITATIONS, name, NULL, &share);
    return registry_commit(&g->claim, ret_error);
}

/* The offered keys are examined only for the holder of an invitation that is in the store. The final commit depends on the claim. */
static enum status redeem(struct grant *g, Raftfs__InvitationRecord **ret_record, struct error *ret_error)
{
    Raftfs__InvitationRecord *v = NULL;
    CLEANUP(buf_fini) struct buf key_ids = {0};

    RETURN_IF_ERROR(find_invitation(g, &g->claim, &v, ret_error));
    RETURN_IF_ERROR(applicant_prove_keys(&g->applicant, ret_error));
    RETURN_IF_ERROR(check_deny_list(g, ret_error));
    for (size_t i = 0; i < g->applicant.count; i++)
        buf_append_text(&key_ids, g->applicant.certificates[i].key_id);
    g->is_in_group = v->uses_max && g->applicant.identity.role == ROLE_MOUNT_ONLY;
    if (g->is_in_group)
        RETURN_IF_ERROR(claim_share(g, v, buf_text(&key_ids), ret_error));
    else
        RETURN_IF_ERROR(claim_invitation(g, v, buf_text(&key_ids), ret_error));
    if (!v->is_granted)
        return find_invitation(g, &g->registry, ret_record, ret_error);
    *ret_record = v;
    return ST_OK;
}

static struct user_spec describe_user(const struct grant *g, const Raftfs__InvitationRecord *v)
{
    return (struct user_spec){.name = g->host.user,
                              .prefix = slice_of_text(v->prefix),
                              .has_commas = true,
                              .is_read_only = v->read_only,
                              .group = g->is_in_group ? g->group : NULL};
}

/* A machine of a group may present a later invitation than the one that admitted it. */
static enum status readmit(struct grant *g, const Raftfs__InvitationRecord *v, struct error *ret_error)
{
    const struct user_spec user = describe_user(g, v);
    bool has_rights = false;

    RETURN_IF_ERROR(check_user(g, ret_error));
    if (!g->is_in_group)
        return ST_OK;
    RETURN_IF_ERROR(user_is_in_group(g->client, &user, &has_rights, ret_error));
    if (!has_rights)
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "%s has other rights than the invitation; first run raftctl user remove %s on a voter", g->host.name,
                         g->host.user);
    return commit_record(g, false, ret_error);
}

/* Creates the machine's user, and adds a replica, which has no right to add itself. */
static enum status admit(struct grant *g, Raftfs__InvitationRecord *v, struct error *ret_error)
{
    const struct user_spec user = describe_user(g, v);
    const Etcdserverpb__Member *member = NULL;
    CLEANUP(member_set_fini) struct member_set members = {0};

    RETURN_IF_ERROR(member_set_read(&members, g->client, false, ret_error));
    RETURN_IF_ERROR(cluster_find_host(&members, &g->host, g->terms.role == ROLE_REPLICA, &member, ret_error));
    if (g->terms.role == ROLE_REPLICA && !member)
        RETURN_IF_ERROR(cluster_add_learner(g->client, &g->host, true, ret_error));
    RETURN_IF_ERROR(user_ensure(g->client, &user, ret_error));
    v->is_granted = true;
    if (g->is_in_group)
        registry_delete(&g->registry, REGISTRY_INVITATIONS, g->host.name);
    else
        registry_update(&g->registry, REGISTRY_INVITATIONS, g->host.name, NULL, v);
    /* Only a removal takes the keys from a member that has run, or from machines that only mount. */
    return commit_record(g, g->terms.role != ROLE_MOUNT_ONLY && (!member || !*member->name), ret_error);
}

static enum status grant_join(struct grant *g, struct error *ret_error)
{
    Raftfs__InvitationRecord *v = NULL;

    RETURN_IF_ERROR(redeem(g, &v, ret_error));
    g->lifetime_max_s = v->lifetime_s;
    RETURN_IF_ERROR(set_terms(g, v->address, v->lifetime_s, ret_error));
    RETURN_IF_ERROR(issue_certificates(g, ret_error));
    for (size_t i = 0; i < g->applicant.count; i++)
        INVARIANT(identity_read(slice_of_field(g->issued[i]), &g->applicant.certificates[i]));
    if (v->is_granted) /* a repeated join does not bring back rights that were taken away since */
        RETURN_IF_ERROR(readmit(g, v, ret_error));
    else
        RETURN_IF_ERROR(admit(g, v, ret_error));
    if (g->terms.role == ROLE_VOTER)
        RETURN_IF_ERROR(encrypt_key(g, g->ca_key, &g->response.ca_key, ret_error));
    return share_next_key(g, ret_error);
}

/* ---- a program ---- */

/* A program that has a certificate of the new CA can only connect to members that trust it. */
static enum status members_trust_next_ca(struct grant *g, bool *ret_trust, struct error *ret_error)
{
    CLEANUP(member_set_fini) struct member_set members = {0};
    bool trust = true;

    RETURN_IF_ERROR(member_set_read(&members, g->client, false, ret_error));
    for (size_t i = 0; trust && i < members.count; i++) {
        const Raftfs__MachineRecord *m = NULL;
        RETURN_IF_ERROR(registry_get(&g->registry, REGISTRY_MACHINES, members.list[i]->name, &m, ret_error));
        trust = !*members.list[i]->name ||
                (m && strcmp(m->rotation_id, g->response.rotation->id) == 0 && m->rotation_phase >= RAFTFS__ROTATION__PHASE__TRUST);
    }
    *ret_trust = trust;
    return ST_OK;
}

static enum status choose_program_ca(struct grant *g, struct slice *ret_key, struct error *ret_error)
{
    bool uses_next = false;

    if (g->response.rotation && !is_reissuing(g))
        RETURN_IF_ERROR(members_trust_next_ca(g, &uses_next, ret_error));
    *ret_key = uses_next ? credentials_find_ca_key(&g->own, g->response.rotation->id) : g->ca_key;
    return ST_OK;
}

/* A program has no record, and only the removal of its user ends its access. Expiry is final, because older removals denied no name. */
static enum status grant_program(struct grant *g, struct error *ret_error)
{
    const struct identity *id = &g->applicant.identity;
    const struct tls_subject subject = {.common_name = id->common_name,
                                        .title = CERT_RENEWABLE_TITLE,
                                        .key = slice_of_field(g->applicant.request->certificates[0]),
                                        .lifetime_s = id->lifetime_s};
    struct slice bundle = buf_slice(&g->own.ca.certificate), key = {0};
    struct buf text = {0};
    struct bundle_entry ca;
    bool exists = false;

    RETURN_IF_ERROR(check_deny_list(g, ret_error));
    RETURN_IF_ERROR(user_exists(g->client, id->common_name, &exists, ret_error));
    if (!exists)
        return error_set(ret_error, ST_PERMISSION_DENIED, "the certificate's user does not exist; see raftctl user list");
    if (g->now_s > id->expires_s)
        return error_set(ret_error, ST_PERMISSION_DENIED, "the certificate has expired; issue another with raftctl certificate on a voter");
    RETURN_IF_ERROR(choose_program_ca(g, &key, ret_error));
    for (struct slice rest = bundle; bundle_next(&rest, &ca);)
        bundle_add(&text, ca.certificate);
    g->response.ca_bundle = move_to_arena(g, &text);
    if (!g->applicant.request->is_forced && id->begins_s <= g->now_s && g->now_s < id->due_s &&
        tls_has_issuer(subject.key, bundle_find_for_key(bundle, key)))
        return ST_OK;
    buf_init(&text);
    if (!tls_issue(&subject, bundle, key, &text))
        return error_set(ret_error, ST_UNREACHABLE, AUTHORITY_CANNOT_SIGN);
    g->issued[0] = move_to_arena(g, &text);
    g->response.certificates = g->issued;
    g->response.n_certificates = 1;
    return ST_OK;
}

/* ---- one request ---- */

static enum status decide(struct grant *g, struct grantor *grantor, const Raftfs__Relayed *relayed, struct error *ret_error)
{
    bool has_store = clock_monotonic_ns() >= grantor->skips_store_ns;
    enum status st;

    RETURN_IF_ERROR(credentials_load(&g->own, ret_error));
    credentials_append_held_cas(&g->own, &g->issuers);
    g->ca_key = buf_slice(&g->own.ca.key);
    if (has_store && read_rotation(g, &grantor->store_error) != ST_OK) {
        grantor->skips_store_ns = clock_monotonic_ns() + SKIP_STORE_NS;
        has_store = false;
    }
    st = applicant_authenticate(slice_of_field(relayed->body), buf_slice(&g->issuers), &g->arena, &g->applicant, ret_error);
    if (st != ST_OK) /* without the store, the issuers may be incomplete */
        return has_store ? st : ST_UNREACHABLE;
    if (!has_store)
        return grant_without_store(g, &grantor->store_error, ret_error);
    state_trust(g, relayed);
    if (g->applicant.request->is_program)
        return grant_program(g, ret_error);
    return g->applicant.request->invitation.len ? grant_join(g, ret_error) : grant_renewal(g, ret_error);
}

static Raftfs__SignerResponse__Outcome outcome_of(enum status st)
{
    if (st == ST_OK)
        return RAFTFS__SIGNER_RESPONSE__OUTCOME__GRANTED;
    if (st == ST_STALE)
        return RAFTFS__SIGNER_RESPONSE__OUTCOME__KEYS_DENIED;
    return status_has_rule(st, RETRY_LATER | RETRY_AFTER_JOIN) ? RAFTFS__SIGNER_RESPONSE__OUTCOME__RETRY
                                                               : RAFTFS__SIGNER_RESPONSE__OUTCOME__REFUSED;
}

static void log_grant(const struct grant *g)
{
    const struct applicant *a = &g->applicant;

    if (g->response.n_certificates && a->request->is_program)
        log_notice("signer.issued", "issued a certificate: user=%s key=%s", a->identity.common_name, a->identity.key_id);
    else if (g->response.n_certificates)
        log_notice("signer.issued", "issued certificates: machine=%s role=%s key=%s", g->host.name, role_name(g->terms.role),
                   a->certificates[0].key_id);
    if (g->response.ca_key.len || g->response.next_key.len)
        log_notice("signer.sent_ca_key", "sent the key of a CA: machine=%s key=%s", g->host.name, a->certificates[0].key_id);
}

static void grant_fini(struct grant *g)
{
    buf_fini(&g->issuers);
    credentials_fini(&g->own);
    registry_fini(&g->registry);
    registry_fini(&g->claim);
    buf_fini(&g->sans);
    arena_fini(&g->arena);
}

enum status grant_request(struct grantor *grantor, const Raftfs__Relayed *relayed, struct buf *out, struct error *ret_error)
{
    CLEANUP(grant_fini) struct grant g = {.client = grantor->client, .meter = grantor->meter, .now_s = clock_wall_ns() / NS_PER_S};
    uint8_t digest[DIGEST_SHA256_BYTES];
    enum status st;

    arena_init(&g.arena);
    registry_init(&g.registry, g.client);
    registry_init(&g.claim, g.client);
    raftfs__signer_response__init(&g.response);
    st = decide(&g, grantor, relayed, ret_error);
    if (st != ST_OK) {
        raftfs__signer_response__init(&g.response);
        g.response.reason = ret_error->text;
    }
    digest_sha256(slice_of_field(relayed->body), digest);
    g.response.request_digest = field_of_slice(slice_of(digest, sizeof digest));
    g.response.outcome = outcome_of(st);
    if (!envelope_encode(&g.response.base, &g.ca_key, 1, out)) {
        buf_clear(out);
        return error_set(ret_error, ST_BAD_ARGUMENT, AUTHORITY_CANNOT_SIGN);
    }
    RETURN_IF_ERROR(st);
    log_grant(&g);
    return ST_OK;
}
