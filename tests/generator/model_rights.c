/* SPDX-License-Identifier: Apache-2.0 */
/* Users, roles, and what they may do. Rights are those from before the command. */
#include "proto/auth.pb-c.h"
#include "tests/generator/model_rules.h"

#define ROOT BYTES("root")

/* ---- the table ---- */

/* A match that is not exact finds all facts about the user of the pattern, or else about its role. */
static bool fact_matches(const struct fact *f, const struct fact *pattern, bool is_exact)
{
    if (!is_exact)
        return pattern->user.len ? slice_equal(f->user, pattern->user) : slice_equal(f->role, pattern->role);
    return f->kind == pattern->kind && slice_equal(f->user, pattern->user) && slice_equal(f->role, pattern->role) &&
           slice_equal(f->key, pattern->key) && slice_equal(f->range_end, pattern->range_end);
}

static bool has_fact(const struct model_state *s, struct fact pattern)
{
    for (size_t i = 0; i < s->fact_count; i++)
        if (fact_matches(&s->facts[i], &pattern, true))
            return true;
    return false;
}

static bool has_user(const struct model_state *s, struct slice user)
{
    return has_fact(s, (struct fact){FACT_USER, .user = user});
}

static bool has_role(const struct model_state *s, struct slice user, struct slice role)
{
    return has_fact(s, (struct fact){FACT_USER_HAS_ROLE, .user = user, .role = role});
}

static bool is_root(const struct model_state *s, struct slice user)
{
    return !s->has_auth || has_role(s, user, ROOT);
}

bool is_unrestricted(const struct trial *t)
{
    return t->command->is_from_member || t->command->rollback_rev || is_root(t->before, t->command->user);
}

/* Returns whether the user's permissions together cover all the keys. */
static bool covers(const struct trial *t, struct slice user, enum right right, struct interval keys)
{
    const struct model_state *s = t->before;

    if (is_root(s, user))
        return true;
    for (const struct fact *f = s->facts; (size_t)(f - s->facts) < s->fact_count; f++) {
        struct interval granted;

        if (f->kind != FACT_PERMISSION || !(right == READS ? f->reads : f->writes) || !has_role(s, user, f->role))
            continue;
        granted = interval_of(f->key, f->range_end, t->arena);
        if (!interval_has(granted, keys.from))
            continue;
        keys.from = granted.to;
        return granted.is_endless || interval_is_empty(keys) || covers(t, user, right, keys);
    }
    return false;
}

static bool covers_key(const struct trial *t, struct slice user, enum right right, struct slice key)
{
    return covers(t, user, right, interval_of(key, BYTES(""), t->arena));
}

/* A permission on a file or directory also covers the reserved keys that are about it. */
static bool is_permitted(const struct trial *t, struct slice user, enum right right, struct slice key)
{
    struct parsed_key k = parse_key(key, t->arena);

    if (covers_key(t, user, right, key))
        return true;
    if (k.has_shape && (k.kind == KEY_ATTRIBUTES || k.kind == KEY_LOCK))
        return covers_key(t, user, right, k.subject);
    return k.has_shape && (k.kind == KEY_PENDING || k.kind == KEY_CHUNK) &&
           covers(t, user, right, interval_of_directory(k.subject, t->arena));
}

static bool has_any_permission(const struct trial *t)
{
    for (size_t i = 0; i < t->before->fact_count; i++)
        if (t->before->facts[i].kind == FACT_PERMISSION && has_role(t->before, t->command->user, t->before->facts[i].role))
            return true;
    return false;
}

/* ---- keys and leases ---- */

static enum grant granted_if(bool condition)
{
    return condition ? RIGHT_GRANTED : RIGHT_DENIED;
}

static bool is_owner_key(enum key_kind kind)
{
    return kind == KEY_LEASE_NAME || kind == KEY_LOCK;
}

static bool is_foreign(const struct trial *t, const struct record *r)
{
    return r && r->lease && r->user.len && !slice_equal(r->user, t->command->user) && is_owner_key(parse_key(r->key, t->arena).kind);
}

/* The documents do not say whose permissions a malformed reserved key has. Only a cluster version below 6 can have stored one. */
static enum grant right_by_permission(const struct trial *t, enum right right, struct slice key)
{
    struct parsed_key k = parse_key(key, t->arena);

    if (is_permitted(t, t->command->user, right, key))
        return RIGHT_GRANTED;
    return k.kind != KEY_ORDINARY && !k.has_shape ? RIGHT_UNCLEAR : RIGHT_DENIED;
}

enum grant right_to_read(const struct trial *t, struct slice key)
{
    if (is_unrestricted(t) || (has_user(t->before, t->command->user) && parse_key(key, t->arena).kind == KEY_LEASE_NAME))
        return RIGHT_GRANTED;
    return right_by_permission(t, READS, key);
}

static bool is_shared_lock(const struct record *r)
{
    return !r || slice_has_prefix(r->value, BYTES("s")) || slice_has_prefix(r->value, BYTES("held s"));
}

enum grant right_to_change(const struct trial *t, struct slice key, const struct record *written)
{
    const struct record *old = records_find(t->before->keys, key);
    struct parsed_key k = parse_key(key, t->arena);
    enum grant grant;

    if (is_unrestricted(t))
        return RIGHT_GRANTED;
    if (k.kind == KEY_CERTIFICATE || is_foreign(t, old))
        return RIGHT_DENIED;
    if (k.kind == KEY_PENDING && k.has_shape && written) {
        struct interval directory = interval_of_directory(k.subject, t->arena);

        return granted_if(covers(t, t->command->user, READS, directory) && covers(t, t->command->user, WRITES, directory));
    }
    grant = right_by_permission(t, WRITES, key);
    if (grant != RIGHT_DENIED)
        return grant;
    /* These two exceptions apply only to requests of a certain form. */
    if (k.kind == KEY_LEASE_NAME && written && !old && has_any_permission(t))
        return RIGHT_UNCLEAR;
    if (k.kind == KEY_LOCK && is_shared_lock(old) && is_shared_lock(written) && is_permitted(t, t->command->user, READS, key))
        return RIGHT_UNCLEAR;
    return RIGHT_DENIED;
}

/* A lease belongs to the author of its name, or else of its first lock. The user must also be allowed to delete its other keys. */
enum grant right_to_lease(const struct trial *t, int64_t id)
{
    enum grant grant = RIGHT_GRANTED;
    bool has_owner_key = false;

    if (!id || is_unrestricted(t))
        return RIGHT_GRANTED;
    FOR_EACH_RECORD (r, t->before->keys) {
        enum key_kind kind = r->lease == id ? parse_key(r->key, t->arena).kind : KEY_ORDINARY;
        enum grant own;

        if (r->lease != id)
            continue;
        if (!has_owner_key && is_foreign(t, r))
            return RIGHT_DENIED;
        has_owner_key |= is_owner_key(kind);
        own = kind == KEY_LEASE_NAME ? RIGHT_GRANTED : right_by_permission(t, WRITES, r->key);
        if (own == RIGHT_DENIED && kind == KEY_LOCK && slice_equal(r->user, t->command->user) && is_shared_lock(r) &&
            is_permitted(t, t->command->user, READS, r->key))
            own = RIGHT_UNCLEAR;
        if (own == RIGHT_GRANTED && kind == KEY_CERTIFICATE)
            own = RIGHT_UNCLEAR;
        grant = own < grant ? own : grant;
    }
    return grant;
}

/* A range is never denied as such. Each key that it changes needs its own right. */
enum grant right_to_interval(const struct trial *t, enum right right, struct interval keys)
{
    if (is_unrestricted(t))
        return RIGHT_GRANTED;
    if (keys.is_single)
        return right == READS ? right_to_read(t, keys.from) : right_to_change(t, keys.from, NULL);
    if (interval_is_empty(keys) || !covers(t, t->command->user, right, keys))
        return RIGHT_UNCLEAR;
    if (right == READS)
        return RIGHT_GRANTED;
    FOR_EACH_RECORD (r, t->before->keys)
        if (interval_has(keys, r->key) && is_foreign(t, r))
            return RIGHT_UNCLEAR;
    return interval_has(keys, BYTES("\0cert:")) || slice_has_prefix(keys.from, BYTES("\0cert:")) ? RIGHT_UNCLEAR : RIGHT_GRANTED;
}

void expect_right(struct trial *t, enum grant grant)
{
    if (grant != RIGHT_GRANTED)
        may_reject(t, ST_PERMISSION_DENIED);
}

void require_right(struct trial *t, enum grant grant, const char *why)
{
    if (grant == RIGHT_DENIED)
        must_reject(t, why);
    expect_right(t, grant);
}

/* ---- rollbacks ---- */

static bool has_changed_since(const struct trial *t, struct slice key, int64_t rev)
{
    const struct record *then = records_find(t->model->history[rev], key);

    while (++rev <= t->before->revision) {
        const struct record *later = records_find(t->model->history[rev], key);

        if ((later ? later->mod_rev : 0) != (then ? then->mod_rev : 0))
            return true;
    }
    return false;
}

static bool is_restore(const struct trial *t, struct slice key, const struct parsed_key *k, const struct record *written)
{
    int64_t rev = t->command->rollback_rev;
    struct records old_keys = t->model->history[rev - 1];
    const struct record *old = records_find(old_keys, key);
    struct record expected = old ? *old : (struct record){0};

    if (k->is_stamp && k->has_shape) /* it only dates its directory */
        return !written || !written->value.len;
    if (has_changed_since(t, key, rev) || has_changed_since(t, k->subject, rev))
        return false;
    if (k->kind == KEY_ATTRIBUTES && k->has_shape) {
        bool is_open = old && bytes_end_with(k->subject, BYTES("/")) && has_link_mode(old->value, t->arena);

        /* No rule says when the attributes of a directory that claims to be a symbolic link become stale. */
        if (is_open && !written)
            return true;
        old = is_open || has_live_attributes(old_keys, key, t->arena) ? old : NULL;
        expected.match = MATCH_ATTRIBUTES;
    }
    return written ? old && model_value_matches(&expected, written->value, t->arena) : !old;
}

void check_rollback_change(struct trial *t, struct slice key, const struct record *written, bool is_whole)
{
    int64_t rev = t->command->rollback_rev;
    struct parsed_key k = parse_key(key, t->arena), pending = {0};
    struct slice author = {0};

    FOR_EACH_RECORD (r, t->before->keys) /* one revision can write several pending keys, all with one author */
        if (r->mod_rev == rev && parse_key(r->key, t->arena).kind == KEY_PENDING && !records_find(t->after->keys, r->key)) {
            pending = parse_key(r->key, t->arena);
            author = r->user;
        }
    if (!written && (k.kind == KEY_CHUNK || (k.kind == KEY_PENDING && !pending.has_shape)))
        return;
    if (!pending.has_shape || (k.kind != KEY_ORDINARY && k.kind != KEY_ATTRIBUTES) || (written && written->lease && is_whole) ||
        (k.has_shape && !slice_has_prefix(k.subject, pending.subject))) {
        must_reject(t, "a rollback leaves its directory, or does not delete its pending key first");
        return;
    }
    if (is_permitted(t, author, WRITES, key))
        return;
    if (!is_restore(t, key, &k, written))
        must_reject(t, "the author of a rollback has no permission, and it does not only restore");
    if (!is_whole || k.kind != KEY_ORDINARY || rev - 1 < t->before->compacted || rev < t->before->transient_rev)
        may_reject(t, ST_NOT_A_RESTORE);
}

/* ---- changes of users and roles ---- */

static void remove_facts(struct trial *t, struct fact pattern, bool is_exact)
{
    struct fact *kept = arena_alloc(t->arena, (t->after->fact_count + 1) * sizeof *kept);
    size_t count = 0;

    for (size_t i = 0; i < t->after->fact_count; i++)
        if (!fact_matches(&t->after->facts[i], &pattern, is_exact))
            kept[count++] = t->after->facts[i];
    t->after->facts = kept;
    t->after->fact_count = count;
}

static void set_fact(struct trial *t, struct fact f)
{
    remove_facts(t, f, true); /* leaves space for one more */
    ((struct fact *)(uintptr_t)t->after->facts)[t->after->fact_count++] = f;
}

static void add_name(struct trial *t, struct fact f, struct slice name)
{
    if (!name.len || !slice_is_utf8(name) || has_fact(t->before, f))
        must_reject(t, "the name is invalid or in use");
    set_fact(t, f);
}

static void remove_name(struct trial *t, struct fact f, bool is_root_itself)
{
    if (!has_fact(t->before, f) || (t->before->has_auth && is_root_itself))
        must_reject(t, "there is nothing to remove, or root needs it");
    remove_facts(t, f, f.kind == FACT_USER_HAS_ROLE || f.kind == FACT_PERMISSION);
}

static void grant_permission(struct trial *t, struct slice role, const Authpb__Permission *p)
{
    struct fact f = {FACT_PERMISSION, .role = role};

    if (!p || !p->key.len || (unsigned)p->permtype > AUTHPB__PERMISSION__TYPE__READWRITE ||
        !has_fact(t->before, (struct fact){FACT_ROLE, .role = role})) {
        must_reject(t, "the permission is invalid, or its role does not exist");
        return;
    }
    f.key = slice_of_field(p->key);
    f.range_end = slice_of_field(p->range_end);
    f.reads = p->permtype != AUTHPB__PERMISSION__TYPE__WRITE;
    f.writes = p->permtype != AUTHPB__PERMISSION__TYPE__READ;
    if (interval_is_empty(interval_of(f.key, f.range_end, t->arena)))
        must_reject(t, "the range of the permission is empty");
    set_fact(t, f);
}

static void change_role_of_user(struct trial *t, struct slice user, struct slice role)
{
    struct fact f = {FACT_USER_HAS_ROLE, .user = user, .role = role};

    if (t->command->kind == COMMAND_USER_REVOKE_ROLE) {
        remove_name(t, f, slice_equal(user, ROOT) && slice_equal(role, ROOT));
        return;
    }
    if (!has_user(t->before, user) || !(slice_equal(role, ROOT) || has_fact(t->before, (struct fact){FACT_ROLE, .role = role})))
        must_reject(t, "the user or the role does not exist");
    set_fact(t, f);
}

static const ProtobufCMessageDescriptor *const auth_requests[] = {
    [COMMAND_AUTH_ENABLE] = &etcdserverpb__auth_enable_request__descriptor,
    [COMMAND_AUTH_DISABLE] = &etcdserverpb__auth_disable_request__descriptor,
    [COMMAND_USER_ADD] = &etcdserverpb__auth_user_add_request__descriptor,
    [COMMAND_USER_DELETE] = &etcdserverpb__auth_user_delete_request__descriptor,
    [COMMAND_USER_CHANGE_PASSWORD] = &etcdserverpb__auth_user_change_password_request__descriptor,
    [COMMAND_USER_GRANT_ROLE] = &etcdserverpb__auth_user_grant_role_request__descriptor,
    [COMMAND_USER_REVOKE_ROLE] = &etcdserverpb__auth_user_revoke_role_request__descriptor,
    [COMMAND_ROLE_ADD] = &etcdserverpb__auth_role_add_request__descriptor,
    [COMMAND_ROLE_DELETE] = &etcdserverpb__auth_role_delete_request__descriptor,
    [COMMAND_ROLE_GRANT_PERMISSION] = &etcdserverpb__auth_role_grant_permission_request__descriptor,
    [COMMAND_ROLE_REVOKE_PERMISSION] = &etcdserverpb__auth_role_revoke_permission_request__descriptor,
};

/* Returns a field of a request if it is a string. The first field names the user or the role. */
static struct slice text_field(const ProtobufCMessage *m, unsigned number)
{
    const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field(m->descriptor, number);

    return f && f->type == PROTOBUF_C_TYPE_STRING ? slice_of_text(*(char *const *)((const char *)m + f->offset)) : BYTES("");
}

static void change_auth(struct trial *t, const void *request)
{
    const Etcdserverpb__AuthRoleRevokePermissionRequest *revoke = request;
    enum command_kind kind = t->command->kind;
    struct slice name = text_field(request, 1);

    if (kind == COMMAND_AUTH_ENABLE && !has_role(t->before, ROOT, ROOT))
        must_reject(t, "authentication needs the user root with the role root");
    if (kind == COMMAND_USER_CHANGE_PASSWORD && !has_user(t->before, name))
        must_reject(t, "the user does not exist");
    if (kind == COMMAND_AUTH_ENABLE || kind == COMMAND_AUTH_DISABLE)
        t->after->has_auth = kind == COMMAND_AUTH_ENABLE;
    else if (kind == COMMAND_USER_ADD)
        add_name(t, (struct fact){FACT_USER, .user = name}, name);
    else if (kind == COMMAND_ROLE_ADD)
        add_name(t, (struct fact){FACT_ROLE, .role = name}, name);
    else if (kind == COMMAND_USER_DELETE)
        remove_name(t, (struct fact){FACT_USER, .user = name}, slice_equal(name, ROOT));
    else if (kind == COMMAND_ROLE_DELETE)
        remove_name(t, (struct fact){FACT_ROLE, .role = name}, slice_equal(name, ROOT));
    else if (kind == COMMAND_USER_GRANT_ROLE || kind == COMMAND_USER_REVOKE_ROLE)
        change_role_of_user(t, name, text_field(request, 2));
    else if (kind == COMMAND_ROLE_GRANT_PERMISSION)
        grant_permission(t, name, ((const Etcdserverpb__AuthRoleGrantPermissionRequest *)request)->perm);
    else if (kind == COMMAND_ROLE_REVOKE_PERMISSION)
        remove_name(t,
                    (struct fact){FACT_PERMISSION, .role = name, .key = slice_of_field(revoke->key),
                                  .range_end = slice_of_field(revoke->range_end)},
                    false);
}

void evaluate_auth(struct trial *t)
{
    const void *request = trial_decode(t, auth_requests[t->command->kind], t->command->payload);

    if (request)
        change_auth(t, request);
    else
        must_reject(t, "the request is malformed");
}

bool is_known_user(const struct trial *t)
{
    return is_unrestricted(t) || has_user(t->before, t->command->user);
}
