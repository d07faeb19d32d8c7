/* SPDX-License-Identifier: Apache-2.0 */
/* Tests how a member divides its file descriptors, its memory and its disk space. */
#include "tests/unit/check.h"

#include <stdio.h>
#include <sys/stat.h>

#include "common/limits.h"
#include "raftd/config/memory_limit.h"
#include "raftd/datadir/disk_reserve.h"
#include "raftd/node/core/memory_plan.h"
#include "raftd/server/client_transport.h"
#include "raftd/server/memory_guard.h"
#include "tests/unit/temp_dir.h"

#define MIB ((uint64_t)1 << 20)

static void descriptors_are_shared_between_clients_and_the_member(void **state)
{
    static const uint64_t limits[] = {32, 96, 256, 512, 1024, 4096, 524288, 1u << 30, UINT64_MAX};

    (void)state;
    for (size_t i = 0; i < sizeof limits / sizeof *limits; i++) {
        unsigned clients = fd_limit_client_share(limits[i]);
        uint64_t reserved = limits[i] - clients;
        assert_true(reserved >= FILES_OWN || reserved >= limits[i] / 2);
        assert_true(clients && clients <= CONNS_MAX);
    }
    assert_int_equal(fd_limit_client_share(1024), 768);
    assert_int_equal(fd_limit_client_share(1u << 30), CONNS_MAX);
}

/* A new log has two files, and a member that ran out of space accepts writes again only with an eighth more than low_bytes. */
static void a_new_member_accepts_writes_on_the_smallest_disk(void **state)
{
    (void)state;
    for (uint64_t disk = 16 * MIB; disk < 1000 * MIB; disk += MIB) {
        struct disk_reserve r = disk_reserve_compute(disk, 0, MEMTABLE_BYTES);
        assert_true(2 * r.log_file_bytes + r.low_bytes * 9 / 8 < disk * 3 / 4);
        assert_true(r.log_file_bytes >= 2 * SPACE_FLOOR_BYTES); /* deletes still fit */
    }
}

static void most_of_a_disk_can_be_written(void **state)
{
    (void)state;
    for (uint64_t disk = 100 * MIB; disk < 1000 * 1000 * MIB; disk += disk / 7) {
        struct disk_reserve r = disk_reserve_compute(disk, 0, MEMTABLE_BYTES);
        assert_true(r.low_bytes < disk / 4);
        assert_true(r.low_bytes >= 2 * (r.memtable_bytes + r.log_file_bytes));
        assert_true(r.log_file_bytes >= WAL_SEGMENT_BYTES_MIN);
    }
}

static void a_large_or_unknown_disk_keeps_the_default_sizes(void **state)
{
    static const uint64_t disks[] = {0, 1024 * MIB, UINT64_MAX};

    (void)state;
    for (size_t i = 0; i < sizeof disks / sizeof *disks; i++) {
        struct disk_reserve r = disk_reserve_compute(disks[i], 0, MEMTABLE_BYTES);
        assert_int_equal(r.memtable_bytes, MEMTABLE_BYTES);
        assert_int_equal(r.log_file_bytes, WAL_SEGMENT_BYTES);
    }
    assert_int_equal(disk_reserve_compute(0, 0, 65536).memtable_bytes, 65536);
}

static void the_pools_leave_a_part_of_any_memory_to_the_program(void **state)
{
    (void)state;
    for (uint64_t bytes = 128 * MIB; bytes < MIB << 20; bytes += bytes / 7) {
        struct memory_plan p = memory_plan_compute(bytes, bytes < 1024 * MIB ? REQUEST_BYTES_MAX : REQUEST_BYTES_CEILING);
        uint64_t index = p.index_bytes / 2 * 3, clients = p.clients_bytes - index;
        uint64_t memtables = 2 * (p.memtable_bytes + p.spill_bytes), log = p.window_bytes + 2 * p.queue_bytes;

        assert_true(index + p.command_bytes / 2 <= p.keys_bytes);
        assert_true(p.keys_bytes + clients + memtables + log + p.token_bytes <= bytes - bytes / 17);
    }
}

static void the_smallest_member_has_space_for_the_largest_request(void **state)
{
    struct memory_plan p = memory_plan_compute(1, REQUEST_BYTES_CEILING);

    (void)state;
    assert_int_equal(p.command_bytes, MEMORY_BYTES_MIN / 4);
    assert_true(p.window_bytes / 2 > REQUEST_BYTES_CEILING && p.queue_bytes > REQUEST_BYTES_CEILING);
    assert_true(p.clients_bytes - p.index_bytes / 2 * 3 > 4 * REQUEST_BYTES_CEILING);
}

/* ---- the memory guard ---- */

static struct memory_verdict verdict_at(uint64_t used_mib, uint64_t open_mib, uint64_t closing_mib)
{
    return memory_guard_decide(&(struct memory_guard_limits){.memory_bytes = 256 << 20, .message_bytes = 2 << 20}, used_mib << 20,
                               (struct grpc_holdings){.open_bytes = open_mib << 20, .closing_bytes = closing_mib << 20});
}

static void clients_are_shed_only_near_the_limit_and_only_as_needed(void **state)
{
    (void)state;
    assert_false(verdict_at(224, 200, 0).is_near_limit);
    assert_int_equal(verdict_at(224, 200, 0).kept_bytes, 200 << 20);
    assert_true(verdict_at(225, 200, 0).is_near_limit);
    assert_int_equal(verdict_at(225, 200, 0).kept_bytes, 183 << 20);
    assert_int_equal(verdict_at(230, 183, 17).kept_bytes, 183 << 20); /* the closed connections are not freed yet */
}

static void clients_keep_a_part_if_the_memory_is_not_theirs(void **state)
{
    struct memory_guard_limits large_requests = {.memory_bytes = 256 << 20, .message_bytes = 32 << 20};

    (void)state;
    assert_int_equal(verdict_at(1000, 100, 0).kept_bytes, 16 << 20);
    assert_int_equal(verdict_at(1000, 3, 0).kept_bytes, 3 << 20);
    assert_int_equal(memory_guard_decide(&large_requests, 250 << 20, (struct grpc_holdings){.open_bytes = 96 << 20}).kept_bytes, 96 << 20);
}

static void a_burst_cannot_pass_the_threshold_unmeasured(void **state)
{
    (void)state;
    for (uint64_t used_mib = 0; used_mib < 224; used_mib++)
        assert_in_range(verdict_at(used_mib, 0, 0).wait_bytes, 1 << 20, (224 - used_mib) << 20);
    assert_int_equal(verdict_at(300, 0, 0).wait_bytes, 1 << 20);
    assert_true(verdict_at(10, 0, 0).wait_bytes > 100 << 20 && verdict_at(10, 0, 0).wait_ns > verdict_at(200, 0, 0).wait_ns);
}

/* ---- cgroups ---- */

#define V1 "/sys/fs/cgroup/memory"
#define V2 "/sys/fs/cgroup"
#define UNIT "/system.slice/raftd.service"
#define V1_UNLIMITED "9223372036854771712\n"
#define OTHER_MOUNTS "25 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n37 36 0:33 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n"
#define V1_MOUNT(root) "40 36 0:36 " root " " V1 " rw,nosuid master:17 - cgroup cgroup rw,memory\n"
#define V2_MOUNT(root, point) "46 36 0:42 " root " " point " rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate,memory_recursiveprot\n"

static const struct layout {
    const char *name, *cgroups, *mounts;
    uint64_t limit;
    const char *files[2][2];
} layouts[] = {
    {"v2 host",
     "0::" UNIT "\n",
     OTHER_MOUNTS V2_MOUNT("/", V2),
     700,
     {{V2 "/system.slice/memory.max", "700\n"}, {V2 UNIT "/memory.max", "max\n"}}},
    {"v2 with a namespace", "0::/\n", V2_MOUNT("/", V2), 700, {{V2 "/memory.max", "700\n"}}},
    {"v2 without a namespace",
     "0::/docker/1f" UNIT "\n",
     V2_MOUNT("/docker/1f", V2),
     300,
     {{V2 "/memory.max", "700\n"}, {V2 UNIT "/memory.max", "300\n"}}},
    {"v2 mounted twice", "0::" UNIT "\n", V2_MOUNT("/", V2) V2_MOUNT("/", "/run/calico/cgroup"), 300, {{V2 UNIT "/memory.max", "300\n"}}},
    {"hybrid host",
     "5:cpu:/other\n4:memory:" UNIT "\n1:name=memory:/other\n0::/other\n",
     V1_MOUNT("/") V2_MOUNT("/", V2 "/unified"),
     500,
     {{V1 UNIT "/memory.limit_in_bytes", "500\n"}, {V1 "/other/memory.limit_in_bytes", "100\n"}}},
    {"v1 with a namespace",
     "4:memory:" UNIT "\n",
     V1_MOUNT("/"),
     300,
     {{V1 "/memory.limit_in_bytes", "500\n"}, {V1 UNIT "/memory.limit_in_bytes", "300\n"}}},
    {"v1 container",
     "4:memory:/docker/1f\n",
     OTHER_MOUNTS V1_MOUNT("/docker/1f"),
     500,
     {{V1 "/memory.limit_in_bytes", "500\n"}, {V1 "/docker/memory.limit_in_bytes", "100\n"}}},
    {"v1 unit in a container",
     "4:memory:/docker/1f" UNIT "\n",
     OTHER_MOUNTS V1_MOUNT("/docker/1f"),
     300,
     {{V1 "/memory.limit_in_bytes", V1_UNLIMITED}, {V1 UNIT "/memory.limit_in_bytes", "300\n"}}},
    {"v1 with escapes",
     "4:memory:/machine-a\\x2db c.scope" UNIT "\n",
     V1_MOUNT("/machine-a\\134x2db\\040c.scope"),
     300,
     {{V1 UNIT "/memory.limit_in_bytes", "300\n"}}},
    {"v1 with a hidden parent",
     "4:memory:/pod/1f\n",
     V1_MOUNT("/pod/1f"),
     400,
     {{V1 "/memory.limit_in_bytes", V1_UNLIMITED},
      {V1 "/memory.stat", "rss 3\nhierarchical_memory_limit 400\nhierarchical_memsw_limit 9\n"}}},
    {"v1 with joint controllers",
     "4:cpu,memory:/a\n",
     "40 36 0:36 / " V2 "/cpu,memory rw - cgroup none rw,cpu,memory\n",
     300,
     {{V2 "/cpu,memory/a/memory.limit_in_bytes", "300\n"}}},
    {"v1 beside a similar name",
     "4:memory:/docker/1f2\n",
     V1_MOUNT("/") "41 36 0:36 /docker/1f /mnt rw - cgroup cgroup rw,memory\n",
     500,
     {{V1 "/docker/1f2/memory.limit_in_bytes", "500\n"}, {"/mnt2/memory.limit_in_bytes", "100\n"}}},
    {"v1 without mountinfo", "4:memory:/as/the/host/sees/it\n", NULL, 500, {{V1 "/memory.limit_in_bytes", "500\n"}}},
    {"nonsense", "0::/\n\nnonsense\n1:\n4:memory:\n", "\n - cgroup2 \n - cgroup memory\n1 2 3 \\1 \\ - cgroup2 a b", UINT64_MAX, {{0}}},
};

/* Creates a file and its directories, unless `text` is NULL. */
static void create(const char *dir, const char *name, const char *text)
{
    char path[300];
    FILE *file;

    if (!text)
        return;
    snprintf(path, sizeof path, "%s%s", dir, name);
    for (char *slash = path + strlen(dir); (slash = strchr(slash + 1, '/')); *slash = '/') {
        *slash = '\0';
        (void)mkdir(path, 0700);
    }
    file = fopen(path, "we");
    assert_true(file && fputs(text, file) >= 0 && fclose(file) == 0);
}

static void the_lowest_limit_of_a_cgroup_and_its_ancestors_counts(void **state)
{
    (void)state;
    for (const struct layout *l = layouts; l < layouts + sizeof layouts / sizeof *layouts; l++) {
        uint64_t limit;
        char dir[120];

        assert_true(temp_dir_make(dir, sizeof dir, "cgroups"));
        create(dir, OWN_CGROUPS_FILE, l->cgroups);
        create(dir, OWN_MOUNTS_FILE, l->mounts);
        for (size_t i = 0; i < sizeof l->files / sizeof *l->files; i++)
            create(dir, l->files[i][0], l->files[i][1]);
        limit = memory_limit_of_cgroups(dir);
        temp_dir_remove(dir);
        if (limit != l->limit)
            fail_msg("%s: found the limit %llu", l->name, (unsigned long long)limit);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(descriptors_are_shared_between_clients_and_the_member),
        cmocka_unit_test(a_new_member_accepts_writes_on_the_smallest_disk),
        cmocka_unit_test(the_pools_leave_a_part_of_any_memory_to_the_program),
        cmocka_unit_test(the_smallest_member_has_space_for_the_largest_request),
        cmocka_unit_test(clients_are_shed_only_near_the_limit_and_only_as_needed),
        cmocka_unit_test(clients_keep_a_part_if_the_memory_is_not_theirs),
        cmocka_unit_test(a_burst_cannot_pass_the_threshold_unmeasured),
        cmocka_unit_test(the_lowest_limit_of_a_cgroup_and_its_ancestors_counts),
        cmocka_unit_test(most_of_a_disk_can_be_written),
        cmocka_unit_test(a_large_or_unknown_disk_keeps_the_default_sizes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
