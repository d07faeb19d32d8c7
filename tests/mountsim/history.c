/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/history.h"

#include <string.h>

#include "common/cleanup.h"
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
    int64_t rev, store_rev, restore_rev;
    struct {
        struct version *list;
        size_t count, cap;
    } paths[PATH_COUNT];
} all;

enum path path_of_claim(void)
{
    return world.plan.claim_kind == CLAIM_MKDIR ? PATH_CLAIM : PATH_TOKEN;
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

uint32_t content_checksum(struct slice content)
{
    return crc32c(0, content.data, content.len);
}

static mode_t read_mode(struct mvcc *store, struct slice key, int64_t create_rev, int64_t rev)
{
    CLEANUP(buf_fini) struct buf name = {0};
    CLEANUP(response_cleanup) Raftfs__Attributes *a = NULL;
    struct mvcc_kv kv;

    attributes_key(false, key, &name);
    if (mvcc_get(store, buf_slice(&name), rev, true, &kv) != ST_OK)
        return 0644;
    a = call_decode(ST_OK, kv.value, &raftfs__attributes__descriptor);
    if ((a->create_rev ? a->create_rev : kv.mod_rev) != create_rev || !a->mode)
        return 0644;
    return a->mode & 0777;
}

/* The children must be in `facts` already. No simulated program changes the mode of a directory. */
static struct facts read_facts(struct mvcc *store, enum path p, int64_t rev, const struct facts *facts)
{
    CLEANUP(buf_fini) struct buf key = {0};
    struct facts f = {0};
    struct mvcc_kv kv;

    path_key(p, &key);
    f.exists = mvcc_get(store, buf_slice(&key), rev, true, &kv) == ST_OK;
    if (!path_rows[p].is_dir && f.exists) {
        f.size = (uint32_t)kv.value.len;
        f.checksum = content_checksum(kv.value);
        f.mode = read_mode(store, buf_slice(&key), kv.create_rev, rev);
    }
    for (enum path child = 0; child < p; child++)
        if (path_rows[child].parent == p && facts[child].exists)
            f.children |= 1u << child;
    f.exists = f.exists || f.children || p == PATH_TOP;
    if (path_rows[p].is_dir && f.exists)
        f.mode = 0755;
    return f;
}

static bool are_equal(struct facts a, struct facts b)
{
    return a.exists == b.exists && a.mode == b.mode && a.size == b.size && a.checksum == b.checksum && a.children == b.children;
}

static void add_version(enum path p, struct version v)
{
    size_t count = all.paths[p].count;

    if (count && are_equal(all.paths[p].list[count - 1].facts, v.facts))
        return;
    all.paths[p].list = mem_grow(all.paths[p].list, &all.paths[p].cap, count + 1, sizeof v);
    all.paths[p].list[all.paths[p].count++] = v;
    if (p != PATH_TOP && count)
        TRACE("    revision %d: /%s has mode %o, size %u", (int)v.rev, path_rows[p].path, v.facts.mode, v.facts.size);
}

void history_record(struct mvcc *store, bool is_by_other_client)
{
    while (all.store_rev < mvcc_revision(store)) {
        struct facts facts[PATH_COUNT];

        all.rev++;
        all.store_rev++;
        for (enum path p = 0; p < PATH_COUNT; p++) {
            facts[p] = read_facts(store, p, all.store_rev, facts);
            add_version(p, (struct version){all.rev, !is_by_other_client, facts[p]});
        }
    }
}

void history_record_restore(struct mvcc *store)
{
    all.store_rev = mvcc_revision(store) - 1;
    history_record(store, true);
    all.restore_rev = all.rev;
}

int64_t history_restore_rev(void)
{
    return all.restore_rev;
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
