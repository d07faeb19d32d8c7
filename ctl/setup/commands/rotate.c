/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl rotate-ca. It only advances the phase in the store; the renewal on each machine does the work (doc/design/certificates.md). */
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "ctl/admin/users.h"
#include "ctl/certs/bundle.h"
#include "ctl/certs/registry.h"
#include "ctl/client/retry.h"
#include "ctl/client/rpc.h"
#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/commands/commands.h"
#include "ctl/setup/issuing/renewal.h"
#include "ctl/setup/machine/arguments.h"
#include "ctl/setup/machine/credentials.h"
#include "proto/auth.pb-c.h"
#include "proto/certificates.h"

#define POLL_NS (500 * NS_PER_MS)
#define NAMES_SHOWN_BYTES 500

static const struct option_row rows[] = {
    {"programs-ready", OPTION_BOOL, SETUP_FIELD(are_programs_ready), "false", 0, 0,
     "Do not stop to let you reissue the certificates of programs."},
    {"timeout", OPTION_DURATION, SETUP_FIELD(timeout_ns), "5m", 1000000, INT64_MAX / 4,
     "Give up when no machine makes progress for this long."},
};

static const char *const phase_texts[] = {
    [RAFTFS__ROTATION__PHASE__TRUST] = "phase 1 of 3, trust the new CA",
    [RAFTFS__ROTATION__PHASE__REISSUE] = "phase 2 of 3, reissue the certificates",
    [RAFTFS__ROTATION__PHASE__RETIRE] = "phase 3 of 3, drop the old CA",
};

struct rotate {
    const struct setup_arguments *arguments;
    char id[TLS_KEY_ID_BYTES]; /* of the rotation that this command has seen in the store; empty: none yet */
    bool is_finished;
    struct buf waiting; /* the phase, and the machines that have not completed it */
};

struct name_list {
    struct buf text;
    size_t count, hidden_count;
};

/* One look at the cluster. */
struct step {
    struct registry registry;
    struct credentials own;
    Raftfs__Rotation *rotation;
    struct buf accounted; /* the names of the machines that are complete or already listed, each between two NUL bytes */
    struct name_list machines, programs, shared_names;
};

static void name_list_add(struct name_list *list, const char *name)
{
    if (buf_len(&list->text) > NAMES_SHOWN_BYTES) {
        list->hidden_count++;
        return;
    }
    buf_append_text(&list->text, list->count++ ? ", " : "");
    escape_name(slice_of_text(name), &list->text);
}

static const char *name_list_finish(struct name_list *list)
{
    if (list->hidden_count)
        buf_printf(&list->text, " and %zu more", list->hidden_count);
    return buf_text(&list->text);
}

/* Returns whether the name is new. */
static bool account_for(struct step *s, const char *name)
{
    size_t len = buf_len(&s->accounted);
    struct slice all;

    buf_append_byte(&s->accounted, 0);
    buf_append(&s->accounted, name, strlen(name) + 1);
    all = buf_slice(&s->accounted);
    return !memmem(all.data, len, all.data + len, all.len - len);
}

static void note_record(void *arg, const char *name, const void *record)
{
    const Raftfs__MachineRecord *m = record;
    struct step *s = arg;

    if (strcmp(m->rotation_id, s->rotation->id) == 0 && m->rotation_phase >= (uint32_t)s->rotation->phase)
        account_for(s, name);
    if (registry_is_shared_name(m))
        name_list_add(&s->shared_names, name);
}

/* The users and members are the list of machines, because a machine that still runs 0.3.0 has no record. */
static enum status find_incomplete(struct step *s, struct client *c, struct error *ret_error)
{
    const Etcdserverpb__AuthUserListResponse *users = NULL;
    CLEANUP(member_set_fini) struct member_set members = {0};

    RETURN_IF_ERROR(member_set_read(&members, c, true, ret_error));
    RETURN_IF_ERROR(registry_list(&s->registry, REGISTRY_MACHINES, note_record, s, ret_error));
    RETURN_IF_ERROR(rpc_call(c, RPC_USER_LIST, slice_of(NULL, 0), &members.arena, &users, ret_error));
    for (size_t i = 0; i < members.count; i++)
        if (*members.list[i]->name && account_for(s, members.list[i]->name))
            name_list_add(&s->machines, members.list[i]->name);
    for (size_t i = 0; i < users->n_users; i++) {
        struct slice name = slice_of_text(users->users[i]);
        bool is_machine = slice_strip_prefix(&name, slice_of_text(CERT_USER_BEGIN));
        if (is_machine && account_for(s, (const char *)name.data))
            name_list_add(&s->machines, (const char *)name.data);
        if (!is_machine && !slice_is(name, "root"))
            name_list_add(&s->programs, users->users[i]);
    }
    return ST_OK;
}

static enum status store_rotation(struct step *s, const Raftfs__Rotation *rotation, struct slice key, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf value = {0};

    if (!envelope_encode(&rotation->base, &key, 1, &value))
        return error_set(ret_error, ST_BAD_ARGUMENT, AUTHORITY_CANNOT_SIGN);
    registry_put(&s->registry, REGISTRY_ROTATION, "", buf_slice(&value));
    if (rotation->phase != RAFTFS__ROTATION__PHASE__RETIRE) /* the old CA has issued them */
        registry_delete(&s->registry, REGISTRY_INVITATIONS, NULL);
    return registry_commit(&s->registry, ret_error);
}

/* Also replaces a rotation in its first phase whose key is out of reach. Its CA is then retired too. */
static enum status start(struct step *s, struct error *ret_error)
{
    size_t kept = s->rotation ? s->rotation->n_retired_ids : 0;
    char old_id[TLS_KEY_ID_BYTES], id[TLS_KEY_ID_BYTES];
    struct slice old = bundle_find_for_key(buf_slice(&s->own.ca.certificate), buf_slice(&s->own.ca.key));
    CLEANUP(key_pair_fini) struct key_pair next = {0};
    Raftfs__Rotation rotation;

    if (!tls_get_key_id(old, old_id))
        return error_set(ret_error, ST_BAD_ARGUMENT, AUTHORITY_CANNOT_SIGN);
    tls_make_key(&next.key);
    INVARIANT(authority_sign_successor(&next, old) && tls_get_key_id(buf_slice(&next.key), id));
    raftfs__rotation__init(&rotation);
    rotation.phase = RAFTFS__ROTATION__PHASE__TRUST;
    rotation.id = id;
    rotation.certificate = field_of_slice(buf_slice(&next.certificate));
    rotation.retired_ids = arena_alloc(&s->registry.read.arena, (kept + 1) * sizeof(char *));
    for (size_t i = 0; i < kept; i++)
        rotation.retired_ids[i] = s->rotation->retired_ids[i];
    rotation.retired_ids[kept] = s->rotation ? s->rotation->id : old_id;
    rotation.n_retired_ids = kept + 1;
    RETURN_IF_ERROR(users_finish_denials(s->registry.client, ret_error));
    RETURN_IF_ERROR(registry_mark_denied_users(s->registry.client, id, ret_error));
    RETURN_IF_ERROR(machine_write(MACHINE_NEXT_CA_KEY, buf_slice(&next.key), MACHINE_ROOT, ret_error));
    RETURN_IF_ERROR(store_rotation(s, &rotation, buf_slice(&s->own.ca.key), ret_error));
    printf("created the CA %s%s, and revoked all invitations\n", id,
           s->rotation ? " in place of one whose key no reachable voter has" : "");
    return ST_OK;
}

static enum status advance(struct rotate *r, struct step *s, struct error *ret_error)
{
    snprintf(r->id, sizeof r->id, "%s", s->rotation->id);
    RETURN_IF_ERROR(find_incomplete(s, s->registry.client, ret_error));
    if (s->shared_names.count) /* in every phase, because a machine can join at any time */
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "cannot track machines that share a name: %s; join each of them again under a new name of its own, "
                         "run raftctl user remove mount-NAME for the shared name, and run raftctl rotate-ca again",
                         name_list_finish(&s->shared_names));
    if (s->machines.count) {
        buf_printf(&r->waiting, "%s: waiting for %s", phase_texts[s->rotation->phase], name_list_finish(&s->machines));
        return ST_OK;
    }
    if (s->rotation->phase == RAFTFS__ROTATION__PHASE__TRUST && s->programs.count && !r->arguments->are_programs_ready)
        return error_set(
            ret_error, ST_BAD_ARGUMENT,
            "all machines trust the new CA, but the next phase would lock out the programs of these users: %s; repeat their raftctl "
            "certificate, copy the files, and run raftctl rotate-ca --programs-ready",
            name_list_finish(&s->programs));
    printf("%s: done\n", phase_texts[s->rotation->phase]);
    if (s->rotation->phase == RAFTFS__ROTATION__PHASE__RETIRE) {
        RETURN_IF_ERROR(registry_free_denied_users(s->registry.client, r->id, ret_error));
        registry_delete(&s->registry, REGISTRY_ROTATION, "");
        return registry_commit(&s->registry, ret_error);
    }
    s->rotation->phase++;
    return store_rotation(s, s->rotation, credentials_find_ca_key(&s->own, r->id), ret_error);
}

static enum status decide(struct rotate *r, struct step *s, struct error *ret_error)
{
    if (*r->id && s->rotation && strcmp(r->id, s->rotation->id) != 0)
        return error_set(ret_error, ST_BAD_ARGUMENT, "another raftctl rotate-ca has started again with another CA; let that one finish");
    r->is_finished = *r->id && !s->rotation;
    if (r->is_finished)
        return ST_OK;
    return s->rotation && credentials_find_ca_key(&s->own, s->rotation->id).len ? advance(r, s, ret_error) : start(s, ret_error);
}

static void step_fini(struct step *s)
{
    buf_fini(&s->accounted);
    buf_fini(&s->machines.text);
    buf_fini(&s->programs.text);
    buf_fini(&s->shared_names.text);
    credentials_fini(&s->own);
    registry_fini(&s->registry);
}

static enum status take_step(struct client *c, void *arg, struct error *ret_error)
{
    struct rotate *r = arg;
    CLEANUP(step_fini) struct step s = {0};
    CLEANUP(buf_fini) struct buf held = {0};
    CLEANUP(close_cleanup) int lock = -1;

    registry_init(&s.registry, c);
    RETURN_IF_ERROR(credentials_lock(&lock, ret_error));
    buf_clear(&r->waiting);
    RETURN_IF_ERROR(credentials_load(&s.own, ret_error));
    credentials_append_held_cas(&s.own, &held);
    RETURN_IF_ERROR(registry_get_rotation(&s.registry, buf_slice(&held), &s.rotation, ret_error));
    return decide(r, &s, ret_error);
}

static enum status rotate(struct rotate *r, const struct client_conf *cluster, struct error *ret_error)
{
    struct retry retry = retry_begin(NULL, POLL_NS, r->arguments->timeout_ns);
    CLEANUP(buf_fini) struct buf shown = {0};

    while (!r->is_finished) {
        /* The renewal also fetches the key of a rotation that began elsewhere. */
        if (!buf_len(&r->waiting) && renewal_run(&(struct renewal_options){0}, ret_error) != ST_OK)
            fprintf(stderr, "raftctl: warning: %s\n", ret_error->text);
        RETURN_IF_ERROR(cluster_run(cluster, r->arguments->timeout_ns, take_step, r, ret_error));
        if (!buf_len(&r->waiting))
            continue;
        if (!slice_equal(buf_slice(&shown), buf_slice(&r->waiting))) {
            puts(buf_text(&r->waiting));
            buf_clear(&shown);
            buf_append_slice(&shown, buf_slice(&r->waiting));
            retry_note_progress(&retry);
        }
        if (!retry_wait(&retry))
            return error_set(ret_error, ST_DEADLINE,
                             "%s; see the log of raftfs-renew there, or remove a lost machine with raftctl member remove NAME or "
                             "raftctl user remove mount-NAME; then run raftctl rotate-ca again",
                             buf_text(&shown));
    }
    return ST_OK;
}

static void rotate_fini(struct rotate *r)
{
    buf_fini(&r->waiting);
}

static enum status run_rotate(struct command_call *call, struct error *ret_error)
{
    CLEANUP(rotate_fini) struct rotate r = {.arguments = call->conf};
    CLEANUP(buf_fini) struct buf endpoints = {0};
    struct client_conf cluster;

    RETURN_IF_ERROR(authority_check_held(ret_error));
    RETURN_IF_ERROR(cluster_read_endpoints(&endpoints, ret_error));
    cluster = cluster_client_conf(buf_text(&endpoints), true);
    RETURN_IF_ERROR(rotate(&r, &cluster, ret_error));
    printf("all machines use the CA %s; replace your copies of " MACHINE_CA " and " MACHINE_CA_KEY "\n", r.id);
    return ST_OK;
}

const struct command rotate_ca_command = {
    .name = "rotate-ca",
    .summary = "Replace the CA while the cluster serves.",
    .details = "It waits for every machine. After an interruption, repeat the command on any voter that has the CA's key.",
    .example = "raftctl rotate-ca --timeout 1h",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct setup_arguments),
    COMMAND_ROWS(rows),
    .run_fn = run_rotate,
};
