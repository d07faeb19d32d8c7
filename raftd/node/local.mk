# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libnode.a
node_libs = libnode.a $(auth_libs) $(wal_libs)
libnode_a_SOURCES = \
	raftd/node/activity.c \
	raftd/node/event.h raftd/node/internal.h \
	raftd/node/node.c raftd/node/node.h \
	raftd/state/commands/auth_commands.c raftd/state/commands/auth_commands.h \
	raftd/node/applier.c raftd/node/core/apply_control.h \
	raftd/state/kv/author.c raftd/state/kv/author.h \
	raftd/state/commands/command.c raftd/state/commands/command.h \
	raftd/state/commands/command_table.c raftd/state/commands/command_table.h \
	raftd/state/kv/kv.h \
	raftd/state/kv/kv_apply.c \
	raftd/state/kv/kv_check.c \
	raftd/state/kv/kv_compare.c raftd/state/kv/kv_compare.h \
	raftd/state/kv/kv_encode.c \
	raftd/state/kv/kv_move.c raftd/state/kv/kv_move.h \
	raftd/state/kv/kv_range.c raftd/state/kv/kv_range.h \
	raftd/state/kv/kv_txn.h \
	raftd/state/kv/kv_prefetch.c raftd/state/kv/kv_prefetch.h \
	raftd/state/kv/kv_deferred.c raftd/state/kv/kv_deferred.h \
	raftd/state/kv/kv_txn_read.c raftd/state/kv/kv_txn_read.h \
	raftd/state/kv/kv_writes.c raftd/state/kv/kv_writes.h \
	raftd/state/auth/shared_locks.c raftd/state/auth/shared_locks.h \
	raftd/node/services/rollback.c raftd/node/services/rollback.h \
	raftd/state/commands/token_commands.c raftd/state/commands/token_commands.h \
	raftd/node/services/compare.c raftd/node/services/compare.h \
	raftd/node/services/divergence.c raftd/node/services/divergence.h \
	raftd/node/compaction/kept_hashes.c raftd/node/compaction/kept_hashes.h \
	raftd/node/services/scrub.c \
	raftd/node/compaction/compaction.c raftd/node/compaction/compaction.h \
	raftd/node/compaction/space_pressure.c raftd/node/compaction/space_pressure.h \
	raftd/node/core/retention.c raftd/node/core/retention.h \
	raftd/node/disk/disk.h \
	raftd/node/disk/commit_mark.c raftd/node/disk/commit_mark.h \
	raftd/node/disk/heal.c \
	raftd/node/core/jobs.c \
	raftd/node/core/read_ahead.c raftd/node/core/read_ahead.h \
	raftd/node/disk/restore.c \
	raftd/node/disk/space.c \
	raftd/node/disk/stall.c \
	raftd/node/disk/storage.c \
	raftd/state/auth/lease_access.c raftd/state/auth/lease_access.h \
	raftd/state/commands/lease_commands.c raftd/state/commands/lease_commands.h \
	raftd/node/lease/lessor.c raftd/node/lease/lessor.h \
	raftd/state/lease/lease_image.c raftd/state/lease/lease_image.h \
	raftd/node/lease/lease_renewals.c raftd/node/lease/lease_renewals.h \
	raftd/state/lease/leases.c raftd/state/lease/leases.h \
	raftd/state/lease/key_owners.c raftd/state/lease/key_owners.h \
	raftd/state/lease/chunk_table.c raftd/state/lease/chunk_table.h \
	raftd/node/core/clocks.c raftd/node/core/clocks.h \
	raftd/node/disk/fitness.c \
	raftd/node/disk/force_new_cluster.c \
	raftd/node/services/version_upgrade.c raftd/state/members/cluster_version.h \
	raftd/node/core/member_change.c \
	raftd/state/members/members.c raftd/state/members/members.h \
	raftd/state/members/membership.c raftd/state/members/membership.h \
	raftd/node/services/version_upgrade.h \
	raftd/state/state.c \
	raftd/node/core/wall_clock.c raftd/node/core/wall_clock.h \
	raftd/node/core/leader_change.c \
	raftd/node/core/lost_writes.c \
	raftd/node/core/requests.c raftd/node/core/requests.h \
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
