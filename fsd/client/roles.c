/* SPDX-License-Identifier: Apache-2.0 */
/* A refresh calls AuthStatus, then UserGet, then RoleGet for each role. */
#include "fsd/client/roles.h"

#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "fsd/client/identity.h"
#include "fsd/client/key_permissions.h"
#include "fsd/client/store.h"
#include "fsd/client/subscriber.h"
#include "fsd/client/watch.h"
#include "fskeys/call.h"
#include "proto/auth.pb-c.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

#define PATH_AUTH_STATUS "/etcdserverpb.Auth/AuthStatus"
#define PATH_ROLE "/etcdserverpb.Auth/RoleGet"
#define REFRESH_MIN_NS (2 * NS_PER_S) /* between refreshes caused by denied calls */
#define POLL_NS (3 * NS_PER_S)        /* while the user lacks some permission */
#define ROOT_ROLE "root"

struct rights {
    struct fs *fs;
    const char *user;
    struct grpc_request *call;
    struct loop_timer timer;
    struct key_permissions permissions, fetched;
    char **roles; /* still to be fetched */
    size_t role_count;
    uint64_t revision, fetched_revision; /* auth revision; 0: unknown */
    int64_t requested_ns, known_ns;      /* start of the last refresh, and of the last one that reached the store */
    bool has_all;
    bool has_root;
};

static void forget_roles(struct rights *r)
{
    while (r->role_count)
        free(r->roles[--r->role_count]);
    free(r->roles);
    r->roles = NULL;
    key_permissions_fini(&r->fetched);
}

/* Ends a refresh whose last response had status st. */
static void finish(struct rights *r, enum status st)
{
    struct loop *l = r->fs->loop;

    forget_roles(r);
    if (st != ST_UNREACHABLE && st != ST_TIMEOUT)
        r->known_ns = r->requested_ns;
    if (!r->has_all)
        loop_timer_set(l, &r->timer, loop_now_ns(l) + POLL_NS);
}

/* Installs the fetched permissions. A change invalidates cached data and modes. */
static void install(struct rights *r, bool has_root)
{
    struct fs *fs = r->fs;
    bool was_limited = fs->store->is_limited, is_same = fs->store->permissions && key_permissions_equal(&r->permissions, &r->fetched);
    struct slice from;
    CLEANUP(buf_fini) struct buf to = {0};

    key_permissions_fini(&r->permissions);
    r->permissions = r->fetched;
    r->fetched = (struct key_permissions){0};
    r->revision = r->fetched_revision;
    r->has_root = has_root;
    fs_root_range(fs, &from, &to);
    fs->store->permissions = &r->permissions;
    fs->store->is_limited = !key_permissions_cover(&r->permissions, KEY_PERMISSION_READ, from, buf_slice(&to));
    r->has_all = !fs->store->is_limited && key_permissions_cover(&r->permissions, KEY_PERMISSION_WRITE, from, buf_slice(&to));
    if (fs->store->is_limited)
        NOTIFY_SUBSCRIBERS(fs, on_access_limited, fs);
    finish(r, ST_OK);
    if (is_same || !fs->teller.notifier) /* without a notifier, the kernel has cached nothing yet */
        return;
    NOTIFY_SUBSCRIBERS(fs, on_permissions_changed, fs);
    if (was_limited != fs->store->is_limited)
        watch_again(fs);
}

static void install_full_access(struct rights *r)
{
    static const uint8_t no_end;

    forget_roles(r);
    key_permissions_add(&r->fetched, KEY_PERMISSION_READ | KEY_PERMISSION_WRITE, slice_of(NULL, 0), slice_of(&no_end, 1));
    install(r, true);
}

static void send_request(struct rights *r, const char *path, const char *name, grpc_done_fn done)
{
    CLEANUP(buf_fini) struct buf request = {0};

    if (name)
        wire_text(&request, PB_AUTH_NAME, name);
    r->call = store_call(r->fs, path, buf_slice(&request), done, r);
}

static void on_role(void *arg, enum status st, struct slice message, struct slice text);

static void fetch_next_role(struct rights *r)
{
    for (size_t n = 0; n < r->role_count; n++)
        if (strcmp(r->roles[n], ROOT_ROLE) == 0) { /* grants everything, and need not exist as a role */
            install_full_access(r);
            return;
        }
    if (r->role_count)
        send_request(r, PATH_ROLE, r->roles[r->role_count - 1], on_role);
    else
        install(r, false);
}

static unsigned rights_of(const Authpb__Permission *p)
{
    if (p->permtype == AUTHPB__PERMISSION__TYPE__READ)
        return KEY_PERMISSION_READ;
    if (p->permtype == AUTHPB__PERMISSION__TYPE__WRITE)
        return KEY_PERMISSION_WRITE;
    return KEY_PERMISSION_READ | KEY_PERMISSION_WRITE;
}

static void on_role(void *arg, enum status st, struct slice message, struct slice text)
{
    struct rights *r = arg;
    CLEANUP(response_cleanup)
    Etcdserverpb__AuthRoleGetResponse *role = call_decode(st, message, &etcdserverpb__auth_role_get_response__descriptor);

    (void)text;
    r->call = NULL;
    for (size_t n = 0; role && n < role->n_perm; n++) {
        const Authpb__Permission *p = role->perm[n];
        key_permissions_add(&r->fetched, rights_of(p), slice_of(p->key.data, p->key.len), slice_of(p->range_end.data, p->range_end.len));
    }
    if (st == ST_OK || st == ST_ROLE_NOT_FOUND) { /* the role may have been deleted meanwhile */
        free(r->roles[--r->role_count]);
        fetch_next_role(r);
    } else {
        finish(r, st);
    }
}

static void on_user(void *arg, enum status st, struct slice message, struct slice text)
{
    struct rights *r = arg;
    CLEANUP(response_cleanup)
    Etcdserverpb__AuthUserGetResponse *user = call_decode(st, message, &etcdserverpb__auth_user_get_response__descriptor);

    (void)text;
    r->call = NULL;
    if (!user) {
        finish(r, st);
        return;
    }
    r->roles = mem_zero((user->n_roles + 1) * sizeof *r->roles);
    for (; r->role_count < user->n_roles; r->role_count++)
        r->roles[r->role_count] = mem_text(user->roles[r->role_count]);
    fetch_next_role(r);
}

static bool are_roles_unchanged(const struct rights *r)
{
    return r->fetched_revision && r->fetched_revision == r->revision;
}

/* etcd before 3.7 allows AuthStatus only for root, and before 3.5 lacks it. The roles are then fetched every time. */
static void on_status(void *arg, enum status st, struct slice message, struct slice text)
{
    struct rights *r = arg;
    CLEANUP(response_cleanup)
    Etcdserverpb__AuthStatusResponse *status = call_decode(st, message, &etcdserverpb__auth_status_response__descriptor);
    bool is_off = status && !status->enabled;

    (void)text;
    r->call = NULL;
    r->fetched_revision = status && status->enabled ? status->authrevision : 0;
    if (is_off)
        install_full_access(r);
    else if (st == ST_UNREACHABLE || st == ST_TIMEOUT || are_roles_unchanged(r))
        finish(r, st);
    else
        send_request(r, PATH_USER_GET, r->user, on_user);
}

void roles_refresh(struct fs *fs)
{
    struct rights *r = fs->rights;

    if (!r->user || r->call || identity_is_renewing(fs))
        return;
    r->requested_ns = loop_now_ns(fs->loop);
    loop_timer_cancel(fs->loop, &r->timer);
    send_request(r, PATH_AUTH_STATUS, NULL, on_status);
}

static void on_poll_timer(void *arg)
{
    struct rights *r = arg;

    loop_timer_set(r->fs->loop, &r->timer, loop_now_ns(r->fs->loop) + POLL_NS); /* in case the refresh cannot start now */
    roles_refresh(r->fs);
}

bool roles_include_root(const struct fs *fs)
{
    return fs->rights->has_root;
}

bool roles_are_refreshing(const struct fs *fs)
{
    return fs->rights->call;
}

void roles_refresh_if_due(struct fs *fs)
{
    const struct rights *r = fs->rights;

    if (!r->requested_ns || loop_now_ns(fs->loop) - r->requested_ns >= REFRESH_MIN_NS)
        roles_refresh(fs);
}

bool roles_are_known(struct fs *fs, int64_t since_ns)
{
    if (!fs->rights->user || fs->rights->known_ns >= since_ns)
        return true;
    roles_refresh(fs);
    return false;
}

void roles_start(struct fs *fs, const char *user)
{
    struct rights *r = mem_zero(sizeof *r);

    fs->rights = r;
    r->fs = fs;
    r->user = user;
    loop_timer_init(&r->timer, on_poll_timer, r);
}

void roles_stop(struct fs *fs)
{
    struct rights *r = fs->rights;

    if (r->call)
        grpc_cancel(r->call);
    loop_timer_cancel(fs->loop, &r->timer);
    forget_roles(r);
    key_permissions_fini(&r->permissions);
    fs->store->permissions = NULL;
    free(r);
    fs->rights = NULL;
}
