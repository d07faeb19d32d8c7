/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Corruption that no request reads, on all members at once and in a cluster of any size: a flipped byte in a compacted record, and one in
 * the WAL. The members still count as intact (damage_is_open), so a repair or an error is an alarm.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "mvcc/record/delta.h"
#include "mvcc/record/record.h"
#include "mvcc/store/internal.h"
#include "raftd/node/internal.h"
#include "raftd/wal/reader.h"
#include "tests/sim/run.h"

#define SCRUB_TICKS 30
#define SEARCH_STEPS 200 /* of a tenth of a tick: a dead record may last only until the next rewrite */

/* Flips a byte of the value if the file has it exactly once. */
static bool flip_value(const char *path, struct slice value)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    uint8_t *bytes, *at;
    struct stat st;
    bool is_unique;

    SIM_ASSERT(fd >= 0 && fstat(fd, &st) == 0, "%s cannot be opened", path);
    bytes = mem_alloc((size_t)st.st_size);
    SIM_ASSERT(read(fd, bytes, (size_t)st.st_size) == st.st_size, "%s cannot be read", path);
    at = memmem(bytes, (size_t)st.st_size, value.data, value.len);
    is_unique = at && !memmem(at + 1, (size_t)(bytes + st.st_size - at - 1), value.data, value.len);
    if (is_unique) {
        *at ^= 1;
        SIM_ASSERT(pwrite(fd, at, 1, at - bytes) == 1 && fsync(fd) == 0, "%s cannot be written", path);
    }
    free(bytes);
    close(fd);
    return is_unique;
}

/* A delta from an older format is in no chain, and needs its base until a rewrite drops that. This overwrites the read buffer. */
static bool is_base_of_delta(struct mvcc *s, const struct segment *seg, struct mvcc_position base)
{
    struct mvcc_position at = base;
    struct change c;
    struct delta d;

    while (store_next(s, &at, segment_meta(seg)->next_rev - 1, s->base - 1, &c) == ST_OK)
        if (record_is_delta(c.record) && delta_decode(c.record, &d) && d.before.main == base.main && d.before.sub == base.sub)
            return true;
    return false;
}

/* The trimmed index cannot tell a record that the compact revision replaced from an older one. This overwrites the read buffer. */
static bool is_changed_after_base(struct mvcc *s, struct slice key)
{
    struct mvcc_position at = {.main = s->base + 1};
    CLEANUP(buf_fini) struct buf copy = {0};
    struct change c;

    buf_append_slice(&copy, key);
    while (store_next(s, &at, s->base + 1, s->base, &c) == ST_OK)
        if (slice_equal(c.kv.key, buf_slice(&copy)))
            return true;
    return false;
}

/* Chooses a record that was replaced at or before the base, so that no hold can keep it after a restart. */
static bool flip_dead_record(struct sim_member *m)
{
    struct mvcc *s = m->store;
    struct mvcc_position at = {.main = 2};
    char path[MVCC_FILE_BYTES];
    struct change c;

    while (mvcc_is_trimmed(s) && !s->gc.rewrite && store_next(s, &at, s->base - 1, s->base - 1, &c) == ST_OK) {
        const struct segment *seg = segment_set_find(&s->segments, c.kv.mod_rev);
        struct mvcc_position found = {c.kv.mod_rev, c.sub};
        if (!seg || !c.is_hidden || c.kv.value.len < 8 || segment_meta(seg)->format != SEGMENT_FORMAT_CHUNKED ||
            delta_chains_find(&s->chains, c.kv.key, found))
            continue;
        if (is_changed_after_base(s, c.kv.key) || is_base_of_delta(s, seg, found))
            continue;
        INVARIANT(store_next(s, &found, s->base - 1, s->base - 1, &c) == ST_OK);
        segment_path(s->dir, segment_meta(seg)->sequence, path);
        if (!flip_value(path, c.kv.value))
            continue;
        world_trace(m->world, "%u: the compacted revision %lld is damaged", m->number, (long long)c.kv.mod_rev);
        SIM_COUNT(DEAD_CORRUPTIONS, 1);
        return true;
    }
    return false;
}

static void corrupt_dead_records(struct run *run)
{
    struct cluster *c = &run->cluster;
    struct sim_member *newest = cluster_newest(c);
    bool is_done[WORLD_NODES_MAX] = {0};

    if (member_is_awake(newest))
        operator_compact(newest, 0);
    for (unsigned step = 0; step < SEARCH_STEPS; step++) {
        for (struct sim_member *m = c->members; m < c->members + c->count; m++)
            is_done[m->number] = is_done[m->number] || (member_is_in(m) && member_is_awake(m) && flip_dead_record(m));
        world_run(&run->world, run->world.tick_ns / 10);
    }
}

/* Hits the header, without which no start accepts the WAL. */
void latent_flip_log(const struct sim_member *m, struct disk *d)
{
    size_t size;
    const uint8_t *bytes = *m->latent_log ? memory_disk_bytes(d, m->latent_log, &size) : NULL;

    if (bytes)
        memory_disk_damage(d, m->latent_log, SEGMENT_HEADER_BYTES / 2, &(uint8_t){bytes[SEGMENT_HEADER_BYTES / 2] ^ 1}, 1);
}

static void corrupt_newest_log_file(struct sim_member *m)
{
    const char *name;

    for (unsigned i = 0; (name = memory_disk_name(m->disk, ".wal", i)); i++)
        if (wal_is_segment_name(name) && strcmp(name, m->latent_log) > 0)
            snprintf(m->latent_log, sizeof m->latent_log, "%s", name);
    latent_flip_log(m, m->disk);
    SIM_COUNT(LATENT_LOG_CORRUPTIONS, 1);
}

static bool has_replaced_log(struct run *run, struct sim_member *m)
{
    size_t size;

    (void)run;
    return !memory_disk_bytes(m->disk, m->latent_log, &size);
}

void latent_strike(struct run *run)
{
    struct cluster *c = &run->cluster;

    corrupt_dead_records(run);
    for (struct sim_member *m = c->members; m < c->members + c->count; m++)
        if (member_is_in(m) && m->node) {
            corrupt_newest_log_file(m);
            m->node->options.scrub_ns = SCRUB_TICKS * run->world.tick_ns;
        }
    progress_await(run, has_replaced_log, "replace its corrupt WAL");
    for (struct sim_member *m = c->members; m < c->members + c->count; m++)
        if (member_is_in(m) && m->node) {
            member_crash(m, MEMBER_KILLED);
            member_start(m);
            SIM_CHECK(m->node && !m->process.log_is_new, "unprovoked error: member %u cannot start with its WAL after a scrub", m->number);
        }
}
