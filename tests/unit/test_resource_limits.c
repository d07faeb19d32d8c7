/* SPDX-License-Identifier: Apache-2.0 */
/* Tests how a member divides its file descriptors and its disk space. */
#include "tests/unit/check.h"

#include "common/limits.h"
#include "raftd/datadir/disk_reserve.h"
#include "raftd/server/client_transport.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(descriptors_are_shared_between_clients_and_the_member),
        cmocka_unit_test(a_new_member_accepts_writes_on_the_smallest_disk),
        cmocka_unit_test(most_of_a_disk_can_be_written),
        cmocka_unit_test(a_large_or_unknown_disk_keeps_the_default_sizes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
