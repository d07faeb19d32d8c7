# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libnode.a
node_libs = libnode.a $(auth_libs) $(wal_libs)
libnode_a_SOURCES = \
	raftd/node/activity.c \
	raftd/node/event.h raftd/node/internal.h \
	raftd/node/node.c raftd/node/node.h \
	raftd/node/commands/auth_commands.c raftd/node/commands/auth_commands.h \
	raftd/node/commands/apply.c raftd/node/commands/apply.h \
	raftd/node/commands/author.c raftd/node/commands/author.h \
	raftd/node/commands/command.c raftd/node/commands/command.h \
	raftd/node/commands/command_table.c raftd/node/commands/command_table.h \
	raftd/node/commands/kv.h \
	raftd/node/commands/kv_apply.c \
	raftd/node/commands/kv_check.c \
	raftd/node/commands/kv_compare.c raftd/node/commands/kv_compare.h \
	raftd/node/commands/kv_encode.c \
	raftd/node/commands/kv_move.c raftd/node/commands/kv_move.h \
	raftd/node/commands/kv_range.c raftd/node/commands/kv_range.h \
	raftd/node/commands/kv_txn.h \
	raftd/node/commands/kv_fetch.c raftd/node/commands/kv_fetch.h \
	raftd/node/commands/kv_later.c raftd/node/commands/kv_later.h \
	raftd/node/commands/kv_txn_read.c raftd/node/commands/kv_txn_read.h \
	raftd/node/commands/kv_writes.c raftd/node/commands/kv_writes.h \
	raftd/node/commands/shared_locks.c raftd/node/commands/shared_locks.h \
	raftd/node/commands/take_back.c raftd/node/commands/take_back.h \
	raftd/node/commands/token_commands.c raftd/node/commands/token_commands.h \
	raftd/node/compare/compare.c raftd/node/compare/compare.h \
	raftd/node/compare/divergence.c raftd/node/compare/divergence.h \
	raftd/node/compare/kept_hashes.c raftd/node/compare/kept_hashes.h \
	raftd/node/compare/scrub.c \
	raftd/node/compaction/compaction.c raftd/node/compaction/compaction.h \
	raftd/node/compaction/giving_way.c raftd/node/compaction/giving_way.h \
	raftd/node/compaction/retention.c raftd/node/compaction/retention.h \
	raftd/node/disk/disk.h \
	raftd/node/disk/commit_mark.c raftd/node/disk/commit_mark.h \
	raftd/node/disk/heal.c \
	raftd/node/disk/jobs.c \
	raftd/node/disk/read_ahead.c raftd/node/disk/read_ahead.h \
	raftd/node/disk/restore.c \
	raftd/node/disk/space.c \
	raftd/node/disk/stall.c \
	raftd/node/disk/storage.c \
	raftd/node/leases/lease_access.c raftd/node/leases/lease_access.h \
	raftd/node/leases/lease_commands.c raftd/node/leases/lease_commands.h \
	raftd/node/leases/lease_keeper.c raftd/node/leases/lease_keeper.h \
	raftd/node/leases/lease_pieces.c raftd/node/leases/lease_pieces.h \
	raftd/node/leases/lease_renewals.c raftd/node/leases/lease_renewals.h \
	raftd/node/leases/leases.c raftd/node/leases/leases.h \
	raftd/node/leases/owners.c raftd/node/leases/owners.h \
	raftd/node/leases/rows.c raftd/node/leases/rows.h \
	raftd/node/members/clocks.c raftd/node/members/clocks.h \
	raftd/node/members/fitness.c \
	raftd/node/members/force_new_cluster.c \
	raftd/node/members/level.c raftd/node/members/level.h \
	raftd/node/members/member_change.c \
	raftd/node/members/members.c raftd/node/members/members.h \
	raftd/node/members/membership.c raftd/node/members/membership.h \
	raftd/node/members/self.h \
	raftd/node/members/state.c \
	raftd/node/members/wall_clock.c raftd/node/members/wall_clock.h \
	raftd/node/requests/leader_change.c \
	raftd/node/requests/lost_writes.c \
	raftd/node/requests/requests.c raftd/node/requests/requests.h \
	raftd/node/snapshot/backup.c raftd/node/snapshot/backup.h \
	raftd/node/snapshot/snapshot.h \
	raftd/node/snapshot/snapshot_receive.c \
	raftd/node/snapshot/snapshot_send.c

if HAVE_CMOCKA
node_tests = test_alone test_author test_clocks test_compare test_fitness test_giving_way test_kept_hashes test_kv test_kv_fetch \
	test_kv_move test_kv_names test_kv_patch test_kv_range test_kv_writes test_lease_ends test_leases test_level test_membership \
	test_move test_node test_node_leader test_offer test_owners test_read_ahead test_retention test_rows test_snapshot \
	test_snapshot_trust test_take_back test_unreadable
check_PROGRAMS += $(node_tests)
TESTS += $(node_tests)
one_node = tests/unit/one_node.c tests/unit/one_node.h tests/unit/check.h tests/unit/memory_disk.c tests/unit/memory_disk.h
node_cluster = tests/unit/node_cluster.c tests/unit/node_cluster.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h tests/unit/check.h
test_alone_SOURCES = tests/unit/test_alone.c $(one_node)
test_alone_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_author_SOURCES = tests/unit/test_author.c tests/unit/mvcc_fixture.c tests/unit/mvcc_fixture.h tests/unit/check.h tests/unit/temp_dir.h
test_author_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_clocks_SOURCES = tests/unit/test_clocks.c $(node_cluster)
test_clocks_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_compare_SOURCES = tests/unit/test_compare.c $(one_node)
test_compare_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_fitness_SOURCES = tests/unit/test_fitness.c $(node_cluster)
test_fitness_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_giving_way_SOURCES = tests/unit/test_giving_way.c tests/unit/check.h
test_giving_way_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_kept_hashes_SOURCES = tests/unit/test_kept_hashes.c $(one_node)
test_kept_hashes_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_kv_SOURCES = tests/unit/test_kv.c tests/unit/check.h
test_kv_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_kv_fetch_SOURCES = tests/unit/test_kv_fetch.c tests/unit/mvcc_fixture.c tests/unit/mvcc_fixture.h tests/unit/check.h tests/unit/temp_dir.h
test_kv_fetch_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_kv_move_SOURCES = tests/unit/test_kv_move.c tests/unit/check.h tests/unit/temp_dir.h
test_kv_move_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_kv_names_SOURCES = tests/unit/test_kv_names.c tests/unit/check.h
test_kv_names_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_kv_patch_SOURCES = tests/unit/test_kv_patch.c tests/unit/check.h tests/unit/temp_dir.h
test_kv_patch_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_kv_range_SOURCES = tests/unit/test_kv_range.c tests/unit/check.h
test_kv_range_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_kv_writes_SOURCES = tests/unit/test_kv_writes.c tests/unit/check.h
test_kv_writes_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_lease_ends_SOURCES = tests/unit/test_lease_ends.c $(node_cluster)
test_lease_ends_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_leases_SOURCES = tests/unit/test_leases.c tests/unit/check.h
test_leases_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_level_SOURCES = tests/unit/test_level.c $(node_cluster)
test_level_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_membership_SOURCES = tests/unit/test_membership.c $(node_cluster)
test_membership_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_move_SOURCES = tests/unit/test_move.c $(node_cluster)
test_move_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_node_SOURCES = tests/unit/test_node.c $(one_node)
test_node_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_node_leader_SOURCES = tests/unit/test_node_leader.c $(one_node)
test_node_leader_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_offer_SOURCES = tests/unit/test_offer.c $(node_cluster)
test_offer_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_owners_SOURCES = tests/unit/test_owners.c tests/unit/check.h
test_owners_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_read_ahead_SOURCES = tests/unit/test_read_ahead.c $(one_node)
test_read_ahead_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_retention_SOURCES = tests/unit/test_retention.c tests/unit/check.h
test_retention_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_rows_SOURCES = tests/unit/test_rows.c tests/unit/check.h
test_rows_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_snapshot_SOURCES = tests/unit/test_snapshot.c $(node_cluster)
test_snapshot_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_snapshot_trust_SOURCES = tests/unit/test_snapshot_trust.c $(node_cluster)
test_snapshot_trust_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_take_back_SOURCES = tests/unit/test_take_back.c $(one_node)
test_take_back_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_unreadable_SOURCES = tests/unit/test_unreadable.c $(one_node)
test_unreadable_LDADD = $(node_libs) $(CMOCKA_LIBS)
endif
