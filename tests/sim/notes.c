/* SPDX-License-Identifier: Apache-2.0 */
/* Records and compares the changes of each revision. */
#include "tests/sim/notes.h"

#include <stdlib.h>

#include "common/crc32c.h"
#include "common/mem.h"
#include "tests/generator/generator.h"
#include "tests/sim/history.h"
#include "tests/sim/member.h"
#include "tests/sim/tree_model.h"

void notes_fini(struct notes *n)
{
    free(n->changes);
    free(n->digests);
    free(n->times_ns);
}

static uint32_t add_change(uint32_t digest, const struct mvcc_event *e)
{
    uint64_t numbers[] = {e->is_delete,
                          (uint64_t)e->kv.mod_rev,
                          (uint64_t)e->sub,
                          (uint64_t)e->kv.mod_time_ns,
                          e->is_delete ? 0 : (uint64_t)e->kv.lease,
                          e->is_delete ? 0 : (uint64_t)e->kv.create_rev,
                          e->is_delete ? 0 : (uint64_t)e->kv.version};

    digest = crc32c(digest, numbers, sizeof numbers);
    digest = crc32c(digest, e->kv.key.data, e->kv.key.len);
    return e->is_delete ? digest : crc32c(digest, e->kv.value.data, e->kv.value.len);
}

static uint32_t add_revision(uint32_t digest, uint32_t revision)
{
    return crc32c(digest, &revision, sizeof revision);
}

/* ---- recording ---- */

struct taker {
    const struct sim_member *member;
    struct history *history;
    struct notes *notes;
    uint32_t digest; /* of the revision so far */
};

static void add_note(struct taker *t, const struct mvcc_event *e)
{
    struct notes *n = t->notes;
    struct note note = {.rev = e->kv.mod_rev, .time_ns = e->kv.mod_time_ns};

    if (e->sub == 0)
        while (n->count && n->changes[n->count - 1].rev >= e->kv.mod_rev)
            n->count--; /* left by a member that could not read the whole revision */
    if (!e->kv.key.len || e->kv.key.data[0] == SIM_ODD_KEY || bytes_contain(e->kv.key, BYTES(CONFINED_MARK)))
        return;
    if (!plan_parse(t->history, &e->kv, e->is_delete, &note)) {
        note.id = e->is_delete ? 0 : sim_value_id(t->history, e->kv.value);
        note.key = (unsigned)(e->kv.key.data[1] - '0');
        SIM_ASSERT(note.key < SIM_KEYS, "responses: revision %lld changes a key that no client wrote", (long long)note.rev);
    }
    n->changes = mem_grow(n->changes, &n->cap, n->count + 1, sizeof *n->changes);
    n->changes[n->count++] = note;
}

static bool take(const struct mvcc_event *e, void *arg)
{
    struct taker *t = arg;
    struct notes *n = t->notes;
    mvcc_rev rev = e->kv.mod_rev;

    if (rev > n->last)
        add_note(t, e);
    if (rev > n->last && !e->sub) {
        n->times_ns = mem_grow(n->times_ns, &n->times_cap, (size_t)rev + 1, sizeof *n->times_ns);
        n->times_ns[rev] = e->kv.mod_time_ns;
    }
    t->digest = add_change(t->digest, e);
    if (!e->is_last)
        return true;
    if (rev > n->last) {
        n->digests = mem_grow(n->digests, &n->digests_cap, (size_t)rev + 1, sizeof *n->digests);
        n->digests[rev] = t->digest;
        n->last = rev;
        tree_check_revision(t->history, t->member->world->now_ns);
    }
    SIM_CHECK(n->digests[rev] == t->digest, "equal state: member %u differs from another in the changes of revision %lld",
              t->member->number, (long long)rev);
    t->digest = 0;
    return true;
}

void notes_begin(struct sim_member *m)
{
    mvcc_rev revision = mvcc_revision(m->store), last = m->cluster->history.notes.last;

    m->watch.noted = revision < last ? revision : last;
}

void notes_take(struct sim_member *m)
{
    struct taker t = {.member = m, .history = &m->cluster->history, .notes = &m->cluster->history.notes};
    mvcc_rev revision = mvcc_revision(m->store);
    enum status st = revision > m->watch.noted ? mvcc_history(m->store, m->watch.noted + 1, revision, take, &t) : ST_OK;

    SIM_CHECK(st == ST_OK || (st == ST_CORRUPT && damage_is_open(m)), "unprovoked error: member %u cannot read its new revisions: %s",
              m->number, status_text(st));
    if (st == ST_OK)
        m->watch.noted = revision;
}

struct comparison {
    const struct notes *notes;
    uint32_t digest; /* of the revision so far */
    mvcc_rev equal;
};

static bool compare(const struct mvcc_event *e, void *arg)
{
    struct comparison *c = arg;

    c->digest = add_change(c->digest, e);
    if (!e->is_last)
        return true;
    if (e->kv.mod_rev > c->notes->last || c->digest != c->notes->digests[e->kv.mod_rev])
        return false;
    c->equal = e->kv.mod_rev;
    c->digest = 0;
    return true;
}

mvcc_rev notes_last_equal(const struct sim_member *m)
{
    struct comparison c = {.notes = &m->cluster->history.notes, .equal = m->watch.noted};
    mvcc_rev revision = mvcc_revision(m->store);

    if (revision > c.equal)
        (void)!mvcc_history(m->store, c.equal + 1, revision, compare, &c); /* notes_take reports a failure */
    return c.equal;
}

void notes_drop_after(struct notes *n, mvcc_rev rev)
{
    if (n->last > rev)
        n->last = rev;
    while (n->count && n->changes[n->count - 1].rev > rev)
        n->count--;
}

void notes_skip_to(struct notes *n, mvcc_rev rev)
{
    n->digests = mem_grow(n->digests, &n->digests_cap, (size_t)rev, sizeof *n->digests);
    while (n->last < rev - 1)
        n->digests[++n->last] = 0;
}

/* ---- digests ---- */

uint32_t notes_changes(const struct notes *n, mvcc_rev from, mvcc_rev to)
{
    uint32_t digest = 0;

    for (mvcc_rev rev = from < 2 ? 2 : from; rev <= to; rev++)
        digest = add_revision(digest, n->digests[rev]);
    return digest;
}

struct digest {
    uint32_t all, revision;
};

static bool add_event(const struct mvcc_event *e, void *arg)
{
    struct digest *d = arg;

    d->revision = add_change(d->revision, e);
    if (e->is_last) {
        d->all = add_revision(d->all, d->revision);
        d->revision = 0;
    }
    return true;
}

enum status sim_changes(struct mvcc *store, mvcc_rev from, mvcc_rev to, uint32_t *ret_digest)
{
    struct digest d = {0};
    enum status st = mvcc_history(store, from, to, add_event, &d);

    *ret_digest = d.all;
    return st;
}
