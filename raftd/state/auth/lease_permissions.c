/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/auth/lease_permissions.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <uthash.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/mem.h"
#include "proto/attributes.h"
#include "raftd/state/auth/shared_locks.h"
#include "raftd/state/state.h"

#define UNCACHED_STEPS 8u
#define ENTRY_BYTES 512u /* accounted for each progress, with its lease */

/* All keys of the lease before `next` have passed, except those in `written`. */
struct progress {
    struct buf user;
    enum auth_right right;
    struct buf next;    /* empty: the check has reached the end */
    struct buf written; /* each key follows its length, as 32 bits */
    SLIST_ENTRY(progress) link;
};

struct checked_lease {
    int64_t id;
    SLIST_HEAD(, progress) users;
    UT_hash_handle hh;
};

struct lease_checks {
    struct checked_lease *by_id;
    uint64_t auth_revision; /* at which the keys have passed */
    unsigned level;
    size_t added_bytes; /* since it was emptied */
};

/* ---- the cache ---- */

struct lease_checks *lease_checks_new(void)
{
    return mem_zero(sizeof(struct lease_checks));
}

void lease_checks_clear(struct lease_checks *c)
{
    struct checked_lease *lease = c->by_id, *next;
    struct progress *p;

    HASH_CLEAR(hh, c->by_id);
    for (; lease; lease = next) {
        next = lease->hh.next;
        while ((p = SLIST_FIRST(&lease->users))) {
            SLIST_REMOVE_HEAD(&lease->users, link);
            buf_fini(&p->user);
            buf_fini(&p->next);
            buf_fini(&p->written);
            free(p);
        }
        free(lease);
    }
    c->added_bytes = 0;
}

void lease_checks_free(struct lease_checks *c)
{
    if (c)
        lease_checks_clear(c);
    free(c);
}

void lease_checks_on_put(struct lease_checks *c, int64_t id, struct slice key)
{
    struct checked_lease *lease;
    struct progress *p;

    HASH_FIND(hh, c->by_id, &id, sizeof id, lease);
    for (p = lease ? SLIST_FIRST(&lease->users) : NULL; p; p = SLIST_NEXT(p, link)) {
        c->added_bytes += sizeof(uint32_t) + key.len;
        if (c->added_bytes > LEASE_CHECKS_BYTES_MAX) {
            lease_checks_clear(c);
            return;
        }
        put_le32(buf_reserve(&p->written, sizeof(uint32_t)), (uint32_t)key.len);
        buf_commit(&p->written, sizeof(uint32_t));
        buf_append_slice(&p->written, key);
    }
}

static void set_next(struct lease_checks *c, struct progress *p, struct slice next)
{
    c->added_bytes += next.len > p->next.cap ? next.len : 0;
    buf_clear(&p->next);
    buf_append_slice(&p->next, next);
}

/* ---- checking ---- */

struct check {
    const struct state *s;
    const struct principal *who;
    enum auth_right right;
    int64_t id;
};

static struct progress *progress_of(const struct check *k)
{
    struct lease_checks *c = k->s->lease_checks;
    struct checked_lease *lease;
    struct progress *p;

    if (c->auth_revision != auth_revision(&k->s->auth) || c->level != k->s->members.level || c->added_bytes > LEASE_CHECKS_BYTES_MAX)
        lease_checks_clear(c);
    c->auth_revision = auth_revision(&k->s->auth);
    c->level = k->s->members.level;
    HASH_FIND(hh, c->by_id, &k->id, sizeof k->id, lease);
    if (!lease) {
        lease = mem_zero(sizeof *lease);
        lease->id = k->id;
        HASH_ADD(hh, c->by_id, id, sizeof lease->id, lease);
    }
    SLIST_FOREACH (p, &lease->users, link)
        if (p->right == k->right && slice_equal(buf_slice(&p->user), k->who->user))
            return p;
    p = mem_zero(sizeof *p);
    p->right = k->right;
    buf_append_slice(&p->user, k->who->user);
    set_next(c, p, slice_of("", 1)); /* the lowest possible key */
    c->added_bytes += ENTRY_BYTES + k->who->user.len;
    SLIST_INSERT_HEAD(&lease->users, p, link);
    return p;
}

/* Checks the lease's keys from *key on, for at most so many steps. Sets *key to the first that has not passed, or makes it empty. */
static enum status walk(const struct check *k, struct slice *key, unsigned steps)
{
    const struct leases *leases = &k->s->leases;
    struct chunk_table_cursor place = key->len ? lease_keys_from(leases, k->id, *key) : lease_keys(leases, k->id);

    while (lease_next_key(leases, k->id, &place, key)) {
        struct slice end = slice_of(LEASE_NAMES_END, LEASE_NAME_BEGIN_BYTES);
        enum status st = ST_OK;
        if (!steps--)
            return ST_OK;
        if (!lease_name_is_key(*key))
            st = auth_authorize_from(&k->s->auth, k->who, k->right, *key, k->s->members.level, &end);
        if (st == ST_PERMISSION_DENIED && k->right == AUTH_WRITE) {
            st = shared_lock_may_release(k->s, k->who, *key);
            end = *key;
        }
        if (st != ST_OK)
            return st;
        if (!end.len)
            break;
        if (slice_compare(end, *key) > 0)
            place = lease_keys_from(leases, k->id, end);
    }
    *key = slice_of(NULL, 0);
    return ST_OK;
}

/* A written key may have left the lease again. The walk then checks the key after it, which must pass too. */
static enum status resume(const struct check *k, struct progress *p)
{
    struct slice written = buf_slice(&p->written), next = buf_slice(&p->next);
    bool has_walked = false;
    enum status st = ST_OK;

    while (st == ST_OK && written.len) {
        size_t len = get_le32(written.data);
        st = walk(k, &(struct slice){written.data + sizeof(uint32_t), len}, 1);
        if (st == ST_OK)
            written = slice_behind(written, sizeof(uint32_t) + len);
    }
    if (st == ST_OK && next.len) {
        st = walk(k, &next, UINT_MAX);
        has_walked = true;
    }
    if (state_is_applying(k->s))
        return st; /* the store does not show that command's writes yet */
    buf_consume(&p->written, buf_len(&p->written) - written.len);
    if (has_walked)
        set_next(k->s->lease_checks, p, next);
    return st;
}

/* The first steps are never skipped, because they also check the login. */
enum status lease_permissions_check(const struct state *s, const struct principal *who, enum auth_right right, int64_t id)
{
    const struct check k = {s, who, right, id};
    struct slice next = {0};

    RETURN_IF_ERROR(walk(&k, &next, UNCACHED_STEPS));
    return next.len ? resume(&k, progress_of(&k)) : ST_OK;
}
