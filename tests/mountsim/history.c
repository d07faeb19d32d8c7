/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/history.h"

#include <string.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "fskeys/call.h"
#include "proto/attributes.h"
#include "proto/attributes.pb-c.h"
#include "tests/mountsim/world.h"

const struct path_row path_rows[PATH_COUNT] = {
    [PATH_A] = {"a", "a", PATH_TOP, false},
    [PATH_B] = {"b", "b", PATH_TOP, false},
    [PATH_TMP] = {"tmp", "tmp", PATH_TOP, false},
    [PATH_D_A] = {"d/a", "a", PATH_D, false},
    [PATH_D_B] = {"d/b", "b", PATH_D, false},
    [PATH_E_A] = {"e/a", "a", PATH_E, false},
    [PATH_E_B] = {"e/b", "b", PATH_E, false},
    [PATH_LOG] = {"log", "log", PATH_TOP, false},
    [PATH_LOCK] = {"lock", "lock", PATH_TOP, false},
    [PATH_D] = {"d", "d", PATH_TOP, true},
    [PATH_E] = {"e", "e", PATH_TOP, true},
    [PATH_CLAIM] = {"claim", "claim", PATH_TOP, true},
    [PATH_TOKEN] = {"token", "token", PATH_TOP, false},
    [PATH_TOP] = {"", "", PATH_COUNT, true},
};

static struct {
    int64_t rev, store_rev, backup_rev, restore_rev;
    struct {
        struct version *list;
        size_t count, cap;
        struct facts last; /* of the newest revision, which may have no version of its own */
    } paths[PATH_COUNT];
} all;

enum path path_of_claim(void)
{
    return world.plan.claim_kind == CLAIM_MKDIR ? PATH_CLAIM : PATH_TOKEN;
}

uint32_t path_children(enum path dir)
{
    uint32_t children = 0;

    for (enum path p = 0; p < PATH_COUNT; p++)
        if (path_rows[p].parent == dir)
            children |= path_bit(p);
    return children;
}

enum path path_counterpart(enum path p, enum path from, enum path to)
{
    enum path other = p == from || path_rows[p].parent == from ? to : from;

    if (p == from || p == to)
        return other;
    for (enum path child = 0; child < PATH_COUNT; child++)
        if (path_rows[child].parent == other && strcmp(path_rows[child].name, path_rows[p].name) == 0)
            return child;
    return p;
}

void path_key(enum path p, struct buf *ret_key)
{
    buf_clear(ret_key);
    buf_printf(ret_key, PREFIX "%s%s", path_rows[p].path, path_rows[p].is_dir && p != PATH_TOP ? "/" : "");
}

struct facts facts_of_content(struct slice content)
{
    return (struct facts){.exists = true, .size = (uint32_t)content.len, .checksum = crc32c(0, content.data, content.len)};
}

/* Fills in the mode and the ID, if the key has attributes. */
static void read_attributes(struct mvcc *store, enum path p, int64_t create_rev, int64_t rev, struct facts *f)
{
    CLEANUP(buf_fini) struct buf key = {0}, name = {0};
    CLEANUP(response_cleanup) Raftfs__Attributes *a = NULL;
    struct mvcc_kv kv;

    path_key(p, &key);
    attributes_key(path_rows[p].is_dir, buf_slice(&key), &name);
    if (mvcc_get(store, buf_slice(&name), rev, true, &kv) != ST_OK)
        return;
    a = call_decode(ST_OK, kv.value, &raftfs__attributes__descriptor);
    if ((a->create_rev ? a->create_rev : kv.mod_rev) != create_rev)
        return;
    if (a->mode)
        f->mode = a->mode & 0777;
    for (unsigned i = 0; i < a->base.n_unknown_fields; i++)
        if (a->base.unknown_fields[i].tag == FIELD_FILE_ID)
            f->file_id = get_le64(a->base.unknown_fields[i].data);
}

static void read_stamp(struct mvcc *store, struct slice prefix, int64_t rev, struct facts *f)
{
    CLEANUP(buf_fini) struct buf name = {0};
    struct mvcc_kv kv;

    attributes_stamp_key(prefix, &name);
    if (mvcc_get(store, buf_slice(&name), rev, false, &kv) != ST_OK)
        return;
    f->is_stamped = kv.mod_rev == rev;
    f->file_id = (uint64_t)kv.create_rev;
}

/* The children must be in `facts` already. */
static struct facts read_facts(struct mvcc *store, enum path p, int64_t rev, const struct facts *facts)
{
    CLEANUP(buf_fini) struct buf key = {0};
    struct facts f = {0};
    struct mvcc_kv kv;

    path_key(p, &key);
    f.exists = mvcc_get(store, buf_slice(&key), rev, true, &kv) == ST_OK;
    if (!path_rows[p].is_dir && f.exists)
        f = facts_of_content(kv.value);
    if (f.exists) {
        f.create_rev = kv.create_rev;
        f.mode = path_rows[p].is_dir ? 0755 : 0644;
        read_attributes(store, p, kv.create_rev, rev, &f);
    }
    for (enum path child = 0; child < p; child++)
        if (path_rows[child].parent == p && facts[child].exists)
            f.children |= 1u << child;
    f.exists = f.exists || f.children || p == PATH_TOP;
    if (path_rows[p].is_dir)
        read_stamp(store, buf_slice(&key), rev, &f);
    if (f.exists && !f.mode)
        f.mode = 0755;
    return f;
}

/* A directory adopts its first marker and its first stamp. */
static bool is_replaced(enum path p, struct facts before, struct facts after)
{
    bool has_other_id = before.file_id != after.file_id && (before.file_id || !path_rows[p].is_dir);

    if (!before.exists || p == PATH_TOP)
        return false;
    return !after.exists || has_other_id || (before.create_rev && before.create_rev != after.create_rev);
}

static bool are_equal(struct facts a, struct facts b)
{
    return a.exists == b.exists && a.mode == b.mode && a.size == b.size && a.checksum == b.checksum && a.children == b.children;
}

static void add_version(enum path p, struct version v)
{
    size_t count = all.paths[p].count;

    v.is_replacement = is_replaced(p, all.paths[p].last, v.facts);
    all.paths[p].last = v.facts;
    if (count && !v.is_replacement && are_equal(all.paths[p].list[count - 1].facts, v.facts))
        return;
    all.paths[p].list = mem_grow(all.paths[p].list, &all.paths[p].cap, count + 1, sizeof v);
    all.paths[p].list[all.paths[p].count++] = v;
    if (p != PATH_TOP && count)
        TRACE("    revision %d: /%s has mode %o, size %u%s", (int)v.rev, path_rows[p].path, v.facts.mode, v.facts.size,
              v.is_replacement ? ", and replaces" : "");
}

void history_record(struct mvcc *store, bool is_by_other_client)
{
    while (all.store_rev < mvcc_revision(store)) {
        struct facts facts[PATH_COUNT];

        all.rev++;
        all.store_rev++;
        for (enum path p = 0; p < PATH_COUNT; p++) {
            facts[p] = read_facts(store, p, all.store_rev, facts);
            add_version(p, (struct version){.rev = all.rev, .is_by_mount = !is_by_other_client, .facts = facts[p]});
        }
    }
}

void history_record_restore(struct mvcc *store)
{
    all.store_rev = mvcc_revision(store) - 1;
    history_record(store, true);
    all.restore_rev = all.rev;
}

void history_note_backup(void)
{
    all.backup_rev = all.rev;
}

int64_t history_backup_rev(void)
{
    return all.backup_rev;
}

int64_t history_restore_rev(void)
{
    return all.restore_rev;
}

int64_t history_rev_of(int64_t store_rev)
{
    int64_t rev = store_rev + all.rev - all.store_rev;

    return rev >= all.restore_rev ? rev : 0;
}

int64_t history_revision(void)
{
    return all.rev;
}

const struct version *history_versions(enum path p, size_t *ret_count)
{
    *ret_count = all.paths[p].count;
    return all.paths[p].list;
}

struct facts history_newest(enum path p)
{
    return all.paths[p].list[all.paths[p].count - 1].facts;
}

const struct version *history_since(enum path p, int64_t rev, const struct version **ret_end)
{
    size_t at = all.paths[p].count - 1;

    while (at && all.paths[p].list[at].rev > rev)
        at--;
    *ret_end = all.paths[p].list + all.paths[p].count;
    return all.paths[p].list + at;
}

bool history_had_existence(enum path p, bool exists, int64_t rev)
{
    const struct version *end;

    for (const struct version *v = history_since(p, rev, &end); v < end; v++)
        if (v->facts.exists == exists)
            return true;
    return false;
}

bool history_had_access(enum path p, mode_t access, bool is_given, int64_t rev)
{
    const struct version *end;

    for (const struct version *v = history_since(p, rev, &end); v < end; v++)
        if (v->facts.exists && ((v->facts.mode & access) != 0) == is_given)
            return true;
    return false;
}

unsigned history_count_replacements(enum path p, int64_t rev, int64_t *ret_rev)
{
    const struct version *end;
    unsigned count = 0;

    for (const struct version *v = history_since(p, rev, &end) + 1; v < end; v++) {
        if (!v->is_replacement)
            continue;
        count++;
        *ret_rev = v->rev;
    }
    return count;
}
