/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/identity.h"

#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"
#include "fsd/client/credentials.h"
#include "fsd/client/roles.h"
#include "fsd/client/store.h"
#include "proto/auth.pb-c.h"

#define PATH_AUTHENTICATE "/etcdserverpb.Auth/Authenticate"
#define AFTER_FAILURE_NS NS_PER_S /* each attempt costs the store about 0.1 s of CPU */
#define RETRY_NS (NS_PER_S / 10)  /* after a request without a response */
#define LOCAL_NAMES 16u           /* cached user names */
#define LOCAL_NAME_NS (60 * NS_PER_S)
#define USERS_FILE "/etc/passwd" /* other sources may wait for a network */

struct identity {
    struct fs *fs;
    struct identity_conf conf;
    struct buf cert_name;
    struct grpc_request *call; /* the Authenticate request in flight, or NULL */
    struct loop_timer timer;
    int64_t failed_ns;        /* time of the last failure, or 0 */
    int64_t pending_since_ns; /* start of the first attempt since the last response, or 0 */
    bool is_refused;          /* by the last response */
    bool is_backing_off;      /* rejected requests are not worth retrying */
    bool is_mounted;          /* errors are logged; before that they are returned */
    unsigned candidate;       /* of the credentials file: the one being tried, or the one that the store accepted last */
    unsigned candidates;      /* how many the file has */
    bool is_ambiguous;        /* see struct credentials */
    unsigned rejected;        /* how many of them the store has rejected in this renewal */
    struct error error;
    struct {
        uid_t uid;
        int64_t until_ns;
        char name[64];
    } local[LOCAL_NAMES];
};

/* ---- authentication ---- */

static void fail(struct identity *i, const char *why)
{
    if (!i->failed_ns && i->is_mounted)
        log_error("mount.authentication_failed", "authentication failed: %s; calls fail with EACCES until the credentials are valid", why);
    i->failed_ns = loop_now_ns(i->fs->loop);
    i->pending_since_ns = 0;
    i->is_refused = i->is_backing_off = true;
    grpc_channel_set_token(i->fs->channel, slice_of(NULL, 0));
    grpc_channel_await_token(i->fs->channel, false);
}

/* Authentication needs a quorum. During startup, contact_store() does the retrying. */
static void wait_for_store(struct identity *i)
{
    if (i->is_mounted)
        loop_timer_set(i->fs->loop, &i->timer, loop_now_ns(i->fs->loop) + RETRY_NS);
    else
        grpc_channel_await_token(i->fs->channel, false);
}

static void succeed(struct identity *i, struct slice token)
{
    grpc_channel_set_token(i->fs->channel, token);
    grpc_channel_await_token(i->fs->channel, false);
    i->error.status = ST_OK;
    i->failed_ns = i->pending_since_ns = 0;
    i->is_refused = false;
    roles_refresh(i->fs);
}

static void on_authenticated(void *arg, enum status st, struct slice message, struct slice text)
{
    struct identity *i = arg;
    struct fs *fs = i->fs;
    Etcdserverpb__AuthenticateResponse *r = NULL;

    i->call = NULL;
    if (st == ST_OK)
        r = etcdserverpb__authenticate_response__unpack(NULL, message.len, message.data);
    if (r) {
        if (i->rejected && i->candidate)
            log_info("mount.password_trimmed",
                     "the store accepted the password without the byte order mark, blanks, quotes or comments around it");
        succeed(i, slice_of_text(r->token));
        explicit_bzero(r->token, strlen(r->token));
        etcdserverpb__authenticate_response__free_unpacked(r, NULL);
    } else if (st == ST_AUTH_NOT_ENABLED) {
        succeed(i, slice_of(NULL, 0));
    } else if (st == ST_AUTH_FAILED && ++i->rejected < i->candidates) {
        i->candidate++;
        loop_timer_set(fs->loop, &i->timer, loop_now_ns(fs->loop));
    } else {
        struct slice cause = text.len ? text : slice_of_text(status_text(st));
        error_set(&i->error, st == ST_OK ? ST_BAD_MESSAGE : st, "-o user=%s,credentials=%s: %.*s%s", i->conf.user, i->conf.credentials,
                  (int)cause.len, (const char *)cause.data, st == ST_AUTH_FAILED && i->is_ambiguous ? "; " CREDENTIALS_AMBIGUOUS_TEXT : "");
        if (!store_may_recover(st) && !(i->is_mounted && status_errno(st) == EAGAIN)) { /* EAGAIN: the store is busy */
            fail(i, i->error.text);
            return;
        }
        error_set(&i->error, st, "-o user=%s: cannot authenticate: the store is unreachable or has no quorum; check the members",
                  i->conf.user);
        wait_for_store(i);
    }
}

static void authenticate(struct identity *i, struct slice password)
{
    struct fs *fs = i->fs;
    struct buf request = {0}, text = {0};
    Etcdserverpb__AuthenticateRequest r;

    etcdserverpb__authenticate_request__init(&r);
    buf_reserve(&text, password.len + 1); /* growing the buffer would leave a copy of the password */
    buf_append_slice(&text, password);
    r.name = (char *)(uintptr_t)i->conf.user;
    r.password = (char *)(uintptr_t)buf_text(&text);
    store_pack(&r.base, &request);
    i->call =
        grpc_unary_start(fs->channel, UNARY_WITHOUT_TOKEN, PATH_AUTHENTICATE, buf_slice(&request), store_timeout(fs), on_authenticated, i);
    secret_fini(&request);
    secret_fini(&text);
}

/*
 * Returns the password to try next; empty if the token is to be used instead. The token comes after all passwords, unless a candidate can only
 * be a token.
 */
static struct slice pick_password(struct identity *i, const struct credentials *c)
{
    i->candidates = c->count + (credentials_find_token(c).len > 0);
    i->candidate %= i->candidates;
    i->is_ambiguous = c->is_ambiguous;
    if (!i->conf.user || i->candidate == c->count || credentials_is_token(c->candidates[i->candidate]))
        return slice_of(NULL, 0);
    return c->candidates[i->candidate];
}

static void renew(void *arg)
{
    struct identity *i = arg;
    struct credentials credentials = {0};
    enum status st = credentials_read(&credentials, i->conf.credentials, &i->error);
    struct slice password = st == ST_OK ? pick_password(i, &credentials) : slice_of(NULL, 0);
    struct slice token = credentials_find_token(&credentials);

    if (!i->pending_since_ns)
        i->pending_since_ns = loop_now_ns(i->fs->loop);
    if (st != ST_OK) {
        fail(i, i->error.text);
    } else if (password.len) {
        authenticate(i, password);
    } else if (token.len) {
        succeed(i, token);
        i->failed_ns = loop_now_ns(i->fs->loop); /* if the token is rejected, the file is reread after a delay */
    } else {
        error_set(&i->error, ST_BAD_ARGUMENT, "-o credentials=%s: the file holds a password, so -o user=NAME is required",
                  i->conf.credentials);
        fail(i, i->error.text);
    }
    credentials_fini(&credentials);
}

void identity_renew(struct fs *fs)
{
    struct identity *i = fs->identity;
    int64_t now = loop_now_ns(fs->loop);

    if (!i->conf.credentials || identity_is_renewing(fs))
        return;
    i->is_backing_off = i->failed_ns && now - i->failed_ns < AFTER_FAILURE_NS;
    if (i->is_backing_off)
        return;
    i->rejected = 0;
    grpc_channel_await_token(fs->channel, true);
    loop_timer_set(fs->loop, &i->timer, now); /* not from within the response callback */
}

void identity_on_watch_canceled(struct fs *fs, const char *reason)
{
    static const char *const words[] = {"auth token", "auth store is old", "user name is empty"};

    for (size_t n = 0; n < COUNT_OF(words); n++)
        if (strstr(reason, words[n]))
            identity_renew(fs);
}

bool identity_is_renewing(const struct fs *fs)
{
    return fs->identity->call || fs->identity->timer.heap_slot;
}

int64_t identity_unknown_ns(const struct fs *fs)
{
    return fs->identity->pending_since_ns ? loop_now_ns(fs->loop) - fs->identity->pending_since_ns : 0;
}

bool identity_is_refused(const struct fs *fs)
{
    return fs->identity->is_refused;
}

bool identity_has_name(const struct fs *fs)
{
    return fs->identity->conf.user;
}

const char *identity_name(const struct fs *fs)
{
    return identity_has_name(fs) ? fs->identity->conf.user : "";
}

bool identity_is_settled(const struct fs *fs)
{
    return !roles_are_refreshing(fs) && !identity_is_renewing(fs);
}

bool identity_can_retry(const struct fs *fs)
{
    return fs->identity->conf.credentials && !fs->identity->is_backing_off;
}

enum status identity_result(const struct fs *fs, struct error *ret_error)
{
    const struct identity *i = fs->identity;

    return i->error.status == ST_OK ? ST_OK : error_set(ret_error, i->error.status, "%s", i->error.text);
}

/* ---- local user names ---- */

static void find_local_name(uid_t uid, char *ret_name, size_t size)
{
    FILE *users = fopen(USERS_FILE, "re");
    const struct passwd *u = NULL;

    snprintf(ret_name, size, "%u", (unsigned)uid);
    while (users && (u = fgetpwent(users)))
        if (u->pw_uid == uid)
            break;
    if (u)
        snprintf(ret_name, size, "%s", u->pw_name);
    if (users)
        fclose(users);
    for (char *c = ret_name; *c; c++)
        if (*c < ' ' || *c > '~') /* metadata is ASCII */
            *c = '?';
}

const char *identity_local_name(struct fs *fs, uid_t uid)
{
    struct identity *i = fs->identity;
    int64_t now = loop_now_ns(fs->loop);
    unsigned slot = uid % LOCAL_NAMES;

    if (i->local[slot].uid != uid || now >= i->local[slot].until_ns) {
        find_local_name(uid, i->local[slot].name, sizeof i->local[slot].name);
        i->local[slot].uid = uid;
        i->local[slot].until_ns = now + LOCAL_NAME_NS;
    }
    return i->local[slot].name;
}

/* ---- lifetime ---- */

struct slice identity_user(const struct identity_conf *conf, struct slice cert_name)
{
    if (conf->user)
        return slice_of_text(conf->user);
    return conf->credentials ? slice_of(NULL, 0) : cert_name;
}

void identity_start(struct fs *fs, const struct identity_conf *conf, struct slice cert_name)
{
    static const struct rlimit none;
    struct identity *i = mem_zero(sizeof *i);

    fs->identity = i;
    i->fs = fs;
    i->conf = *conf;
    if (conf->credentials)
        (void)setrlimit(RLIMIT_CORE, &none); /* keeps secrets out of core dumps */
    if (!conf->user && identity_user(conf, cert_name).len) {
        buf_append_slice(&i->cert_name, cert_name);
        i->conf.user = buf_text(&i->cert_name);
    }
    loop_timer_init(&i->timer, renew, i);
    roles_start(fs, i->conf.user);
    identity_renew(fs);
}

void identity_on_mounted(struct fs *fs)
{
    struct identity *i = fs->identity;

    i->is_mounted = true;
    if (i->pending_since_ns && !identity_is_renewing(fs))
        wait_for_store(i);
    if (!fs->store->permissions)
        roles_refresh(fs); /* the certificate identifies the user */
}

void identity_stop(struct fs *fs)
{
    struct identity *i = fs->identity;

    roles_stop(fs);
    if (i->call)
        grpc_cancel(i->call);
    loop_timer_cancel(fs->loop, &i->timer);
    buf_fini(&i->cert_name);
    free(i);
    fs->identity = NULL;
}
