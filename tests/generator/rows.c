/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The generator of each row. The compiler rejects a kind of command that generator_of does not list. The build extracts the paths of the
 * method table into methods.def, so a method that has no definition here is an undeclared name.
 */
#include "proto/auth.pb-c.h"
#include "proto/certificates.pb-c.h"
#include "proto/election.pb-c.h"
#include "proto/health.pb-c.h"
#include "proto/lock.pb-c.h"
#include "proto/page.pb-c.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/state/state.h"
#include "tests/generator/draw.h"

#pragma GCC diagnostic error "-Wswitch"

enum sender { BY_CLIENT, BY_OPERATOR, BY_MEMBER }; /* who normally sends the request */

struct row_generator {
    unsigned weight;
    enum sender sender;
    struct slice (*draw_fn)(struct generator *g); /* NULL: draw_message */
    const ProtobufCMessageDescriptor *type;       /* NULL: that of the command */
    enum command_kind kind;
};

static struct row_generator generator_of(enum command_kind kind)
{
    struct row_generator row = {.kind = kind, .weight = 1, .sender = BY_OPERATOR};

    switch (kind) {
    case COMMAND_PUT:
        return (struct row_generator){.kind = kind, .weight = 45, .draw_fn = draw_put};
    case COMMAND_TXN:
        return (struct row_generator){.kind = kind, .weight = 60, .draw_fn = draw_txn};
    case COMMAND_MOVE:
        return (struct row_generator){.kind = kind, .weight = 45, .draw_fn = draw_move};
    case COMMAND_COMMIT:
        return (struct row_generator){.kind = kind, .weight = 15, .draw_fn = draw_commit};
    case COMMAND_DELETE_RANGE:
        return (struct row_generator){.kind = kind, .weight = 15};
    case COMMAND_LEASE_GRANT:
        return (struct row_generator){.kind = kind, .weight = 8};
    case COMMAND_LEASE_REVOKE:
        return (struct row_generator){.kind = kind, .weight = 3};
    case COMMAND_MEMBER_PUBLISH:
    case COMMAND_ALARM:
    case COMMAND_LEVEL:
    case COMMAND_LEASE_KEEP_ALIVE:
    case COMMAND_LEASE_END:
    case COMMAND_TOKENS:
        return (struct row_generator){.kind = kind, .weight = 2, .sender = BY_MEMBER};
    case COMMAND_COMPACT:
    case COMMAND_AUTH_ENABLE:
    case COMMAND_USER_DELETE:
    case COMMAND_USER_REVOKE_ROLE:
    case COMMAND_ROLE_GRANT_PERMISSION:
        row.weight = 3;
        return row;
    case COMMAND_AUTH_DISABLE:
    case COMMAND_USER_ADD:
    case COMMAND_USER_CHANGE_PASSWORD:
    case COMMAND_USER_GRANT_ROLE:
    case COMMAND_ROLE_ADD:
    case COMMAND_ROLE_DELETE:
    case COMMAND_ROLE_REVOKE_PERMISSION:
        return row;
    }
    return (struct row_generator){0};
}

/* ---- methods ---- */

/* The request of such a method is the payload of a command, and has that command's generator. */
#define PROPOSES(method, command) static const struct row_generator method = {.kind = COMMAND_##command}
#define TAKES(method, frequency, by, message)                                                                                              \
    static const struct row_generator method = {.weight = (frequency), .sender = (by), .type = &message##__descriptor}

PROPOSES(KV_Put, PUT);
PROPOSES(KV_Txn, TXN);
PROPOSES(KV_DeleteRange, DELETE_RANGE);
PROPOSES(KV_Compact, COMPACT);
PROPOSES(Tree_Move, MOVE);
PROPOSES(Tree_Commit, COMMIT);
PROPOSES(Lease_LeaseRevoke, LEASE_REVOKE);
PROPOSES(Auth_AuthEnable, AUTH_ENABLE);
PROPOSES(Auth_AuthDisable, AUTH_DISABLE);
PROPOSES(Auth_UserDelete, USER_DELETE);
PROPOSES(Auth_UserGrantRole, USER_GRANT_ROLE);
PROPOSES(Auth_UserRevokeRole, USER_REVOKE_ROLE);
PROPOSES(Auth_RoleAdd, ROLE_ADD);
PROPOSES(Auth_RoleDelete, ROLE_DELETE);
PROPOSES(Auth_RoleGrantPermission, ROLE_GRANT_PERMISSION);
PROPOSES(Auth_RoleRevokePermission, ROLE_REVOKE_PERMISSION);
TAKES(KV_Range, 20, BY_CLIENT, etcdserverpb__range_request);
TAKES(KV_RangeStream, 4, BY_CLIENT, etcdserverpb__range_request);
TAKES(Tree_Digests, 2, BY_CLIENT, etcdserverpb__range_request);
TAKES(Watch_Watch, 4, BY_CLIENT, etcdserverpb__watch_request);
TAKES(Lease_LeaseGrant, 8, BY_CLIENT, etcdserverpb__lease_grant_request);
TAKES(Lease_LeaseKeepAlive, 3, BY_CLIENT, etcdserverpb__lease_keep_alive_request);
TAKES(Lease_LeaseTimeToLive, 2, BY_CLIENT, etcdserverpb__lease_time_to_live_request);
TAKES(Lease_LeaseLeases, 1, BY_CLIENT, etcdserverpb__lease_leases_request);
TAKES(Lock_Lock, 2, BY_CLIENT, v3lockpb__lock_request);
TAKES(Lock_Unlock, 1, BY_CLIENT, v3lockpb__unlock_request);
TAKES(Election_Campaign, 2, BY_CLIENT, v3electionpb__campaign_request);
TAKES(Election_Proclaim, 1, BY_CLIENT, v3electionpb__proclaim_request);
TAKES(Election_Resign, 1, BY_CLIENT, v3electionpb__resign_request);
TAKES(Election_Leader, 1, BY_CLIENT, v3electionpb__leader_request);
TAKES(Election_Observe, 1, BY_CLIENT, v3electionpb__leader_request);
TAKES(Cluster_MemberList, 1, BY_CLIENT, etcdserverpb__member_list_request);
TAKES(Cluster_MemberAdd, 3, BY_OPERATOR, etcdserverpb__member_add_request);
TAKES(Cluster_MemberRemove, 1, BY_OPERATOR, etcdserverpb__member_remove_request);
TAKES(Cluster_MemberUpdate, 1, BY_OPERATOR, etcdserverpb__member_update_request);
TAKES(Cluster_MemberPromote, 1, BY_OPERATOR, etcdserverpb__member_promote_request);
TAKES(Cluster_Report, 1, BY_CLIENT, etcdserverpb__authenticate_request);
TAKES(Maintenance_Status, 1, BY_CLIENT, etcdserverpb__status_request);
TAKES(Maintenance_Alarm, 1, BY_OPERATOR, etcdserverpb__alarm_request);
TAKES(Maintenance_Hash, 1, BY_OPERATOR, etcdserverpb__hash_request);
TAKES(Maintenance_HashKV, 1, BY_OPERATOR, etcdserverpb__hash_kvrequest);
TAKES(Maintenance_Snapshot, 1, BY_OPERATOR, etcdserverpb__snapshot_request);
TAKES(Maintenance_Defragment, 1, BY_OPERATOR, etcdserverpb__defragment_request);
TAKES(Maintenance_MoveLeader, 1, BY_OPERATOR, etcdserverpb__move_leader_request);
TAKES(Maintenance_Downgrade, 1, BY_OPERATOR, etcdserverpb__downgrade_request);
TAKES(Auth_Authenticate, 1, BY_CLIENT, etcdserverpb__authenticate_request);
TAKES(Auth_AuthStatus, 1, BY_CLIENT, etcdserverpb__auth_status_request);
TAKES(Auth_UserAdd, 1, BY_OPERATOR, etcdserverpb__auth_user_add_request);
TAKES(Auth_UserChangePassword, 1, BY_OPERATOR, etcdserverpb__auth_user_change_password_request);
TAKES(Auth_UserGet, 1, BY_OPERATOR, etcdserverpb__auth_user_get_request);
TAKES(Auth_UserList, 1, BY_OPERATOR, etcdserverpb__auth_user_list_request);
TAKES(Auth_RoleGet, 1, BY_OPERATOR, etcdserverpb__auth_role_get_request);
TAKES(Auth_RoleList, 1, BY_OPERATOR, etcdserverpb__auth_role_list_request);
TAKES(Page_Viewer, 1, BY_CLIENT, raftfs__viewer_request);
TAKES(Page_Load, 1, BY_CLIENT, raftfs__load_request);
TAKES(Health_Check, 1, BY_CLIENT, grpc__health__v1__health_check_request);
TAKES(Health_Watch, 1, BY_CLIENT, grpc__health__v1__health_check_request);
TAKES(Certificates_Request, 1, BY_CLIENT, raftfs__relayed);
TAKES(Certificates_Watch, 1, BY_CLIENT, raftfs__relayed);
TAKES(Certificates_Next, 1, BY_OPERATOR, raftfs__relayed);

static const struct method {
    const char *path;
    const struct row_generator *row;
} methods[] = {
#define METHOD(name, path) {path, &(name)},
#include "tests/generator/methods.def"
#undef METHOD
};

size_t generator_method_count(void)
{
    return COUNT_OF(methods);
}

/* ---- requests ---- */

static struct request generate(struct generator *g, const struct row_generator *rows, size_t count, size_t *ret_index)
{
    const struct row_generator *row = rows;
    struct request r;
    size_t total = 0;

    for (size_t i = 0; i < count; i++)
        total += rows[i].weight;
    for (size_t left = draw_index(g, total); left >= row->weight; row++)
        left -= row->weight;
    r = (struct request){.kind = row->kind, .user = row->sender == BY_OPERATOR ? AUTH_ROOT : NULL};
    if (row->sender == BY_CLIENT || draw_chance(g, 15))
        r.user = draw_client(g);
    r.payload = row->draw_fn ? row->draw_fn(g) : draw_message(g, row->type ? row->type : command_row_of(row->kind)->request);
    *ret_index = (size_t)(row - rows);
    return r;
}

struct request generate_command(struct generator *g)
{
    struct row_generator rows[UINT8_MAX + 1]; /* a kind is stored in one byte */
    size_t count = 0, index;

    for (unsigned kind = 0; kind < COUNT_OF(rows); kind++)
        if (command_row_of((enum command_kind)kind))
            rows[count++] = generator_of((enum command_kind)kind);
    return generate(g, rows, count, &index);
}

struct request generate_call(struct generator *g)
{
    struct row_generator rows[COUNT_OF(methods)];
    struct request r;
    size_t index;

    for (size_t i = 0; i < COUNT_OF(methods); i++)
        rows[i] = methods[i].row->kind ? generator_of(methods[i].row->kind) : *methods[i].row;
    r = generate(g, rows, COUNT_OF(rows), &index);
    r.path = methods[index].path;
    return r;
}

struct request generate_publication(struct generator *g, const char *user)
{
    return (struct request){.kind = COMMAND_TXN, .user = user, .payload = draw_publication(g)};
}

struct slice generate_damage(struct generator *g, struct slice payload)
{
    size_t at = draw_index(g, payload.len + 1);
    struct slice rest = slice_behind(payload, at);
    struct buf b = {0};

    buf_append_slice(&b, slice_of(payload.data, at));
    for (size_t left = draw_chance(g, 25) ? draw_index(g, 24) : 1; left; left--) {
        buf_append_byte(&b, choose_byte(g->choices));
        rest = slice_behind(rest, rest.len > 0);
    }
    for (size_t left = draw_chance(g, 20) ? 2 * draw_index(g, 2) : 1; left; left--)
        buf_append_slice(&b, rest);
    return draw_finish(g, &b);
}

/* ---- the setup ---- */

/* The user root comes last, because a confined generator leaves it to the owner of the cluster. */
static const struct setup_step {
    enum command_kind kind;
    enum auth_right right;
    const char *name, *argument; /* a role, or the directory of a permission; a permission without one covers all keys */
} setup[] = {
    {COMMAND_ROLE_ADD, .name = "d-writer"},   {COMMAND_ROLE_GRANT_PERMISSION, AUTH_READ_WRITE, "d-writer", "d/"},
    {COMMAND_ROLE_ADD, .name = "all-reader"}, {COMMAND_ROLE_GRANT_PERMISSION, AUTH_READ, "all-reader", ""},
    {COMMAND_ROLE_ADD, .name = "all-writer"}, {COMMAND_ROLE_GRANT_PERMISSION, AUTH_READ_WRITE, "all-writer", NULL},
    {COMMAND_USER_ADD, .name = "alice"},      {COMMAND_USER_GRANT_ROLE, .name = "alice", .argument = "d-writer"},
    {COMMAND_USER_ADD, .name = "temp"},       {COMMAND_USER_GRANT_ROLE, .name = "temp", .argument = "d-writer"},
    {COMMAND_USER_ADD, .name = "reader"},     {COMMAND_USER_GRANT_ROLE, .name = "reader", .argument = "all-reader"},
    {COMMAND_USER_ADD, .name = "bob"},        {COMMAND_USER_GRANT_ROLE, .name = "bob", .argument = "all-writer"},
    {COMMAND_USER_ADD, .name = AUTH_ROOT},    {COMMAND_USER_GRANT_ROLE, .name = AUTH_ROOT, .argument = AUTH_ROOT},
    {COMMAND_AUTH_ENABLE, .name = ""},
};
#define ROOT_STEPS 3

static struct slice encode_setup(struct generator *g, const struct setup_step *step)
{
    struct buf b = {0}, permission = {0};

    wire_text(&b, 1, step->name);
    if (step->kind == COMMAND_USER_GRANT_ROLE)
        wire_text(&b, 2, step->argument);
    if (step->kind == COMMAND_ROLE_GRANT_PERMISSION) {
        struct slice key = step->argument ? path_in_root(g, step->argument) : BYTES("\0");

        wire_uint(&permission, 1, step->right);
        wire_bytes(&permission, 2, key);
        wire_bytes(&permission, 3, step->argument ? prefix_end_of(g, key) : key);
        wire_bytes(&b, 2, draw_finish(g, &permission));
    }
    return draw_finish(g, &b);
}

bool generate_setup(struct generator *g, unsigned number, struct request *ret_request)
{
    size_t steps = COUNT_OF(setup) - (g->is_confined ? ROOT_STEPS : 0);
    struct buf grant = {0};

    if (number < steps) {
        *ret_request = (struct request){.kind = setup[number].kind, .user = AUTH_ROOT, .payload = encode_setup(g, &setup[number])};
        return true;
    }
    if (number >= steps + SETUP_LEASES)
        return false;
    wire_int(&grant, 1, g->is_confined ? CONFINED_TTL_MAX_S : 1000);
    wire_int(&grant, 2, lease_of_number(g, number - (unsigned)steps + 1));
    *ret_request = (struct request){.kind = COMMAND_LEASE_GRANT, .user = number % 2 ? "alice" : "bob", .payload = draw_finish(g, &grant)};
    return true;
}
