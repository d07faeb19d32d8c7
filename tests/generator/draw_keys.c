/* SPDX-License-Identifier: Apache-2.0 */
/* Names, keys, ranges and plain values. */
#include <inttypes.h>

#include "proto/attributes.h"
#include "proto/certificates.h"
#include "proto/pending.h"
#include "proto/reserved.h"
#include "proto/staging.h"
#include "raftd/state/state.h"
#include "tests/generator/draw.h"

#define CONFINED_LEASES_FROM (1ll << 50)
/* clang-format off */
#define TEXT(literal) {(const uint8_t *)(literal), sizeof(literal) - 1}
/* clang-format on */

static struct slice join(struct generator *g, struct slice a, struct slice b)
{
    return bytes_join(g->arena, a, b);
}

static struct slice repeat(struct generator *g, uint8_t byte, size_t count)
{
    return slice_of(memset(arena_alloc(g->arena, count + 1), byte, count), count);
}

struct slice path_in_root(struct generator *g, const char *path)
{
    return join(g, g->is_confined ? BYTES(CONFINED_MARK "t/") : BYTES("/"), slice_of_text(path));
}

struct slice directory_of_name(struct generator *g, struct slice name)
{
    return join(g, name, BYTES("/"));
}

struct slice prefix_end_of(struct generator *g, struct slice prefix)
{
    return prefix.len ? join(g, slice_of(prefix.data, prefix.len - 1), repeat(g, prefix.data[prefix.len - 1] + 1, 1)) : prefix;
}

struct slice attribute_key_of(struct generator *g, struct slice key)
{
    struct buf b = {0};

    attributes_key(bytes_end_with(key, BYTES("/")), key, &b);
    return draw_finish(g, &b);
}

int64_t lease_of_number(const struct generator *g, unsigned number)
{
    return (g->is_confined ? CONFINED_LEASES_FROM : 0) + number;
}

int64_t draw_lease(struct generator *g)
{
    if (!g->is_confined && draw_chance(g, 2))
        return draw_chance(g, 50) ? INT64_MAX : -1;
    return lease_of_number(g, 1 + (unsigned)draw_index(g, draw_chance(g, 20) ? SETUP_LEASES + 1 : SETUP_LEASES));
}

int64_t draw_revision(struct generator *g)
{
    static const int64_t odd[] = {0, 1, 2, -1, INT64_MAX, INT64_MIN};
    int64_t now = mvcc_revision(g->state->store);

    return draw_chance(g, 15) ? CHOOSE(g->choices, odd) : now + 1 - (int64_t)draw_index(g, 8);
}

/* ---- names ---- */

/* A long name makes a key fill the record, or a half or a third of it. */
static struct slice draw_component(struct generator *g)
{
    static const struct slice common[] = {TEXT("x"), TEXT("\0x"), TEXT("y")};
    static const struct slice rare[] = {TEXT("xx"),  TEXT("x0"),    TEXT("x."),   TEXT("\1"), TEXT("\0"),
                                        TEXT("x\0"), TEXT("\0\0x"), TEXT("\xff"), TEXT("")};
    size_t len;

    if (!draw_chance(g, 20))
        return CHOOSE(g->choices, common);
    if (draw_chance(g, 45))
        return CHOOSE(g->choices, rare);
    len = g->record_bytes_max / (1 + draw_index(g, 3));
    return repeat(g, 'L', len - 8 * draw_index(g, 5));
}

struct slice draw_name(struct generator *g)
{
    static const struct slice wild[] = {TEXT("rollout:"), TEXT("rollout:/"), TEXT("rollout:/d"), TEXT("x"),  TEXT("\0x"), TEXT(""),
                                        TEXT("/"),        TEXT("/d"),        TEXT("\0attr:"),    TEXT("\0"), TEXT("\xff")};
    struct slice parent;

    if (g->focus.len && !draw_chance(g, 8))
        return join(g, g->focus, draw_component(g));
    if (!g->is_confined && draw_chance(g, 4))
        return CHOOSE(g->choices, wild);
    parent = path_in_root(g, draw_chance(g, 15) ? "" : "d/");
    if (draw_chance(g, 25))
        parent = directory_of_name(g, join(g, parent, draw_component(g)));
    return join(g, parent, draw_component(g));
}

const struct record *draw_record(struct generator *g, struct slice prefix)
{
    size_t first = 0, count = 0;

    while (first < g->keys.count && !slice_has_prefix(g->keys.items[first].key, prefix))
        first++;
    while (first + count < g->keys.count && slice_has_prefix(g->keys.items[first + count].key, prefix))
        count++;
    return count ? &g->keys.items[first + draw_index(g, count)] : NULL;
}

struct slice draw_used_name(struct generator *g)
{
    size_t shortest = path_in_root(g, "d/").len;
    const struct record *r = draw_record(g, path_in_root(g, ""));
    struct slice name = r ? r->key : draw_name(g);

    for (size_t len = shortest; len < name.len; len++)
        if (name.data[len] == '/' && (len + 1 == name.len || !draw_chance(g, 25)))
            name.len = len;
    return name;
}

struct slice draw_directory(struct generator *g)
{
    return draw_chance(g, 40) ? directory_of_name(g, draw_name(g)) : path_in_root(g, "d/");
}

/* ---- keys ---- */

/* Of two keys, takes the one that was written last, so that requests meet the effects of recent ones. */
static const struct record *draw_recent_record(struct generator *g, struct slice prefix)
{
    const struct record *a = draw_record(g, prefix), *b = draw_record(g, prefix);

    return a && b->mod_rev > a->mod_rev ? b : a;
}

static struct slice draw_ordinary_key(struct generator *g)
{
    const struct record *r = draw_chance(g, 55) ? draw_recent_record(g, g->focus.len ? g->focus : path_in_root(g, "")) : NULL;
    struct slice name = r ? r->key : draw_name(g);

    return !r && draw_chance(g, 30) ? directory_of_name(g, name) : name;
}

struct slice draw_tree_key(struct generator *g)
{
    struct slice key = draw_ordinary_key(g);

    if (!draw_chance(g, 25))
        return key;
    key = attribute_key_of(g, key);
    return bytes_end_with(key, BYTES("/")) && draw_chance(g, 40) ? join(g, key, BYTES("\1")) : key;
}

struct slice draw_pending_key(struct generator *g, struct slice directory)
{
    struct buf b = {0};

    pending_key(directory, !g->is_confined && draw_chance(g, 10) ? PENDING_SECONDS_MAX : 1 + (int64_t)draw_index(g, CONFINED_TTL_MAX_S),
                &b);
    return draw_finish(g, &b);
}

static struct slice draw_lock_key(struct generator *g)
{
    struct buf b = {0};

    buf_append_slice(&b, BYTES(LOCK_KEY_BEGIN));
    buf_append_slice(&b, draw_name(g));
    buf_append_slice(&b, BYTES("\0f"));
    buf_printf(&b, "%016" PRIx64 "%032x", (uint64_t)draw_lease(g), 1u);
    return draw_finish(g, &b);
}

struct slice draw_chunk_key(struct generator *g)
{
    struct slice directory = draw_directory(g);
    int64_t lease = draw_lease(g);
    struct buf b = {0};

    staging_key(directory, lease, draw_chance(g, 25), &b);
    return draw_finish(g, &b);
}

/* A new family in proto/reserved.h needs a case here. */
static struct slice draw_reserved_key(struct generator *g, enum family_id family)
{
    static const struct slice certificates[] = {TEXT(CERT_MACHINE_BEGIN), TEXT(CERT_DENIED_BEGIN), TEXT(CERT_INVITATION_BEGIN)};
    struct slice key;

#pragma GCC diagnostic error "-Wswitch"
    switch (family) {
    case FAMILY_ATTRIBUTES:
        return attribute_key_of(g, draw_ordinary_key(g));
    case FAMILY_LEASE_NAMES:
        return join(g, BYTES(LEASE_NAME_BEGIN), draw_name(g));
    case FAMILY_LOCKS:
        return draw_lock_key(g);
    case FAMILY_PENDING:
        return draw_pending_key(g, draw_directory(g));
    case FAMILY_REPORTS:
        key = join(g, BYTES(ROLLOUT_KEY_BEGIN), draw_directory(g));
        return join(g, key, draw_chance(g, 30) ? BYTES("/host" ROLLOUT_ALIVE_SUFFIX) : BYTES("/host"));
    case FAMILY_CERTIFICATES:
        key = CHOOSE(g->choices, certificates);
        return join(g, key, draw_name(g));
    case FAMILY_CHUNKS:
    case FAMILY_COUNT:
        break;
    }
    return draw_chunk_key(g);
}

static struct slice draw_malformed_key(struct generator *g)
{
    enum family_id family = (enum family_id)draw_index(g, FAMILY_COUNT);
    struct slice prefix = key_families[family].prefix, key = draw_reserved_key(g, family);

    switch (draw_index(g, g->is_confined ? 2 : 5)) {
    case 0:
        return join(g, prefix, draw_name(g));
    case 1:
        return join(g, key, draw_chance(g, 50) ? BYTES("/") : BYTES("\0"));
    case 2:
        return slice_of(key.data, key.len - (key.len > 0));
    case 3:
        return attribute_key_of(g, key);
    default:
        return prefix;
    }
}

struct slice draw_key(struct generator *g)
{
    const struct record *r;

    if (!draw_chance(g, g->focus.len ? 4 : 35))
        return draw_tree_key(g);
    r = draw_chance(g, 20) ? draw_record(g, BYTES("\0")) : NULL;
    if (r)
        return r->key;
    return draw_chance(g, 15) ? draw_malformed_key(g) : draw_reserved_key(g, (enum family_id)draw_index(g, FAMILY_COUNT));
}

struct slice draw_range_end(struct generator *g, struct slice key)
{
    switch (draw_index(g, g->is_confined ? 4 : 7)) {
    case 0:
        return join(g, key, BYTES("\0"));
    case 1:
        return key;
    case 2:
    case 3:
        return prefix_end_of(g, key);
    case 4:
        return BYTES("\0");
    default:
        return draw_key(g);
    }
}

/* ---- values ---- */

struct slice draw_plain_value(struct generator *g, struct slice key)
{
    static const struct slice small[] = {TEXT("a"), TEXT("b"), TEXT(""), TEXT("0123456789")};
    static const size_t distances[] = {1, 0, 2, 3, 4, 10, 30}; /* from one byte above the limit */
    size_t limit, used;

    if (!draw_chance(g, 20))
        return CHOOSE(g->choices, small);
    limit = draw_chance(g, 15) ? g->request_bytes_max : g->record_bytes_max;
    used = key.len + CHOOSE(g->choices, distances);
    return repeat(g, 'v', used <= limit ? limit + 1 - used : 0);
}
