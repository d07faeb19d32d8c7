/* SPDX-License-Identifier: Apache-2.0 */
/* Passwords and tokens, from the file to the channel. */
#include "fsd/client/identity.h"

#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "fsd/client/credentials.h"
#include "fsd/client/roles.h"
#include "fsd/client/store.h"
#include "proto/auth.pb-c.h"

#define PATH_AUTHENTICATE "/etcdserverpb.Auth/Authenticate"
#define AFTER_FAILURE_NS NS_PER_S /* each question costs the store a tenth of a second of work */
#define AGAIN_NS (NS_PER_S / 10)  /* after one that nobody answered */
#define LOCAL_NAMES 16u           /* users that are remembered */
#define LOCAL_NAME_NS (60 * NS_PER_S)
#define USERS_FILE "/etc/passwd" /* other sources may wait for a network */

struct identity {
    struct fs *fs;
    struct identity_conf conf;
    struct buf certified;
    struct grpc_request *call; /* for a token */
    struct loop_timer timer;
    int64_t failed_ns;   /* 0: it has not */
    int64_t asked_ns;    /* the first question since the last answer; 0: it was answered, be it by a refusal */
    bool is_refused;     /* by the last answer */
    bool is_hopeless;    /* whoever was refused need not ask again */
    bool was_known;      /* the mount serves; before that its caller is told */
    unsigned candidate;  /* of the credentials file: the one being tried, or the one that the store accepted last */
    unsigned candidates; /* how many the file has */
    unsigned rejected;   /* how many of them the store has rejected in this renewal */
    struct error error;
    struct {
        uid_t uid;
        int64_t until_ns;
        char name[64];
    } local[LOCAL_NAMES];
};

/* ---- proving it ---- */

static void fail(struct identity *i, const char *why)
{
    if (!i->failed_ns && i->was_known)
        log_error("mount", "the store does not know this mount, so calls fail with EACCES: %s", why);
    i->failed_ns = loop_now_ns(i->fs->loop);
    i->asked_ns = 0;
    i->is_refused = i->is_hopeless = true;
    grpc_channel_set_token(i->fs->channel, slice_of(NULL, 0));
    grpc_channel_await_token(i->fs->channel, false);
}

/* To say who somebody is takes a quorum. Until there is a mount, who makes it asks again. */
static void wait_for_store(struct identity *i)
{
    if (i->was_known)
        loop_timer_set(i->fs->loop, &i->timer, loop_now_ns(i->fs->loop) + AGAIN_NS);
    else
        grpc_channel_await_token(i->fs->channel, false);
}

static void succeed(struct identity *i, struct slice token)
{
    grpc_channel_set_token(i->fs->channel, token);
    grpc_channel_await_token(i->fs->channel, false);
    i->error.status = ST_OK;
    i->failed_ns = i->asked_ns = 0;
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
            log_info("mount", "the store accepted the password without the byte order mark, blanks, quotes or comments around it");
        succeed(i, slice_of_text(r->token));
        explicit_bzero(r->token, strlen(r->token));
        etcdserverpb__authenticate_response__free_unpacked(r, NULL);
    } else if (st == ST_AUTH_NOT_ENABLED) { /* then nobody has to be known */
        succeed(i, slice_of(NULL, 0));
    } else if (st == ST_AUTH_FAILED && ++i->rejected < i->candidates) {
        i->candidate++;
        loop_timer_set(fs->loop, &i->timer, loop_now_ns(fs->loop));
    } else {
        error_set(&i->error, st == ST_OK ? ST_BAD_MESSAGE : st, "-o user=%s,credentials=%s: %.*s", i->conf.user, i->conf.credentials,
                  text.len ? (int)text.len : (int)strlen(status_text(st)), text.len ? (const char *)text.data : status_text(st));
        if (!store_may_recover(st) && !(i->was_known && status_errno(st) == EAGAIN)) { /* EAGAIN: the store is busy */
            fail(i, i->error.text);
            return;
        }
        error_set(&i->error, st, "-o user=%s: the store cannot say who that is: it has no quorum, or is not reached", i->conf.user);
        wait_for_store(i);
    }
}

static void authenticate(struct identity *i, struct slice password)
{
    struct fs *fs = i->fs;
    struct buf request = {0}, text = {0};
    Etcdserverpb__AuthenticateRequest r;

    etcdserverpb__authenticate_request__init(&r);
    buf_reserve(&text, password.len + 1); /* so that nothing is left behind in a smaller one */
    buf_append_slice(&text, password);
    r.name = (char *)(uintptr_t)i->conf.user;
    r.password = (char *)(uintptr_t)buf_text(&text);
    store_pack(&r.base, &request);
    i->call = grpc_unary_without_token(fs->channel, PATH_AUTHENTICATE, buf_slice(&request), loop_now_ns(fs->loop) + fs->options.timeout_ns,
                                       on_authenticated, i);
    credentials_wipe(&request);
    credentials_wipe(&text);
}

/*
 * Returns the password to try next; empty if the token is to be used instead. The token comes after all passwords, unless a candidate can only
 * be a token.
 */
static struct slice pick_password(struct identity *i, const struct credentials *c)
{
    i->candidates = c->count + (credentials_find_token(c).len > 0);
    i->candidate %= i->candidates;
    if (!i->conf.user || i->candidate == c->count || credentials_is_token(c->candidates[i->candidate]))
        return slice_of(NULL, 0);
    return c->candidates[i->candidate];
}

static void prove(void *arg)
{
    struct identity *i = arg;
    struct credentials credentials = {0};
    enum status st = credentials_read(&credentials, i->conf.credentials, &i->error);
    struct slice password = st == ST_OK ? pick_password(i, &credentials) : slice_of(NULL, 0);
    struct slice token = credentials_find_token(&credentials);

    if (!i->asked_ns)
        i->asked_ns = loop_now_ns(i->fs->loop);
    if (st != ST_OK) {
        fail(i, i->error.text);
    } else if (password.len) {
        authenticate(i, password);
    } else if (token.len) {
        succeed(i, token);
        i->failed_ns = loop_now_ns(i->fs->loop); /* if it is refused: there may be another one in the file later */
    } else {
        error_set(&i->error, ST_BAD_ARGUMENT, "-o credentials=%s: it holds a password, and -o user= does not say whose",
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
    i->is_hopeless = i->failed_ns && now - i->failed_ns < AFTER_FAILURE_NS;
    if (i->is_hopeless)
        return;
    i->rejected = 0;
    grpc_channel_await_token(fs->channel, true);
    loop_timer_set(fs->loop, &i->timer, now); /* not in the middle of the answer that asks for it */
}

void identity_on_watch_canceled(struct fs *fs, const char *reason)
{
    static const char *const words[] = {"auth token", "auth store is old", "user name is empty"};

    for (size_t n = 0; n < sizeof words / sizeof *words; n++)
        if (strstr(reason, words[n]))
            identity_renew(fs);
}

bool identity_is_renewing(const struct fs *fs)
{
    return fs->identity->call || fs->identity->timer.heap_slot;
}

int64_t identity_unknown_ns(const struct fs *fs)
{
    const struct identity *i = fs->identity;

    return i->asked_ns ? loop_now_ns(fs->loop) - i->asked_ns : 0;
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
    return fs->identity->conf.credentials && !fs->identity->is_hopeless;
}

enum status identity_result(const struct fs *fs, struct error *ret_error)
{
    const struct identity *i = fs->identity;

    return i->error.status == ST_OK ? ST_OK : error_set(ret_error, i->error.status, "%s", i->error.text);
}

/* ---- for whom ---- */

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

/* ---- life ---- */

struct slice identity_user(const struct identity_conf *conf, struct slice certified)
{
    if (conf->user)
        return slice_of_text(conf->user);
    return conf->credentials ? slice_of(NULL, 0) : certified;
}

void identity_start(struct fs *fs, const struct identity_conf *conf, struct slice certified)
{
    static const struct rlimit none;
    struct identity *i = mem_zero(sizeof *i);

    fs->identity = i;
    i->fs = fs;
    i->conf = *conf;
    if (conf->credentials)
        (void)setrlimit(RLIMIT_CORE, &none); /* no token gets into a file */
    if (!conf->user && identity_user(conf, certified).len) {
        buf_append_slice(&i->certified, certified);
        i->conf.user = buf_text(&i->certified);
    }
    loop_timer_init(&i->timer, prove, i);
    roles_start(fs, i->conf.user);
    identity_renew(fs);
}

void identity_on_mounted(struct fs *fs)
{
    struct identity *i = fs->identity;

    i->was_known = true;
    if (i->asked_ns && !identity_is_renewing(fs))
        wait_for_store(i);
    if (!fs->store->reach)
        roles_refresh(fs); /* a certificate has said who it is */
}

void identity_stop(struct fs *fs)
{
    struct identity *i = fs->identity;

    roles_stop(fs);
    if (i->call)
        grpc_cancel(i->call);
    loop_timer_cancel(fs->loop, &i->timer);
    buf_fini(&i->certified);
    free(i);
    fs->identity = NULL;
}
